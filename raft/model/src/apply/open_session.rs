//! Opens a session. This is the only place that enforces a user's session limit (protocol rule 2.1).

use std::sync::Arc;

use super::{Scope, account, ssh_clients, validate};
use crate::command::OpenSession;
use crate::event::Detail;
use crate::event::EventKind;
use crate::{CommandId, CommandOutput, Effect, Refusal, Reply, Session, SessionId, State, User};

pub(super) fn apply(scope: &mut Scope<'_>, id: CommandId, command: &OpenSession) -> Reply {
    let CommandId::Node { node, epoch, number, .. } = id else {
        return Err(Refusal::Invalid("id: a session needs its node's number".into()));
    };
    validate::text("remote", &command.remote, 0, 256)?;
    validate::text("protocol", &command.protocol, 0, 32)?;
    let longest_method = if scope.state.feature_level() >= crate::level::ACCOUNTS { 160 } else { 64 };
    validate::text("method", &command.method, 0, longest_method)?;
    command.handshake.as_deref().map_or(Ok(()), ssh_clients::bounds)?;
    if command.ahead.is_negative() {
        return Err(Refusal::Invalid("ahead: an amount must not be negative".into()));
    }
    let session = SessionId { node, epoch, number };
    if command.protocol == crate::RetentionRun::PROTOCOL {
        return super::rules::open_runner(scope, session, command);
    }
    if command.protocol == crate::AutomationSpec::PROTOCOL {
        return super::automations::open_session(scope, session, command);
    }
    match admit(scope, session, command) {
        Ok(user) => {
            open(scope, session, command, &user);
            Ok(CommandOutput::Opened { session })
        }
        Err(refusal) => Err(refused(scope, command, refusal)),
    }
}

fn admit(scope: &Scope<'_>, session: SessionId, command: &OpenSession) -> Result<Arc<User>, Refusal> {
    let username = &command.username;
    let user =
        scope.state.user(username).cloned().ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
    let is_revoked =
        scope.state.is_certificate_revoked(&command.method) || !super::portal::admits(scope, &user, command);
    if is_stale(&user, command, scope.index) || is_revoked {
        return Err(Refusal::UserChanged { username: username.clone() });
    }
    if user.status == crate::Status::Disabled {
        return Err(Refusal::UserDisabled { username: username.clone() });
    }
    if user.expired(scope.wall) {
        return Err(Refusal::UserExpired { username: username.clone() });
    }
    if scope.state.move_of(username).is_some_and(|row| scope.state.move_locks(row)) {
        return Err(crate::MoveRefusal::Locked.into());
    }
    check_session_limit(scope.state, &user)?;
    account::may_open(scope.state, user.account, session.node, session.epoch)?;
    Ok(user)
}

/// Returns whether the user has changed since the login's credential was verified.
///
/// A change in the current log entry always counts. No node can have seen it, and `User::sessions_cut_through`, a log
/// index, could not tell sessions opened before it from those opened after it.
fn is_stale(user: &User, command: &OpenSession, index: u64) -> bool {
    user.incarnation != command.incarnation
        || user.credential_revision != command.credential_revision
        || user.incarnation == index
        || user.credential_revision == index
        || user.sessions_cut_through == index
}

/// Checks that the user's `max_sessions` allows one more session or channel.
pub(super) fn check_session_limit(state: &State, user: &User) -> Result<(), Refusal> {
    if user.max_sessions == 0 {
        return Ok(());
    }
    let in_use = state.slots_in_use(&user.username);
    if in_use < user.max_sessions {
        return Ok(());
    }
    Err(Refusal::SessionLimitReached {
        username: user.username.clone(),
        max_sessions: user.max_sessions,
        in_use,
        holders: state.slot_holders(&user.username),
    })
}

fn new_row(scope: &Scope<'_>, id: SessionId, command: &OpenSession, user: &User) -> Session {
    Session {
        id,
        username: command.username.clone(),
        incarnation: user.incarnation,
        credential_revision: user.credential_revision,
        account: user.account,
        opened_index: scope.index,
        opened_at: scope.time,
        opened_wall: scope.wall,
        remote: command.remote.clone(),
        protocol: command.protocol.clone(),
        method: command.method.clone(),
        slots: 1,
        cut: None,
        first_grant: None,
        handshake: command.handshake.clone(),
    }
}

fn open(scope: &mut Scope<'_>, id: SessionId, command: &OpenSession, user: &User) {
    let mut session = new_row(scope, id, command, user);
    session.first_grant = account::session_opened(scope, &session, command.ahead);
    let mut details = [super::activity::logged_in(scope, user, &session), protocol_details(scope, command)].concat();
    details.extend(command.handshake.clone().map(Detail::Handshake));
    ssh_clients::logged_in(scope, &session);
    if let Some(link) = session.link() {
        super::portal::uses::guest_arrives(scope, link);
    }
    scope.put(session);
    debug_assert!(user.max_sessions == 0 || scope.state.slots_in_use(&user.username) <= user.max_sessions);
    let (username, remote) = (command.username.clone(), command.remote.clone());
    scope.event_with(EventKind::SessionOpened { session: id, username, remote }, user.role.as_ref(), details);
    scope.effect(Effect::Session(id));
}

/// Opens the session of a job. It is no login: it takes no slot, and its user may be disabled or expired.
pub(super) fn open_without_slot(
    scope: &mut Scope<'_>,
    id: SessionId,
    command: &OpenSession,
    user: &User,
) -> CommandOutput {
    let mut session = Session { slots: 0, ..new_row(scope, id, command, user) };
    session.first_grant = account::session_opened(scope, &session, crate::Amount::ZERO);
    scope.put(session);
    let opened =
        EventKind::SessionOpened { session: id, username: user.username.clone(), remote: command.remote.clone() };
    let mut details = vec![Detail::Protocol(command.protocol.clone())];
    if scope.state.feature_level() >= crate::level::JOB_METHODS {
        details.push(Detail::Method(command.method.clone()));
    }
    scope.event_with(opened, user.role.as_ref(), details);
    scope.effect(Effect::Session(id));
    CommandOutput::Opened { session: id }
}

/// Returns `refusal`, after emitting an event if the user is disabled, expired or at the session limit. Other refusals,
/// such as those that only make the node verify the login again, emit none.
fn refused(scope: &mut Scope<'_>, command: &OpenSession, refusal: Refusal) -> Refusal {
    let reason = match &refusal {
        Refusal::SessionLimitReached { .. } | Refusal::UserDisabled { .. } | Refusal::UserExpired { .. } => {
            refusal.to_string()
        }
        _ => return refusal,
    };
    let (username, remote) = (command.username.clone(), command.remote.clone());
    let role = scope.state.user(&username).and_then(|user| user.role.clone());
    let details = protocol_details(scope, command);
    scope.event_with(EventKind::SessionRefused { username, remote, reason }, role.as_ref(), details);
    refusal
}

/// Names the protocol except for SSH, so that older log entries replay to the same events.
fn protocol_details(scope: &Scope<'_>, command: &OpenSession) -> Vec<Detail> {
    let may_have_suffix = scope.state.feature_level() >= crate::level::RECORDS_TLS;
    let name = if may_have_suffix { crate::StoredProtocol::parse(&command.protocol).name } else { &command.protocol };
    Vec::from_iter((name == "FTP" || name == crate::HTTP).then(|| Detail::Protocol(command.protocol.clone())))
}
