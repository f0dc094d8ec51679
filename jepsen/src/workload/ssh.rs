//! SFTP operations for workloads. Each has a timeout, and reports whether a failed operation may still have taken
//! effect.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use russh::keys::PrivateKey;
use russh_sftp::client::error::Error;
use russh_sftp::protocol::{FileAttributes, OpenFlags, Packet, StatusCode};
use serde_json::{Value, json};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::client::{PreAuthClient, Sftp, SshLoginError};
use crate::history::OpenOperation;

/// The reason why a login failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConnectFailure {
    /// The credential is wrong, or the user may not log in.
    Denied,
    /// The session limit is reached.
    Limit(String),
    /// There was no quorum, reply or connection.
    Unavailable(String),
}

impl ConnectFailure {
    /// Classifies the reason for which a connection ended during its login.
    pub fn disconnected(text: String) -> ConnectFailure {
        // The state machine reports the session limit as "NAME has N of M sessions".
        let is_limit = text.contains(" sessions") && text.contains(" of ");
        if is_limit { ConnectFailure::Limit(text) } else { ConnectFailure::Unavailable(text) }
    }
}

/// Logs in with the password derived from the user's name.
pub async fn login(address: SocketAddr, user: &str, limit: Duration) -> Result<Sftp, ConnectFailure> {
    login_with(address, user, &crate::lab::password_of(user), limit).await
}

pub async fn login_with(
    address: SocketAddr,
    user: &str,
    password: &str,
    limit: Duration,
) -> Result<Sftp, ConnectFailure> {
    classify_login(timeout(limit, Sftp::login_at(address, user, password)).await, limit)
}

/// Logs in over an existing connection.
pub async fn login_over(
    greeted: PreAuthClient,
    user: &str,
    password: &str,
    limit: Duration,
) -> Result<Sftp, ConnectFailure> {
    classify_login(timeout(limit, greeted.login(user, password)).await, limit)
}

pub async fn login_by_key(
    address: SocketAddr,
    user: &str,
    key: Arc<PrivateKey>,
    limit: Duration,
) -> Result<Sftp, ConnectFailure> {
    classify_login(timeout(limit, Sftp::login_at_by_key(address, user, key)).await, limit)
}

type Login = Result<anyhow::Result<Result<Sftp, SshLoginError>>, Elapsed>;

fn classify_login(login: Login, limit: Duration) -> Result<Sftp, ConnectFailure> {
    match login {
        Ok(Ok(Ok(sftp))) => Ok(sftp),
        Ok(Ok(Err(SshLoginError::Denied))) => Err(ConnectFailure::Denied),
        Ok(Ok(Err(SshLoginError::Disconnected(text)))) => Err(ConnectFailure::disconnected(text)),
        Ok(Err(error)) => Err(ConnectFailure::Unavailable(format!("{error:#}"))),
        Err(_) => Err(ConnectFailure::Unavailable(format!("no session within {limit:?}"))),
    }
}

/// The outcome of a change to a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeOutcome {
    Done,
    /// The change failed before any effect could be visible.
    Failed(String),
    /// The change may have taken effect, or may still do so.
    Unknown(String),
    /// The upload was acknowledged although a write had failed with this message.
    ClosedAnyway(String),
}

impl ChangeOutcome {
    /// Records the outcome in the history.
    pub fn close(&self, open: OpenOperation) {
        match self {
            ChangeOutcome::Done => open.ok(Value::Null),
            ChangeOutcome::Failed(text) => open.fail(text.clone()),
            ChangeOutcome::Unknown(text) => open.info(text.clone()),
            ChangeOutcome::ClosedAnyway(text) => open.ok(json!({"after_failed_write": text})),
        };
    }
}

/// Returns `Ok` with the text of an error status, or `Err` for any other error, which makes the connection unusable.
fn status(error: Error) -> Result<String, String> {
    match error {
        Error::Status(status) => Ok(format!("{:?}: {}", status.status_code, status.error_message)),
        other => Err(other.to_string()),
    }
}

/// Uploads `content` one chunk at a time and closes the file. Stops without closing after `cut_after` chunks.
pub async fn upload(
    sftp: &Sftp,
    path: &str,
    content: &[u8],
    cut_after: Option<usize>,
    limit: Duration,
) -> ChangeOutcome {
    let steps = async {
        let flags = OpenFlags::WRITE | OpenFlags::CREATE | OpenFlags::TRUNCATE;
        let handle = match sftp.raw.open(path, flags, FileAttributes::empty()).await.map_err(status) {
            Ok(handle) => handle.handle,
            Err(Ok(text)) => return ChangeOutcome::Failed(text),
            Err(Err(text)) => return ChangeOutcome::Failed(format!("cut before its close: {text}")),
        };
        let mut failed = None;
        for (number, chunk) in content.chunks(CHUNK).enumerate() {
            if cut_after.is_some_and(|after| number >= after) {
                return ChangeOutcome::Failed("cut by the client".into());
            }
            match sftp.raw.write(&handle, (number * CHUNK) as u64, chunk.to_vec()).await.map_err(status) {
                Ok(_) => {}
                Err(Ok(text)) => {
                    failed = Some(text);
                    break;
                }
                Err(Err(text)) => return ChangeOutcome::Failed(format!("cut before its close: {text}")),
            }
        }
        match (failed, sftp.raw.close(handle).await.map_err(status)) {
            (None, Ok(_)) => ChangeOutcome::Done,
            (Some(text), Err(_)) => ChangeOutcome::Failed(text),
            (Some(text), Ok(_)) => ChangeOutcome::ClosedAnyway(text),
            (None, Err(Ok(text) | Err(text))) => ChangeOutcome::Unknown(text),
        }
    };
    timeout(limit, steps).await.unwrap_or_else(|_| ChangeOutcome::Unknown(format!("no answer within {limit:?}")))
}

