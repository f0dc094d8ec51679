//! An FTP control connection, which matches replies to commands in order.

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, WriteHalf};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio_rustls::client::TlsStream;

use crate::client::tap::Tap;

const MAX_REPLY_BYTES: u64 = 64 << 10;
const MAX_UNANSWERED: usize = 128;
const CLOSED: &str = "the control connection is closed";

/// A control connection after its TLS handshake. Dropping it closes the socket.
pub(super) struct Control {
    writer: Mutex<WriteHalf<TlsStream<Tap>>>,
    unanswered: mpsc::Sender<mpsc::Sender<Reply>>,
    _reader: JoinSet<Result<()>>,
}

impl Control {
    pub fn start(stream: TlsStream<Tap>) -> Control {
        let (input, writer) = tokio::io::split(stream);
        let (unanswered, commands) = mpsc::channel(MAX_UNANSWERED);
        let mut reader = JoinSet::new();
        reader.spawn(deliver(BufReader::new(input), commands));
        Control { writer: Mutex::new(writer), unanswered, _reader: reader }
    }

    /// Sends a command without waiting for the replies to earlier ones.
    pub async fn send(&self, line: &str) -> Result<Replies> {
        let (sender, replies) = mpsc::channel(2);
        let mut writer = self.writer.lock().await;
        self.unanswered.send(sender).await.context(CLOSED)?;
        writer.write_all(format!("{line}\r\n").as_bytes()).await?;
        writer.flush().await?;
        Ok(Replies(replies))
    }

    pub fn is_closed(&self) -> bool {
        self.unanswered.is_closed()
    }
}

/// Passes each reply to its command, until the connection ends or a reply comes unasked.
async fn deliver(
    mut input: impl AsyncBufRead + Unpin,
    mut commands: mpsc::Receiver<mpsc::Sender<Reply>>,
) -> Result<()> {
    loop {
        let mut reply = Reply::read(&mut input).await?;
        let command = commands.try_recv()?;
        if reply.code < 200 {
            let _ = command.try_send(reply);
            reply = Reply::read(&mut input).await?;
        }
        let _ = command.try_send(reply);
    }
}

/// The replies to one command: perhaps a preliminary one, and then the final one.
pub struct Replies(mpsc::Receiver<Reply>);

impl Replies {
    /// Waits for the next reply, which must have `code`, and returns its text.
    pub async fn require(&mut self, code: u16) -> Result<String> {
        self.0.recv().await.context(CLOSED)?.require(code)
    }
}

/// A reply's code, and the text of its last line.
#[derive(Debug, thiserror::Error)]
#[error("{code} {text}")]
pub struct Reply {
    pub code: u16,
    pub text: String,
}

impl Reply {
    /// Reads up to the line that begins with a code and a space (RFC 959 section 4.2).
    pub(super) async fn read(input: impl AsyncBufRead + Unpin) -> Result<Reply> {
        let mut lines = input.take(MAX_REPLY_BYTES).lines();
        loop {
            let line = lines.next_line().await?.context(CLOSED)?;
            if let Some((code, text)) = line.split_once(' ')
                && let Ok(code) = code.parse()
            {
                return Ok(Reply { code, text: text.to_owned() });
            }
        }
    }

    pub(super) fn require(self, code: u16) -> Result<String> {
        ensure!(self.code == code, self);
        Ok(self.text)
    }
}
