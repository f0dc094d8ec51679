//! Parses cell values as databases and people write them. An ambiguous value is refused, and the error explains how to
//! resolve it.

pub(crate) mod date;
pub(crate) mod home;
pub(crate) mod keys;
pub(crate) mod number;
pub(crate) mod password;
pub(crate) mod salt;
pub(crate) mod sftpgo;
pub(crate) mod store;

use anyhow::{Context, Result, bail};

const YES: [&str; 6] = ["1", "t", "true", "y", "yes", "on"];
const NO: [&str; 6] = ["0", "f", "false", "n", "no", "off"];

fn is_among(text: &str, words: &[impl AsRef<str>]) -> bool {
    words.iter().any(|word| word.as_ref().eq_ignore_ascii_case(text))
}

/// Parses a boolean. A non-empty `yes` lists all the values that mean true, and any other value then means false.
pub(crate) fn is_yes(text: &str, yes: &[String]) -> Result<bool> {
    match text {
        _ if !yes.is_empty() => Ok(is_among(text, yes)),
        _ if is_among(text, &YES) => Ok(true),
        _ if is_among(text, &NO) => Ok(false),
        _ => bail!("{text:?} is neither yes nor no: list the values that mean yes in the mapping, yes = [\"…\"]"),
    }
}

pub(crate) fn is_enabled(text: &str, yes: &[String]) -> Result<bool> {
    match text {
        _ if yes.is_empty() && is_among(text, &["enabled", "active"]) => Ok(true),
        _ if yes.is_empty() && is_among(text, &["disabled", "inactive", "locked", "blocked", "suspended"]) => Ok(false),
        _ => is_yes(text, yes),
    }
}

/// Returns whether the shell `text` allows logins. A non-empty `valid` lists all the allowed shells. Otherwise only
/// shells such as `nologin` and `false` deny logins.
pub(crate) fn is_login_shell(text: &str, valid: &[String]) -> bool {
    if !valid.is_empty() {
        return is_among(text, valid);
    }
    !["/nologin", "/false", "/true", "/dev/null", "/nonexistent"].iter().any(|end| text.ends_with(end))
}

/// Returns whether a flag, number, date or list has a value other than empty, zero or false.
pub(crate) fn is_set(text: &str) -> bool {
    let is_zero = text.chars().all(|c| "0-:. []{}".contains(c));
    !is_zero && !is_among(text, &NO) && text != "null"
}

/// Parses a JSON list or a PostgreSQL array. Returns `None` if the text is neither.
fn items(text: &str) -> Result<Option<Vec<String>>> {
    if text.starts_with('[') || text == "null" {
        let items: Option<_> = serde_json::from_str(text).context("not a JSON list of texts")?;
        return Ok(Some(items.unwrap_or_default()));
    }
    let Some(inner) = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) else { return Ok(None) };
    let mut reader = csv::ReaderBuilder::new().has_headers(false).escape(Some(b'\\')).from_reader(inner.as_bytes());
    Ok(Some(reader.deserialize().next().transpose()?.unwrap_or_default()))
}

/// Parses a JSON list, a PostgreSQL array, or words separated by commas, semicolons or whitespace.
pub(crate) fn words(text: &str) -> Result<Vec<String>> {
    let split = || text.split([',', ';']).flat_map(str::split_whitespace).map(Into::into).collect();
    Ok(items(text)?.unwrap_or_else(split))
}
