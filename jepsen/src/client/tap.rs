//! A client socket that can pause reading and counts the received bytes.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use anyhow::{Result, bail};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::watch;

/// A client's TCP stream. A [`Valve`] can pause its reads and count the received bytes.
pub struct Tap {
    shared: Arc<Shared>,
}

/// A handle that pauses and counts the client's reads. Cheap to clone.
#[derive(Clone)]
pub struct Valve {
    shared: Arc<Shared>,
}

struct Shared {
    own: SocketAddr,
    server: SocketAddr,
    stream: TcpStream,
    closed: Mutex<ValveState>,
    received: AtomicU64,
    /// How the connection ended: `None` while it is open, `Some(None)` after a clean close, and otherwise the error.
    ended: watch::Sender<Option<Option<io::ErrorKind>>>,
}

#[derive(Default)]
struct ValveState {
    closed: bool,
    reader: Option<Waker>,
}

impl Tap {
    pub(super) async fn connect(address: SocketAddr) -> io::Result<(Tap, Valve)> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let ended = watch::Sender::new(None);
        let (own, server) = (stream.local_addr()?, stream.peer_addr()?);
        let shared =
            Arc::new(Shared { own, server, stream, closed: Mutex::default(), received: AtomicU64::new(0), ended });
        Ok((Tap { shared: Arc::clone(&shared) }, Valve { shared }))
    }
}

impl Valve {
    /// Pauses the client's reads.
    pub fn close(&self) {
        self.shared.lock().closed = true;
    }

    pub fn open(&self) {
        let reader = {
            let mut closed = self.shared.lock();
            closed.closed = false;
            closed.reader.take()
        };
        if let Some(reader) = reader {
            reader.wake();
        }
    }

    /// Returns the number of bytes that the kernel has received for the client, read or not.
    pub fn arrived(&self) -> Result<u64> {
        loop {
            let before = self.shared.received.load(Ordering::SeqCst);
            let waiting = rustix::io::ioctl_fionread(&self.shared.stream)?;
            if self.shared.received.load(Ordering::SeqCst) == before {
                return Ok(before + waiting);
            }
        }
    }

    /// The client's own address, as the server sees it.
    pub fn local_address(&self) -> SocketAddr {
        self.shared.own
    }

    /// Waits until the socket buffers are full: the server has queued data, but no more arrives.
    pub async fn stalled(&self, limit: Duration) -> Result<()> {
        let (own, server) = (self.shared.own, self.shared.server);
        let end = tokio::time::Instant::now() + limit;
        let mut every = tokio::time::interval(Duration::from_millis(20));
        let (mut last, mut same, mut full) = (0, 0, false);
        while same < 10 || !full {
            every.tick().await;
            let now = self.arrived()?;
            (same, full) = if now == last { (same + 1, full) } else { (0, false) };
            last = now;
            // The kernel's table may leave a row out of one reading while sockets come and go.
            full |= send_queue(server, own)? > 0;
            if tokio::time::Instant::now() > end {
                bail!("after {limit:?} the server's send queue is not full: {now} bytes came, full {full}");
            }
        }
        Ok(())
    }

    /// Waits until the client sees the connection end. Returns `true` for a reset and `false` for a clean end.
    pub async fn reset(&self, limit: Duration) -> Result<bool> {
        let mut ended = self.shared.ended.subscribe();
        match tokio::time::timeout(limit, ended.wait_for(Option::is_some)).await {
            Ok(Ok(kind)) => Ok(matches!(*kind, Some(Some(_)))),
            _ => bail!("the connection is still there after {limit:?}"),
        }
    }
}

/// The kernel's table of IPv4 connections. It is read twice, because one read may miss a row while sockets change.
pub struct Connections {
    readings: [String; 2],
}

impl Connections {
    pub fn now() -> Result<Connections> {
        let read = || std::fs::read_to_string("/proc/net/tcp");
        Ok(Connections { readings: [read()?, read()?] })
    }

    /// Returns whether the client's socket is closed in the kernel.
    ///
    /// The cause is either a reset, which arrives at once on loopback, or a clean close by both sides. [`Valve::reset`]
    /// distinguishes them.
    pub fn closed(&self, valve: &Valve) -> bool {
        const CLOSED: &str = "07";
        let found = self.readings.iter().find_map(|table| row(table, valve.shared.own, valve.shared.server));
        found.is_none_or(|row| row[3] == CLOSED)
    }
}

/// Finds the row of the socket between two addresses. Its columns are number, local, remote, state and queues.
fn row(table: &str, local: SocketAddr, remote: SocketAddr) -> Option<Vec<&str>> {
    let (local, remote) = (hex(local), hex(remote));
    let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>()).filter(|row| row.len() > 4);
    rows.find(|row| row[1] == local && row[2] == remote)
}

/// Returns the bytes in the send queue of the socket between two addresses.
fn send_queue(local: SocketAddr, remote: SocketAddr) -> Result<u64> {
    let table = std::fs::read_to_string("/proc/net/tcp")?;
    let sending = row(&table, local, remote).and_then(|row| row[4].split(':').next().map(str::to_owned));
    Ok(sending.and_then(|hex| u64::from_str_radix(&hex, 16).ok()).unwrap_or(0))
}

/// Formats an IPv4 address as `/proc/net/tcp` does.
fn hex(address: SocketAddr) -> String {
    match address {
        SocketAddr::V4(v4) => format!("{:08X}:{:04X}", u32::from_le_bytes(v4.ip().octets()), v4.port()),
        SocketAddr::V6(v6) => v6.to_string(),
    }
}

impl Shared {
    fn lock(&self) -> parking_lot::MutexGuard<'_, ValveState> {
        self.closed.lock()
    }

    fn note_end(&self, kind: Option<io::ErrorKind>) {
        self.ended.send_if_modified(|ended| {
            let first = ended.is_none();
            ended.get_or_insert(kind);
            first
        });
    }
}

impl AsyncRead for Tap {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let shared = &self.shared;
        loop {
            {
                let mut closed = shared.lock();
                if closed.closed {
                    closed.reader = Some(context.waker().clone());
                    return Poll::Pending;
                }
            }
            ready!(shared.stream.poll_read_ready(context))?;
            match shared.stream.try_read(buffer.initialize_unfilled()) {
                Ok(count) => {
                    buffer.advance(count);
                    shared.received.fetch_add(count as u64, Ordering::SeqCst);
                    if count == 0 {
                        shared.note_end(None);
                    }
                    return Poll::Ready(Ok(()));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => {
                    shared.note_end(Some(error.kind()));
                    return Poll::Ready(Err(error));
                }
            }
        }
    }
}

impl AsyncWrite for Tap {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.shared.stream.poll_write_ready(context))?;
            match self.shared.stream.try_write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => {
                    self.shared.note_end(Some(error.kind()));
                    return Poll::Ready(Err(error));
                }
                written => return Poll::Ready(written),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(rustix::net::shutdown(&self.shared.stream, rustix::net::Shutdown::Write).map_err(Into::into))
    }
}
