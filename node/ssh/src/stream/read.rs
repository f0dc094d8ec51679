//! The socket's read side. Idle connections free their read buffer.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BufMut;
use tokio::io::{AsyncRead, Interest, ReadBuf};
use tokio::net::TcpStream;

use super::{READ_BUFFER, SshStream};

/// The maximum number of bytes that russh reads to get a packet's length field. A read of at most this size is counted
/// as a new packet.
const PACKET_LENGTH: usize = 16;

/// The maximum wait for the client to close after our disconnect message. russh alone would read until the client
/// closes. Without a disconnect message there is no wait.
pub(super) const DISCONNECT_LINGER: Duration = Duration::from_secs(2);

impl AsyncRead for SshStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.shut {
            return this.poll_read_after_goodbye(cx);
        }
        this.check_open(cx)?;
        if this.taken == this.buffer.len() {
            ready!(this.poll_fill(cx))?;
        }
        if into.remaining() <= PACKET_LENGTH && !this.state.note_packet() {
            let text = "too many packets without an answer";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::QuotaExceeded, text)));
        }
        let rest = &this.buffer[this.taken..];
        let part = rest.len().min(into.remaining());
        if !this.has_greeted {
            this.has_greeted = this.state.record_greeting(&rest[..part]);
        }
        into.put_slice(&rest[..part]);
        this.taken += part;
        Poll::Ready(Ok(()))
    }
}

impl SshStream {
    /// Reads once into the empty buffer; leaves it empty at the end of the stream.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.buffer.clear();
        self.taken = 0;
        let rate = self.state.bandwidth(flotilla_session::Direction::Upload);
        let Poll::Ready(allowed) = self.up.poll_allowed(cx, rate, READ_BUFFER) else { return self.pend(cx) };
        loop {
            if self.tcp().poll_read_ready(cx)?.is_pending() {
                self.buffer = Vec::new();
                return self.pend(cx);
            }
            self.buffer.reserve_exact(READ_BUFFER);
            let stream = std::sync::Arc::clone(&self.state);
            let mut limited = (&mut self.buffer).limit(allowed);
            match try_read(stream.tcp(), &mut limited) {
                Ok(read) => return Poll::Ready(self.count(read)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    fn count(&mut self, read: usize) -> io::Result<()> {
        if read > 0 {
            self.state.note_received(read);
            self.up.spend(read);
        }
        if !self.state.is_logged_in() {
            self.handshake_left = self
                .handshake_left
                .checked_sub(read)
                .ok_or_else(|| io::Error::new(io::ErrorKind::QuotaExceeded, "too many bytes before the login"))?;
        }
        Ok(())
    }

    /// Discards input after the shutdown. Reports EOF, which lets russh finish, when the client closes or time is up.
    fn poll_read_after_goodbye(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(goodbye) = self.goodbye.as_mut() else { return Poll::Ready(Ok(())) };
        if goodbye.as_mut().poll(cx).is_ready() || !self.state.gate().is_open() {
            return Poll::Ready(Ok(()));
        }
        let mut scrap = [0u8; 4096];
        loop {
            if self.tcp().poll_read_ready(cx).is_pending() {
                return self.pend(cx);
            }
            match self.tcp().try_read(&mut scrap) {
                Ok(1..) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Ok(0) | Err(_) => return Poll::Ready(Ok(())),
            }
        }
    }
}
/// Reads without blocking. A short read has emptied the socket, so it clears the readiness, as tokio's `poll_read`
/// does. That saves a second system call for each request.
fn try_read(tcp: &TcpStream, into: &mut impl BufMut) -> io::Result<usize> {
    let mut read = Err(io::ErrorKind::WouldBlock.into());
    let _ = tcp.try_io(Interest::READABLE, || {
        read = tcp.try_read_buf(into);
        if matches!(read, Ok(1..)) && into.has_remaining_mut() { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
    });
    read
}
