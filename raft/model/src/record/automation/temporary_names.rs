//! Recognises the names under which clients upload before they rename.

const ENDINGS: [&str; 4] = [".filepart", ".part", ".partial", ".tmp"];
/// rclone puts this many hexadecimal digits between the name and `.partial`.
const RCLONE_DIGITS: usize = 8;

/// Returns whether clients upload under such a name, or into such a folder.
pub fn is_temporary(name: &str) -> bool {
    let name = name.to_lowercase();
    name.starts_with('.') || ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Returns, in lower case, the name that a file is meant to get. A name that is not temporary stays.
pub fn final_name(name: &str) -> String {
    let name = name.to_lowercase();

    // lftp writes to `.in.NAME`.
    let shown = name.strip_prefix(".in.").or_else(|| name.strip_prefix('.')).unwrap_or(&name);
    let stem = ENDINGS.iter().find_map(|ending| shown.strip_suffix(ending)).unwrap_or(shown);

    if shown.ends_with(".partial")
        && let Some((before, digits)) = stem.rsplit_once('.')
        && digits.len() == RCLONE_DIGITS
        && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    {
        return before.to_owned();
    }
    stem.to_owned()
}
