//! Single-round MD5 and SHA hashes: LDAP schemes such as `{SSHA}` in base64 or hex, Django's old formats and MySQL's
//! `PASSWORD()`. Our own form `$salted-` holds the other digests whose salt precedes the password.

use aws_lc_rs::digest::{self, Algorithm};

use super::md5_crypt::md5;
use super::{Hash, ParseResult, base64, constant_time_eq, fields};

const TIME_NS: u64 = 1_000;
const MAX_ROUNDS: u64 = 1_024;

#[derive(Clone, Copy)]
enum Function {
    Md5,
    Sha(&'static Algorithm),
}

impl Function {
    fn named(name: &str) -> Option<Function> {
        Some(match name {
            "MD5" | "md5" => Function::Md5,
            "SHA" | "SHA1" | "sha1" => Function::Sha(&digest::SHA1_FOR_LEGACY_USE_ONLY),
            "SHA224" => Function::Sha(&digest::SHA224),
            "SHA256" => Function::Sha(&digest::SHA256),
            "SHA384" => Function::Sha(&digest::SHA384),
            "SHA512" => Function::Sha(&digest::SHA512),
            _ => return None,
        })
    }

    fn length(self) -> usize {
        match self {
            Function::Md5 => 16,
            Function::Sha(algorithm) => algorithm.output_len(),
        }
    }

    fn of(self, parts: &[&[u8]]) -> Vec<u8> {
        let Function::Sha(algorithm) = self else { return md5(parts).into() };
        let mut context = digest::Context::new(algorithm);
        parts.iter().for_each(|part| context.update(part));
        context.finish().as_ref().into()
    }
}

pub(super) fn parse(text: &str) -> ParseResult {
    let hash = match text.split_at_checked(1)? {
        ("*", digest) => parse_mysql(digest),
        ("{", rest) => rest.split_once('}').and_then(|(scheme, encoded)| parse_ldap(scheme, encoded)),
        _ => parse_django(text),
    };
    hash.map(Ok)
}

/// Parses `$salted-FUNCTION$ROUNDS$SALT$DIGEST`. Each round after the first hashes the previous digest.
pub(super) fn parse_salted(text: &str) -> ParseResult {
    let [head, rounds, salt, digest] = fields(text)[..] else { return None };
    let function = Function::named(head.strip_prefix("salted-")?)?;
    let rounds = rounds.parse::<u64>().ok().filter(|rounds| *rounds > 0)?;
    let salt = hex::decode(salt).ok()?;
    let expected = hex::decode(digest).ok().filter(|digest| digest.len() == function.length())?;
    if rounds > MAX_ROUNDS {
        return Some(Err("1,024 rounds of a salted digest"));
    }

    Some(Ok(Hash::new(rounds * TIME_NS, 0, move |password| {
        let mut computed = function.of(&[salt.as_slice(), password]);
        for _ in 1..rounds {
            computed = function.of(&[computed.as_slice()]);
        }
        constant_time_eq(&computed, &expected)
    })))
}

fn parse_mysql(digest: &str) -> Option<Hash> {
    let (sha1, expected) = (Function::named("SHA1")?, hex::decode(digest).ok()?);
    Some(Hash::new(TIME_NS, 0, move |password| constant_time_eq(&sha1.of(&[&sha1.of(&[password])]), &expected)))
}

/// Parses an LDAP hash. In a salted scheme such as `SSHA` or `SMD5`, the salt follows the digest.
fn parse_ldap(scheme: &str, encoded: &str) -> Option<Hash> {
    let salted = scheme.strip_prefix('S').and_then(Function::named);
    let function = salted.or_else(|| Function::named(scheme))?;
    let length = function.length();
    let fits = |bytes: &Vec<u8>| if salted.is_some() { bytes.len() > length } else { bytes.len() == length };
    let mut expected = hex::decode(encoded).ok().or_else(|| base64(encoded)).filter(fits)?;
    let salt = expected.split_off(length);
    Some(Hash::new(TIME_NS, 0, move |password| constant_time_eq(&function.of(&[password, &salt]), &expected)))
}

fn parse_django(text: &str) -> Option<Hash> {
    let [name, salt, digest] = fields(text)[..] else { return None };
    let (function, salt) = (Function::named(name)?, salt.to_owned());
    let expected = hex::decode(digest).ok().filter(|digest| digest.len() == function.length())?;
    Some(Hash::new(TIME_NS, 0, move |password| constant_time_eq(&function.of(&[salt.as_bytes(), password]), &expected)))
}
