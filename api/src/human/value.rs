//! Formats values for tables as dates, sizes and words. JSON output keeps the raw numbers.

use flotilla_auth::text::is_hidden;
use serde_json::Value;

use super::{date, size};

/// The fields in which 0 means unlimited.
const LIMITS: [&str; 10] = [
    "upload_data_transfer",
    "download_data_transfer",
    "total_data_transfer",
    "max_sessions",
    "quota_size",
    "quota_files",
    "max_upload_file_size",
    "upload_bandwidth",
    "download_bandwidth",
    "bandwidth",
];

/// Formats a value for a table cell. The field's name selects the format: for example, a name that ends in `_size` is
/// shown as a byte size.
pub fn cell(name: &str, value: &Value) -> String {
    let name = name.rsplit('.').next().unwrap_or(name);
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => sanitize(text),
        Value::Array(items) if items.is_empty() => "-".to_owned(),
        Value::Array(items) => items.iter().map(|item| cell("", item)).collect::<Vec<_>>().join(", "),
        Value::Number(number) => {
            number.as_u64().map_or_else(|| number.to_string(), |number| format_number(name, number))
        }
        Value::Bool(_) | Value::Object(_) => sanitize(&value.to_string()),
    }
}

pub(super) fn format_number(name: &str, number: u64) -> String {
    match name {
        "status" => if number == 1 { "enabled" } else { "disabled" }.to_owned(),
        "expiration_date" | "expires_at" if number == 0 => "never".to_owned(),
        _ if LIMITS.contains(&name) && number == 0 => "unlimited".to_owned(),
        "bandwidth" => format!("{number} KiB/s"),
        _ if name.ends_with("bandwidth") => format!("{number} KB/s"),
        "upload_data_transfer" | "download_data_transfer" | "total_data_transfer" => format!("{number} MiB"),
        _ if name.ends_with("_size") => size::display(number),
        "upload_rate" | "download_rate" => format!("{}/s", size::display(number)),
        _ if is_time(name) => match number {
            0 => "-".to_owned(),
            ms => date::display(ms),
        },
        _ => number.to_string(),
    }
}

/// Returns whether the field holds a time. A field that is named by a key's fingerprint holds the key's last use.
fn is_time(name: &str) -> bool {
    let is_activity = ["last_login", "last_upload", "last_used"].contains(&name) || name.starts_with("SHA256:");
    is_activity || name.ends_with("_at") || name.ends_with("_date")
}

/// Replaces characters that are invisible, move the cursor or change the text direction.
pub fn sanitize(text: &str) -> String {
    text.chars().map(|c| if is_hidden(c) { '\u{fffd}' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::cell;

    #[test]
    fn people_read_words_dates_and_units() {
        let cases = [
            ("status", json!(1), "enabled"),
            ("expiration_date", json!(0), "never"),
            ("expiration_date", json!(1_801_310_400_000u64), "2027-01-30 12:00:00 UTC"),
            ("quota_size", json!(0), "unlimited"),
            ("used_quota_size", json!(0), "0 B"),
            ("filters.max_upload_file_size", json!(10 << 20), "10 MiB"),
            ("upload_bandwidth", json!(500), "500 KB/s"),
            ("bandwidth", json!(500), "500 KiB/s"),
            ("opened_at", json!(0), "-"),
            ("revision", json!(7), "7"),
            ("allowed_ip", json!(["10.0.0.0/8", "192.0.2.1"]), "10.0.0.0/8, 192.0.2.1"),
            ("description", json!("a\u{1b}[2Jb"), "a\u{fffd}[2Jb"),
        ];
        for (name, value, expected) in cases {
            assert_eq!(cell(name, &value), expected, "{name}");
        }
    }
}
