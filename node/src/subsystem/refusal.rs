//! Tells an SFTP client why it is refused. sshd discards a subsystem's standard error, so the reason travels as the
//! status of the client's first requests.

use std::io::{self, Read, Write};
use std::sync::mpsc;
use std::time::Duration;

/// The longest wait for a client's next request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_REQUESTS: usize = 16;
// draft-ietf-secsh-filexfer-02, sections 3 and 7.
const INIT: u8 = 1;
const VERSION: u8 = 2;
const STATUS: u8 = 101;
const PERMISSION_DENIED: u32 = 3;

/// Answers the requests on the standard streams, until the client leaves or falls silent.
pub fn tell(reason: String) {
    let (progress, answered) = mpsc::channel();
    std::thread::spawn(move || {
        while answer(&mut io::stdin(), &mut io::stdout(), &reason).is_ok() && progress.send(()).is_ok() {}
    });
    (0..MAX_REQUESTS).map_while(|_| answered.recv_timeout(REQUEST_TIMEOUT).ok()).for_each(drop);
}

fn answer(requests: &mut impl Read, replies: &mut impl Write, reason: &str) -> io::Result<()> {
    let mut head = [0; 9];
    requests.read_exact(&mut head)?;
    let [a, b, c, d, kind, id @ ..] = head;
    let rest = u32::from_be_bytes([a, b, c, d]).saturating_sub(5);
    io::copy(&mut requests.take(rest.into()), &mut io::sink())?;
    let reply = match kind {
        INIT => [&[VERSION][..], &3_u32.to_be_bytes()].concat(),
        _ => [&[STATUS][..], &id, &PERMISSION_DENIED.to_be_bytes(), &sized(reason.as_bytes()), &sized(b"en")].concat(),
    };
    replies.write_all(&sized(&reply))?;
    replies.flush()
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}
