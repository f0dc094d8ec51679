//! Spends the uses of links, and gives them back (protocol rule 24.10).

use super::links::{owned, unknown};
use crate::apply::{Scope, validate};
use crate::level::GUEST_ARCHIVES;
use crate::{CommandOutput, DownloadNames, Link, LinkId, LinkKind, Refusal, Reply, SecretDigest, User};

pub(super) fn begin_transfer(scope: &mut Scope<'_>, user: &User, id: LinkId, transfer: &SecretDigest) -> Reply {
    let mut link = owned(scope, user, id)?;
    if !link.admits(transfer) || scope.state.link_obstacle(&link, scope.wall).is_some() {
        return Err(unknown(id));
    }
    if !link.transfers.contains(transfer) {
        link.uses = link.uses.saturating_add(1);
        add_transfer(scope, &mut link, transfer);
        scope.put(link);
    }
    Ok(CommandOutput::Nothing)
}

/// Adds a transfer. The oldest makes way.
fn add_transfer(scope: &Scope<'_>, link: &mut Link, transfer: &SecretDigest) {
    let remembers_more = link.limits_downloads() && scope.state.feature_level() >= GUEST_ARCHIVES;
    let most = if remembers_more { Link::MAX_DOWNLOADS } else { Link::MAX_TRANSFERS };

    link.transfers.drain(..(link.transfers.len() + 1).saturating_sub(most));
    link.transfers.push(*transfer);
}

pub(super) fn begin_archive(scope: &mut Scope<'_>, user: &User, id: LinkId, files: &[DownloadNames]) -> Reply {
    let mut link = link_of_archive(scope, user, id, files)?;
    let needed = link.uses_for(files).ok_or_else(|| validate::invalid("link", "it has too few uses left"))?;
    link.uses = link.uses.saturating_add(needed);

    // All files become the newest transfers, so that none of them displaces another.
    link.transfers.retain(|open| !files.iter().any(|file| file.own == *open || file.left == *open));
    for file in files {
        add_transfer(scope, &mut link, &file.own);
    }

    scope.put(link);
    Ok(CommandOutput::Nothing)
}

pub(super) fn leave_archive(scope: &mut Scope<'_>, user: &User, id: LinkId, files: &[DownloadNames]) -> Reply {
    let mut link = link_of_archive(scope, user, id, files)?;

    let is_shareable =
        |file: &&DownloadNames| link.transfers.contains(&file.own) && !link.transfers.contains(&file.left);
    for file in Vec::from_iter(files.iter().filter(is_shareable)) {
        add_transfer(scope, &mut link, &file.left);
    }

    scope.put(link);
    Ok(CommandOutput::Nothing)
}

fn link_of_archive(scope: &mut Scope<'_>, user: &User, id: LinkId, files: &[DownloadNames]) -> Result<Link, Refusal> {
    let link = owned(scope, user, id)?;
    if scope.state.link_obstacle(&link, scope.wall).is_some() {
        return Err(unknown(id));
    }
    if link.spec.kind != LinkKind::Folder || files.len() > Link::MAX_ARCHIVED {
        return Err(validate::invalid("link", "it gives no such archive"));
    }
    Ok(link)
}

pub(super) fn end_transfer(scope: &mut Scope<'_>, user: &User, id: LinkId, transfer: &SecretDigest) -> Reply {
    let mut link = owned(scope, user, id)?;
    link.transfers.remove(link.transfers.iter().position(|open| open == transfer).ok_or_else(|| unknown(id))?);
    scope.put(link);
    Ok(CommandOutput::Nothing)
}

/// Gives back the use of an upload that has stored nothing. `transfer` is `None` if the upload has ended its transfer.
pub(super) fn return_use(scope: &mut Scope<'_>, user: &User, id: LinkId, transfer: Option<&SecretDigest>) -> Reply {
    let mut link = owned(scope, user, id)?;
    if link.spec.kind != LinkKind::Drop {
        return Err(validate::invalid("link", "only an upload gives its use back"));
    }

    if let Some(transfer) = transfer {
        let at = link.transfers.iter().position(|open| open == transfer).ok_or_else(|| unknown(id))?;
        link.transfers.remove(at);
    }
    link.uses = link.uses.saturating_sub(1);
    scope.put(link);
    Ok(CommandOutput::Nothing)
}

/// Lets another transfer go on with the use that `from` has spent.
pub(super) fn pass_use(
    scope: &mut Scope<'_>,
    user: &User,
    id: LinkId,
    from: &SecretDigest,
    to: &SecretDigest,
    is_shared: bool,
) -> Reply {
    let mut link = owned(scope, user, id)?;
    if !link.transfers.contains(from) || scope.state.link_obstacle(&link, scope.wall).is_some() {
        return Err(unknown(id));
    }

    link.transfers.retain(|open| open != to && (is_shared || open != from));
    add_transfer(scope, &mut link, to);
    scope.put(link);
    Ok(CommandOutput::Nothing)
}

pub(super) fn spend_folder(scope: &mut Scope<'_>, user: &User, id: LinkId) -> Reply {
    let mut link = owned(scope, user, id)?;
    if link.spec.options.folders_left == 0 {
        return Err(validate::invalid("link", "it takes no more folders"));
    }

    link.spec.options.folders_left -= 1;
    scope.put(link);
    Ok(CommandOutput::Nothing)
}

/// Gives back the uses of uploads whose nodes have died. Call it before a guest's session is stored.
pub(in crate::apply) fn guest_arrives(scope: &mut Scope<'_>, id: LinkId) {
    let Some(stored) = scope.get::<Link>(&id) else { return };
    let settled = scope.state.settled_link(&stored);
    if settled.uses != stored.uses {
        scope.put(Link::clone(&settled));
    }
}
