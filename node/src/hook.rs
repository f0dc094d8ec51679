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

pub use self::locator::FileLocator;
pub use self::payload::HookPayload;

/// The maximum number of concurrent hook calls that a client waits for. Further calls queue, and their time in the
/// queue counts toward the hook's timeout.
const MAX_SYNC_CALLS: usize = 128;

#[derive(Debug)]
struct HookCaller {
    callee: Callee,
    files: FileLocator,
    permits: Semaphore,
}

/// The program or the URL of the hook, or of an automation's receiver.
#[derive(Debug)]
pub struct Callee {
    program: String,
    url: Option<url::Endpoint>,
    timeout: Duration,
}

/// A marker attached to an error that may pass, so that the call is worth a retry.
#[derive(Debug)]
struct DeliveryFailure {
    /// The time that the server has asked to wait.
    pause: Option<Duration>,
}

impl std::fmt::Display for DeliveryFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the hook was not reached")
    }
}

pub fn actions(section: &ActionsSection, files: FileLocator) -> Result<Option<Arc<Actions>>> {
    if section.execute_on.is_empty() {
        return Ok(None);
    }
    let caller = HookCaller { callee: Callee::new(section)?, files, permits: Semaphore::new(MAX_SYNC_CALLS) };
    let retry_time = Duration::from_secs(section.retry_seconds.into());
    Ok(Some(Actions::new(Box::new(caller), section.execute_on.clone(), section.execute_sync.clone(), retry_time)))
}

impl Callee {
    pub fn new(section: &ActionsSection) -> Result<Callee> {
        let url = section.url().map(|url| url::Endpoint::new(url, section)).transpose()?;
        Ok(Callee { program: section.hook.clone(), url, timeout: Duration::from_secs(section.timeout_seconds) })
    }

    /// Waits for `turn`, and then makes the call. Both count toward the timeout.
    pub async fn call<T>(
        &self,
        turn: impl Future<Output = Result<T>>,
        facts: impl FnOnce() -> HookPayload,
    ) -> Result<(), HookError> {
        let attempt = async {
            let _place = turn.await?;
            match &self.url {
                Some(url) => url.post(&facts()).await,
                None => program::run(&self.program, &facts()).await,
            }
        };
        match tokio::time::timeout(self.timeout, attempt).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => {
                let reason = format!("{error:#}");
                Err(match error.downcast_ref() {
                    Some(&DeliveryFailure { pause: Some(pause) }) => HookError::Busy { reason, pause },
                    Some(DeliveryFailure { pause: None }) => HookError::Unreachable(reason),
                    None => HookError::Failed(reason),
                })
            }
            Err(_) => Err(HookError::TimedOut(self.timeout)),
        }
    }
}

#[async_trait::async_trait]
impl Hook for HookCaller {
    async fn run(&self, call: &HookCall<'_>) -> Result<(), HookError> {
        let turn = async { Ok(self.permits.acquire_many(call.id.is_none().into()).await?) };
        self.callee.call(turn, || HookPayload::of(call, &self.files)).await
    }
}
