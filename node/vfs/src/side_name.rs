//! The visible name `.aside-MARK-NAME`, under which a file is set aside in its own folder.

/// The number of bytes of a file's name that its side name retains. The whole must fit into 255 bytes.
const MAX_RETAINED_BYTES: usize = 230;

/// Returns the side name of `name`. A long name loses its start, so that its extension stays.
pub fn side_name(name: &[u8], mark: u64) -> Vec<u8> {
    let cut = name.len().saturating_sub(MAX_RETAINED_BYTES);
    let cut = str::from_utf8(name).map_or(cut, |text| text.ceil_char_boundary(cut));
    [format!(".aside-{mark:016x}-").as_bytes(), &name[cut..]].concat()
}

/// Splits a side name into its mark and the former name.
pub fn split_side_name(name: &[u8]) -> Option<(u64, &[u8])> {
    let (mark, rest) = name.strip_prefix(b".aside-")?.split_at_checked(16)?;
    Some((u64::from_str_radix(str::from_utf8(mark).ok()?, 16).ok()?, rest.strip_prefix(b"-")?))
}
