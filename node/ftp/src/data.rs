//! A data connection, which carries one file or listing.
//!
//! FTP sends no length, so an orderly close means that the file is complete. A data socket is therefore reset unless its
//! transfer has succeeded, even if the process is killed (protocol rule 16.4).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use flotilla_net::GatedSocket;
use flotilla_session::Connection;
use futures::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::SetOnce;
use tokio::time::{sleep, timeout};

use crate::config::Config;
use crate::passive::{Expected, Strangers};
use crate::reply::{Outcome, Reply, require};
use crate::tls::DataTls;
use flotilla_net::stream::{self, CHUNK, Meter, Stream};

/// The first and the longest pause between two checks whether the client's machine has received all data.
const DELIVERY_PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(100));
/// The longest time for which a client delays a TCP acknowledgement.
const LATE_ACK_TIME: Duration = Duration::from_millis(200);
/// How long the data of a refused upload is still read. Clients look at the reply only once they have sent all.
/// A client that sends for longer, such as curl or ftplib in a slow upload, may report a broken connection and miss the
/// reply 552. The history has the true reason.
const DISCARD_TIME: Duration = Duration::from_secs(1);

/// Where the next data connection comes from.
pub(crate) enum Endpoint {
    Passive(Expected),
    Active(SocketAddr),
}

/// Stops a transfer at its next wait for the data connection. A file operation is never interrupted.
#[derive(Default)]
pub(crate) struct Abort(SetOnce<&'static str>);

impl Abort {
    pub fn set(&self, why: &'static str) {
        let _ = self.0.set(why);
    }

    pub fn reason(&self) -> Option<&'static str> {
        self.0.get().copied()
    }

    /// Runs `wait`, or fails if the transfer is aborted first.
    pub async fn or<T>(&self, wait: impl Future<Output = T>) -> Outcome<T> {
        tokio::select! {
            biased;
            why = self.0.wait() => Err(Reply::new(426, format!("transfer aborted: {why}"))),
            done = wait => Ok(done),
        }
    }
}

const NO_REUSE: &str = "the data connection must reuse the TLS session of the control connection, unless the operator \
                        sets the user's ftp_tls_reuse to optional";

/// A data connection that is not open yet.
pub(crate) struct Pending<'a> {
    pub endpoint: Endpoint,
    pub tls: Option<DataTls>,
    pub requires_reuse: bool,
    pub config: &'a Config,
    pub connection: &'a Arc<Connection>,
    pub meter: Arc<Meter>,
    pub abort: Arc<Abort>,
}

impl Pending<'_> {
    /// Waits for the connection, and runs its TLS handshake.
    ///
    /// A connection without reuse is reset. Commons Net ignores the reply to a listing, and would see an empty folder.
    pub async fn open(self) -> Outcome<DataConnection> {
        let (data, accepted) = self.connect().await?;
        accepted.map(|()| data)
    }

    /// Like [`Self::open`], but also returns a connection that it refuses.
    pub async fn connect(self) -> Outcome<(DataConnection, Outcome<()>)> {
        let Pending { endpoint, tls, requires_reuse, config, connection, meter, abort } = self;
        let arrived = abort.or(timeout(config.data_timeout, endpoint.connection(connection.local().ip()))).await?;
        let missing = || Reply::new(425, "no data connection was made: a firewall may block its port");
        let (tcp, first) = arrived.ok().flatten().ok_or_else(missing)?;
        tcp.set_zero_linger().map_err(broken)?;
        let socket = GatedSocket::new(tcp, Arc::clone(connection));
        let stream = stream::plain(&socket, &first, Some(meter));
        let Some(tls) = tls else { return Ok((DataConnection { stream, socket, abort }, Ok(()))) };

        let accepted = abort.or(timeout(config.data_timeout, tls.accept(stream, requires_reuse))).await?;
        let failed = |error| Reply::new(425, format!("the TLS handshake of the data connection failed: {error}"));
        let (stream, is_resumed) = accepted.unwrap_or_else(|late| Err(late.into())).map_err(failed)?;
        Ok((DataConnection { stream, socket, abort }, require(is_resumed || !requires_reuse, 522, NO_REUSE)))
    }
}

impl Endpoint {
    pub fn strangers(&self) -> Option<Strangers> {
        if let Endpoint::Passive(expected) = self { Some(expected.strangers()) } else { None }
    }

