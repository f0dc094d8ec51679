//! Records a client's first bytes. russh does not expose the version string if the handshake fails.

use flotilla_net::proxy;
use parking_lot::Mutex;

/// The maximum length of a version string (RFC 4253 section 4.2). A PROXY signature is much shorter.
const MAX_LENGTH: usize = 255;

#[derive(Default)]
pub(crate) struct Greeting(Mutex<Vec<u8>>);

impl Greeting {
    /// Records bytes that russh reads. Returns the version string once it is complete, or an empty string once the
    /// maximum length is reached without one.
    pub(super) fn record(&self, bytes: &[u8]) -> Option<String> {
        let mut received = self.0.lock();
        let room = MAX_LENGTH - received.len();
        received.extend_from_slice(&bytes[..bytes.len().min(room)]);
        let end = received.iter().position(|byte| *byte == b'\n');
        match end {
            Some(end) if received.starts_with(b"SSH-") => {
                Some(String::from_utf8_lossy(received[..end].trim_ascii_end()).into_owned())
            }
            _ => (received.len() == MAX_LENGTH).then(String::new),
        }
    }

    pub(crate) fn is_proxy_header(&self) -> bool {
        proxy::is_header(&self.0.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_string_is_heard_in_any_pieces_and_nothing_behind_it() {
        let greeting = Greeting::default();
        assert_eq!(greeting.record(b"SSH-2.0-Old"), None);
        assert_eq!(greeting.record(b"_1.2 x\r\n\0\0\x05"), Some("SSH-2.0-Old_1.2 x".into()));
        assert!(!greeting.is_proxy_header());
    }

    #[test]
    fn what_is_no_version_string_is_kept_up_to_its_length() {
        let greeting = Greeting::default();
        assert_eq!(greeting.record(b"GET / HTTP/1.1\r\n"), None);
        assert_eq!(greeting.record(&[b'x'; 1_000]), Some(String::new()));
        assert_eq!(greeting.record(&[b'x'; 1_000]), Some(String::new()));
        for header in [&b"PROXY TCP4 192.0.2.1 "[..], b"\r\n\r\n\0\r\nQUIT\n\x21\x11"] {
            let greeting = Greeting::default();
            greeting.record(header);
            assert!(greeting.is_proxy_header());
        }
    }
}
