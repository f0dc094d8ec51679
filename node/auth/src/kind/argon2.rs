//! Argon2 (RFC 9106) in PHC string format. All new hashes are of this kind.

use argon2::password_hash::phc::{Output, ParamsString, PasswordHash, Salt};
use argon2::{Algorithm, Argon2, Params, Version};

use super::{Hash, ParseResult, constant_time_eq};

const NS_PER_BLOCK: u64 = 500;

pub(super) fn parse(text: &str) -> ParseResult {
    let hash = PasswordHash::new(text).ok()?;
    let params = Params::try_from(&hash).ok()?;
    let algorithm = Algorithm::new(hash.algorithm.as_str()).ok()?;
    let version = hash.version.map(Version::try_from).transpose().ok()?.unwrap_or_default();
    let (salt, expected) = (hash.salt?, hash.hash?);
    let (memory_kib, passes) = (u64::from(params.m_cost()), u64::from(params.t_cost()));
    if memory_kib > 256 << 10 || memory_kib * passes > 2_560 << 10 || params.p_cost() > 16 {
        return Some(Err("256 MiB, 2,560 MiB in all passes or 16 lanes of argon2"));
    }
    Some(Ok(Hash::new(memory_kib * passes * NS_PER_BLOCK, memory_kib << 10, move |password| {
        let mut computed = vec![0; expected.len()];
        compute(&Argon2::new(algorithm, version, params), password, &salt, &mut computed)
            && constant_time_eq(&computed, expected.as_bytes())
    })))
}

pub(crate) fn hash(password: &[u8], salt: &[u8; 16]) -> Option<String> {
    encode(salt, &digest(password, salt)?)
}

/// Returns a hash of the default cost whose password nobody knows.
pub(crate) fn random_hash() -> String {
    encode(&rand::random(), &rand::random()).expect("the lengths are valid")
}

fn encode(salt: &[u8; 16], digest: &[u8; 32]) -> Option<String> {
    let hash = PasswordHash {
        algorithm: Algorithm::Argon2id.ident(),
        version: Some(Version::V0x13.into()),
        params: ParamsString::try_from(&Params::default()).ok()?,
        salt: Some(Salt::new(salt).ok()?),
        hash: Some(Output::new(digest).ok()?),
    };
    Some(hash.to_string())
}

pub(crate) fn digest(password: &[u8], salt: &[u8; 16]) -> Option<[u8; 32]> {
    let mut digest = [0; 32];
    compute(&Argon2::new(Algorithm::Argon2id, Version::V0x13, Params::default()), password, salt, &mut digest)
        .then_some(digest)
}

fn compute(argon2: &Argon2<'_>, password: &[u8], salt: &[u8], out: &mut [u8]) -> bool {
    argon2.hash_password_into(password, salt, out).is_ok()
}
