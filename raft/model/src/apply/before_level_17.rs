//! How entries below feature level `FIELD_WRITERS` merge rows and answers into edited records. Old logs replay these
//! rules, so they must not change. From that level on, apply refuses their steps.

mod answers;
mod change;
mod directory;
mod edits;
mod groups;
mod handover;
mod leftovers;
mod memberships;
mod merge;
mod narrower;
mod placement;
mod reset;
mod rights;

pub(super) use self::groups::changed as changed_group;
use super::import::revoking;
use super::{Scope, validate};
use crate::command::{DirectoryCommand, RowMode, RowWrite, RunStep, SettleLeftovers, UserSecrets};
use crate::level::FIELD_WRITERS;
use crate::{CommandOutput, HookCredentials, Name, Refusal, Reply, Source, State};

/// Applies a step that changes an existing user.
pub(super) fn advance(scope: &mut Scope<'_>, source: Source, step: &RunStep) -> Reply {
    check_level(scope.state)?;

    match step {
        RunStep::Change { user, revision } => {
            revoking(scope, &user.username, |scope| change::user(scope, source, user, *revision, UserSecrets::NONE))
        }
        RunStep::ChangeWith { user, revision, secrets } => {
            revoking(scope, &user.username, |scope| change::user(scope, source, user, *revision, secrets))
        }
        RunStep::Merge { user, revision, secrets } => {
            revoking(scope, &user.username, |scope| edits::merge(scope, source, user, *revision, secrets))
        }
        RunStep::Disable { username, revision } => {
            let done = change::disable(scope, source.clone(), username, *revision)?;
            super::import::user_disabled(scope, &source, username);
            Ok(done)
        }
        RunStep::Revoke { username, revision, revoked } => {
            change::revoke(scope, source, username, *revision, revoked, None)
        }
        RunStep::Narrow { username, revision, revoked, row } => {
            revoking(scope, username, |scope| change::revoke(scope, source, username, *revision, revoked, Some(row)))
        }
        RunStep::HandOverGroups { username, groups } => handover::apply(scope, &source.name, username, groups),
        _ => Ok(CommandOutput::Nothing),
    }
}

/// Applies a directory's answer, or a reset.
pub(super) fn answer(scope: &mut Scope<'_>, command: &DirectoryCommand) -> Reply {
    check_level(scope.state)?;

    match command {
        DirectoryCommand::Answer(answer) => directory::store(scope, answer, HookCredentials::default(), None),
        DirectoryCommand::Identified(identified) => directory::store_linked(scope, identified, None),
        DirectoryCommand::Mapped(identified, mapped) => directory::store_linked(scope, identified, Some(mapped)),
        DirectoryCommand::Reset(username) => reset::apply(scope, username),
        _ => Ok(CommandOutput::Nothing),
    }
}

pub(super) fn settle_leftovers(scope: &mut Scope<'_>, command: &SettleLeftovers) -> Reply {
    check_level(scope.state)?;
    leftovers::settle(scope, command)
}

fn check_level(state: &State) -> Result<(), Refusal> {
    if state.has_field_writers() {
        let why = format_args!("it merges, which ends at feature level {FIELD_WRITERS}: try again");
        return Err(validate::invalid("step", why));
    }
    Ok(())
}

impl State {
    /// Returns the step that writes a row. During an upgrade, that is one which the previous release can read.
    pub fn row_step(&self, source: &Name, write: RowWrite) -> RunStep {
        if self.has_field_writers() {
            return RunStep::Write(write.into());
        }

        let RowWrite { user, revision, secrets, mode } = write;
        let is_edited = self
            .user(&user.username)
            .is_some_and(|stored| self.merges_import(source, &stored.username) || self.may_take_over(source, stored));
        if is_edited && mode == RowMode::KeepsHeld && !self.owns_users(source) {
            return RunStep::Merge { user: user.into(), revision, secrets };
        }
        RunStep::ChangeWith { user: user.into(), revision, secrets }
    }

    /// Returns the command for an answer or a reset, as [`Self::row_step`] does for a row.
    pub fn directory_command(&self, command: DirectoryCommand) -> DirectoryCommand {
        match command {
            _ if self.has_field_writers() => command,
            DirectoryCommand::Release { username, .. } => DirectoryCommand::Reset(username),
            DirectoryCommand::Write(mut write) => {
                write.identified.answer.spec = write.given;
                match write.mapped {
                    Some(mapped) => DirectoryCommand::Mapped(write.identified.into(), mapped),
                    None => DirectoryCommand::Identified(write.identified.into()),
                }
            }
            _ => command,
        }
    }
}
