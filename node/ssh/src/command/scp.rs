//! The SCP protocol.
//!
//! The sender announces times, files and folders in lines. The receiver answers each line with one byte. 0 means
//! success, and 1 or 2 is followed by an error message.

mod sink;
mod source;

use std::io;

use flotilla_session::{FileError, Session};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};

use super::{Command, Streams, path_error};

const MAX_LINE: u64 = 8 << 10;
/// The maximum depth of folders in a recursive copy.
const MAX_DEPTH: usize = 64;

/// A running SCP command. An `io::Error` ends the command, while a [`FileError`] affects only one file.
struct Scp<'a> {
    session: &'a Session,
    streams: Streams,
    is_recursive: bool,
    preserves: bool,
    has_failed: bool,
}

pub(super) async fn run(command: &Command, session: &Session, streams: Streams) -> Result<(), String> {
    let has = |letter| command.options.contains(&letter);
    let mut scp = Scp { session, streams, is_recursive: has(b'r'), preserves: has(b'p'), has_failed: false };
    let served = async {
        command.check_options(b"tfrpdvq")?;
        let slot = scp.streams.gone.run_until_cancelled(session.open_channel()).await;
        slot.ok_or(io::ErrorKind::BrokenPipe)?.map_err(io::Error::other)?;
        let served = match (has(b't'), has(b'f'), &command.paths[..]) {
            (true, false, [target]) => scp.receive(target, has(b'd')).await,
            (false, true, paths @ [_, ..]) => scp.send_all(paths).await,
            _ => Err(io::Error::other("give -t and one target, or -f and files")),
        };
        session.end_channel();
        session.close_channel();
        served
    };
    if let Err(error) = served.await {
        let _ = scp.send_error(error).await;
    }
    if scp.has_failed { Err(String::new()) } else { Ok(()) }
}

impl Scp<'_> {
    /// Reads one line and strips its newline. Returns `None` at the end of the input.
    async fn line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        (&mut self.streams.input).take(MAX_LINE).read_until(b'\n', &mut line).await?;
        match line.pop() {
            None => Ok(None),
            Some(b'\n') => Ok(Some(line)),
            Some(_) => Err(protocol_error("a line without an end")),
        }
    }

    /// Reads the client's status byte and returns whether it means success.
    async fn is_acknowledged(&mut self) -> io::Result<bool> {
        match self.streams.input.read_u8().await? {
            0 => Ok(true),
            1 => {
                self.has_failed = true;
                self.line().await.map(|_| false)
            }
            _ => Err(io::Error::other("the client has given up")),
        }
    }

    /// Returns whether the client confirms a file after its last byte. libssh2 ends the stream instead of sending a 0.
    async fn is_file_confirmed(&mut self) -> io::Result<bool> {
        Ok(self.streams.input.fill_buf().await?.is_empty() || self.is_acknowledged().await?)
    }

    async fn answer(&mut self, path: &[u8], outcome: Result<(), FileError>) -> io::Result<()> {
        match outcome {
            Ok(()) => self.streams.output.write_u8(0).await,
            Err(failure @ FileError::SessionOver(_)) => Err(path_error(path, &failure)),
            Err(failure) => self.send_error(path_error(path, &failure)).await,
        }
    }

    async fn send_error(&mut self, error: io::Error) -> io::Result<()> {
        self.has_failed = true;
        self.streams.output.write_all(format!("\x01scp: {error}\n").as_bytes()).await
    }
}

fn protocol_error(what: &str) -> io::Error {
    io::Error::other(format!("protocol error: {what}"))
}

fn join(folder: &[u8], name: &[u8]) -> Vec<u8> {
    [folder.strip_suffix(b"/").unwrap_or(folder), b"/", name].concat()
}
