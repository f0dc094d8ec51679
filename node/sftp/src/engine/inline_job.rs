//! Runs a request directly in `Engine::feed`, and spawns a task only if the request has to wait. Most requests finish
//! at once, and so avoid the cost of a task and of the reply queue.

use std::{
    future::{Future, poll_fn},
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::Arc,
    task::Poll,
};

use super::{complete::Job, inline::InlineContext, reorder::Reply, schedule::StartedJob, shared::EngineCore};

/// The output space, in bytes, that must be free before a request runs directly in `Engine::feed`. It is enough for a
/// status, attributes or a name.
const SMALL_REPLY: usize = 8192;

impl EngineCore {
    /// Returns whether a new request may run directly in `Engine::feed`. All earlier requests must be answered, and the
    /// output must have space for `reply_bytes`.
    pub fn may_run_inline(&self, reply_bytes: usize, inline: &mut InlineContext<'_>) -> bool {
        inline.has_room(reply_bytes.max(SMALL_REPLY)) && self.lock().is_idle() && inline.try_count_job()
    }

    /// Polls the job once on the caller's task. An unfinished job is then spawned, so that the connection does not wait
    /// for it.
    pub async fn run_inline(self: &Arc<Self>, started: StartedJob, inline: &mut InlineContext<'_>) {
        let mut job: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(Job::new(self.clone(), started).run());
        // On a panic, dropping the `Job` fails the request. The panic goes no further.
        let polled = poll_fn(|cx| Poll::Ready(catch_unwind(AssertUnwindSafe(|| job.as_mut().poll(cx))))).await;
        if let Ok(Poll::Pending) = polled {
            self.spawn(job);
        }
        self.flush_inline(inline);
    }

    /// Writes the ready replies to `inline` while it has space, and leaves the rest to the background sender task.
    fn flush_inline(self: &Arc<Self>, inline: &mut InlineContext<'_>) {
        self.change_and_notify(|state, _| {
            state.is_inline = false;
            while let Some(Reply { bytes, memory }) =
                state.replies.pop_front_if(|reply| inline.has_room(reply.bytes.len()))
            {
                if let Some(memory) = memory {
                    state.schedule.sent(memory);
                }
                inline.reply(bytes);
            }
        });
    }
}
