//! sha-crypt (`$5$`, `$6$`).

use sha_crypt::{PasswordHashRef, PasswordVerifier, ShaCrypt};

use super::{Hash, ParseResult, crypt64, fields};

const NS_PER_ROUND: u64 = 500;
const DEFAULT_ROUNDS: u64 = 5_000;

pub(super) fn parse(text: &str) -> ParseResult {
    let (head, rounds, digest) = match fields(text)[..] {
        [head, _salt, digest] => (head, DEFAULT_ROUNDS, digest),
        [head, rounds, _salt, digest] => (head, rounds.strip_prefix("rounds=")?.parse().ok()?, digest),
        _ => return None,
    };
    let is_whole = crypt64(digest)?.len() == if head == "5" { 32 } else { 64 };
    if !is_whole || rounds < 1_000 || PasswordHashRef::new(text).is_err() {
        return None;
    }
    if rounds > 1_000_000 {
        return Some(Err("1,000,000 rounds of sha-crypt"));
    }
    let hash = text.to_owned();
    Some(Ok(Hash::new(rounds * NS_PER_ROUND, 0, move |password| {
        // Each round reads the password, so an attacker could multiply the cost with a long one. libxcrypt accepts no
        // longer ones either.
        password.len() <= 512 && ShaCrypt::default().verify_password(password, hash.as_str()).is_ok()
    })))
}
