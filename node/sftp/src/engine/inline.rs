//! Sends inline replies, within a limit for each call of `feed`.

use std::sync::Arc;

use bytes::Bytes;

use super::{InlineSink, reorder::Reply, shared::EngineCore};

/// The maximum number of inline jobs in one `feed`. Only a flooding client has more in 32 KiB of input.
const MAX_INLINE_JOBS: usize = 64;

/// The caller's output during one `feed`.
pub(super) struct InlineContext<'a> {
    out: &'a mut dyn InlineSink,
    left: usize,
    /// The number of jobs that may still run in this `feed`. It limits how long a client can occupy the loop.
    jobs_left: usize,
}

impl<'a> InlineContext<'a> {
    pub fn new(out: &'a mut dyn InlineSink, bytes: usize) -> Self {
        Self { out, left: bytes, jobs_left: MAX_INLINE_JOBS }
    }

    pub fn has_room(&self, bytes: usize) -> bool {
        bytes <= self.left && self.out.window_open()
    }

    /// Counts one inline job. Returns `false` if the limit is reached.
    pub fn try_count_job(&mut self) -> bool {
        let has_turn = self.jobs_left > 0;
        self.jobs_left -= usize::from(has_turn);
        has_turn
    }

    pub fn reply(&mut self, reply: Bytes) {
        self.left = self.left.saturating_sub(reply.len());
        self.out.reply(reply);
    }

    /// Replies to a request that needed no job. The reply goes inline if it is next in order and fits, and through the
    /// sender task otherwise.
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