    /// Returns the connection, and the bytes that were already read from it.
    async fn connection(self, local: IpAddr) -> Option<(TcpStream, Vec<u8>)> {
        let client = match self {
            Endpoint::Passive(mut expected) => return expected.connection().await,
            Endpoint::Active(client) => client,
        };
        let socket = if local.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.ok()?;
        // Clients accept the connection only from the address that they dialled.
        socket.bind((local, 0).into()).ok()?;
        let tcp = socket.connect(client).await.ok()?;
        flotilla_net::listener::set_socket_options(&tcp);
        Some((tcp, Vec::new()))
    }
}

/// The result of a read from a data connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Received {
    Data,
    End,
    /// The connection was closed without TLS's `close_notify`.
    UnconfirmedEnd,
}

pub(crate) struct DataConnection {
    stream: Stream,
    socket: Arc<GatedSocket>,
    abort: Arc<Abort>,
}

impl DataConnection {
    /// Appends the bytes that have arrived to `buffer`, also if it then fails. TLS gives only one record at a time, and
    /// each write to a file has a fixed cost.
    pub async fn read(&mut self, buffer: &mut BytesMut) -> Outcome<Received> {
        if buffer.capacity() < CHUNK / 4 {
            buffer.reserve(CHUNK);
        }
        let mut received = self.read_once(buffer).await?;
        while received == Received::Data
            && buffer.len() < buffer.capacity()
            && let Some(next) = self.read_once(buffer).now_or_never()
        {
            received = next?;
        }
        Ok(received)
    }

    async fn read_once(&mut self, buffer: &mut BytesMut) -> Outcome<Received> {
        match self.abort.or(self.stream.read_buf(buffer)).await? {
            Ok(0) => Ok(Received::End),
            Ok(_) => Ok(Received::Data),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Received::UnconfirmedEnd),
            Err(error) => Err(broken(error)),
        }
    }

    pub async fn write(&mut self, bytes: &[u8]) -> Outcome<()> {
        self.abort.or(self.stream.write_all(bytes)).await?.map_err(broken)
    }

    /// Closes the connection in order. It does not matter if the client has already left.
    pub async fn close(mut self) {
        let _ = self.abort.or(self.stream.shutdown()).await;
        let _ = socket2::SockRef::from(self.socket.tcp()).set_linger(None);
    }

    /// Drops the rest of a refused upload. The connection is reset if that takes too long.
    pub async fn discard(mut self) {
        if let Ok(Ok(_)) = timeout(DISCARD_TIME, tokio::io::copy(&mut self.stream, &mut tokio::io::sink())).await {
            self.close().await;
        }
    }

    /// Ends the data, and waits until it has left this machine. Until then, a cut can still discard it.
    pub async fn deliver(mut self) -> Outcome<()> {
        match Arc::clone(&self.abort).or(self.delivered()).await {
            Ok(delivery) => delivery.map_err(broken)?,
            Err(_) if self.was_delivered().await => {}
            Err(aborted) => return Err(aborted),
        }
        self.close().await;
        Ok(())
    }

    /// Returns whether an abort has come only after the last byte, as that of lftp's `pget` does. Data that leaves later
    /// does not count, because other clients read and discard it.
    async fn was_delivered(&mut self) -> bool {
        let is_flushed = matches!(self.stream.flush().now_or_never(), Some(Ok(())));
        let has_left = is_flushed && self.socket.tcp_status().is_some_and(|status| status.unsent_bytes == 0);
        has_left && matches!(timeout(LATE_ACK_TIME, self.delivered()).await, Ok(Ok(())))
    }

    async fn delivered(&mut self) -> io::Result<()> {
        self.stream.flush().await?;
        // A client that knows the size may close as soon as it has the last byte.
        let _ = self.stream.shutdown().await;
        let (mut pause, mut has_answered) = (DELIVERY_PAUSES.0, false);
        loop {
            let has_ended = self.socket.tcp().peer_addr().is_err();
            match self.socket.tcp_status() {
                Some(status) if has_ended && status.stalled.is_some() => {
                    return Err(io::ErrorKind::ConnectionReset.into());
                }
                Some(status) if !has_ended && (status.awaits_ack || status.stalled.is_some()) => {}
                _ => return Ok(()),
            }
            tokio::select! {
                _ = self.stream.read_u8(), if !has_answered => has_answered = true,
                () = sleep(pause) => pause = (pause * 2).min(DELIVERY_PAUSES.1),
            }
        }
    }
}

fn broken(error: io::Error) -> Reply {
    Reply::new(426, format!("the data connection broke: {}", error.kind()))
}
