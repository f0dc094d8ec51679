//! Converts between addresses and the paths of files. Names are bytes, so an address reaches every file.

use flotilla_session::VPath;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

use crate::failure::{Outcome, require};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Checks that bytes are exactly one name.
pub(crate) fn name(name: &[u8]) -> Outcome<&[u8]> {
    let is_name = !matches!(name, b"" | b"." | b"..") && !name.iter().any(|byte| matches!(byte, b'/' | 0));
    require(is_name, "a name cannot be empty, . or .., and cannot contain a slash or NUL").map(|()| name)
}

/// Reads the path in an address.
pub(crate) fn from_url(encoded: &str) -> Outcome<VPath> {
    let parts = encoded.split('/').filter(|part| !part.is_empty());
    let names = parts.map(|part| name(&Vec::from_iter(percent_decode_str(part))).map(Vec::from));
    Ok(VPath::parse(&names.collect::<Outcome<Vec<_>>>()?.join(&b'/'))?)
}

/// Reads a path in a field, which may be relative to `folder`.
pub(crate) fn from_field(folder: &VPath, text: &str) -> Outcome<VPath> {
    require(text.split('/').all(|part| part != ".."), "a path cannot contain .. as a name")?;
    Ok(VPath::parse_from(folder, text.as_bytes())?)
}

/// Returns a path and the folders above it, up to the root.
pub(crate) fn ancestors(path: &VPath) -> impl Iterator<Item = VPath> + use<> {
    std::iter::successors(Some(path.clone()), |path| (!path.is_root()).then(|| path.parent()))
}

pub(crate) fn encode(name: &[u8]) -> String {
    percent_encode(name, RESERVED).to_string()
}

/// Returns the address of a path below `base`, such as `/files`.
pub(crate) fn url(base: &str, path: &VPath) -> String {
    format!("{base}/{}", Vec::from_iter(path.as_bytes().split(|byte| *byte == b'/').map(encode)).join("/"))
}

/// Returns a name or a path for people.
pub(crate) fn shown(bytes: &[u8]) -> String {
    flotilla_html::visible(String::from_utf8_lossy(bytes))
}

/// Returns the `Content-Disposition` that makes a browser save a file. Its name cannot mislead or end the header.
pub(crate) fn attachment(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name).replace(flotilla_model::is_hidden, "_");
    let plain = name.replace(|c: char| !c.is_ascii() || "\"\\%;".contains(c), "_");
    format!("attachment; filename=\"{plain}\"; filename*=UTF-8''{}", encode(name.as_bytes()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn every_name_has_an_address_and_a_safe_header(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            let header = attachment(&bytes);
            prop_assert!(header.bytes().all(|byte| (b' '..=b'~').contains(&byte)) && header.matches('"').count() == 2);
            let path = VPath::root().join(b"in").join(&bytes);
            match name(&bytes) {
                Ok(_) => prop_assert_eq!(from_url(&url("", &path)).unwrap(), path),
                Err(_) => assert!(bytes.is_empty() || from_url(&format!("in/{}", encode(&bytes))).is_err()),
            }
        }

        #[test]
        fn no_address_or_field_leaves_its_folder(rest in r"(\.|/|%2[eEfF]|%00|%|\\|a|é){0,12}") {
            let folder = VPath::root().join(b"in");
            let paths = [from_url(&format!("in/{rest}")), from_field(&folder, rest.trim_start_matches('/'))];
            for path in paths.into_iter().flatten() {
                prop_assert!(path == folder || path.as_bytes().starts_with(b"in/"));
            }
        }
    }
}
