//! The socket that russh uses. It enforces forced disconnects, the time and byte limits of the login, and the bandwidth
//! limits.
//!
//! Every write goes through `Gate::write`, the last check before the kernel (protocol rule 2.3). So no write can start
//! after `Gate::cut` has ended the connection.

mod greeting;
mod read;
mod state;
mod write;

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use flotilla_net::throttle::Throttle;
use tokio::net::TcpStream;
use tokio::time::Sleep;

pub(crate) use state::StreamState;

/// The size of the read buffer, which is freed while the connection is idle.
const READ_BUFFER: usize = 64 * 1024;

pub(crate) struct SshStream {
    state: Arc<StreamState>,
    /// The login timer. Every read and write polls it until the login is accepted.
    grace: Option<Pin<Box<Sleep>>>,
    buffer: Vec<u8>,
    taken: usize,
    handshake_left: usize,
    /// Whether the client's version string is complete, or can no longer arrive.
    has_greeted: bool,
    up: Throttle,
    down: Throttle,
    /// The time that the client still has to read our disconnect message. `poll_shutdown` sets it.
    goodbye: Option<Pin<Box<Sleep>>>,
    shut: bool,
}

impl SshStream {
    /// Creates the socket. `first` holds the bytes that were read after a PROXY header.
    pub(crate) fn new(stream: Arc<StreamState>, first: Vec<u8>, handshake_bytes: usize) -> Self {
        let grace = Some(Box::pin(tokio::time::sleep_until(stream.login_deadline())));
        SshStream {
            state: stream,
            grace,
            buffer: first,
            taken: 0,
            handshake_left: handshake_bytes,
            has_greeted: false,
            up: Throttle::default(),
            down: Throttle::default(),
            goodbye: None,
            shut: false,
        }
    }

    fn tcp(&self) -> &TcpStream {
        self.state.tcp()
    }

    /// Fails if the connection was ended by force or the login has timed out, whether or not the socket is ready.
    fn check_open(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if let Err(reason) = self.state.gate().check() {
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, reason.to_string()));
        }
        let Some(grace) = self.grace.as_mut() else { return Ok(()) };
        if grace.deadline() < self.state.login_deadline() {
            grace.as_mut().reset(self.state.login_deadline());
        }
        if self.state.is_logged_in() {
            self.grace = None;
        } else if grace.as_mut().poll(cx).is_ready() {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "login took too long"));
        }
        Ok(())
    }

    /// Returns `Pending`, and registers this task to be woken if the connection is ended by force. If that has already
    /// happened, the task is woken at once.
    fn pend<T>(&self, cx: &Context<'_>) -> Poll<io::Result<T>> {
        self.state.gate().register(cx.waker());
        Poll::Pending
    }
}

impl Drop for SshStream {
    fn drop(&mut self) {
        self.state.note_dead();
    }
}

#[cfg(test)]
mod tests;