/// The size of one write, in bytes.
pub const CHUNK: usize = 64 << 10;

/// Removes a file. A missing file is a definite failure.
pub async fn remove(sftp: &Sftp, path: &str, limit: Duration) -> ChangeOutcome {
    gone(timeout(limit, sftp.raw.remove(path)).await.map(|done| done.map(|_| ())), limit)
}

fn gone(answer: Result<Result<(), Error>, Elapsed>, limit: Duration) -> ChangeOutcome {
    match answer {
        Ok(Ok(())) => ChangeOutcome::Done,
        Ok(Err(Error::Status(status))) if status.status_code == StatusCode::NoSuchFile => {
            ChangeOutcome::Failed("no such file".into())
        }
        Ok(Err(error)) => ChangeOutcome::Unknown(error.to_string()),
        Err(_) => ChangeOutcome::Unknown(format!("no answer within {limit:?}")),
    }
}

/// Renames a file to an unused name. A missing source is a definite failure.
pub async fn rename(sftp: &Sftp, from: &str, to: &str, limit: Duration) -> ChangeOutcome {
    gone(timeout(limit, sftp.raw.rename(from, to)).await.map(|done| done.map(|_| ())), limit)
}

/// Renames a file, replacing any target. A missing source is a definite failure.
pub async fn rename_over(sftp: &Sftp, from: &str, to: &str, limit: Duration) -> ChangeOutcome {
    let name = |name: &str| [&(name.len() as u32).to_be_bytes(), name.as_bytes()].concat();
    let data = [name(from), name(to)].concat();
    let answer = timeout(limit, sftp.raw.extended("posix-rename@openssh.com", data)).await;
    let done = answer.map(|answer| match answer? {
        Packet::Status(status) if status.status_code == StatusCode::Ok => Ok(()),
        Packet::Status(status) => Err(Error::Status(status)),
        _ => Err(Error::UnexpectedPacket),
    });
    gone(done, limit)
}

/// An in-place change to an existing file.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    Write { at: u64, bytes: usize },
    Append { bytes: usize },
    Resize { size: u64 },
}

/// Opens an existing file, changes it with one request, and closes it. A refused request has no effect.
pub async fn change(sftp: &Sftp, path: &str, change: Change, limit: Duration) -> ChangeOutcome {
    let steps = async {
        let append = if matches!(change, Change::Append { .. }) { OpenFlags::APPEND } else { OpenFlags::empty() };
        let opened = sftp.raw.open(path, OpenFlags::WRITE | append, FileAttributes::empty()).await;
        let handle = match opened.map_err(status) {
            Ok(handle) => handle.handle,
            Err(Ok(text) | Err(text)) => return ChangeOutcome::Failed(text),
        };
        let changed = match change {
            Change::Write { at, bytes } => sftp.raw.write(&handle, at, vec![1; bytes]).await,
            Change::Append { bytes } => sftp.raw.write(&handle, 0, vec![2; bytes]).await,
            Change::Resize { size } => {
                let wanted = FileAttributes { size: Some(size), ..FileAttributes::empty() };
                sftp.raw.fsetstat(&handle, wanted).await
            }
        };
        let closed = sftp.raw.close(handle).await.map_err(status);
        match (changed.map_err(status), closed) {
            (Ok(_), Ok(_)) => ChangeOutcome::Done,
            (Err(Ok(text)), _) => ChangeOutcome::Failed(text),
            (Err(Err(text)), _) | (_, Err(Ok(text) | Err(text))) => ChangeOutcome::Unknown(text),
        }
    };
    timeout(limit, steps).await.unwrap_or_else(|_| ChangeOutcome::Unknown(format!("no answer within {limit:?}")))
}

/// The refusal of a download at a name that has an interrupted upload and no stored file.
pub const ONLY_A_PART: &str = "this is an interrupted upload";
/// The refusal of a download of a stored file, while an upload over it can be resumed.
pub const BEING_REPLACED: &str = "an upload over this file was interrupted";

/// Reads a whole file. Returns `None` if it does not exist.
pub async fn read(sftp: &Sftp, path: &str, limit: Duration) -> Result<Option<Vec<u8>>, String> {
    let steps = async {
        let handle = match sftp.raw.open(path, OpenFlags::READ, FileAttributes::empty()).await {
            Ok(handle) => handle.handle,
            Err(Error::Status(status)) if status.status_code == StatusCode::NoSuchFile => return Ok(None),
            Err(Error::Status(status)) if status.error_message.contains(ONLY_A_PART) => return Ok(None),
            Err(error) => return Err(error.to_string()),
        };
        let mut content = Vec::new();
        loop {
            match sftp.raw.read(&handle, content.len() as u64, 128 << 10).await {
                Ok(data) => content.extend_from_slice(&data.data),
                Err(Error::Status(status)) if status.status_code == StatusCode::Eof => break,
                Err(error) => return Err(error.to_string()),
            }
        }
        sftp.raw.close(handle).await.map_err(|error| error.to_string())?;
        Ok(Some(content))
    };
    timeout(limit, steps).await.unwrap_or_else(|_| Err(format!("no answer within {limit:?}")))
}
