//! Runs a job inside `feed` until it would wait. Most jobs finish by then, and need no task, queue or sender.

use std::{
    future::{Future, poll_fn},
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::Arc,
    task::Poll,
};

use super::{complete::Job, inline::Inline, line::Reply, schedule::Started, shared::Shared};

/// The minimum inline output space needed to run a job inline. It covers statuses, attributes and names.
const SMALL_REPLY: usize = 8192;

impl Shared {
    /// Returns whether a new request may run inline. All earlier ones must be answered, and its reply must be sendable.
    pub fn may_run_here(&self, reply_bytes: usize, inline: &mut Inline<'_>) -> bool {
        inline.has_room(reply_bytes.max(SMALL_REPLY)) && self.lock().is_idle() && inline.take_turn()
    }

    /// Polls the job once. If it is pending, it continues as a task, so that the connection's loop does not wait.
    pub async fn run_here(self: &Arc<Self>, started: Started, inline: &mut Inline<'_>) {
        let mut job: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(Job::new(self.clone(), started).run());
        // On a panic, dropping the `Job` fails the request. The panic goes no further.
        let polled = poll_fn(|cx| Poll::Ready(catch_unwind(AssertUnwindSafe(|| job.as_mut().poll(cx))))).await;
        if let Ok(Poll::Pending) = polled {
            self.spawn(job);
        }
        self.answer_here(inline);
    }

    /// Sends the ready replies inline while they fit, and leaves the rest to the sender task.
    fn answer_here(self: &Arc<Self>, inline: &mut Inline<'_>) {
        self.change_and_tell(|state, _| {
            state.is_here = false;
            while let Some(Reply { bytes, room }) =
                state.replies.pop_front_if(|reply| inline.has_room(reply.bytes.len()))
            {
                if let Some(room) = room {
                    state.schedule.sent(room);
                }
                inline.reply(bytes);
            }
        });
    }
}
