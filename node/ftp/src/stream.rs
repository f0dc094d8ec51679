//! The byte stream of a control or data connection. The gate and the bandwidth limits apply below TLS.

use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, BytesMut};
use flotilla_net::GatedSocket;
use flotilla_net::throttle::Throttle;
use flotilla_session::{Direction, Session};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes that a transfer reads or writes at once.
pub(crate) const CHUNK: usize = 256 << 10;
/// The most bytes that a control connection reads at once.
pub(crate) const CONTROL_CHUNK: usize = 2 << 10;

pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Duplex for T {}

/// A connection with or without TLS.
pub(crate) type Stream = Box<dyn Duplex>;

/// The bandwidth of a session. Its data connections share it, so that a new one gets no new burst.
pub(crate) struct Meter {
    session: Arc<Session>,
    up: Mutex<Throttle>,
    down: Mutex<Throttle>,
    moved: AtomicU64,
}

impl Meter {
    pub fn new(session: Arc<Session>) -> Arc<Self> {
        Arc::new(Meter { session, up: Mutex::default(), down: Mutex::default(), moved: AtomicU64::new(0) })
    }

    /// Returns the bytes that all data connections have carried so far.
    pub fn moved(&self) -> u64 {
        self.moved.load(Ordering::Relaxed)
    }

    /// Calls `transfer` with the number of bytes that the limits allow now.
    fn limit(
        &self,
        cx: &mut Context<'_>,
        direction: Direction,
        transfer: impl FnOnce(&mut Context<'_>, usize) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let mut throttle = if direction == Direction::Upload { self.up.lock() } else { self.down.lock() };
        let allowed = ready!(throttle.poll_allowed(cx, self.session.bandwidth(direction), usize::MAX));
        let moved = ready!(transfer(cx, allowed))?;
        throttle.spend(moved);
        self.moved.fetch_add(moved as u64, Ordering::Relaxed);
        Poll::Ready(Ok(moved))
    }
}

struct Socket {
    socket: Arc<GatedSocket>,
    /// The bytes that were received but not yet read. rustls would ask the kernel for only 4 KiB at a time.
    received: BytesMut,
    meter: Option<Arc<Meter>>,
}

/// Returns the stream of a socket. `first` holds bytes that were already read from it. Only data connections have a
/// meter.
pub(crate) fn plain(socket: &Arc<GatedSocket>, first: &[u8], meter: Option<Arc<Meter>>) -> Stream {
    Box::new(Socket { socket: Arc::clone(socket), received: first.into(), meter })
}

fn receive(socket: &GatedSocket, cx: &mut Context<'_>, into: &mut BytesMut, max: usize) -> Poll<io::Result<usize>> {
    loop {
        // A cut resets the socket, which ends this wait.
        ready!(socket.tcp().poll_read_ready(cx))?;
        socket.connection().gate().check().map_err(io::Error::other)?;
        into.reserve(max);
        match socket.tcp().try_read_buf(&mut into.limit(max)) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            read => return Poll::Ready(read),
        }
    }
}

fn send(socket: &GatedSocket, cx: &mut Context<'_>, slices: &[IoSlice<'_>], max: usize) -> Poll<io::Result<usize>> {
    let length: usize = slices.iter().map(|slice| slice.len()).sum();
    loop {
        ready!(socket.tcp().poll_write_ready(cx))?;
        let written = match slices.iter().find(|slice| !slice.is_empty()) {
            Some(first) if length > max => socket.try_write(&first[..first.len().min(max)]),
            _ => socket.try_write_vectored(slices),
        };
        if !matches!(&written, Err(error) if error.kind() == io::ErrorKind::WouldBlock) {
            return Poll::Ready(written);
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Socket { socket, received, meter } = self.get_mut();
        if received.is_empty() {
            let read = ready!(match meter {
                None => receive(socket, cx, received, CONTROL_CHUNK),
                Some(meter) =>
                    meter.limit(cx, Direction::Upload, |cx, max| { receive(socket, cx, received, max.min(CHUNK)) }),
            })?;
            if read > 0 {
                socket.connection().note_received();
            }
        }
        let length = received.len().min(out.remaining());
        out.put_slice(&received[..length]);
        received.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Some(meter) = &self.meter else { return send(&self.socket, cx, slices, usize::MAX) };
        let sent = ready!(meter.limit(cx, Direction::Download, |cx, max| send(&self.socket, cx, slices, max)))?;
        meter.session.note_sent(sent);
        Poll::Ready(Ok(sent))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Sends FIN through the gate, because a cut must never look like the end of a file.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let shut = || socket2::SockRef::from(self.socket.tcp()).shutdown(Shutdown::Write).map(|()| 0);
        Poll::Ready(self.socket.connection().gate().write(shut).map(drop))
    }
}
