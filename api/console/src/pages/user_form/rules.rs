//! Converts between the rules of a user or a group and the texts of the form.

use flotilla_api::ApiError;
use flotilla_api::human::size;
use flotilla_model::{Rule, Rules, TransferQuota};

use super::input::words;
use super::lists;
use super::settings::{Settings, exact_size, number};
use crate::fields::Fields;
use crate::ui;

/// The name and label of each input that shows a rule, or a part of one.
pub const INPUTS: [(&str, &str); 19] = [
    ("virtual_folders", "Mounted folders"),
    ("file_patterns", "File patterns"),
    ("retention", "Retention"),
    ("access_time", "Access times"),
    ("start_directory", "Start folder"),
    ("upload_data_transfer", "May upload"),
    ("download_data_transfer", "May download"),
    ("total_data_transfer", "Both together"),
    ("data_transfer_monthly", "Counted"),
    ("total_upload_bandwidth", "All uploads (KB/s)"),
    ("total_download_bandwidth", "All downloads (KB/s)"),
    ("two_factor_protocols", "One-time code"),
    ("allow_certificates", "SSH certificates"),
    ("ftp_security", "TLS for FTP"),
    ("checked_by", "Checked by"),
    ("external_auth_cache_time", "Directory cache (s)"),
    ("ftp_upload_end", "End of an FTP upload"),
    ("ftp_ascii", "FTP ASCII mode"),
    ("ftp_data_addresses", "FTP data also from"),
];

/// Returns the API's update mask for an input, if it shows a rule.
pub fn mask(input: &str) -> Option<String> {
    INPUTS.iter().any(|(name, _)| *name == input).then(|| match input {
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
        Rule::TwoFactorProtocols(protocols) => vec![(name, protocols.join(","))],
        Rule::AllowCertificates(is_set) | Rule::RequireFtpTls(is_set) => vec![(name, flag(is_set))],
        Rule::ExternalAuthCacheSeconds(seconds) => vec![(name, number(seconds.into()))],
        Rule::FtpUploadEnd(word) | Rule::FtpAscii(word) => vec![(name, word)],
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
    let bytes = |name| form.parse(name, size::parse).map(Option::unwrap_or_default);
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
        Rule::TotalUploadBandwidth(form.number("total_upload_bandwidth")?.unwrap_or(0)),
        Rule::TotalDownloadBandwidth(form.number("total_download_bandwidth")?.unwrap_or(0)),
        Rule::TwoFactorProtocols(words(form.get("two_factor_protocols"))),
        Rule::AllowCertificates(form.has("allow_certificates")),
        Rule::RequireFtpTls(form.has("ftp_security")),
        Rule::ExternalAuthCacheSeconds(form.number("external_auth_cache_time")?.unwrap_or(0)),
        Rule::FtpUploadEnd(form.get("ftp_upload_end").into()),
        Rule::FtpAscii(form.get("ftp_ascii").into()),
        Rule::FtpDataAddresses(words(form.get("ftp_data_addresses"))),
    ];
    rules.extend(lists.into_iter().chain(others));
    Ok(rules)
}
