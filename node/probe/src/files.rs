//! The file operations of one logged-in connection.

use std::time::Duration;

use russh::client::Handle;
use russh_sftp::client::RawSftpSession;
use russh_sftp::client::error::Error;
use russh_sftp::protocol::{FileAttributes, OpenFlags, StatusCode};

use crate::login::Handler;
use crate::report::Failure;
use crate::target::Target;

const PIECE_BYTES: usize = 32 << 10;
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Client {
    pub target: Target,
    pub ssh: Handle<Handler>,
    pub sftp: RawSftpSession,
}

impl Client {
    pub async fn write(&self, name: &str, content: &[u8]) -> Result<(), Failure> {
        let flags = OpenFlags::WRITE | OpenFlags::CREATE | OpenFlags::TRUNCATE;
        let handle = self.sftp.open(name, flags, FileAttributes::empty()).await?.handle;

        for (number, piece) in content.chunks(PIECE_BYTES).enumerate() {
            if let Err(error) = self.sftp.write(&handle, (number * PIECE_BYTES) as u64, piece.to_vec()).await {
                // The write's error is the one to report.
                let _ = self.sftp.close(handle).await;
                return Err(error.into());
            }
        }

        self.sftp.close(handle).await?;
        Ok(())
    }

    /// Reads a file to its end, or until it has more than `limit` bytes. Returns `None` if it does not exist.
    pub async fn read(&self, name: &str, limit: usize) -> Result<Option<Vec<u8>>, Failure> {
        let opened = self.sftp.open(name, OpenFlags::READ, FileAttributes::empty()).await;
        let Some(file) = unless(StatusCode::NoSuchFile, opened)? else { return Ok(None) };

        let mut content = Vec::new();
        while content.len() <= limit {
            let answer = self.sftp.read(&file.handle, content.len() as u64, PIECE_BYTES as u32).await;
            let Some(piece) = unless(StatusCode::Eof, answer)? else { break };
            content.extend(piece.data);
        }

        self.sftp.close(file.handle).await?;
        Ok(Some(content))
    }

    pub async fn exists(&self, name: &str) -> Result<bool, Failure> {
        Ok(unless(StatusCode::NoSuchFile, self.sftp.lstat(name).await)?.is_some())
    }

    /// Returns whether a listing of the folder shows the name. The step's timeout bounds the listing.
    pub async fn lists(&self, name: &str) -> Result<bool, Failure> {
        let handle = self.sftp.opendir(".").await?.handle;

        let mut is_listed = false;
        while let Some(batch) = unless(StatusCode::Eof, self.sftp.readdir(&handle).await)? {
            is_listed |= batch.files.iter().any(|file| file.filename == name);
        }

        self.sftp.close(handle).await?;
        Ok(is_listed)
    }

    pub async fn rename(&self, from: &str, to: &str) -> Result<(), Failure> {
        self.sftp.rename(from, to).await?;
        Ok(())
    }

    pub async fn remove(&self, name: &str) -> Result<(), Failure> {
        self.sftp.remove(name).await?;
        Ok(())
    }

    pub async fn remove_if_present(&self, name: &str) -> Result<(), Failure> {
        unless(StatusCode::NoSuchFile, self.sftp.remove(name).await)?;
        Ok(())
    }

    /// Disconnects in order, so that the history records no lost connection.
    pub async fn leave(self) {
        let leaving = async {
            self.ssh.disconnect(russh::Disconnect::ByApplication, "", "").await?;
            self.ssh.await
        };
        let _ = tokio::time::timeout(LEAVE_TIMEOUT, leaving).await;
    }
}

/// Turns an expected status into `None`.
fn unless<T>(expected: StatusCode, answer: Result<T, Error>) -> Result<Option<T>, Error> {
    match answer {
        Err(Error::Status(status)) if status.status_code == expected => Ok(None),
        other => other.map(Some),
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let cause = match &error {
            Error::Status(status) if status.status_code == StatusCode::PermissionDenied => {
                "the user's permissions, its patterns or a hook refuse it, or the service may not write to the home"
            }
            Error::Status(status) if status.error_message.contains("quota") => "the user's quota is used up",
            Error::Status(_) => "the storage is full or fails. The node's log has the reason",
            _ => "the connection has ended: the node has stopped, or has lost its quorum",
        };
        match error {
            Error::Status(status) if !status.error_message.is_empty() => Failure::new(status.error_message, cause),
            other => Failure::new(other, cause),
        }
    }
}
