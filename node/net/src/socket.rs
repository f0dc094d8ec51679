//! A TCP socket that obeys the gate of its connection: a cut resets it, and no write starts after a cut.

use std::io;
use std::sync::Arc;

use flotilla_session::Connection;
use flotilla_session::gate::AbortId;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tracing::Instrument;

use crate::liveness;
use crate::tcp_info::{self, TcpStatus};

/// One socket of a client's connection. A connection may have several, and a cut resets all of them.
pub struct GatedSocket {
    tcp: Arc<TcpStream>,
    connection: Arc<Connection>,
    abort: AbortId,
}

impl GatedSocket {
    /// Registers the socket with the gate. If the connection is already cut, the socket is reset at once.
    pub fn new(tcp: TcpStream, connection: Arc<Connection>) -> Arc<Self> {
        let tcp = Arc::new(tcp);
        let for_abort = Arc::clone(&tcp);
        let abort = connection.gate().add_abort(Box::new(move || reset(&for_abort)));
        Arc::new(GatedSocket { tcp, connection, abort })
    }

    /// Makes the connection's liveness checks probe this socket.
    pub fn use_for_liveness(self: &Arc<Self>) {
        let socket = Arc::downgrade(self);
        self.connection
            .set_probe(Box::new(move || _ = tokio::spawn(liveness::probe(socket.clone()).in_current_span())));
    }

    pub fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }

    /// Returns the stream, for reading and for readiness. Writes must use [`Self::try_write`].
    pub fn tcp(&self) -> &TcpStream {
        &self.tcp
    }

    /// Writes without blocking, if the gate is open.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.connection.gate().write(|| self.tcp.try_write(bytes))
    }

    /// Returns the kernel's view of the connection, or `None` if it cannot be read.
    pub fn tcp_status(&self) -> Option<TcpStatus> {
        tcp_info::tcp_status(&self.tcp)
    }

    /// Waits until the client has closed its side. Callbacks use this while the socket is not being read, so that a
    /// client that has left does not take a slot.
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
        self.connection.gate().remove_abort(self.abort);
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
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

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
