//! Queries on moves.

use std::sync::Arc;

use crate::{Move, MoveStage, Runner, SealedSecret, State, Username};

impl State {
    pub fn moves(&self) -> impl Iterator<Item = &Arc<Move>> {
        self.moves.rows()
    }

    /// Returns the user's latest move.
    pub fn move_of(&self, username: &Username) -> Option<&Arc<Move>> {
        self.moves.get(username)
    }

    /// Returns the sealed settings of the move's other home, if that is the user's own storage. This is the new home
    /// before the switch, and the old home after it.
    pub fn other_filesystem(&self, username: &Username) -> Option<&Arc<SealedSecret>> {
        self.secrets.get(&SealedSecret::name_for_move(username))
    }

    pub fn living_runner(&self, row: &Move) -> Option<Runner> {
        row.runner.filter(|runner| self.epoch_alive(runner.node, runner.epoch))
    }

    /// Returns whether a node may become the move's runner now.
    pub fn move_is_due(&self, row: &Move) -> bool {
        row.is_open() && !row.is_paused && self.living_runner(row).is_none() && row.retry_at <= self.time()
    }

    /// Returns whether the move locks its user out. The lock ends with the runner's epoch, so a dead node blocks no
    /// login.
    pub fn move_locks(&self, row: &Move) -> bool {
        row.stage == MoveStage::Switching && self.living_runner(row).is_some()
    }
}
