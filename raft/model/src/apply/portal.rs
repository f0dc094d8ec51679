//! Issues and ends tickets, and changes a user's own credentials (protocol section 24).

pub(super) mod bindings;
mod drops;
mod links;
pub(super) mod setup;
pub(super) mod uses;

use std::sync::Arc;

use super::{Scope, change_user, cut, login, validate};
use crate::command::{NewTotp, OpenSession, OwnCredential, PortalCommand, PortalStep, SetTotp};
use crate::record::portal::{PortalUser, ScriptTokens};
use crate::{
    CommandOutput, CutReason, Effect, HTTP, Link, LogIndex, NodeId, PortalRight, Refusal, Reply, SecretDigest, Session,
    Status, StoredProtocol, Ticket, TotpOwner, User, UserSpec, Username,
};

pub(super) fn apply(scope: &mut Scope<'_>, command: &PortalCommand) -> Reply {
    let username = &command.username;
    let user = scope.state.user(username).filter(|user| user.incarnation == command.incarnation).cloned();
    let user = &user.ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
    match &command.step {
        PortalStep::IssueTicket(ticket) => {
            check_proof(scope, user, command, ticket.enrolment)?;
            issue(scope, user, ticket, false)
        }
        PortalStep::IssueToken(ticket) => {
            check_no_setup(scope, user)?;
            check_proof(scope, user, command, ticket.enrolment)?;
            issue(scope, user, ticket, true)
        }
        PortalStep::SignOn { ticket, person } => {
            check_proof(scope, user, command, None)?;
            bindings::sign_on(scope, user, ticket, person)
        }
        PortalStep::Bind(Some(name)) => bindings::bind(scope, user, name),
        PortalStep::Bind(None) => bindings::unbind(scope, user),
        PortalStep::EndTicket(digest) => Ok(revoked(end_ticket(scope, user, digest), scope)),
        PortalStep::ChangeCredential { new, enrolment } => {
            check_no_setup(scope, user)?;
            check_proof(scope, user, command, *enrolment)?;
            change_credential(scope, user, new)
        }
        PortalStep::CreateLink { spec, ticket } => {
            check_no_setup(scope, user)?;
            scope.state.ticket(user, ticket, scope.wall).ok_or_else(|| changed(user))?;
            links::create(scope, user, spec)
        }
        PortalStep::RevokeLink(id) => links::revoke(scope, user, *id),
        PortalStep::BeginTransfer { link, transfer } => uses::begin_transfer(scope, user, *link, transfer),
        PortalStep::EndTransfer { link, transfer } => uses::end_transfer(scope, user, *link, transfer),
        PortalStep::RecordRefusal { link, reason } => Ok(links::record_refusal(scope, user, *link, reason)),
        PortalStep::EndDrop { link, transfer, file } => drops::end(scope, user, *link, transfer, *file),
        PortalStep::SettleDrop { link, file, is_stored } => drops::settle(scope, user, *link, *file, *is_stored),
        PortalStep::MakeRoom => Ok(links::make_room(scope, user)),
        PortalStep::EndLink(id) => links::end(scope, user, *id),
        PortalStep::ReturnUse { link, transfer } => uses::return_use(scope, user, *link, transfer.as_ref()),
        PortalStep::PassUse { link, from, to, is_shared } => uses::pass_use(scope, user, *link, from, to, *is_shared),
        PortalStep::BeginArchive { link, files } => uses::begin_archive(scope, user, *link, files),
        PortalStep::LeaveArchive { link, files } => uses::leave_archive(scope, user, *link, files),
        PortalStep::SpendFolder(link) => uses::spend_folder(scope, user, *link),
        PortalStep::OpenSetup { needs_password, needs_codes, hours } => {
            setup::open(scope, user, *needs_password, *needs_codes, *hours)
        }
        PortalStep::CancelSetup => setup::cancel(scope, user),
        PortalStep::FinishSetup { ticket, password_hash, totp } => {
            setup::finish(scope, user, ticket, password_hash.as_ref(), totp.as_ref())
        }
    }
}

fn check_no_setup(scope: &Scope<'_>, user: &User) -> Result<(), Refusal> {
    if scope.state.setup(&user.username).is_some() { Err(changed(user)) } else { Ok(()) }
}

