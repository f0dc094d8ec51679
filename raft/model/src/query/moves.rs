//! Queries on moves of users' files to another home.

use std::sync::Arc;

use crate::level::RETENTION_AFTER_MOVES;
use crate::{Move, MoveStage, Runner, SealedSecret, State, Username};

impl State {
    pub fn moves(&self) -> impl Iterator<Item = &Arc<Move>> {
        self.moves.rows()
    }

    /// Returns the user's latest move.
    pub fn move_of(&self, username: &Username) -> Option<&Arc<Move>> {
        self.moves.get(username)
    }

    /// Returns whether the user's retention must wait for a move. Below its level, a finished move counts too.
    pub fn move_stops_retention(&self, username: &Username) -> bool {
        self.move_of(username).is_some_and(|row| row.is_open() || self.feature_level() < RETENTION_AFTER_MOVES)
    }

    /// During a move, returns the encrypted storage settings of the home that the user is not using: first the new
    /// home, and after the switch the old one. Returns `None` unless that home is on a storage of the user's own.
    pub fn other_filesystem(&self, username: &Username) -> Option<&Arc<SealedSecret>> {
        self.secrets.get(&SealedSecret::name_for_move(username))
    }

    pub fn living_runner(&self, row: &Move) -> Option<Runner> {
        row.runner.filter(|runner| self.epoch_alive(runner.node, runner.epoch))
    }

    /// Returns whether a node may start working on the move now.
    pub fn move_is_due(&self, row: &Move) -> bool {
        row.is_open() && !row.is_paused && self.living_runner(row).is_none() && row.retry_at <= self.time()
    }

    /// Returns whether the move currently blocks its user's logins. The block ends with the lease of the node that runs
    /// the move, so a dead node cannot lock the user out.
    pub fn move_locks(&self, row: &Move) -> bool {
        row.stage == MoveStage::Switching && self.living_runner(row).is_some()
    }
}
