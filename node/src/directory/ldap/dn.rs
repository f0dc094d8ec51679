//! Parses distinguished names (RFC 4514), so that all spellings of one name are equal.

use std::collections::BTreeSet;

use flotilla_auth::name::folded;

/// The attribute types that RFC 4514 lists, each with its long name and its number.
const TYPES: [[&str; 3]; 9] = [
    ["cn", "commonname", "2.5.4.3"],
    ["l", "localityname", "2.5.4.7"],
    ["st", "stateorprovincename", "2.5.4.8"],
    ["o", "organizationname", "2.5.4.10"],
    ["ou", "organizationalunitname", "2.5.4.11"],
    ["c", "countryname", "2.5.4.6"],
    ["street", "streetaddress", "2.5.4.9"],
    ["dc", "domaincomponent", "0.9.2342.19200300.100.1.25"],
    ["uid", "userid", "0.9.2342.19200300.100.1.1"],
];

/// The parts of a name. Each is a set of types with values. Values ignore case and extra spaces, as those types do.
#[derive(Debug, PartialEq, Eq)]
pub struct Dn(Vec<BTreeSet<(String, String)>>);

impl Dn {
    /// It also takes spaces around the separators, as servers do.
    pub fn parse(text: &str) -> Option<Dn> {
        let part = |text: &str| split(text, '+').map(pair).collect::<Option<BTreeSet<_>>>();
        split(text, ',').map(part).collect::<Option<_>>().map(Dn)
    }
}

/// Splits at each `separator` that no backslash escapes.
fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |letter: char| {
        let splits = letter == separator && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        splits
    })
}

fn pair(text: &str) -> Option<(String, String)> {
    let (kind, value) = text.split_once('=')?;
    let kind = kind.trim().to_ascii_lowercase();
    let kind =
        TYPES.iter().find(|names| names.iter().any(|name| *name == kind)).map_or(kind, |names| names[0].to_owned());
    let bytes = match value.trim().strip_prefix('#') {
        Some(digits) => ber_text(&hex::decode(digits).ok()?)?,
        None => unescaped(value.as_bytes())?,
    };
    Some((kind, Vec::from_iter(folded(str::from_utf8(&bytes).ok()?).split_whitespace()).join(" ")))
}

/// Returns the content of a short octet, UTF-8, printable or IA5 string in BER.
fn ber_text(bytes: &[u8]) -> Option<Vec<u8>> {
    let [0x04 | 0x0c | 0x13 | 0x16, length @ 0..128, content @ ..] = bytes else { return None };
    (content.len() == usize::from(*length)).then(|| content.to_vec())
}

fn unescaped(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let (byte, used) = match rest {
            [] => return Some(bytes),
            [b'\\', special, ..] if b" \"#+,;<=>\\".contains(special) => (*special, 2),
            [b'\\', ..] => (*hex::decode(rest.get(1..3)?).ok()?.first()?, 3),
            [byte, ..] => (*byte, 1),
        };
        bytes.push(byte);
        rest = &rest[used..];
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::Dn;

    #[test]
    fn spellings_of_one_name_are_equal_and_others_are_not() {
        let dn = |text: &str| Dn::parse(text).expect(text);
        assert_eq!(dn(r"cn=Staff\, remote,o=x"), dn(r"CN = staff\2C  Remote , 2.5.4.10=#0c0158"));
        assert_eq!(dn(r"cn=Zo\C3\AB+ou=a,dc=x"), dn("ou=A+commonName=ZOË,dc=x"));
        assert_ne!(dn(r"cn=a\,o=x"), dn("cn=a,o=x"));
        assert_ne!(dn("cn=a+o=x"), dn("cn=a,o=x"));
        assert_ne!(dn(r"cn=a\, b"), dn(r"cn=a\,b"));
        for broken in ["", "staff", r"cn=a\", r"cn=\4", r"cn=\FF", "cn=#0c05", "cn=a,,o=x"] {
            assert_eq!(Dn::parse(broken), None, "{broken}");
        }
    }

    #[test]
    fn both_ways_to_escape_give_the_value_and_no_text_panics() {
        let (mut random, letters) = (StdRng::seed_from_u64(1), Vec::from_iter(r##"ab4ë ,+"\<>;=#"##.chars()));
        for _ in 0..2_000 {
            let value = String::from_iter((0..6).map(|_| letters[random.random_range(0..letters.len())]));
            let plain = Vec::from_iter(value.split_whitespace()).join(" ");
            let expected = Some(Dn(vec![[("cn".into(), plain)].into(), [("o".into(), "x".into())].into()]));
            let escape = |letter: char| if letter.is_alphanumeric() { letter.into() } else { format!("\\{letter}") };
            let by_sign = String::from_iter(value.chars().map(escape));
            let by_code = String::from_iter(value.bytes().map(|byte| format!("\\{byte:02X}")));
            for escaped in [by_sign, by_code] {
                assert_eq!(Dn::parse(&format!("cn={escaped},o=x")), expected, "{escaped}");
            }
            Dn::parse(&format!("cn={value}"));
        }
    }
}
