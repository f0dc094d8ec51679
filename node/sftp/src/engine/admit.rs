//! Admission control. It limits the number of outstanding requests, and makes a request wait for memory unless that
//! could deadlock.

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

    /// Reserves memory for a request's WRITE data or paths, waiting for running requests to free some if necessary.
    ///
    /// Fails if memory is short and no request is running. Only a window update from the client could then free memory,
    /// and the connection reads no input during this wait.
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
