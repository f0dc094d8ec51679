//! Opens a storage once, in the background. If a network share hangs at startup, the storage's operations wait until
//! the share responds.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{self, BoxFuture};

use crate::{VfsError, VfsResult};

use super::{LocalOptions, Shared};

/// How long startup waits for a storage to open. A healthy network share opens much faster.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

type OpenResult = Result<Arc<Shared>, String>;

pub(super) struct OpenTask(future::Shared<BoxFuture<'static, OpenResult>>);

impl OpenTask {
    /// Starts opening the storage on a blocking thread, which runs even if nothing awaits it.
    pub fn begin(name: &str, path: PathBuf, options: LocalOptions) -> Self {
        let name = name.to_owned();
        let open = move || match Shared::open(name, path, options) {
            Ok(shared) => Ok(Arc::new(shared)),
            Err(VfsError::StorageRefused(why)) => Err(why),
            Err(error) => Err(error.to_string()),
        };
        Self(tokio::task::spawn_blocking(open).map(joined).boxed().shared())
    }

    /// Waits up to [`OPEN_TIMEOUT`] for the storage to open, and returns any error from opening it. If it is still
    /// opening then, logs a warning and returns `Ok`.
    pub async fn wait_briefly(&self, name: &str) -> VfsResult<()> {
        match tokio::time::timeout(OPEN_TIMEOUT, self.wait()).await {
            Ok(opened) => opened.map(drop),
            Err(_) => {
                tracing::warn!(storage = name, "storage does not answer: it is opened as soon as it does");
                Ok(())
            }
        }
    }

    pub async fn wait(&self) -> VfsResult<Arc<Shared>> {
        self.0.clone().await.map_err(VfsError::StorageRefused)
    }

    /// Returns the open storage, or `None` if opening is pending or has failed.
    pub fn opened(&self) -> Option<&Arc<Shared>> {
        self.0.peek()?.as_ref().ok()
    }

    /// Returns whether opening has failed. The failure is permanent for this instance.
    pub fn has_failed(&self) -> bool {
        self.0.peek().is_some_and(Result::is_err)
    }
}

fn joined(opened: Result<OpenResult, tokio::task::JoinError>) -> OpenResult {
    opened.unwrap_or_else(|error| Err(error.to_string()))
}
