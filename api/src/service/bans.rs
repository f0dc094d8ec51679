//! The block and safe lists, and the automatic bans in the replicated state.

use std::sync::Arc;

use flotilla_model::command::{BanCommand, WriteCondition};
use flotilla_model::{BanSpec, Cidr, Command, CommandOutput, LogIndex, RequestId, State};

use super::{AppliedChange, Caller, Service};
use crate::access::Verb;
use crate::error::ApiError;

/// Parses the address or range in the request's `field`.
pub fn parse_range(field: &str, text: &str) -> Result<Cidr, ApiError> {
    text.trim().parse().map(Cidr::network).map_err(|error| ApiError::field(field, error))
}

impl Service {
    /// Returns the state for reading the block and safe lists.
    pub async fn ban_lists(&self, caller: &Caller, stale: bool) -> Result<Arc<State>, ApiError> {
        caller.authorize(Verb::ListBans)?;
        self.state(stale).await
    }

    /// Creates or replaces the list entry for a range. Open sessions continue.
    pub async fn put_ban(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        range: Cidr,
        expected: Option<WriteCondition>,
        spec: BanSpec,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::PutBan)?;
        self.change_bans(caller, id, BanCommand::Put { range, expected, spec }).await
    }

    /// Adds a range to a list. It lifts no block of a protocol that `spec` does not name.
    pub async fn add_ban(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        range: Cidr,
        spec: BanSpec,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::PutBan)?;
        let state = self.state(false).await?;
        let result = spec.added_to(&state, range)?;
        if result.protocols != spec.protocols {
            super::request_context::warn(format!("the entry for {range} keeps its other protocol"));
        }
        let command = match state.feature_level() >= flotilla_model::level::EXTENDS_BANS {
            true => BanCommand::Add { range, spec },
            false => BanCommand::Put { range, expected: None, spec: result },
        };
        self.change_bans(caller, id, command).await
    }

    pub async fn delete_ban(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        range: Cidr,
        expected_revision: Option<LogIndex>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::DeleteBan)?;
        self.change_bans(caller, id, BanCommand::Delete { range, expected_revision }).await
    }

    /// Removes the automatic bans in a range from the state.
    pub(super) async fn lift_bans(&self, caller: &Caller, range: Cidr) -> Result<(), ApiError> {
        if self.local_state().feature_level() < flotilla_model::level::ACCOUNTS {
            return Ok(());
        }
        for _ in 0..=BanCommand::MAX_AUTOMATIC / BanCommand::MAX_LIFTED {
            if self.change_bans(caller, None, BanCommand::Lift(range)).await?.done == CommandOutput::Nothing {
                break;
            }
        }
        Ok(())
    }

    /// Proposes a change, and waits until the other nodes have applied it. The parts of a bulk change do not wait.
    async fn change_bans(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        command: BanCommand,
    ) -> Result<AppliedChange, ApiError> {
        let changed = self.change(caller, id, Command::Ban(command)).await?;
        let nodes =
            Vec::from_iter(self.local_state().nodes().filter(|node| node.alive && !caller.in_bulk).map(|node| node.id));
        Ok(AppliedChange { unconfirmed: self.unconfirmed_by(&nodes, changed.index).await, ..changed })
    }
}
