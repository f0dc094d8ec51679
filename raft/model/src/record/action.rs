//! The hook calls (actions) that are owed or given up (protocol section 12).
//!
//! An action is identified by the number of its file event. Only pending actions hold that event. Each of the others is
//! one bit, and nodes read its event from the history.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Epoch, FileEvent, NodeId, State};

/// A hook call that a node is making or retrying.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingAction {
    /// The number in the event history of the file event that triggered this hook call.
    pub number: u64,
    pub runner: (NodeId, Epoch),
    pub event: FileEvent,
}

/// A set of actions that are not pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ActionSet {
    /// The actions that wait for room among the pending ones.
    Backlog,
    GivenUp,
}

/// The members of an [`ActionSet`] among 128 consecutive event numbers. A block without members is not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ActionBlock {
    pub set: ActionSet,
    /// The event number of the lowest bit.
    pub first: u64,
    pub bits: u128,
}

impl ActionBlock {
    const SIZE: u64 = u128::BITS as u64;

    /// Returns the block with `action` as its only member.
    pub fn of(set: ActionSet, action: u64) -> Self {
        ActionBlock { set, first: action - action % Self::SIZE, bits: 1 << (action % Self::SIZE) }
    }

    fn members(self) -> impl Iterator<Item = u64> {
        (0..Self::SIZE).filter(move |bit| self.bits >> bit & 1 == 1).map(move |bit| self.first + bit)
    }
}

impl State {
    /// Returns the pending actions, oldest first.
    pub fn pending_actions(&self) -> impl ExactSizeIterator<Item = &Arc<PendingAction>> {
        self.pending_actions.rows()
    }

    pub fn pending_action(&self, number: u64) -> Option<&Arc<PendingAction>> {
        self.pending_actions.get(&number)
    }

    /// Returns the actions in `set` whose numbers are greater than `after`, oldest first.
    pub fn actions_in(&self, set: ActionSet, after: u64) -> impl Iterator<Item = u64> {
        self.blocks_from(set, after).flat_map(ActionBlock::members).filter(move |action| *action > after)
    }

    /// Counts the actions in `set`. This reads all of its blocks.
    pub fn action_count(&self, set: ActionSet) -> u64 {
        self.blocks_from(set, 0).map(|block| u64::from(block.bits.count_ones())).sum()
    }

    pub(crate) fn blocks_from(&self, set: ActionSet, action: u64) -> impl Iterator<Item = ActionBlock> {
        self.action_blocks.range((set, ActionBlock::of(set, action).first)..=(set, u64::MAX)).map(|block| **block)
    }

    /// Returns the block of `set` that results from adding `action`.
    pub(crate) fn block_with(&self, set: ActionSet, action: u64) -> ActionBlock {
        let new = ActionBlock::of(set, action);
        ActionBlock { bits: new.bits | self.action_blocks.get(&(set, new.first)).map_or(0, |old| old.bits), ..new }
    }
}
