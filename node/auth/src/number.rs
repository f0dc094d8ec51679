//! Reads numbers as people write them, with thousands separators and either decimal mark.

/// The smallest quota without a unit that is likely meant as bytes.
pub const MIN_BARE_BYTES: u32 = 100_000;

/// Why a number cannot be read.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberError {
    #[error("{0:?} is not a number")]
    Malformed(String),
    #[error("{0:?} may have thousands or a fraction: write it without a separator, or with other than three places")]
    Ambiguous(String),
}

/// Removes thousands separators and normalizes the decimal mark to a point. `is_whole` says that the value cannot be a
/// fraction.
pub fn ungrouped(text: &str, is_whole: bool) -> Result<String, NumberError> {
    let bare = text.replace([' ', '\'', '’', '\u{a0}', '\u{202f}'], "").replace('−', "-");
    let marks: Vec<&str> = bare.matches([',', '.']).collect();
    let Some((before, after)) = bare.rsplit_once([',', '.']) else { return Ok(bare) };
    let may_group = after.len() == 3 && after.bytes().all(|digit| digit.is_ascii_digit());
    let last_groups = match marks[..] {
        [.., one, last] if one == last && !may_group => return Err(NumberError::Malformed(text.into())),
        [.., one, last] => one == last,
        _ if !may_group || before.len() > 3 || before.starts_with(['0', '-']) => false,
        // 1.000 stays ambiguous. A database writes one that way, and a spreadsheet may write a thousand that way.
        _ if is_whole && !bare.ends_with(".000") => true,
        _ => return Err(NumberError::Ambiguous(text.into())),
    };
    Ok([&before.replace([',', '.'], ""), after].join(if last_groups { "" } else { "." }))
}
