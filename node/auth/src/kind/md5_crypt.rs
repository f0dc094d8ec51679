//! md5-crypt (`$1$`) and Apache's variant (`$apr1$`), which differ only in their prefix.
//!
//! `crypt3_rs` computes both, but refuses a salt with characters other than `./0-9A-Za-z`. PHP and OpenSSL accept such
//! salts, so imported users would be locked out.

use md5::{Digest, Md5};

use super::{Hash, ParseResult, constant_time_eq, crypt64, fields};

const TIME_NS: u64 = 200_000;
/// The order in which the digest's bytes are encoded.
const OUTPUT_ORDER: [usize; 16] = [12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11];

pub(super) fn parse(text: &str) -> ParseResult {
    let [head, salt, digest] = fields(text)[..] else { return None };
    let expected = crypt64(digest).filter(|digest| digest.len() == 16 && salt.len() <= 8)?;
    let (head, salt) = (format!("${head}$"), salt.to_owned());
    Some(Ok(Hash::new(TIME_NS, 0, move |password| {
        let digest = compute(head.as_bytes(), salt.as_bytes(), password);
        constant_time_eq(&OUTPUT_ORDER.map(|at| digest[at]), &expected)
    })))
}

fn compute(head: &[u8], salt: &[u8], password: &[u8]) -> [u8; 16] {
    let filler: Vec<u8> = md5(&[password, salt, password]).into_iter().cycle().take(password.len()).collect();
    let bits = std::iter::successors(Some(password.len()), |rest| Some(rest >> 1)).take_while(|rest| *rest > 0);
    let by_length: Vec<u8> = bits.map(|rest| if rest & 1 == 1 { 0 } else { password[0] }).collect();
    (0..1000).fold(md5(&[password, head, salt, &filler, &by_length]), |digest, round| {
        let (first, last) = if round % 2 == 1 { (password, &digest[..]) } else { (&digest[..], password) };
        md5(&[first, if round % 3 == 0 { &[] } else { salt }, if round % 7 == 0 { &[] } else { password }, last])
    })
}

pub(super) fn md5(parts: &[&[u8]]) -> [u8; 16] {
    parts.iter().fold(Md5::new(), Md5::chain_update).finalize().into()
}
