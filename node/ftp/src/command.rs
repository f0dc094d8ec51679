//! Splits the bytes of a control connection into commands. All input is untrusted, and names stay bytes.

pub(crate) mod argument;
#[cfg(test)]
mod tests;

use crate::reply::{Outcome, Reply, require};

/// The maximum length of a line with its line end.
const MAX_LINE: usize = 8 << 10;
/// Telnet's escape byte. It is also a letter in several encodings.
const IAC: u8 = 0xFF;
/// The lowest of Telnet's command bytes.
const FIRST_SIGNAL: u8 = 0xF0;

/// One command. It has no `Debug` outside tests, because its argument may be a password.
#[cfg_attr(test, derive(Debug, PartialEq))]
pub(crate) struct Command {
    /// The command's name in upper case.
    pub verb: String,
    /// Everything after the first space.
    pub argument: Vec<u8>,
}

/// An incremental parser of commands.
#[derive(Default)]
pub(crate) struct Parser {
    buffer: Vec<u8>,
    /// The length of the buffer's prefix that is known to hold no line end.
    searched: usize,
    /// Whether the client has ended a line with CR LF. From then on a lone LF is part of a name, and is refused.
    uses_crlf: bool,
    /// Whether the LF of the last command may still arrive.
    owes_lf: bool,
    /// Whether the client doubles [`IAC`] in names.
    pub doubles_iac: bool,
}

impl Parser {
    /// Drops the bytes that are not parsed yet.
    pub fn discard(&mut self) {
        *self = Parser { doubles_iac: self.doubles_iac, ..Parser::default() };
    }

    pub fn feed(&mut self, mut bytes: &[u8]) {
        if !bytes.is_empty() && std::mem::take(&mut self.owes_lf) {
            bytes = bytes.strip_prefix(b"\n").unwrap_or(bytes);
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next command or the reply to a malformed one. Returns `None` if more bytes are needed.
    pub fn next(&mut self) -> Option<Outcome<Command>> {
        let window = &self.buffer[..self.buffer.len().min(MAX_LINE)];
        // Some clients send the last byte of ABOR as urgent data, which a balancer drops.
        let ends_at = |at: &usize| match window[*at] {
            b'\n' => !self.uses_crlf || window[..*at].ends_with(b"\r"),
            byte => byte == b'\r' && window[..*at] == *b"ABOR",
        };
        let Some(end) = (self.searched..window.len()).find(ends_at) else {
            self.searched = window.len();
            let too_long = || Err(Reply::new(500, format!("the line is longer than {MAX_LINE} bytes")).then_close());
            return (self.searched == MAX_LINE).then(too_long);
        };
        let taken = std::mem::take(&mut self.buffer);
        let line = &taken[..end];
        self.uses_crlf |= line.ends_with(b"\r");
        (self.searched, self.owes_lf) = (0, taken[end] == b'\r');
        self.feed(&taken[end + 1..]);
        Some(parse(line.strip_suffix(b"\r").unwrap_or(line), self.doubles_iac))
    }
}

fn parse(line: &[u8], doubles_iac: bool) -> Outcome<Command> {
    // Telnet's signals come before ABOR and STAT.
    let line = &line[line.iter().take_while(|byte| **byte >= FIRST_SIGNAL).count()..];
    let (verb, argument) = argument::split_word(line);
    require(matches!(verb.len(), 3..=5) && verb.iter().all(u8::is_ascii_alphanumeric), 500, "unknown command")?;
    let is_clean = !argument.iter().any(|byte| matches!(byte, 0 | b'\r' | b'\n'));
    require(is_clean, 501, "an argument must not contain CR, LF or NUL")?;
    let runs = argument.chunk_by(|one, next| doubles_iac && *one == IAC && *next == IAC);
    let argument = runs.flat_map(|run| &run[..run.len().div_ceil(2)]).copied().collect();
    Ok(Command { verb: argument::keyword(verb), argument })
}
