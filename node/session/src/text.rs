//! Formatting helpers for messages to clients.

/// The maximum length of the message that explains a refused login or channel. No client truncates a message of this
/// length.
const MAX_REFUSAL_BYTES: usize = 400;

/// Truncates a text to [`MAX_REFUSAL_BYTES`] at a character boundary.
pub(crate) fn bounded_text(mut text: String) -> String {
    if text.len() > MAX_REFUSAL_BYTES {
        let mut end = MAX_REFUSAL_BYTES - 3;
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        text.truncate(end);
        text.push_str("...");
    }
    text
}
