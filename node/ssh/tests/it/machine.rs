//! Simulates a client whose machine vanishes, and a client whose program stops reading.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use socket2::{SockFilter, SockRef};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A connection whose client can vanish without closing it.
pub struct Cable(std::net::TcpStream);

impl Cable {
    pub fn of(stream: TcpStream) -> (Cable, TcpStream) {
        let stream = stream.into_std().unwrap();
        let cable = Cable(stream.try_clone().unwrap());
        (cable, TcpStream::from_std(stream).unwrap())
    }

    /// Drops all packets to the client, so that its kernel acknowledges nothing. Call it only when all requests are
    /// answered, because the client's retransmissions would still reach the server.
    pub fn pull(&self) {
        // BPF_RET | BPF_K with 0: keep no byte of any packet.
        SockRef::from(&self.0).attach_filter(&[SockFilter::new(0x06, 0, 0, 0)]).unwrap();
    }
}

/// Returns whether the kernel lets only root filter a TCP socket, and reports the test as skipped if so.
pub fn lacks_socket_filters() -> bool {
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let is_refused = SockRef::from(&socket).attach_filter(&[SockFilter::new(0x06, 0, 0, 0)]).is_err();
    if is_refused {
        println!("skipped: dropping a socket's packets needs root");
    }
    is_refused
}

/// A client that reads its socket only while it expects a reply, like libssh2 and phpseclib.
pub struct Resting {
    stream: TcpStream,
    rest: Arc<Rest>,
}

#[derive(Default)]
pub struct Rest(Mutex<(bool, Option<Waker>)>);

impl Rest {
    pub fn begin(&self) {
        self.0.lock().unwrap().0 = true;
    }

    pub fn end(&self) {
        let mut rest = self.0.lock().unwrap();
        rest.0 = false;
        rest.1.take().into_iter().for_each(Waker::wake);
    }
}

impl Resting {
    pub fn over(stream: TcpStream) -> (Arc<Rest>, Resting) {
        let rest: Arc<Rest> = Arc::default();
        (Arc::clone(&rest), Resting { stream, rest })
    }
}

impl AsyncRead for Resting {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        {
            let mut rest = self.rest.0.lock().unwrap();
            if rest.0 {
                rest.1 = Some(cx.waker().clone());
                return Poll::Pending;
            }
        }
        Pin::new(&mut self.stream).poll_read(cx, into)
    }
}

impl AsyncWrite for Resting {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
