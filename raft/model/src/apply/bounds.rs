//! Validation that does not depend on the state. Proposers run it first, to keep invalid commands out of the log.

use super::named::RecordRules;
use super::{put_api_key, put_token, validate};
use crate::command::UserChange;
use crate::{Command, Refusal};

impl Command {
    /// Validates lengths, counts and formats in an external caller's command. Referenced records may still be missing.
    pub fn check_bounds(&self) -> Result<(), Refusal> {
        match self {
            Command::CreateUser(command) => validate::user(&command.spec),
            Command::ReplaceUser(command) => validate::user(&command.spec),
            Command::UpdateUser(command) => validate::patch(&command.patch),
            Command::ChangeOfRole(command) => of_user(&command.change),
            Command::ChangeOfRoleSeen(command) => of_user(&command.change.change),
            Command::WithFilesystem(command) => of_user(&command.change).and(validate::sealed(&command.sealed)),
            Command::Directory(command) => super::directory::bounds(command),
            Command::PutAdmin(command) => command.spec.bounds(),
            Command::PutGroup(command) => command.spec.bounds(),
            Command::PutFolder(command) => command.spec.bounds(),
            Command::PutAutomation(command) => command.spec.bounds(),
            Command::PutRole(command) => command.spec.bounds(),
            Command::PutApiKey(command) => put_api_key::bounds(command),
            Command::Ban(command) => super::bans::bounds(command),
            Command::Login(command) => super::login::bounds(command),
            Command::PutToken(command) => put_token::bounds(command),
            Command::SignOn(command) => super::sign_on::bounds(command),
            _ => Ok(()),
        }
    }
}

fn of_user(change: &UserChange) -> Result<(), Refusal> {
    match change {
        UserChange::Create(command) => validate::user(&command.spec),
        UserChange::Replace(command) => validate::user(&command.spec),
        UserChange::Update(command) => validate::patch(&command.patch),
        UserChange::Delete(_) => Ok(()),
    }
}
