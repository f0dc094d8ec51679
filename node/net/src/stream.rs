//! The byte stream of a socket for FTP or HTTP. The gate and the bandwidth limits apply below TLS.

use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker, ready};

use bytes::{Buf, BufMut, BytesMut};
use flotilla_session::{Direction, Session};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::GatedSocket;
use crate::throttle::Throttle;

/// The most bytes that a transfer reads or writes at once.
pub const CHUNK: usize = 256 << 10;
/// The most bytes that a socket without a meter reads at once.
pub const CONTROL_CHUNK: usize = 2 << 10;

pub trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Duplex for T {}

/// A connection with or without TLS.
pub type Stream = Box<dyn Duplex>;

/// The bandwidth of a session. Its sockets share it, so that a new one gets no new burst.
pub struct Meter {
    session: Arc<Session>,
    up: Mutex<Throttle>,
    down: Mutex<Throttle>,
    waiting: Arc<Waiting>,
    moved: AtomicU64,
}

/// The tasks that wait for a meter. A throttle's timer would wake only the last of them.
#[derive(Default)]
struct Waiting(Mutex<Vec<Waker>>);

impl Wake for Waiting {
    fn wake(self: Arc<Self>) {
        let wakers = std::mem::take(&mut *self.0.lock());
        wakers.into_iter().for_each(Waker::wake);
    }
}

impl Meter {
    pub fn new(session: Arc<Session>) -> Arc<Self> {
        let (up, down, waiting, moved) = Default::default();
        Arc::new(Meter { session, up, down, waiting, moved })
    }

    /// Returns the bytes that all sockets have carried so far.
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
        let all = Waker::from(Arc::clone(&self.waiting));
        let mut poll =
            || throttle.poll_allowed(&mut Context::from_waker(&all), self.session.bandwidth(direction), usize::MAX);
        let allowed = match poll() {
            Poll::Ready(allowed) => allowed,
            Poll::Pending => {
                let mut waiting = self.waiting.0.lock();
                waiting.retain(|waker| !waker.will_wake(cx.waker()));
                waiting.push(cx.waker().clone());
                drop(waiting);
                // The timer may have fired meanwhile.
                ready!(poll())
            }
        };
        let moved = ready!(transfer(cx, allowed))?;
        throttle.spend(moved);
        self.moved.fetch_add(moved as u64, Ordering::Relaxed);
        Poll::Ready(Ok(moved))
    }
}

/// The gate and the meter through which a stream's bytes pass. An HTTP socket changes them with each request.
pub struct Route {
    current: Mutex<(Arc<GatedSocket>, Option<Arc<Meter>>)>,
    /// Whether the last write had to wait, so that the layers above still hold bytes.
    is_blocked: AtomicBool,
    moved: AtomicU64,
}

impl Route {
    pub fn new(socket: &Arc<GatedSocket>, meter: Option<Arc<Meter>>) -> Arc<Route> {
        Arc::new(Route { current: Mutex::new((Arc::clone(socket), meter)), is_blocked: false.into(), moved: 0.into() })
    }

    pub fn switch(&self, socket: &Arc<GatedSocket>, meter: Option<Arc<Meter>>) {
        *self.current.lock() = (Arc::clone(socket), meter);
    }

    /// Returns whether all that was written has reached the client, or `None` while some is on its way.
    pub fn delivery(&self) -> Option<bool> {
        let (socket, is_blocked) = (Arc::clone(&self.current.lock().0), self.is_blocked.load(Ordering::Relaxed));
        let (has_ended, status) = (socket.tcp().peer_addr().is_err(), socket.tcp_status());
        let is_unsent = is_blocked || status.is_some_and(|status| status.stalled.is_some());
        (has_ended || !is_unsent && !status.is_some_and(|status| status.awaits_ack)).then_some(!is_unsent)
    }

    /// Returns the bytes that the stream has carried so far.
    pub fn moved(&self) -> u64 {
        self.moved.load(Ordering::Relaxed)
    }

    /// Returns the stream. `first` holds bytes that were already read from the socket.
    pub fn stream(self: &Arc<Self>, first: &[u8]) -> Stream {
        Box::new(Socket { route: Arc::clone(self), received: first.into() })
    }
}

struct Socket {
    route: Arc<Route>,
    /// The bytes that were received but not yet read. rustls would ask the kernel for only 4 KiB at a time.
    received: BytesMut,
}

/// Returns the stream of a socket whose route never changes.
pub fn plain(socket: &Arc<GatedSocket>, first: &[u8], meter: Option<Arc<Meter>>) -> Stream {
    Route::new(socket, meter).stream(first)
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
        let Socket { route, received } = self.get_mut();
        if received.is_empty() {
            let (socket, meter) = &route.current.lock().clone();
            let read = ready!(match meter {
                None => receive(socket, cx, received, CONTROL_CHUNK),
                Some(meter) =>
                    meter.limit(cx, Direction::Upload, |cx, max| { receive(socket, cx, received, max.min(CHUNK)) }),
            })?;
            if read > 0 {
                route.moved.fetch_add(read as u64, Ordering::Relaxed);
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
        let (socket, meter) = &self.route.current.lock().clone();
        let sent = match meter {
            None => send(socket, cx, slices, usize::MAX),
            Some(meter) => meter.limit(cx, Direction::Download, |cx, max| send(socket, cx, slices, max)),
        };
        self.route.is_blocked.store(sent.is_pending(), Ordering::Relaxed);
        if let Poll::Ready(Ok(bytes)) = sent {
            self.route.moved.fetch_add(bytes as u64, Ordering::Relaxed);
            meter.iter().for_each(|meter| meter.session.note_sent(bytes));
        }
        sent
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Sends FIN through the gate, because a cut must never look like the end of a file.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let socket = Arc::clone(&self.route.current.lock().0);
        let shut = || socket2::SockRef::from(socket.tcp()).shutdown(Shutdown::Write).map(|()| 0);
        Poll::Ready(socket.connection().gate().write(shut).map(drop))
    }
}
