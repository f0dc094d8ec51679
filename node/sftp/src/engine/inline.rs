//! Sends replies directly from `Engine::feed` ("inline"), up to a limit for each call.

use std::sync::Arc;

use bytes::Bytes;

use super::{InlineSink, reorder::Reply, shared::EngineCore};

/// The maximum number of requests that one call of `Engine::feed` runs on the connection's own task. Only a flooding
/// client packs more into 32 KiB of input.
const MAX_INLINE_JOBS: usize = 64;

/// The reply output for one call of `Engine::feed`, with the bytes and jobs that the call may still use.
pub(super) struct InlineContext<'a> {
    out: &'a mut dyn InlineSink,
    left: usize,
    /// The number of jobs that may still run in this call of `Engine::feed`. It limits how long a client can occupy the
    /// connection's task.
    jobs_left: usize,
}

impl<'a> InlineContext<'a> {
    pub fn new(out: &'a mut dyn InlineSink, bytes: usize) -> Self {
        Self { out, left: bytes, jobs_left: MAX_INLINE_JOBS }
    }

    pub fn has_room(&self, bytes: usize) -> bool {
        bytes <= self.left && self.out.window_open()
    }

    /// Counts one more job that runs directly in `Engine::feed`. Returns `false` if [`MAX_INLINE_JOBS`] have already
    /// run in this call.
    pub fn try_count_job(&mut self) -> bool {
        let has_turn = self.jobs_left > 0;
        self.jobs_left -= usize::from(has_turn);
        has_turn
    }

    pub fn reply(&mut self, reply: Bytes) {
        self.left = self.left.saturating_sub(reply.len());
        self.out.reply(reply);
    }

    /// Sends a reply that is known without running a job. It is written directly if all earlier requests are answered
    /// and the output has space. Otherwise it is queued for the sender task.
    pub fn answer(&mut self, shared: &Arc<EngineCore>, bytes: Bytes) {
        if self.has_room(bytes.len()) && shared.lock().is_idle() {
            self.reply(bytes);
        } else {
            shared.change(|state, _| {
                let sequence = state.reorder.push_request();
                state.answer(sequence, Reply { bytes, memory: None });
            });
        }
    }
}
