//! Calls the operator's hook, a program or a URL, with an SFTPGo-compatible payload.

mod locator;
mod payload;
pub mod program;
pub mod url;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use flotilla_session::events::actions::{Actions, Hook, HookCall, HookError};
use tokio::sync::Semaphore;

use crate::config::ActionsSection;
use payload::HookPayload;

pub use self::locator::FileLocator;

/// The maximum number of concurrent hook calls that a client waits for. Further calls queue, and their time in the
/// queue counts toward the hook's timeout.
const MAX_SYNC_CALLS: usize = 128;

#[derive(Debug)]
struct HookCaller {
    program: String,
    url: Option<url::Endpoint>,
    files: FileLocator,
    timeout: Duration,
    permits: Semaphore,
}

/// A marker attached to an error that may pass, so that the call is worth a retry.
#[derive(Debug)]
struct DeliveryFailure;

impl std::fmt::Display for DeliveryFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the hook was not reached")
    }
}

pub fn actions(section: &ActionsSection, files: FileLocator) -> Result<Option<Arc<Actions>>> {
    if section.execute_on.is_empty() {
        return Ok(None);
    }
    let caller = HookCaller {
        program: section.hook.clone(),
        url: section.url().map(|url| url::Endpoint::new(url, section)).transpose()?,
        files,
        timeout: Duration::from_secs(section.timeout_seconds),
        permits: Semaphore::new(MAX_SYNC_CALLS),
    };
    let retry_time = Duration::from_secs(section.retry_seconds.into());
    Ok(Some(Actions::new(Box::new(caller), section.execute_on.clone(), section.execute_sync.clone(), retry_time)))
}

impl HookCaller {
    async fn attempt(&self, call: &HookCall<'_>) -> Result<()> {
        let _place = self.permits.acquire_many(call.id.is_none().into()).await?;
        let facts = HookPayload::of(call, &self.files);
        match &self.url {
            Some(url) => url.post(&facts).await,
            None => program::run(&self.program, &facts).await,
        }
    }
}

#[async_trait::async_trait]
impl Hook for HookCaller {
    async fn run(&self, call: &HookCall<'_>) -> Result<(), HookError> {
        match tokio::time::timeout(self.timeout, self.attempt(call)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) if error.is::<DeliveryFailure>() => Err(HookError::Unreachable(format!("{error:#}"))),
            Ok(Err(error)) => Err(HookError::Failed(format!("{error:#}"))),
            Err(_) => Err(HookError::TimedOut(self.timeout)),
        }
    }
}