fn changed(user: &User) -> Refusal {
    Refusal::UserChanged { username: user.username.clone() }
}

fn revoked(nodes: Vec<NodeId>, scope: &Scope<'_>) -> CommandOutput {
    CommandOutput::Revoked { revision: scope.index, nodes }
}

fn require(user: &User, right: PortalRight) -> Result<(), Refusal> {
    let refusal = || validate::invalid("portal", format_args!("the user lacks the right {}", right.name()));
    user.rules.portal_allows(right).then_some(()).ok_or_else(refusal)
}

/// Checks that a password and a code were verified against the user as it is, like `OpenSession`.
fn check_proof(
    scope: &Scope<'_>,
    user: &User,
    command: &PortalCommand,
    enrolment: Option<LogIndex>,
) -> Result<(), Refusal> {
    let enrolled = scope.state.totp(&TotpOwner::User(user.username.clone())).map(|row| row.revision);
    let may_enrol = scope.state.open_setup(&user.username, scope.wall).is_some_and(|setup| setup.needs_codes);
    let has_code = enrolment == enrolled && (enrolled.is_some() || may_enrol || !scope.state.needs_code(user, HTTP));
    let is_stale = user.credential_revision != command.credential_revision
        || [user.incarnation, user.credential_revision, user.sessions_cut_through].contains(&scope.index);
    let is_admitted = user.status == Status::Enabled && !user.expired(scope.wall);
    if has_code && !is_stale && is_admitted { Ok(()) } else { Err(changed(user)) }
}

fn edit(scope: &mut Scope<'_>, username: &Username, change: impl FnOnce(&mut PortalUser)) {
    let stored = scope.get::<PortalUser>(username);
    let new = || PortalUser { username: username.clone(), tickets: Vec::new(), links: Vec::new(), lapsed: Vec::new() };
    let mut row = stored.as_deref().cloned().unwrap_or_else(new);
    change(&mut row);
    row.lapsed.retain(|id| row.links.contains(id));
    if row.tickets.is_empty() {
        scope.remove::<ScriptTokens>(username);
    }
    if row.tickets.is_empty() && row.links.is_empty() {
        scope.remove::<PortalUser>(username);
    } else if stored.as_deref() != Some(&row) {
        scope.put(row);
    }
}

/// Adds a ticket. The oldest of its own kind makes way, so that a script's tokens end no browser's login.
fn issue(scope: &mut Scope<'_>, user: &User, ticket: &Ticket, is_for_script: bool) -> Reply {
    user.rules.portal_rights().next().ok_or_else(|| changed(user))?;
    let username = &user.username;
    let now = scope.wall;
    let event = scope.state.last_event_number();
    let mut tokens = scope.get::<ScriptTokens>(username).map(|row| row.digests.clone()).unwrap_or_default();

    edit(scope, username, |row| {
        row.tickets.retain(|(old, _)| old.expires > now && old.digest != ticket.digest);

        let is_alike = |(old, _): &(Ticket, u64)| tokens.contains(&old.digest) == is_for_script;
        if row.tickets.iter().filter(|old| is_alike(old)).count() >= Ticket::MAX_PER_USER {
            let oldest = row.tickets.iter().position(is_alike).expect("there are tickets of this kind");
            row.tickets.remove(oldest);
        }

        tokens.retain(|digest| row.tickets.iter().any(|(old, _)| old.digest == *digest));
        row.tickets.push((ticket.clone(), event));
    });

    if is_for_script {
        tokens.push(ticket.digest);
        scope.put(ScriptTokens { username: username.clone(), digests: tokens });
    }
    Ok(CommandOutput::Revision(scope.index))
}

/// Removes a ticket, cuts its sessions, and returns their nodes.
fn end_ticket(scope: &mut Scope<'_>, user: &User, digest: &SecretDigest) -> Vec<NodeId> {
    edit(scope, &user.username, |row| row.tickets.retain(|(ticket, _)| ticket.digest != *digest));
    cut_sessions(scope, user, |row| Ticket::in_method(&row.method) == Some(*digest))
}

