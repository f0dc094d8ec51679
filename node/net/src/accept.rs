//! The accept loop of one listener. It survives a lack of file descriptors and stops when a drain begins.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use flotilla_session::Protocol;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::listener::{BACKLOG, set_socket_options};
use crate::telemetry;

/// The pause after the system runs out of file descriptors or memory. Connections wait in the backlog meanwhile.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(200);

/// The minimum time between two log lines about accept errors.
const ERROR_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Accepts connections until `drain` is cancelled, and then accepts those still in the kernel's backlog. It then closes
/// the listener, so that new connections are refused at once.
///
/// `serve` receives each connection, and must not block.
pub async fn run(
    protocol: Protocol,
    listener: TcpListener,
    drain: CancellationToken,
    serve: impl Fn(TcpStream, SocketAddr),
) {
    let mut last_logged: Option<Instant> = None;
    loop {
        let accepted = tokio::select! {
            biased;
            () = drain.cancelled() => return accept_backlog(listener, serve),
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((tcp, peer)) => {
                set_socket_options(&tcp);
                serve(tcp, peer);
            }
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                if last_logged.is_none_or(|at| at.elapsed() > ERROR_LOG_INTERVAL) {
                    last_logged = Some(Instant::now());
                    let sender = telemetry::sender(protocol);
                    tracing::error!(sender, %error, advice = advice(&error), "connections cannot be accepted");
                }
                telemetry::accept_errors(protocol).increment(1);
                tokio::time::sleep(EXHAUSTED_PAUSE).await;
            }
        }
    }
}

/// Waits until all accept loops have ended. A panic is counted under the label `part`.
pub async fn join(mut loops: JoinSet<()>, part: &'static str) {
    while let Some(ended) = loops.join_next().await {
        if ended.is_err() {
            tracing::error!("an accept loop panicked");
            metrics::counter!("flotilla_panics_total", "in" => part).increment(1);
        }
    }
}

/// Accepts the connections in the backlog. Closing the listener would reset them without an answer.
fn accept_backlog(listener: TcpListener, serve: impl Fn(TcpStream, SocketAddr)) {
    let Ok(listener) = listener.into_std() else { return };
    for _ in 0..BACKLOG {
        let (tcp, peer) = match listener.accept() {
            Ok(accepted) => accepted,
            Err(error) if is_connection_error(&error) => continue,
            Err(_) => return,
        };
        if let Ok(tcp) = tcp.set_nonblocking(true).and_then(|()| TcpStream::from_std(tcp)) {
            set_socket_options(&tcp);
            serve(tcp, peer);
        }
    }
}

fn advice(error: &io::Error) -> &'static str {
    match error.raw_os_error() {
        Some(raw) if raw == rustix::io::Errno::MFILE.raw_os_error() => "raise the limit of open files (LimitNOFILE)",
        Some(raw) if raw == rustix::io::Errno::NFILE.raw_os_error() => "raise fs.file-max of this machine",
        _ => "this machine lacks memory",
    }
}

/// Returns whether the error concerns only one connection, such as one that died in the backlog. That needs no pause.
fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::Interrupted
    )
}
