//! phpass, as used by WordPress (`$P$`) and phpBB (`$H$`). A hash has one character for the rounds, eight of salt, and
//! the digest.

use super::md5_crypt::md5;
use super::{Hash, ParseResult, constant_time_eq, crypt_number, crypt64};

const NS_PER_ROUND: u64 = 150;

pub(super) fn parse(text: &str) -> ParseResult {
    let (log_rounds, salt) = (crypt_number(text.get(3..4)?)?, text.get(4..12)?.to_owned());
    let expected = crypt64(text.get(12..)?).filter(|digest| digest.len() == 16)?;
    if log_rounds > 20 {
        return Some(Err("2^20 rounds of phpass"));
    }
    Some(Ok(Hash::new(NS_PER_ROUND << log_rounds, 0, move |password| {
        let first = md5(&[salt.as_bytes(), password]);
        constant_time_eq(&(0..1 << log_rounds).fold(first, |digest, _| md5(&[&digest, password])), &expected)
    })))
}
