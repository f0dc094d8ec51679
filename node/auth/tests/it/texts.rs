//! Tests of text encodings and key file formats.

use flotilla_auth::key::file::{KeyFileError, read};
use flotilla_auth::text::{TextError, decode, decode_commented};

const TEXT: &str = "größe = \"1 €\"\nzwei\n";

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn utf_8_and_utf_16_are_read_with_and_without_a_mark() {
    let marked = format!("\u{feff}{TEXT}");
    let saved = [
        TEXT.as_bytes().to_vec(),
        marked.as_bytes().to_vec(),
        utf16(TEXT, u16::to_le_bytes),
        utf16(TEXT, u16::to_be_bytes),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
    ];
    for bytes in saved {
        assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
    }
    assert_eq!(decode(b"").as_deref(), Ok(""));
}

#[test]
fn what_is_neither_is_named() {
    assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(TextError::Utf32));
    assert_eq!(decode(b"a\nJ\xfcrgen"), Err(TextError::Unmarked(2)));
    assert_eq!(decode(b"\xff\xfea\0b"), Err(TextError::Damaged("UTF-16LE")));
    assert_eq!(decode(b"\xff\xfe\x00\xd8a\0"), Err(TextError::Damaged("UTF-16LE")), "half a pair");
    assert_eq!(decode_commented(b"J\xfcrgen").as_deref(), Ok("Jürgen"));
    assert_eq!(decode_commented(b"\xff\xfea\0b"), Err(TextError::Damaged("UTF-16LE")));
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
