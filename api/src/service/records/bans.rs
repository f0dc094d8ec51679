//! The block and safe lists, and the automatic bans in the replicated state.

use std::sync::Arc;

use flotilla_model::command::{BanCommand, WriteCondition};
use flotilla_model::{BanSpec, Cidr, Command, CommandOutput, LogIndex, RequestId, State};

use super::preview::{Preview, Subject, range_meaning};
use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{AppliedChange, Caller, Service};

/// Parses the address or range in the request's `field`. A range that is not written by its first address gets a warning.
pub fn parse_range(field: &str, text: &str) -> Result<Cidr, ApiError> {
    range_meaning(text)
        .into_iter()
        .for_each(|meaning| crate::service::request::request_context::warn(format!("{field}: {meaning}")));
    text.trim().parse().map(Cidr::network).map_err(|error| ApiError::field(field, error))
}

/// Returns whether a range holds the addresses of many providers.
pub fn is_wide(range: Cidr) -> bool {
    range.prefix() <= if range.is_ipv4() { 8 } else { 16 }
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
        self.change_bans(caller, id, addition(&*self.state(false).await?, range, spec)?).await
    }

    /// Returns what [`Self::put_ban`] would do, or with `adds` what [`Self::add_ban`] would.
    pub async fn preview_ban(
        &self,
        caller: &Caller,
        range: Cidr,
        spec: BanSpec,
        adds: bool,
    ) -> Result<Preview, ApiError> {
        caller.authorize(Verb::PutBan)?;
        let command = match adds {
            true => addition(&*self.state(false).await?, range, spec)?,
            false => BanCommand::Put { range, expected: None, spec },
        };
        self.preview_bans(range, command).await
    }

    /// Returns what [`Self::delete_ban`] would do.
    pub async fn preview_unban(&self, caller: &Caller, range: Cidr) -> Result<Preview, ApiError> {
        caller.authorize(Verb::DeleteBan)?;
        self.preview_bans(range, BanCommand::Delete { range, expected_revision: None }).await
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
    pub(in crate::service) async fn lift_bans(&self, caller: &Caller, range: Cidr) -> Result<(), ApiError> {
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
        let (before, range) = (self.local_state(), listed_range(&command));
        let changed = self.change(caller, id, Command::Ban(command)).await?;
        if let Some(range) = range {
            self.report(caller, &before, &self.local_state(), Subject::ListEntry(range)).await;
        }
        let nodes =
            Vec::from_iter(self.local_state().nodes().filter(|node| node.alive && !caller.in_bulk).map(|node| node.id));
        Ok(AppliedChange { unconfirmed: self.unconfirmed_by(&nodes, changed.index).await, ..changed })
    }
}

fn addition(state: &State, range: Cidr, spec: BanSpec) -> Result<BanCommand, ApiError> {
    let result = spec.added_to(state, range)?;
    if result.protocols != spec.protocols {
        crate::service::request::request_context::warn(format!("the entry for {range} keeps its other protocol"));
    }
    Ok(BanCommand::Add { range, spec })
}

fn listed_range(command: &BanCommand) -> Option<Cidr> {
    match command {
        BanCommand::Put { range, .. } | BanCommand::Add { range, .. } | BanCommand::Delete { range, .. } => {
            Some(*range)
        }
        _ => None,
    }
}
