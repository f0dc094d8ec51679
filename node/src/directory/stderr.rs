//! Passes the start of a hook's standard error to the node's log, as one line for each call.

use std::time::Duration;

use flotilla_auth::password::MAX_PASSWORD_BYTES;
use tokio::io::AsyncReadExt;
use tokio::process::ChildStderr;

const MAX_LOGGED_BYTES: usize = 2_048;
/// A hook is killed before this. Only a process that it has left behind keeps the pipe open for longer.
const MAX_WAIT: Duration = Duration::from_secs(6);

pub async fn log(mut pipe: ChildStderr, directory: String, password: String) {
    let mut start = Vec::new();
    let read = async {
        // A password that begins in the logged part must be read whole, or it could not be hidden.
        (&mut pipe).take((MAX_LOGGED_BYTES + MAX_PASSWORD_BYTES) as u64).read_to_end(&mut start).await?;
        tokio::io::copy(&mut pipe, &mut tokio::io::sink()).await
    };
    let _ = tokio::time::timeout(MAX_WAIT, read).await;
    let text = String::from_utf8_lossy(&start);
    let mut end = text.floor_char_boundary(MAX_LOGGED_BYTES);
    if let Some((at, _)) = text.match_indices(&password).find(|(at, _)| at + password.len() > end) {
        end = end.min(at);
    }
    let logged = if password.is_empty() { text[..end].to_owned() } else { text[..end].replace(&password, "***") };
    let stderr = logged.trim();
    if !stderr.is_empty() {
        tracing::warn!(sender = "directory", directory, stderr, "the hook wrote to its standard error");
    }
}
