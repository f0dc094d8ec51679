//! Text as people save it: with a byte-order mark, in UTF-16, with the line ends of any system. The one place where the bytes of
//! a file or a body become text.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
pub use flotilla_model::is_hidden;

/// Why bytes are not taken for text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    #[error("it is in UTF-32: save it as UTF-8")]
    Utf32,
    #[error("it begins as {0} and is damaged behind that: save it as UTF-8")]
    Damaged(&'static str),
    #[error("line {0} is not UTF-8: save it as UTF-8")]
    Unmarked(usize),
}

/// UTF-8, or UTF-16 that says so by its mark or by its first character, which is ASCII in all that is read here. The mark is left
/// out.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (encoding, text) = encoding_of(bytes)?;
    let decoded = encoding.decode_without_bom_handling_and_without_replacement(text);
    decoded.ok_or_else(|| match encoding == UTF_8 {
        true => NotText::Unmarked(line_of_damage(text)),
        false => NotText::Damaged(encoding.name()),
    })
}

/// As `decode`, for what means something in its ASCII part alone, with comments beside: those in an old code page are read as
/// Windows' western one.
pub fn decode_commented(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    match decode(bytes) {
        Err(NotText::Unmarked(_)) => Ok(WINDOWS_1252.decode_without_bom_handling(bytes).0),
        decoded => decoded,
    }
}

/// A file of at most 1 MiB, decoded as `decode_commented` does it.
pub fn read_small(file: &Path) -> io::Result<String> {
    const MOST: usize = 1 << 20;
    let mut bytes = Vec::new();
    if std::fs::File::open(file)?.take(MOST as u64 + 1).read_to_end(&mut bytes)? > MOST {
        return Err(io::Error::other("it is longer than 1 MiB"));
    }
    decode_commented(&bytes).map(Cow::into_owned).map_err(io::Error::other)
}

/// Lines that end with LF, CR LF or CR; blank ones may come twice.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split(['\n', '\r'])
}

/// The encoding that a text's first bytes show, and what stands behind its mark.
pub fn encoding_of(bytes: &[u8]) -> Result<(&'static Encoding, &[u8]), NotText> {
    if bytes.starts_with(&[0xff, 0xfe, 0, 0]) || bytes.starts_with(&[0, 0, 0xfe, 0xff]) {
        return Err(NotText::Utf32);
    }
    if let Some((encoding, mark)) = Encoding::for_bom(bytes) {
        return Ok((encoding, &bytes[mark..]));
    }
    let encoding = match bytes {
        [first, 0, ..] if *first != 0 => UTF_16LE,
        [0, second, ..] if *second != 0 => UTF_16BE,
        _ => UTF_8,
    };
    Ok((encoding, bytes))
}

fn line_of_damage(bytes: &[u8]) -> usize {
    let whole = std::str::from_utf8(bytes).map_or_else(|error| error.valid_up_to(), str::len);
    bytes[..whole].iter().filter(|byte| **byte == b'\n').count() + 1
}
