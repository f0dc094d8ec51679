//! Keeps each user's list of SSH clients (protocol section 22).

use std::sync::Arc;

use super::{Scope, validate};
use crate::level::SSH_CLIENTS;
use crate::{CommandOutput, Handshake, KeyFingerprint, MAX_HOST_KEYS, Refusal, Reply, Session, SessionId};
use crate::{SshClient, SshClients};

/// The number of a user's latest clients that `flotilla login clients` lists. A client is one program at one address.
const MAX_CLIENTS: usize = 8;

pub(super) fn bounds(handshake: &Handshake) -> Result<(), Refusal> {
    let mut texts = handshake.algorithms().into_iter().chain([("software", &*handshake.software)]);
    texts.try_for_each(|(field, text)| validate::text(field, text, 0, Handshake::MAX_TEXT))
}

/// Makes a new session's client the user's latest.
pub(super) fn logged_in(scope: &mut Scope<'_>, session: &Session) {
    let stored = scope.get::<SshClients>(&session.username);
    if scope.state.feature_level() < SSH_CLIENTS || stored.is_some() && session.handshake.is_none() {
        return;
    }
    let mut clients = stored.map(|row| row.clients.clone()).unwrap_or_default();
    if let Some(handshake) = &session.handshake {
        let fetched = position(&clients, session).map(|at| clients.remove(at).fetched).unwrap_or_default();
        if clients.len() == MAX_CLIENTS {
            // A program with changing addresses must not push the user's other programs out.
            clients.remove(clients.iter().position(|one| one.handshake.software == handshake.software).unwrap_or(0));
        }
        let (address, handshake) = (address(session).to_owned(), Arc::clone(handshake));
        clients.push(SshClient { address, handshake, last_login: scope.wall.0, kept: fetched.len(), fetched });
    }
    scope.put(SshClients { username: session.username.clone(), clients });
}

/// Records that a session's client has asked for the proofs of announced host keys.
pub(super) fn fetched(scope: &mut Scope<'_>, session: SessionId, keys: &[KeyFingerprint]) -> Reply {
    let unknown = || validate::invalid("session", "it has no recorded SSH client");
    if keys.len() > MAX_HOST_KEYS {
        return Err(validate::invalid("keys", "there are too many"));
    }
    let session = scope.get::<Session>(&session).ok_or_else(unknown)?;
    let mut row = SshClients::clone(&*scope.get(&session.username).ok_or_else(unknown)?);
    let at = position(&row.clients, &session).ok_or_else(unknown)?;
    let client = &mut row.clients[at];
    for key in keys {
        let is_full = client.fetched.len() == MAX_HOST_KEYS;
        if let Some(at) = client.fetched.iter().position(|known| known == key).or(is_full.then_some(0)) {
            client.fetched.remove(at);
            client.kept -= usize::from(at < client.kept);
        }
        client.fetched.push(*key);
    }
    scope.put(row);
    Ok(CommandOutput::Nothing)
}

fn position(clients: &[SshClient], session: &Session) -> Option<usize> {
    let software = &session.handshake.as_ref()?.software;
    clients.iter().position(|one| one.address == address(session) && one.handshake.software == *software)
}

/// Returns the client's address without its port.
fn address(session: &Session) -> &str {
    let address = session.remote.rsplit_once(':').map_or(&*session.remote, |(address, _)| address);
    address.trim_matches(['[', ']'])
}
