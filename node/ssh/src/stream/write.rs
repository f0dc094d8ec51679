//! The socket's write side. Each system call holds the lock of the connection's `Gate`, so it cannot race with a forced
//! disconnect.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::AsyncWrite;

use super::SshStream;
use super::read::DISCONNECT_LINGER;

impl AsyncWrite for SshStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.shut {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let rate = this.state.bandwidth(flotilla_session::Direction::Download);
        let Poll::Ready(allowed) = this.down.poll_allowed(cx, rate, bytes.len()) else {
            this.check_open(cx)?;
            return this.pend(cx);
        };
        loop {
            this.check_open(cx)?;
            if this.tcp().poll_write_ready(cx)?.is_pending() {
                return this.pend(cx);
            }
            match this.state.socket.try_write(&bytes[..allowed]) {
                Ok(written) => {
                    this.state.note_sent(written);
                    this.down.spend(written);
                    return Poll::Ready(Ok(written));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                // The client is gone, but its earlier requests must still be read. EOF then ends the connection.
                Err(error) if matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) => {
                    return Poll::Ready(Ok(allowed));
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Shuts down the write side and marks the stream as dead. No further reply is sent to the client.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.shut {
            this.shut = true;
            // Go through the gate, because a cut must look like a reset and not like an orderly close. Any other error
            // means that the client is already gone.
            let tcp = this.state.tcp();
            let _ =
                this.state.gate().write(|| socket2::SockRef::from(tcp).shutdown(std::net::Shutdown::Write).map(|()| 0));
            if this.state.is_disconnecting() {
                this.goodbye = Some(Box::pin(tokio::time::sleep(DISCONNECT_LINGER)));
            }
            this.state.note_dead();
        }
        Poll::Ready(Ok(()))
    }
}
