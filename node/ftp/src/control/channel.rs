//! Reads commands from a control connection and writes replies to it. Every wait may be cancelled without losing either.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use flotilla_net::GatedSocket;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::command::{Command, Parser};
use crate::reply::{Outcome, Reply};
use crate::tls::{DataTls, Tls};
use flotilla_net::stream::{self, CONTROL_CHUNK, Stream};

/// The time that a client gets to read the last reply and close.
const LINGER: Duration = Duration::from_secs(1);

pub(super) struct Channel {
    stream: Stream,
    pub parser: Parser,
    unsent: BytesMut,
    /// The commands that arrived during a transfer, and wait for its end.
    pub waiting: VecDeque<Outcome<Command>>,
    /// Whether the client's first bytes were a PROXY header, once any have arrived.
    pub began_with_proxy_header: Option<bool>,
}

impl Channel {
    pub fn new(socket: &Arc<GatedSocket>, first: &[u8]) -> Self {
        Channel {
            stream: stream::plain(socket, first, None),
            parser: Parser::default(),
            unsent: BytesMut::new(),
            waiting: VecDeque::new(),
            began_with_proxy_header: None,
        }
    }

    /// Queues a reply. It is sent before the next command is read.
    pub fn queue(&mut self, reply: &Reply) {
        self.unsent.extend_from_slice(&reply.bytes);
    }

    pub async fn flush(&mut self) -> io::Result<()> {
        self.stream.write_all_buf(&mut self.unsent).await?;
        self.stream.flush().await
    }

    /// Returns the next command in order, or the reply that takes its place.
    pub async fn next(&mut self) -> Outcome<Command> {
        self.flush().await.map_err(|_| closed())?;
        match self.waiting.pop_front() {
            Some(next) => next,
            None => self.receive().await,
        }
    }

    /// Reads a command from the connection, past those that are waiting.
    pub async fn receive(&mut self) -> Outcome<Command> {
        self.flush().await.map_err(|_| closed())?;
        loop {
            if let Some(next) = self.parser.next() {
                return next;
            }
            let mut bytes = Vec::with_capacity(CONTROL_CHUNK);
            let Ok(1..) = self.stream.read_buf(&mut bytes).await else { return Err(closed()) };
            self.began_with_proxy_header.get_or_insert_with(|| flotilla_net::proxy::is_header(&bytes));
            self.parser.feed(&bytes);
        }
    }

    /// Runs the TLS handshake. If it fails or is cancelled, the channel carries nothing more.
    pub async fn start_tls(&mut self, tls: &Tls) -> io::Result<DataTls> {
        self.flush().await?;
        // Anybody on the path may have put plain commands behind AUTH.
        self.parser.discard();
        let plain = std::mem::replace(&mut self.stream, Box::new(tokio::io::empty()));
        let (stream, for_data) = tls.accept(plain).await?;
        self.stream = stream;
        Ok(for_data)
    }

    /// Sends the last reply and closes the connection.
    pub async fn close(mut self, last: Reply) {
        self.queue(&last);
        let goodbye = async {
            self.flush().await?;
            self.stream.shutdown().await?;
            // Unread input would turn the close into a reset, which can destroy the reply.
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await
        };
        let _ = timeout(LINGER, goodbye).await;
    }
}

/// Returns the reply that ends a connection whose client has left.
pub(super) fn closed() -> Reply {
    Reply::new(421, super::CLIENT_LEFT)
}
