//! scrypt (RFC 7914) as `crypt` (`$7$`), passlib (`$scrypt$`) and Django write it.

use super::{Hash, ParseResult, base64, constant_time_eq, crypt_number, crypt64, fields};

const NS_PER_BYTE: u64 = 3;

pub(super) fn parse(text: &str) -> ParseResult {
    match fields(text)[..] {
        ["7", setting, digest] => {
            let [log_n, r, p] = [0..1, 1..6, 6..11].map(|digits| crypt_number(setting.get(digits)?));
            bounded([log_n?, r?, p?], setting.get(11..)?.into(), crypt64(digest)?)
        }
        ["scrypt", params, salt, digest] => {
            let named = |name| params.split(',').find_map(|param| param.strip_prefix(name)?.parse().ok());
            bounded([named("ln=")?, named("r=")?, named("p=")?], base64(salt)?, base64(digest)?)
        }
        ["scrypt", n, salt, r, p, digest] => {
            let n = n.parse::<u64>().ok().filter(|n| n.is_power_of_two())?;
            bounded([n.ilog2(), r.parse().ok()?, p.parse().ok()?], salt.into(), base64(digest)?)
        }
        _ => None,
    }
}

fn bounded([log_n, r, p]: [u32; 3], salt: Vec<u8>, expected: Vec<u8>) -> ParseResult {
    if ![32, 64].contains(&expected.len()) {
        return None;
    }
    let Some(memory) = memory(1u64.checked_shl(log_n)?, r).filter(|_| p <= 16) else {
        return Some(Err("64 MiB or 16 lanes of scrypt"));
    };
    let params = scrypt::Params::new(log_n as u8, r, p).ok()?;
    Some(Ok(Hash::new(memory * u64::from(p) * NS_PER_BYTE, memory, move |password| {
        let mut computed = vec![0; expected.len()];
        scrypt::scrypt(password, &salt, &params, &mut computed).is_ok() && constant_time_eq(&computed, &expected)
    })))
}

/// Returns the bytes of memory that scrypt needs for the cost `n` and the block size `r`, or `None` above 64 MiB. Also
/// returns `None` if `r` exceeds 1024, because each of scrypt's parallel lanes needs one extra block.
pub(super) fn memory(n: u64, r: u32) -> Option<u64> {
    n.checked_mul(128 * u64::from(r)).filter(|bytes| *bytes <= 64 << 20 && r <= 1024)
}
