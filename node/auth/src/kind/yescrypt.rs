//! yescrypt (`$y$`), the default of Debian and Fedora.

use yescrypt::{Mode, Params};

use super::{Hash, ParseResult, constant_time_eq, crypt64, fields, scrypt};

const NS_PER_BYTE: u64 = 2;

pub(super) fn parse(text: &str) -> ParseResult {
    let ["y", params, salt, digest] = fields(text)[..] else { return None };
    let params: Params = Some(params).filter(|params| params.is_ascii())?.parse().ok()?;
    let (salt, expected) = (crypt64(salt)?, crypt64(digest).filter(|digest| digest.len() == 32)?);
    // Extra lanes or time would escape the memory bound. libxcrypt never uses them.
    let is_plain = Params::new(Mode::default(), params.n(), params.r(), 1).ok()? == params;
    let Some(memory) = scrypt::memory(params.n(), params.r()).filter(|_| is_plain) else {
        return Some(Err("64 MiB, one lane or one pass of yescrypt"));
    };
    Some(Ok(Hash::new(memory * NS_PER_BYTE, memory, move |password| {
        let mut computed = [0; 32];
        yescrypt::yescrypt(password, &salt, &params, &mut computed).is_ok() && constant_time_eq(&computed, &expected)
    })))
}
