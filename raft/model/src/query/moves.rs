//! What others may ask about moves.

use std::sync::Arc;

use crate::{Move, MoveStage, Runner, SealedSecret, State, Username};

impl State {
    pub fn moves(&self) -> impl Iterator<Item = &Arc<Move>> {
        self.moves.rows()
    }

    /// The user's last move.
    pub fn move_of(&self, username: &Username) -> Option<&Arc<Move>> {
        self.moves.get(username)
    }

    /// The settings and secrets of the move's home in which the user does not live, if that is a storage of the user's own.
    pub fn other_filesystem(&self, username: &Username) -> Option<&Arc<SealedSecret>> {
        self.secrets.get(&SealedSecret::name_for_move(username))
    }

    pub fn living_runner(&self, row: &Move) -> Option<Runner> {
        row.runner.filter(|runner| self.epoch_alive(runner.node, runner.epoch))
    }

    /// Whether a node may take it up now.
    pub fn move_is_due(&self, row: &Move) -> bool {
        row.is_open() && !row.is_paused && self.living_runner(row).is_none() && row.retry_at <= self.time()
    }

    /// A lock ends with its runner's epoch, so a dead node keeps nobody out.
    pub fn move_locks(&self, row: &Move) -> bool {
        row.stage == MoveStage::Switching && self.living_runner(row).is_some()
    }
}
