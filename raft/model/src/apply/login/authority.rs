//! Adds and removes SSH authorities, and revokes their certificates (protocol rule 19.3).
//!
//! No session row changes. `State::session_cut` looks up a session's certificate, so one command ends any number.

use std::collections::BTreeSet;

use crate::apply::{Scope, validate};
use crate::command::LoginEvent;
use crate::event::EventKind;
use crate::record::session::key_text;
use crate::{CommandOutput, Effect, Name, Refusal, Reply, Revocation, SshAuthority};

const MAX_AUTHORITIES: usize = 32;
/// The maximum number of revocations per authority. They share one row, of at most 330 KB.
const MAX_REVOCATIONS: usize = 10_000;

pub(super) fn add(scope: &mut Scope<'_>, name: &Name, public_key: &str) -> Reply {
    // A second name for a key would get around the revocations under the first.
    let is_same = |row: &SshAuthority| row.name == *name || key_text(&row.public_key) == key_text(public_key);
    if let Some(same) = scope.state.ssh_authorities().find(|row| is_same(row)) {
        return Err(Refusal::NameExists { name: format!("authority {}", same.name) });
    }
    if scope.state.ssh_authorities.len() >= MAX_AUTHORITIES {
        return Err(validate::invalid("name", format_args!("a cluster has at most {MAX_AUTHORITIES} authorities")));
    }
    // One entry can add several authorities.
    let last = scope.state.ssh_authorities().last().map_or(0, |row| row.id);
    let id = (last + 1).max(scope.index * MAX_AUTHORITIES as u64);
    let (name, public_key) = (name.clone(), public_key.to_owned());
    scope.put(SshAuthority { id, name: name.clone(), public_key: public_key.clone(), revoked: BTreeSet::new() });
    scope.event(EventKind::Login(LoginEvent::AuthorityAdded { name, public_key }));
    Ok(CommandOutput::Revision(scope.index))
}

pub(super) fn remove(scope: &mut Scope<'_>, name: &Name) -> Reply {
    let row = find(scope, name)?;
    scope.remove::<SshAuthority>(&row.id);
    Ok(announce(scope, LoginEvent::AuthorityRemoved { name: row.name }))
}

pub(super) fn revoke(scope: &mut Scope<'_>, name: &Name, certificates: &[Revocation]) -> Reply {
    let mut row = find(scope, name)?;
    row.revoked.extend(certificates);
    if row.revoked.len() > MAX_REVOCATIONS {
        let why = format_args!("an authority has at most {MAX_REVOCATIONS} revocations: replace it with a new key");
        return Err(validate::invalid("certificates", why));
    }
    scope.put(row);
    Ok(announce(scope, LoginEvent::Revoked { authority: name.clone(), certificates: certificates.to_vec() }))
}

fn find(scope: &Scope<'_>, name: &Name) -> Result<SshAuthority, Refusal> {
    let row = scope.state.ssh_authorities().find(|row| row.name == *name).map(|row| SshAuthority::clone(row));
    row.ok_or_else(|| Refusal::NameNotFound { name: format!("authority {name}") })
}

/// Makes every living node check its sessions and confirm that.
fn announce(scope: &mut Scope<'_>, event: LoginEvent) -> CommandOutput {
    scope.event(EventKind::Login(event));
    scope.effect(Effect::CertificatesRevoked);
    let nodes = scope.state.nodes().filter(|node| node.alive).map(|node| node.id).collect();
    CommandOutput::Revoked { revision: scope.index, nodes }
}
