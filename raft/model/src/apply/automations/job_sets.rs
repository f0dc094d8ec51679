//! Adds jobs to the sets of a queue, and takes them out.
//!
//! These rows are a few bytes each, and their number depends on the automations and not on the command. So they stand
//! beside a command's budget of rows.

use crate::apply::Scope;
use crate::{AutomationId, JobBlock, JobState, Queue};

/// The number of blocks in the cluster at which no further job is queued. They take about 40 MB.
const MAX_BLOCKS: usize = 250_000;
/// The number of blocks of given-up jobs that a queue retains. The oldest make way, and their events remain.
const MAX_GIVEN_UP_BLOCKS: usize = 500;

/// Adds jobs, and returns whether there was room.
pub(super) fn add(scope: &mut Scope<'_>, id: &AutomationId, queue: Queue, state: JobState, jobs: &[u64]) -> bool {
    if jobs.len() == 1 && state == JobState::Pending && scope.state.job_blocks.len() >= MAX_BLOCKS {
        return false;
    }
    scope.beside_budget(|scope| {
        for mut block in blocks(id, queue, state, jobs) {
            block.bits |= scope.get::<JobBlock>(&block.key).map_or(0, |old| old.bits);
            scope.put(block);
        }
        if state == JobState::GivenUp {
            let oldest = scope.state.job_blocks_of(id, queue, state).rev().skip(MAX_GIVEN_UP_BLOCKS);
            for block in Vec::from_iter(oldest.cloned()) {
                scope.remove::<JobBlock>(&block.key);
                super::pending_files::release(scope, id, &Vec::from_iter(block.members()));
            }
        }
    });
    true
}

/// Removes jobs, and returns those that were there.
pub(super) fn take(scope: &mut Scope<'_>, id: &AutomationId, queue: Queue, state: JobState, jobs: &[u64]) -> Vec<u64> {
    let mut taken = Vec::new();
    for wanted in blocks(id, queue, state, jobs) {
        let Some(stored) = scope.get::<JobBlock>(&wanted.key).filter(|it| it.bits & wanted.bits != 0) else { continue };
        taken.extend(JobBlock { bits: stored.bits & wanted.bits, ..wanted.clone() }.members());
        scope.beside_budget(|scope| match stored.bits & !wanted.bits {
            0 => _ = scope.remove::<JobBlock>(&wanted.key),
            bits => scope.put(JobBlock { bits, ..wanted }),
        });
    }
    taken
}

/// Packs neighbouring jobs into one block.
fn blocks(id: &AutomationId, queue: Queue, state: JobState, jobs: &[u64]) -> Vec<JobBlock> {
    let mut blocks = Vec::from_iter(jobs.iter().map(|job| JobBlock::of(id, queue, state, *job)));
    blocks.dedup_by(|next, kept| {
        kept.bits |= if next.key == kept.key { next.bits } else { 0 };
        next.key == kept.key
    });
    blocks
}
