//! Reads rules and memberships back from the JSON in an event, which leaves out the empty fields.

use flotilla_model::{AccessTime, FilePatterns, MemberOf, Membership, Mount, Retention, Rule, TransferQuota};
use serde_json::{Result, Value, from_str, from_value};

use super::rules::{display_access_times, display_mount, display_patterns, display_retention};
use super::settings::membership;

/// Returns the rule of the same kind as `rule`, with the value in `json`.
pub fn rule(rule: &Rule, json: &str) -> Result<Rule> {
    Ok(match rule {
        Rule::Mounts(_) => Rule::Mounts(each(json, mount)?),
        Rule::FilePatterns(_) => Rule::FilePatterns(each(json, patterns)?),
        Rule::AccessTimes(_) => Rule::AccessTimes(each(json, period)?),
        Rule::Retention(_) => Rule::Retention(each(json, retention)?),
        Rule::TransferQuota(_) => Rule::TransferQuota(transfer_quota(&from_str(json)?)),
        Rule::StartDirectory(_) => Rule::StartDirectory(from_str(json)?),
        Rule::TotalUploadBandwidth(_) => Rule::TotalUploadBandwidth(from_str(json)?),
        Rule::TotalDownloadBandwidth(_) => Rule::TotalDownloadBandwidth(from_str(json)?),
        Rule::TwoFactorProtocols(_) => Rule::TwoFactorProtocols(from_str(json)?),
        Rule::AllowCertificates(_) => Rule::AllowCertificates(from_str(json)?),
        Rule::RequireFtpTls(_) => Rule::RequireFtpTls(from_str(json)?),
        Rule::CheckedBy(_) => Rule::CheckedBy(from_str(json)?),
        Rule::ExternalAuthCacheSeconds(_) => Rule::ExternalAuthCacheSeconds(from_str(json)?),
        Rule::FtpTlsReuse(_) => Rule::FtpTlsReuse(from_str(json)?),
        Rule::FtpUploadEnd(_) => Rule::FtpUploadEnd(from_str(json)?),
        Rule::FtpAscii(_) => Rule::FtpAscii(from_str(json)?),
        Rule::FtpDataAddresses(_) => Rule::FtpDataAddresses(from_str(json)?),
        Rule::Portal(_) => Rule::Portal(from_str(json)?),
        Rule::WebClient(_) => Rule::WebClient(from_str(json)?),
        Rule::UploadMode(_) => Rule::UploadMode(from_str(json)?),
    })
}

pub fn groups(json: &str) -> Result<Vec<MemberOf>> {
    each(json, |entry| {
        let membership = match number(&entry["type"]) {
            1 => Membership::Primary,
            2 => Membership::Secondary,
            _ => Membership::Plain,
        };
        Ok(MemberOf { group: from_value(entry["name"].clone())?, membership })
    })
}

/// Formats a list of rules as the command line does. Returns `None` for any other field, and for an empty list.
pub fn display(field: &str, value: &Value) -> Option<String> {
    let json = value.as_array().filter(|items| !items.is_empty()).map(|_| value.to_string())?;
    let member = |one: &MemberOf| format!("{} ({})", one.group, membership(one.membership).to_lowercase());
    let lines: Vec<String> = match field {
        "groups" => groups(&json).ok()?.iter().map(member).collect(),
        "virtual_folders" => each(&json, mount).ok()?.iter().map(display_mount).collect(),
        "file_patterns" => each(&json, patterns).ok()?.iter().map(display_patterns).collect(),
        "retention" => each(&json, retention).ok()?.iter().map(display_retention).collect(),
        "access_time" => display_access_times(&each(&json, period).ok()?),
        _ => return None,
    };
    Some(lines.join(", "))
}

fn each<T>(json: &str, read: fn(&Value) -> Result<T>) -> Result<Vec<T>> {
    from_str::<Vec<Value>>(json)?.iter().map(read).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

fn mount(entry: &Value) -> Result<Mount> {
    let whole = Mount::new(from_value(entry["name"].clone())?, &text(&entry["virtual_path"]));
    Ok(Mount { subpath: text(&entry["subpath"]), read_only: entry["read_only"] == true, ..whole })
}

fn patterns(entry: &Value) -> Result<FilePatterns> {
    let list = |name: &str| from_value(entry[name].clone()).map(Option::unwrap_or_default);
    let (allowed, denied) = (list("allowed_patterns")?, list("denied_patterns")?);
    Ok(FilePatterns { path: text(&entry["path"]), allowed, denied, hides: entry["deny_policy"] == 1 })
}

fn period(entry: &Value) -> Result<AccessTime> {
    let minute =
        |name: &str| text(&entry[name]).split(':').fold(0, |sum, part| sum * 60 + part.parse().unwrap_or(0_u16));
    Ok(AccessTime {
        day_of_week: from_value(entry["day_of_week"].clone())?,
        from_minute: minute("from"),
        to_minute: minute("to"),
    })
}

fn retention(entry: &Value) -> Result<Retention> {
    let hours = from_value::<Option<u32>>(entry["retention"].clone())?.unwrap_or(0);
    Ok(Retention { path: text(&entry["path"]), hours, delete_empty_dirs: entry["delete_empty_dirs"] == true })
}

fn transfer_quota(quota: &Value) -> TransferQuota {
    let [upload_bytes, download_bytes, total_bytes] =
        ["upload_bytes", "download_bytes", "total_bytes"].map(|name| number(&quota[name]));
    TransferQuota { upload_bytes, download_bytes, total_bytes, monthly: quota["monthly"] == true }
}
