//! Stops the automations of a restored cluster (protocol rule 23.10).

use crate::JobState::GivenUp;
use crate::*;

impl State {
    /// Stops the automations, and gives up their jobs. The saved cluster may have done those.
    ///
    /// A stopped automation still queues new jobs, so that no file is missed while the operator decides.
    pub(crate) fn stop_automations(&mut self) {
        self.automations = self.automations.rewritten(|row| {
            let is_stopped_by_restore = row.spec.queues_jobs();
            let spec = AutomationSpec { is_disabled: true, is_stopped_by_restore, ..row.spec.clone() };
            Some(Automation { spec, ..row.clone() })
        });
        self.queue_states = self.queue_states.rewritten(|queue| Some(QueueState { runner: None, ..queue.clone() }));

        for block in std::mem::take(&mut self.job_blocks).rows() {
            let (id, queue, _, first) = block.key.clone();
            let key = (id, queue, GivenUp, first);
            let bits = block.bits | self.job_blocks.get(&key).map_or(0, |other| other.bits);
            table::restore(self, JobBlock { key, bits });
        }

        self.indices.pending_files.clear();
        for file in std::mem::take(&mut self.pending_files).rows() {
            if self.is_to_be_delivered(file) {
                table::restore(self, PendingFile { has_begun: true, ..PendingFile::clone(file) });
            }
        }
    }
}
