//! Holds a TLS 1.3 ticket back until the server has something else to send.
//!
//! Some uploaders never read. With a ticket in their socket, their close would become a reset, which drops the end of
//! the file. So an uploader gets its ticket together with the server's `close_notify`.
//!
//! Ruby and curl 7.88 do not read that ticket. Where reuse is required, their next transfer then gets 522, unless
//! they are limited to TLS 1.2.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use flotilla_net::stream::Stream;

/// The stream below TLS.
pub(super) struct LateTicket {
    plain: Stream,
    /// Whether TLS is writing a ticket.
    is_ticket: Arc<AtomicBool>,
    held: BytesMut,
}

impl LateTicket {
    pub fn new(plain: Stream, is_ticket: Arc<AtomicBool>) -> Self {
        LateTicket { plain, is_ticket, held: BytesMut::new() }
    }
}

impl AsyncRead for LateTicket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.plain).poll_read(cx, buffer)
    }
}

impl AsyncWrite for LateTicket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let LateTicket { plain, is_ticket, held } = self.get_mut();
        if is_ticket.load(Ordering::Relaxed) {
            parts.iter().for_each(|part| held.extend_from_slice(part));
            return Poll::Ready(Ok(parts.iter().map(|part| part.len()).sum()));
        }
        while !held.is_empty() {
            match ready!(Pin::new(&mut *plain).poll_write(cx, held))? {
                0 => return Poll::Ready(Ok(0)),
                written => held.advance(written),
            }
        }
        Pin::new(plain).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.plain.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.plain).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.plain).poll_shutdown(cx)
    }
}
