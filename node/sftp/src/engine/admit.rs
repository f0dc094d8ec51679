//! Admission control. It limits outstanding requests, and waits for payload memory where that cannot deadlock.

use std::sync::Arc;

use super::{
    CloseReason, Config,
    schedule::Payload,
    shared::{EngineCore, State},
};

impl EngineCore {
    pub fn check_outstanding(&self) -> Result<(), CloseReason> {
        let state = self.lock();
        if let Some(reason) = &state.close_reason {
            return Err(reason.clone());
        }
        if state.client_gone {
            return Err(CloseReason::Gone);
        }
        if state.outstanding() >= self.config.outstanding_requests {
            return Err(CloseReason::Overload("requests"));
        }
        Ok(())
    }

    /// Reserves memory for a request's bytes.
    ///
    /// The connection's loop reads no input while it waits here, so the wait must not depend on the client's window.
    /// Running jobs end by themselves. If none is running, all queued work waits for output, and this call fails.
    pub async fn payload(self: &Arc<Self>, bytes: usize) -> Result<Payload, CloseReason> {
        self.wait_for(|state| try_payload(state, bytes, &self.config)).await
    }
}

fn try_payload(state: &mut State, bytes: usize, config: &Config) -> Option<Result<Payload, CloseReason>> {
    if let Some(reason) = &state.close_reason {
        return Some(Err(reason.clone()));
    }
    match state.schedule.try_payload(bytes, config) {
        Some(payload) => Some(Ok(payload)),
        None if state.schedule.running() == 0 => {
            Some(Err(CloseReason::Overload("writes behind replies that are not read")))
        }
        None => None,
    }
}
