//! Tests of text encodings and key file formats.

use flotilla_auth::key::file::{KeyFileError, read};
use flotilla_auth::text::{NotText, decode};

const TEXT: &str = "größe = \"1 €\"\nzwei\n";

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn utf_8_and_marked_utf_16_are_read() {
    let marked = format!("\u{feff}{TEXT}");
    let saved = [
        TEXT.as_bytes().to_vec(),
        marked.as_bytes().to_vec(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
    ];
    for bytes in saved {
        assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
    }
    assert_eq!(decode(b"").as_deref(), Ok(""));
}

#[test]
fn other_bytes_are_refused_with_their_line() {
    assert_eq!(decode(b"a\nJ\xfcrgen"), Err(NotText(2)));
    assert_eq!(decode(b"a\r\nb\r\n\xc1\xf3\xf5"), Err(NotText(3)), "Windows-1251");
    assert_eq!(decode(&utf16("secret", u16::to_le_bytes)), Err(NotText(1)), "UTF-16 without a mark");
    assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(NotText(1)), "UTF-32");
    assert_eq!(decode(b"\xff\xfe\n\0\x00\xd8a\0"), Err(NotText(2)), "half a pair");
    assert_eq!(decode("\u{fffd}".as_bytes()).as_deref(), Ok("\u{fffd}"));
}

const ONE: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK2OYVpIxoLECvCAHJNwTJ2qluH/68RivyRZIcCfbdIa demo@example";
const TWO: &str = "ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBLjQt84MXvQBzGaE/sdVMZOw1HdTe7BaQEfonN9yV11fqz8bDTz/rRBHznPMqqXZ05+63gJFXLK4D8kWZk/3X1M= demo@example";

#[test]
fn keys_are_read_whatever_ends_their_lines() {
    for end in ["\n", "\r\n", "\r"] {
        let text = ["# of the office", ONE, "", &format!("  {TWO} \t"), ""].join(end);
        assert_eq!(read(&text), Ok(vec![ONE.to_owned(), TWO.to_owned()]), "{end:?}");
    }
}

/// The public keys `ONE` and `TWO` in RFC 4716 format, as `ssh-keygen -e` exports them. The second has PuTTYgen's line
/// width, a continued header and an unquoted comment.
const RFC_4716: &str = r#"---- BEGIN SSH2 PUBLIC KEY ----
Comment: "demo@example"
AAAAC3NzaC1lZDI1NTE5AAAAIK2OYVpIxoLECvCAHJNwTJ2qluH/68RivyRZIcCfbdIa
---- END SSH2 PUBLIC KEY ----
---- BEGIN SSH2 PUBLIC KEY ----
x-note: of the \
office
Comment: demo\
@example
AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBLjQt84MXvQB
zGaE/sdVMZOw1HdTe7BaQEfonN9yV11fqz8bDTz/rRBHznPMqqXZ05+63gJFXLK4
D8kWZk/3X1M=
---- END SSH2 PUBLIC KEY ----
"#;

#[test]
fn keys_in_rfc_4716_form_become_lines() {
    assert_eq!(read(RFC_4716), Ok(vec![ONE.to_owned(), TWO.to_owned()]));
    let cut = RFC_4716.rsplit_once("----").unwrap().0.rsplit_once("----").unwrap().0;
    assert_eq!(read(cut), Err(KeyFileError::Unfinished));
    assert!(matches!(read(&RFC_4716.replace("AAAAC3", "AAAAC4")), Err(KeyFileError::Invalid(_))));
}

#[test]
fn what_is_no_public_key_is_named() {
    assert_eq!(read("# nothing\n\n"), Err(KeyFileError::Empty));
    assert_eq!(read("-----BEGIN OPENSSH PRIVATE KEY-----\nb3Bl\n"), Err(KeyFileError::Private));
    let named = format!("{ONE} not my PRIVATE KEY");
    assert_eq!(read(&named), Ok(vec![named.clone()]));
    assert_eq!(read("PuTTY-User-Key-File-3: ssh-ed25519\nPrivate-Lines: 1\n"), Err(KeyFileError::Private));
    assert_eq!(read("-----BEGIN PUBLIC KEY-----\nMCow\n"), Err(KeyFileError::Pem));
}
