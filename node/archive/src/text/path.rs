//! Shows file names as text, such that different names stay different.

/// Returns a path as text. Each byte that is not UTF-8 becomes `\xNN`, and a literal `\x` becomes `\x5cx`.
pub fn path(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for part in bytes.utf8_chunks() {
        text.push_str(&part.valid().replace(r"\x", r"\x5cx"));
        text.extend(part.invalid().iter().map(|byte| format!(r"\x{byte:02x}")));
    }
    text
}

/// Reverses [`path`].
pub fn path_bytes(mut text: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    while let [first, rest @ ..] = text {
        let (byte, rest) = escaped(text).unwrap_or((*first, rest));
        bytes.push(byte);
        text = rest;
    }
    bytes
}

/// Decodes `\xNN` at the start of `text`, and returns the byte with the remaining text.
fn escaped(text: &[u8]) -> Option<(u8, &[u8])> {
    let [b'\\', b'x', high, low, rest @ ..] = text else { return None };
    let digit = |digit: &u8| char::from(*digit).to_digit(16);
    Some(((digit(high)? * 16 + digit(low)?) as u8, rest))
}