/// Cuts the sessions whose ticket or link has ended, and returns the nodes that must confirm it.
fn cut_sessions(scope: &mut Scope<'_>, user: &User, is_meant: impl Fn(&Session) -> bool) -> Vec<NodeId> {
    if let Some(mut rows) = cut::few_uncut(scope, &user.username) {
        rows.retain(|row| is_meant(row));
        cut::mark_all(scope, &rows, CutReason::AccessEnded);
    } else {
        let mut after = user.clone();
        change_user::cut_all(scope, &mut after, CutReason::AccessEnded);
        scope.put(after);
        scope.effect(Effect::User(user.username.clone()));
    }
    scope.state.nodes_of_user(&user.username)
}

/// Ends the ticket of a session that an admin has ended. Its next request would else open another.
pub(super) fn session_killed(scope: &mut Scope<'_>, session: &Session) -> Vec<NodeId> {
    let user = scope.state.user(&session.username).filter(|user| user.incarnation == session.incarnation).cloned();
    let both = user.zip(Ticket::in_method(&session.method));
    both.map(|(user, digest)| end_ticket(scope, &user, &digest)).unwrap_or_default()
}

pub(super) fn end_all_tickets(scope: &mut Scope<'_>, username: &Username) {
    edit(scope, username, |row| row.tickets.clear());
}

/// Ends for good the links that do not fit the user as it is after a change.
pub(super) fn user_changed(scope: &mut Scope<'_>, after: &User) {
    let misfits = scope.state.links_of(&after.username).filter(|link| scope.state.link_misfit(link, after).is_some());
    let misfits = Vec::from_iter(misfits.map(|link| link.id()));
    if !misfits.is_empty() {
        edit(scope, &after.username, |row| {
            row.lapsed.retain(|id| !misfits.contains(id));
            row.lapsed.extend(misfits);
        });
    }
}

pub(super) fn user_deleted(scope: &mut Scope<'_>, username: &Username) {
    scope.remove::<crate::Setup>(username);
    scope.beside_budget(|scope| scope.remove::<crate::Binding>(username));
    scope.remove::<ScriptTokens>(username);
    let Some(row) = scope.remove::<PortalUser>(username) else { return };
    scope.beside_budget(|scope| row.links.iter().for_each(|id| links::remove_rows(scope, *id)));
}

/// Returns whether the ticket or the link that a new session may name is valid, and no setup stops the session.
pub(super) fn admits(scope: &Scope<'_>, user: &User, open: &OpenSession) -> bool {
    let works = |link: &Arc<Link>| link.owner == user.username && scope.state.link_obstacle(link, scope.wall).is_none();
    setup::admits(scope.state, open)
        && StoredProtocol::parse(&open.protocol).link.is_none_or(|id| scope.state.link(id).is_some_and(works))
        && Ticket::in_method(&open.method).is_none_or(|digest| scope.state.ticket(user, &digest, scope.wall).is_some())
}

fn change_credential(scope: &mut Scope<'_>, user: &User, new: &OwnCredential) -> Reply {
    let (right, spec) = match new.clone() {
        OwnCredential::PasswordHash(hash) => {
            (PortalRight::Password, UserSpec { password_hash: Some(hash), ..user.spec() })
        }
        OwnCredential::Keys(public_keys) => (PortalRight::Keys, UserSpec { public_keys, ..user.spec() }),
        OwnCredential::Totp(new) => return require(user, PortalRight::Codes).and_then(|()| enrol(scope, user, new)),
    };
    require(user, right)?;
    let field = if right == PortalRight::Keys { "public_keys" } else { "password" };
    scope.state.check_field_not_owned(user, field, "portal")?;
    if !user.rules.checked_by.is_empty() {
        return Err(validate::invalid("portal", "a directory holds this user's password and keys"));
    }
    change_user::apply(scope, user, spec)
}

fn set_password(scope: &mut Scope<'_>, user: &User, hash: String) -> Reply {
    change_credential(scope, user, &OwnCredential::PasswordHash(hash))
}

fn enrol(scope: &mut Scope<'_>, user: &User, mut new: NewTotp) -> Reply {
    let owner = TotpOwner::User(user.username.clone());
    new.protocols.extend(scope.state.totp(&owner).iter().flat_map(|row| row.protocols.clone()));
    new.protocols.sort();
    new.protocols.dedup();
    let set = SetTotp { owner, new: Some(new), owner_revision: user.revision, keep_token: None };
    login::apply(scope, &crate::command::LoginCommand::SetTotp(set))
}
