//! Calls the operator's hook, a program or a URL, with an SFTPGo-compatible payload.

mod facts;
mod places;
mod program;
mod url;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use flotilla_session::actions::{Actions, Hook, HookCall, HookError};
use tokio::sync::Semaphore;

use crate::config::ActionsSection;
use facts::Facts;

pub use self::places::Places;

/// The maximum number of concurrent synchronous calls. The wait for a permit counts towards the timeout.
const AT_ONCE: usize = 128;
/// The delays between retries of an asynchronous action that did not reach the hook.
const PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(5), Duration::from_secs(25)];

#[derive(Debug)]
struct Caller {
    program: String,
    url: Option<url::Endpoint>,
    files: Places,
    timeout: Duration,
    places: Semaphore,
}

/// An error context that marks failures in which the hook certainly did not act.
#[derive(Debug)]
struct Unreached;

impl std::fmt::Display for Unreached {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the hook was not reached")
    }
}

pub fn actions(section: &ActionsSection, files: Places) -> Result<Option<Arc<Actions>>> {
    if section.execute_on.is_empty() {
        return Ok(None);
    }
    let caller = Caller {
        program: section.hook.clone(),
        url: section.url().map(|url| url::Endpoint::new(url, section)).transpose()?,
        files,
        timeout: Duration::from_secs(section.timeout_seconds),
        places: Semaphore::new(AT_ONCE),
    };
    Ok(Some(Actions::new(Box::new(caller), section.execute_on.clone(), section.execute_sync.clone())))
}

impl Caller {
    async fn attempt(&self, call: &HookCall<'_>) -> Result<()> {
        let _place = self.places.acquire_many(call.id.is_none().into()).await?;
        let facts = Facts::of(call, &self.files);
        match &self.url {
            Some(url) => url.post(&facts).await,
            None => program::run(&self.program, &facts).await,
        }
    }
}

#[async_trait::async_trait]
impl Hook for Caller {
    async fn run(&self, call: &HookCall<'_>) -> Result<(), HookError> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let error = match tokio::time::timeout(self.timeout, self.attempt(call)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) if error.is::<Unreached>() => HookError::Unreachable(format!("{error:#}")),
                Ok(Err(error)) => HookError::Failed(format!("{error:#}")),
                Err(_) => HookError::TimedOut(self.timeout),
            };
            match (error, pauses.next()) {
                (HookError::Unreachable(_), Some(pause)) if call.id.is_some() => tokio::time::sleep(pause).await,
                (error, _) => return Err(error),
            }
        }
    }
}
