//! Routes and validates the commands for one-time codes and SSH authorities (protocol section 19).

mod authority;
pub(super) mod totp;

use super::{Scope, validate};
use crate::command::{LoginCommand, NewTotp, SetTotp};
use crate::{Refusal, Reply};

/// The maximum number of revocations in one command. Its event lists them all.
const MAX_REVOKED_AT_ONCE: usize = 100;

pub(super) fn apply(scope: &mut Scope<'_>, command: &LoginCommand) -> Reply {
    bounds(command)?;
    match command {
        LoginCommand::SetTotp(set) => totp::set(scope, set),
        LoginCommand::UseCode { owner, revision, step } => totp::use_code(scope, owner, *revision, *step),
        LoginCommand::AddAuthority { name, public_key } => authority::add(scope, name, public_key),
        LoginCommand::RemoveAuthority { name } => authority::remove(scope, name),
        LoginCommand::Revoke { authority, certificates } => authority::revoke(scope, authority, certificates),
        LoginCommand::FetchHostKeys { session, keys } => super::ssh_clients::fetched(scope, *session, keys),
    }
}

pub(super) fn bounds(command: &LoginCommand) -> Result<(), Refusal> {
    match command {
        LoginCommand::SetTotp(SetTotp { new: Some(new), .. }) => new.check_bounds(),
        LoginCommand::AddAuthority { public_key, .. } => validate::text("public_key", public_key, 1, 8_192),
        LoginCommand::Revoke { certificates, .. } if !(1..=MAX_REVOKED_AT_ONCE).contains(&certificates.len()) => {
            Err(validate::invalid("certificates", format_args!("name 1 to {MAX_REVOKED_AT_ONCE} serials or keys")))
        }
        _ => Ok(()),
    }
}

impl NewTotp {
    pub(super) fn check_bounds(&self) -> Result<(), Refusal> {
        validate::sealed(&self.sealed).and(validate::list("protocols", &self.protocols, 4, 8))
    }
}
