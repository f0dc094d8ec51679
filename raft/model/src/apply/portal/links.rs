//! Creates and ends links (protocol section 24).

use super::{cut_sessions, edit, require, revoked};
use crate::apply::{Scope, cut, open_session, validate};
use crate::command::LinkEvent;
use crate::event::{Detail, EventKind};
use crate::level::LINK_HISTORY;
use crate::{
    CommandOutput, CutReason, DroppedFiles, Link, LinkId, LinkKind, LinkSpec, PortalRight, Refusal, Reply, User,
};

const MAX_PATH_BYTES: usize = 1_024;

fn bounds(spec: &LinkSpec) -> Result<(), Refusal> {
    validate::text("name", &spec.name, 1, 100)?;
    validate::text("message", &spec.message, 0, 500)?;
    validate::text("label", &spec.options.label, 0, 100)?;
    validate::text("folder", &spec.options.folder, 0, 64)?;
    validate::password(spec.password_hash.as_deref())?;
    match &spec.kind {
        _ if spec.path.len() > MAX_PATH_BYTES || !spec.path.starts_with(b"/") => Err(validate::invalid(
            "path",
            format_args!("a link's path is absolute, and has {MAX_PATH_BYTES} bytes at most"),
        )),
        LinkKind::File { version } => validate::text("version", version, 1, 128),
        LinkKind::Drop if spec.max_uses == 0 => Err(validate::invalid("max_uses", "a link that takes files needs it")),
        LinkKind::Drop if spec.max_size == 0 => Err(validate::invalid("max_size", "a link that takes files needs it")),
        LinkKind::Drop | LinkKind::Folder => Ok(()),
    }
}

pub(super) fn create(scope: &mut Scope<'_>, user: &User, spec: &LinkSpec) -> Reply {
    bounds(spec)?;
    require(user, PortalRight::Links)?;
    if spec.options.is_for_any_address && !user.rules.admits_guests_anywhere() {
        return Err(super::changed(user));
    }
    let place =
        scope.state.link_place(user, &spec.path).ok_or_else(|| validate::invalid("path", "it leads nowhere"))?;
    let (owner, spec, event) = (user.username.clone(), spec.clone(), scope.state.last_event_number());
    let link = Link { owner, spec, created_at: scope.wall, uses: 0, transfers: Vec::new(), place, event };
    let (id, taken) = (link.id(), scope.state.link(link.id()).map(|_| "its id is taken"));
    if let Some(why) = scope.state.link_obstacle(&link, scope.wall).or(taken) {
        return Err(validate::invalid("link", why));
    }
    if scope.state.links_of(&user.username).count() >= Link::MAX_PER_USER {
        let has_ended = |old: &Link| scope.state.link_end(old, scope.wall).is_some();
        let oldest = scope.state.links_of(&user.username).find(|old| has_ended(old)).map(|old| old.id());
        let full = || validate::invalid("link", format_args!("there are {} already: end one", Link::MAX_PER_USER));
        remove(scope, user, oldest.ok_or_else(full)?);
    }
    let LinkSpec { kind, path, expires, max_uses, .. } = link.spec.clone();
    let mut details = Vec::new();
    if !link.spec.options.label.is_empty() && scope.state.feature_level() >= LINK_HISTORY {
        details.push(Detail::Label(link.spec.options.label.clone()));
    }

    scope.put(link);
    edit(scope, &user.username, |row| row.links.push(id));
    let event = LinkEvent::Created { kind: kind.word().into(), path, expires, max_uses };
    scope.event_with(EventKind::Link { username: user.username.clone(), id, event }, user.role.as_ref(), details);
    Ok(CommandOutput::Revision(scope.index))
}

pub(super) fn revoke(scope: &mut Scope<'_>, user: &User, id: LinkId) -> Reply {
    owned(scope, user, id)?;
    announce(scope, user, id, LinkEvent::Revoked);
    Ok(remove(scope, user, id))
}

pub(super) fn record_refusal(scope: &mut Scope<'_>, user: &User, id: LinkId, reason: &str) -> CommandOutput {
    announce(scope, user, id, LinkEvent::Refused { reason: validate::shortened(reason, 512) });
    CommandOutput::Nothing
}

pub(super) fn end(scope: &mut Scope<'_>, user: &User, id: LinkId) -> Reply {
    owned(scope, user, id)?;
    edit(scope, &user.username, |row| {
        row.lapsed.retain(|other| *other != id);
        row.lapsed.push(id);
    });
    Ok(revoked(cut_sessions(scope, user, |row| row.link() == Some(id)), scope))
}

pub(super) fn remove_rows(scope: &mut Scope<'_>, id: LinkId) {
    scope.remove::<Link>(&id);
    scope.remove::<DroppedFiles>(&id);
}

fn remove(scope: &mut Scope<'_>, user: &User, id: LinkId) -> CommandOutput {
    remove_rows(scope, id);
    edit(scope, &user.username, |row| row.links.retain(|other| *other != id));
    revoked(cut_sessions(scope, user, |row| row.link() == Some(id)), scope)
}

fn announce(scope: &mut Scope<'_>, user: &User, id: LinkId, event: LinkEvent) {
    scope.event(EventKind::Link { username: user.username.clone(), id, event });
}

pub(super) fn unknown(id: LinkId) -> Refusal {
    Refusal::NameNotFound { name: format!("link {id}") }
}

pub(super) fn owned(scope: &Scope<'_>, user: &User, id: LinkId) -> Result<Link, Refusal> {
    scope
        .state
        .link(id)
        .filter(|link| link.owner == user.username)
        .map(|link| Link::clone(link))
        .ok_or_else(|| unknown(id))
}

pub(super) fn make_room(scope: &mut Scope<'_>, user: &User) -> CommandOutput {
    if open_session::check_session_limit(scope.state, user).is_err()
        && let Some(guest) =
            cut::few_uncut(scope, &user.username).into_iter().flatten().find(|row| row.link().is_some())
    {
        cut::mark(scope, &guest, CutReason::OwnerNeedsSlot);
        return revoked(vec![guest.id.node], scope);
    }
    CommandOutput::Nothing
}
