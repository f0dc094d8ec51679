//! Starts the checkpoints of uploads that have run for a while (protocol rule 11.1).
//!
//! A mount has one timer for all its uploads. Most uploads end before it fires, and so cost no task of their own.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::Upload;
use crate::session::mount::Mount;

/// The uploads with the times of their first checkpoints, oldest first. The timer's task runs while there is one.
#[derive(Default)]
pub(crate) struct CheckpointTimer(Mutex<VecDeque<(Instant, Weak<Upload>)>>);

impl Mount {
    pub(crate) fn plan_checkpoints(&self, upload: &Arc<Upload>) {
        let mut planned = self.upload.checkpoint_timer.0.lock();
        if planned.is_empty() {
            let mount = self.clone();
            tokio::spawn(async move {
                tokio::select! {
                    () = mount.run_checkpoint_timer() => {}
                    _ = mount.session.connection.gate().closed() => {}
                }
            });
        }
        planned.retain(|(_, upload)| upload.strong_count() > 0);
        planned.push_back((Instant::now() + self.config().keep_after, Arc::downgrade(upload)));
    }

    async fn run_checkpoint_timer(&self) {
        while let Some(next) = self.start_due_checkpoints() {
            sleep_until(next).await;
        }
    }

    /// Returns the time at which the next upload is due.
    fn start_due_checkpoints(&self) -> Option<Instant> {
        let mut planned = self.upload.checkpoint_timer.0.lock();
        while let Some((_, upload)) = planned.pop_front_if(|(due, _)| *due <= Instant::now()) {
            if let Some(upload) = upload.upgrade() {
                upload.spawn_checkpoints(self, self.config().keep_after);
            }
        }
        planned.front().map(|(due, _)| *due)
    }
}
