//! Opens a storage once. A share may hang just when its node starts: then it is opened as soon as it answers, and whoever uses it waits.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{self, BoxFuture};

use crate::backend::{VfsError, VfsResult};

use super::{LocalOptions, Shared};

/// Many times what a share needs that answers.
const PATIENCE: Duration = Duration::from_secs(5);

type Opened = Result<Arc<Shared>, String>;

pub(super) struct Opening(future::Shared<BoxFuture<'static, Opened>>);

impl Opening {
    /// On a thread of its own from here on, whether or not anybody waits.
    pub fn begin(name: &str, path: PathBuf, options: LocalOptions) -> Self {
        let name = name.to_owned();
        let open = move || match Shared::open(name, path, options) {
            Ok(shared) => Ok(Arc::new(shared)),
            Err(VfsError::StorageRefused(why)) => Err(why),
            Err(error) => Err(error.to_string()),
        };
        Self(tokio::task::spawn_blocking(open).map(joined).boxed().shared())
    }

    /// Refuses what is known to be no storage; goes on with what does not answer.
    pub async fn is_plausible(&self, name: &str) -> VfsResult<()> {
        match tokio::time::timeout(PATIENCE, self.wait()).await {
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

    /// `None` while it does not answer.
    pub fn opened(&self) -> Option<&Arc<Shared>> {
        self.0.peek()?.as_ref().ok()
    }

    /// It failed, and whoever waits for this one hears so for ever.
    pub fn has_failed(&self) -> bool {
        self.0.peek().is_some_and(Result::is_err)
    }
}

fn joined(opened: Result<Opened, tokio::task::JoinError>) -> Opened {
    opened.unwrap_or_else(|error| Err(error.to_string()))
}
