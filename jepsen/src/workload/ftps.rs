//! FTPS operations for workloads, with the same outcomes as those over SFTP.

use std::time::Duration;

use anyhow::{Context, Error, Result, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::ssh::{CHUNK, ChangeOutcome, ConnectFailure};
use crate::client::ftps::{Endpoint, Ftps, Reply, Transfer};

/// Logs in with the password derived from the user's name.
pub async fn login(endpoint: Endpoint, user: &str, limit: Duration) -> Result<Ftps, ConnectFailure> {
    let login = within(limit, Ftps::login(endpoint, user, &crate::lab::password_of(user))).await;
    login.map_err(|error| match error.downcast_ref() {
        Some(Reply { code: 530, .. }) => ConnectFailure::Denied,
        _ => ConnectFailure::disconnected(error.to_string()),
    })
}

/// Sends `content` by a STOR or APPE `command`. Ends the data connection without `close_notify` after `cut_after`
/// chunks.
pub async fn upload(
    ftps: &Ftps,
    command: &str,
    content: &[u8],
    cut_after: Option<usize>,
    limit: Duration,
) -> ChangeOutcome {
    let steps = async {
        let mut transfer = match ftps.transfer(command, 0).await {
            Ok(transfer) => transfer,
            Err(error) => return Ok(ChangeOutcome::Failed(error.to_string())),
        };
        if let Err(cut) = write(&mut transfer, content, cut_after).await {
            drop((transfer.stream, transfer.valve));
            return Ok(match transfer.replies.require(226).await {
                Ok(_) => ChangeOutcome::ClosedAnyway(cut.to_string()),
                Err(error) => ChangeOutcome::Failed(format!("{cut}: {error}")),
            });
        }
        finish(transfer).await.map(|()| ChangeOutcome::Done)
    };
    within(limit, steps).await.unwrap_or_else(|error| match error.downcast_ref() {
        Some(Reply { code: 552, .. }) => ChangeOutcome::Failed(error.to_string()),
        _ => ChangeOutcome::Unknown(error.to_string()),
    })
}

/// Writes `content` to an upload. Fails after `cut_after` chunks, if there are more.
pub async fn write(transfer: &mut Transfer, content: &[u8], cut_after: Option<usize>) -> Result<()> {
    let length = cut_after.map_or(content.len(), |chunks| content.len().min(chunks * CHUNK));
    transfer.stream.write_all(&content[..length]).await?;
    transfer.stream.flush().await?;
    ensure!(length == content.len(), "cut by the client");
    Ok(())
}

/// Sends `close_notify`, and waits until the server acknowledges the transfer.
pub async fn finish(mut transfer: Transfer) -> Result<()> {
    // A server that has reset the data connection gives its reason in the reply.
    let _ = transfer.stream.shutdown().await;
    transfer.replies.require(226).await.map(drop)
}

/// Removes a file. A missing file is a definite failure.
pub async fn remove(ftps: &Ftps, path: &str, limit: Duration) -> ChangeOutcome {
    outcome(within(limit, ftps.command(&format!("DELE {path}"), 250)).await)
}

/// Renames a file, replacing any target. A missing source is a definite failure.
pub async fn rename(ftps: &Ftps, from: &str, to: &str, limit: Duration) -> ChangeOutcome {
    let steps = async {
        ftps.command(&format!("RNFR {from}"), 350).await?;
        ftps.command(&format!("RNTO {to}"), 250).await
    };
    outcome(within(limit, steps).await)
}

/// Reads a whole file. Returns `None` if it does not exist.
pub async fn read(ftps: &Ftps, path: &str, limit: Duration) -> Result<Option<Vec<u8>>, String> {
    let steps = async {
        let mut transfer = match ftps.transfer(&format!("RETR {path}"), 0).await {
            Err(error) if is_missing(&error) || error.to_string().contains(super::ssh::ONLY_A_PART) => return Ok(None),
            transfer => transfer?,
        };
        let mut content = Vec::new();
        transfer.stream.read_to_end(&mut content).await?;
        finish(transfer).await.map(|()| Some(content))
    };
    within(limit, steps).await.map_err(|error| error.to_string())
}

/// Returns the size that the server shows for a file, or 0 if there is no such file.
pub async fn size(ftps: &Ftps, path: &str) -> Result<usize> {
    match ftps.command(&format!("SIZE {path}"), 213).await {
        Err(error) if is_missing(&error) => Ok(0),
        shown => Ok(shown?.parse()?),
    }
}

fn outcome(answer: Result<String>) -> ChangeOutcome {
    match answer {
        Ok(_) => ChangeOutcome::Done,
        Err(error) if is_missing(&error) => ChangeOutcome::Failed("no such file".into()),
        Err(error) => ChangeOutcome::Unknown(error.to_string()),
    }
}

fn is_missing(error: &Error) -> bool {
    matches!(error.downcast_ref(), Some(Reply { code: 550, text }) if text.to_lowercase().contains("no such file"))
}

pub(super) async fn within<T>(limit: Duration, steps: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::time::timeout(limit, steps).await.with_context(|| format!("no answer within {limit:?}"))?
}
