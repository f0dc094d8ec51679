//! A TCP socket that can be closed by force. Once the server cuts a client off through the connection's gate, the
//! socket is reset and no further write starts.

use std::io;
use std::sync::{Arc, Weak};

use flotilla_session::Connection;
use flotilla_session::connection::gate::AbortId;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tracing::Instrument;

use crate::liveness;
use crate::tcp_info::{self, TcpStatus};

/// A TCP socket that is reset when the server ends the client's connection by force. A connection may have several such
/// sockets, and all are reset together.
pub struct GatedSocket {
    tcp: Arc<TcpStream>,
    connection: Arc<Connection>,
    abort: Option<AbortId>,
}

impl GatedSocket {
    /// Wraps `tcp`, so that it is reset when `connection` is ended by force. If that has already happened, the socket
    /// is reset at once.
    pub fn new(tcp: TcpStream, connection: Arc<Connection>) -> Arc<Self> {
        Self::gated(Arc::new(tcp), connection)
    }

    /// Returns the same socket under the gate of another connection. A cut of either resets it.
    pub fn joining(&self, connection: Arc<Connection>) -> Arc<Self> {
        Self::gated(Arc::clone(&self.tcp), connection)
    }

    fn gated(tcp: Arc<TcpStream>, connection: Arc<Connection>) -> Arc<Self> {
        let for_abort = Arc::clone(&tcp);
        let abort = connection.gate().add_abort(Box::new(move || reset(&for_abort)));
        Arc::new(GatedSocket { tcp, connection, abort: Some(abort) })
    }

    /// Selects this socket as the one to probe when the server checks whether the client is still alive.
    pub fn use_for_liveness(self: &Arc<Self>) {
        let socket = Arc::downgrade(self);
        self.connection.set_probe(Box::new(move || Self::probe(socket.clone())));
        let tcp = Arc::downgrade(&self.tcp);
        self.connection
            .set_close_check(Box::new(move || tcp.upgrade().is_none_or(|tcp| tcp_info::has_client_closed(&tcp))));
    }

    /// Probes the client's machine in the background. An answer is noted at the socket's connection.
    pub fn probe(socket: Weak<Self>) {
        tokio::spawn(liveness::probe(socket).in_current_span());
    }

    pub fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }

    /// Returns the stream, for reading and for readiness. Writes must use [`Self::try_write`].
    pub fn tcp(&self) -> &TcpStream {
        &self.tcp
    }

    /// Writes without blocking. Fails if the connection's gate is closed, which means that the client may no longer be
    /// served.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.connection.gate().write(|| self.tcp.try_write(bytes))
    }

    /// Like [`Self::try_write`], for several slices in one system call.
    pub fn try_write_vectored(&self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        self.connection.gate().write(|| self.tcp.try_write_vectored(slices))
    }

    pub fn has_client_closed(&self) -> bool {
        tcp_info::has_client_closed(&self.tcp)
    }

    /// Returns the kernel's view of the connection, or `None` if it cannot be read.
    pub fn tcp_status(&self) -> Option<TcpStatus> {
        tcp_info::tcp_status(&self.tcp)
    }

    /// Waits until the client has closed its side, without reading from the socket.
    ///
    /// Login callbacks use this to stop early, so that a client that has left does not count against the user's
    /// `max_sessions`.
    pub async fn client_left(&self) {
        // Readiness for priority data covers a closed reading side too, without being satisfied by ordinary data.
        loop {
            match self.tcp.ready(Interest::PRIORITY).await {
                Ok(ready) if !ready.is_read_closed() => tokio::time::sleep(std::time::Duration::from_millis(100)).await,
                _ => return,
            }
        }
    }
}

impl Drop for GatedSocket {
    fn drop(&mut self) {
        // This waits for a cut in progress. Otherwise the socket could close normally and still send its queued data.
        if let Some(abort) = self.abort.take() {
            self.connection.gate().remove_abort(abort);
        }
    }
}

/// Discards the kernel's buffered data and sends RST, both now and when the socket is dropped.
fn reset(tcp: &TcpStream) {
    let lingering = tcp.set_zero_linger();
    let reset = rustix::net::connect_unspec(tcp);
    if let Err(error) = reset {
        tracing::warn!(%error, lingering = lingering.is_err(), "connection could not be reset");
    }
}

#[cfg(test)]
mod tests {
    use flotilla_session::EndReason;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_close_is_noticed_behind_unread_data() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (connection, mut client) = (Connection::new(address, address), TcpStream::connect(address).await.unwrap());
        let socket = GatedSocket::new(listener.accept().await.unwrap().0, Arc::clone(&connection));
        socket.use_for_liveness();
        client.write_all(b"goodbye").await.unwrap();
        assert!(!connection.has_client_closed());
        drop(client);
        socket.client_left().await;
        assert!(connection.has_client_closed());
    }

    #[tokio::test]
    async fn a_cut_resets_every_open_socket_and_any_later_one() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let connection = Connection::new(address, address);
        let connect = async || {
            let client = TcpStream::connect(address).await.unwrap();
            (GatedSocket::new(listener.accept().await.unwrap().0, Arc::clone(&connection)), client)
        };
        let (control, data, (finished, mut finished_client)) = (connect().await, connect().await, connect().await);
        drop(finished);

        connection.gate().cut(EndReason::Drained);

        assert_eq!(finished_client.read(&mut [0]).await.unwrap(), 0, "it was closed normally");
        for (socket, mut client) in [control, data, connect().await] {
            assert_eq!(socket.try_write(b"late").unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
            assert_eq!(client.read(&mut [0]).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        }
    }
}
