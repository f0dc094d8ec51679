//! Converts between the rules of a user or a group and the texts of the form.

use flotilla_api::ApiError;
use flotilla_model::{Rule, Rules, TransferQuota};

use super::input::words;
use super::settings::{Settings, exact_size, number};
use super::{amounts, lists};
use crate::fields::{Fields, Parse};
use crate::ui;

/// The inputs that show a rule, or a part of one.
pub const INPUTS: &str = "virtual_folders file_patterns retention access_time start_directory upload_data_transfer \
    download_data_transfer total_data_transfer data_transfer_monthly total_upload_bandwidth total_download_bandwidth \
    two_factor_protocols allow_certificates ftp_security checked_by external_auth_cache_time ftp_upload_end ftp_ascii \
    ftp_data_addresses portal web_client upload_mode ftp_tls_reuse";

/// Returns the API's update mask for an input, if it shows a rule.
pub fn mask(input: &str) -> Option<String> {
    INPUTS.split(' ').any(|name| name == input).then(|| match input {
        "virtual_folders" => input.to_owned(),
        _ if input.contains("data_transfer") => "rules.data_transfer".to_owned(),
        _ => format!("rules.{input}"),
    })
}

/// Returns the texts of a rule's inputs. Those of the lists come from [`lists::texts`].
pub fn texts(rule: Rule) -> Vec<(&'static str, String)> {
    let (name, flag) = (rule.name(), |is_set| if is_set { "yes" } else { "" }.to_owned());
    match rule {
        Rule::Mounts(_) | Rule::FilePatterns(_) | Rule::AccessTimes(_) | Rule::Retention(_) => Vec::new(),
        Rule::StartDirectory(text) | Rule::CheckedBy(text) => vec![(name, ui::visible(text))],
        Rule::TotalUploadBandwidth(rate) | Rule::TotalDownloadBandwidth(rate) => vec![(name, number(rate))],
        Rule::TwoFactorProtocols(words) | Rule::Portal(words) | Rule::WebClient(words) => vec![(name, words.join(","))],
        Rule::AllowCertificates(is_set) | Rule::RequireFtpTls(is_set) => vec![(name, flag(is_set))],
        Rule::ExternalAuthCacheSeconds(seconds) => vec![(name, number(seconds.into()))],
        Rule::FtpUploadEnd(word) | Rule::FtpTlsReuse(word) | Rule::FtpAscii(word) | Rule::UploadMode(word) => {
            vec![(name, word)]
        }
        Rule::FtpDataAddresses(ranges) => vec![(name, ranges.join("\n"))],
        Rule::TransferQuota(quota) => vec![
            ("upload_data_transfer", exact_size(quota.upload_bytes)),
            ("download_data_transfer", exact_size(quota.download_bytes)),
            ("total_data_transfer", exact_size(quota.total_bytes)),
            ("data_transfer_monthly", flag(quota.monthly)),
        ],
    }
}

/// Parses the rules on top of the stored ones. `form` holds the same texts as `settings`.
pub fn parse(settings: &Settings, form: &Fields, mut rules: Rules) -> Result<Rules, ApiError> {
    let bytes = |name| form.parse(name, amounts::size).map(Option::unwrap_or_default);
    let lists = lists::rules(settings, &rules)?;
    let others = [
        Rule::StartDirectory(settings.exact_text("start_directory", &rules.start_directory)),
        Rule::CheckedBy(settings.exact_text("checked_by", &rules.checked_by)),
        Rule::TransferQuota(TransferQuota {
            upload_bytes: bytes("upload_data_transfer")?,
            download_bytes: bytes("download_data_transfer")?,
            total_bytes: bytes("total_data_transfer")?,
            monthly: form.has("data_transfer_monthly"),
        }),
        Rule::TotalUploadBandwidth(form.parse("total_upload_bandwidth", amounts::rate)?.unwrap_or(0)),
        Rule::TotalDownloadBandwidth(form.parse("total_download_bandwidth", amounts::rate)?.unwrap_or(0)),
        Rule::TwoFactorProtocols(words(form.get("two_factor_protocols"))),
        Rule::AllowCertificates(form.has("allow_certificates")),
        Rule::RequireFtpTls(form.has("ftp_security")),
        Rule::ExternalAuthCacheSeconds(form.number("external_auth_cache_time")?.unwrap_or(0)),
        Rule::FtpUploadEnd(form.get("ftp_upload_end").into()),
        Rule::FtpTlsReuse(form.get("ftp_tls_reuse").into()),
        Rule::FtpAscii(form.get("ftp_ascii").into()),
        Rule::FtpDataAddresses(words(form.get("ftp_data_addresses"))),
        Rule::Portal(words(form.get("portal"))),
        Rule::WebClient(words(form.get("web_client"))),
        Rule::UploadMode(form.get("upload_mode").into()),
    ];
    rules.extend(lists.into_iter().chain(others));
    Ok(rules)
}
