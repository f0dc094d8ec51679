//! The local socket, a Unix socket in the node's data folder.
//!
//! It requires no token, because any user who can open it already controls the node. Operators use it to replace a lost
//! admin token.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::peer::LocalUser;

/// The maximum number of concurrent connections.
const MAX_CONNECTIONS: usize = 16;
/// The timeout for an HTTP/1 request's headers. It is also the idle timeout.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The bound local socket. Only its owner can open it, and it is removed at shutdown.
pub(super) struct LocalListener {
    listener: UnixListener,
    path: PathBuf,
    router: Router,
}

impl LocalListener {
    /// Binds the socket, replacing a stale one. The data folder's lock ensures that no other process uses it.
    pub(super) fn bind(path: &Path, router: Router) -> std::io::Result<LocalListener> {
        let named = |error: std::io::Error| {
            std::io::Error::new(error.kind(), format!("local socket {}: {error}", path.display()))
        };
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(named(error)),
            _ => {}
        }
        let listener = UnixListener::bind(path).map_err(named)?;
        // A client may connect before the mode is set, but its uid is still checked.
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).map_err(named)?;
        Ok(LocalListener { listener, path: path.to_owned(), router })
    }

    /// Serves gRPC and REST. HTTP/1 works too, for `curl --unix-socket`.
    pub(super) async fn serve(self, stop: CancellationToken) {
        let limiter = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => break,
                accepted = next(&self.listener, &limiter) => accepted,
            };
            let Some((stream, user, permit)) = accepted else { continue };
            let router = self.router.clone().layer(axum::Extension(user));
            let stop = stop.clone();
            tokio::spawn(async move {
                let _place = permit;
                let mut http = auto::Builder::new(TokioExecutor::new());
                http.http1().timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
                http.http2().timer(TokioTimer::new()).max_concurrent_streams(16);
                let served = http.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router));
                let mut served = std::pin::pin!(served);
                let ended = tokio::select! {
                    ended = served.as_mut() => ended,
                    () = stop.cancelled() => {
                        served.as_mut().graceful_shutdown();
                        served.await
                    }
                };
                if let Err(error) = ended {
                    tracing::debug!(sender = "http", %error, "local connection ended");
                }
            });
        }
        let _ = std::fs::remove_file(&self.path);
        // Each connection holds a permit, so this waits for all to close.
        let _ = limiter.acquire_many(MAX_CONNECTIONS as u32).await;
    }
}

type Permit = tokio::sync::OwnedSemaphorePermit;

/// Accepts a connection. Returns `None` on an error, or if the peer is neither root nor the node's own user.
async fn next(listener: &UnixListener, limiter: &Arc<Semaphore>) -> Option<(UnixStream, LocalUser, Permit)> {
    let permit = Arc::clone(limiter).acquire_owned().await.ok()?;
    let stream = match listener.accept().await {
        Ok((stream, _)) => stream,
        Err(error) => {
            tracing::warn!(sender = "http", %error, "local connections cannot be accepted");
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            return None;
        }
    };
    let user = stream.peer_cred().ok()?.uid();
    let own = rustix::process::geteuid().as_raw();
    if user != own && user != 0 {
        tracing::warn!(sender = "http", user, "a connection to the local socket was refused");
        return None;
    }
    Some((stream, LocalUser(user), permit))
}
