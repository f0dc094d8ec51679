//! SFTP over a Unix socket, for a client that another SSH server has authenticated. Forced disconnects and bandwidth
//! limits apply as on our own SSH connections.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use flotilla_net::throttle::Throttle;
use flotilla_session::{Direction, Files, Session};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;

/// Serves SFTP until the client leaves, is disconnected by force, or has been idle for `idle`. Zero disables the idle
/// timeout.
pub async fn serve(session: &Arc<Session>, socket: &UnixStream, config: flotilla_sftp::Config, idle: Duration) {
    if session.open_channel().await.is_err() {
        return;
    }
    let half = || SocketHalf { session, socket, throttle: Throttle::default() };
    let ends = async {
        tokio::select! {
            _ = session.connection().gate().closed() => {}
            () = wait_until_idle(session, idle), if !idle.is_zero() => session.finish("idle for too long"),
        }
        let _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both);
        std::future::pending().await
    };
    tokio::select! {
        _ = flotilla_sftp::serve_stream(Arc::clone(session) as Arc<dyn Files>, config, half(), half()) => {}
        () = ends => {}
    }
    session.close_channel();
}

async fn wait_until_idle(session: &Session, idle: Duration) {
    while let Some(left) = idle.checked_sub(session.connection().idle_time()) {
        tokio::time::sleep(left).await;
    }
}

struct SocketHalf<'a> {
    session: &'a Session,
    socket: &'a UnixStream,
    throttle: Throttle,
}

impl AsyncRead for SocketHalf<'_> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let rate = self.session.bandwidth(Direction::Upload);
        let allowed = ready!(self.throttle.poll_allowed(cx, rate, buffer.remaining()));
        let length = loop {
            ready!(self.socket.poll_read_ready(cx))?;
            match self.socket.try_read(buffer.initialize_unfilled_to(allowed)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                read => break read?,
            }
        };
        buffer.advance(length);
        self.throttle.spend(length);
        self.session.connection().note_received();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for SocketHalf<'_> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let rate = self.session.bandwidth(Direction::Download);
        let allowed = ready!(self.throttle.poll_allowed(cx, rate, data.len()));
        loop {
            ready!(self.socket.poll_write_ready(cx))?;
            match self.session.connection().gate().write(|| self.socket.try_write(&data[..allowed])) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => {
                    let length = written?;
                    self.throttle.spend(length);
                    self.session.note_sent(length);
                    return Poll::Ready(Ok(length));
                }
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
