//! Creates a user's links, and says why they do not work. The pages and the routes for scripts share this.

use std::sync::Arc;

use flotilla_auth::secret::random_text;
use flotilla_model::{Direction, Link, LinkId, LinkKind, LinkOptions, LinkSpec, Permission, PortalRight, WallTime};
use flotilla_session::login::portal::{Holder, digest_of};
use flotilla_session::rules::{guest, wall_time};
use flotilla_session::{FileError, FileKind, Files, Session, StatView, VPath};
use flotilla_vfs::VfsError;

use crate::access::require_right;
use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::transfer::download;

pub(crate) const DAY_MS: u64 = 86_400_000;
pub(crate) const USUAL_DAYS: u32 = 7;
pub(crate) const USUAL_DROPS: u32 = 10;
pub(crate) const USUAL_DROP_BYTES: u64 = 100 << 20;
/// The length of a link's secret, for more than 128 bits.
const SECRET_LENGTH: usize = 26;
/// The number of folders that guests may make for each file that a link takes. No quota counts folders.
const FOLDERS_PER_USE: u32 = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    GiveFile,
    GiveFolder,
    TakeFiles,
}

/// What an owner asks for.
pub(crate) struct NewLink<'a> {
    pub purpose: Purpose,
    pub path: &'a VPath,
    pub label: &'a str,
    /// The owner's name as guests see it.
    pub name: &'a str,
    pub message: &'a str,
    pub expires: WallTime,
    /// 0 stands for no limit.
    pub max_uses: u32,
    pub max_size: u64,
    /// Empty for none.
    pub password: &'a str,
    pub has_subfolders: bool,
}

pub(crate) struct CreatedLink {
    pub id: LinkId,
    /// The whole address, with the secret.
    pub url: String,
    /// The owner's login rules that bind the guests.
    pub restrictions: Vec<String>,
}

pub(crate) async fn create(call: &Call, holder: &Holder, new: NewLink<'_>) -> Outcome<CreatedLink> {
    require_right(holder, PortalRight::Links)?;
    let most_days = call.portal.config.max_link_days;
    let lifetime = new.expires.0.saturating_sub(wall_time().0);
    let why = format!("a link must end in the future, and within {most_days} days");
    require((1..=u64::from(most_days) * DAY_MS).contains(&lifetime), &why)?;

    let turn = call.enter_as(holder).await?;
    let (kind, folder) = inspect(turn.session(), &new).await?;

    let mut options = LinkOptions { label: new.label.trim().to_owned(), ..LinkOptions::default() };
    options.has_subfolders = new.has_subfolders;
    if new.has_subfolders && kind == LinkKind::Drop {
        options.folders_left = new.max_uses.saturating_mul(FOLDERS_PER_USE);
    }
    options.folder = folder;
    options.tracks_transfers = true;
    options.is_for_any_address = holder.user.rules.admits_guests_anywhere();
    let restrictions = guest::restrictions(&holder.user, options.is_for_any_address);

    let secret = random_text(SECRET_LENGTH);
    let spec = LinkSpec {
        digest: digest_of(secret.as_bytes()),
        kind,
        path: new.path.absolute(),
        name: new.name.trim().to_owned(),
        message: new.message.trim().to_owned(),
        expires: new.expires,
        max_uses: new.max_uses,
        max_size: new.max_size,
        password_hash: if new.password.is_empty() { None } else { Some(call.hash(new.password).await?) },
        options,
    };

    let id = LinkId::of(&spec.digest);
    call.core().create_link(&call.connection, holder, spec).await?;
    Ok(CreatedLink { id, url: format!("{}/link/{secret}", call.public_url()), restrictions })
}

/// Returns the link's kind and the identity of its folder, if its guests could use it now.
async fn inspect(session: &Session, new: &NewLink<'_>) -> Outcome<(LinkKind, String)> {
    let absolute = new.path.absolute();
    let misfit = || Failure::invalid("this kind of link does not fit what has that name");

    let kind = match new.purpose {
        Purpose::TakeFiles => LinkKind::Drop,
        Purpose::GiveFolder => LinkKind::Folder,
        Purpose::GiveFile => LinkKind::File { version: download::version(&session.stat(&absolute).await?) },
    };

    let (needed, folder) = guest::needed_rights(&kind, new.path);
    let may = session.rights_in(&folder.absolute()).await?;
    if !needed.iter().all(|needed| may(*needed)) {
        return Err(FileError::Denied.into());
    }
    if kind == LinkKind::Drop && new.has_subfolders && !may(Permission::CreateDirs) {
        return Err(Failure::forbidden("you may not make folders there, so your guests cannot send any"));
    }

    require(!has_symlink(session, &absolute).await, "guests follow no symlink, so share the place that it leads to")?;

    if new.purpose == Purpose::GiveFile {
        require(!new.has_subfolders, "a file has no subfolders")?;
        let is_file = session.lstat(&absolute).await?.kind == FileKind::File;
        return if is_file { Ok((kind, String::new())) } else { Err(misfit()) };
    }
    match session.folder_identity(&absolute).await {
        Err(FileError::Storage(VfsError::NotDirectory)) => Err(misfit()),
        identity => Ok((kind, identity?)),
    }
}

/// Returns a user's links, newest first, each with the reason why it works for no guest now.
///
/// Only the rules are checked if the user gets no session.
pub(crate) async fn with_obstacles(call: &Call, holder: &Holder) -> Outcome<Vec<(Arc<Link>, Option<String>)>> {
    require_right(holder, PortalRight::Links)?;
    let state = call.core().state();
    let links = Vec::from_iter(state.links_of(&holder.user.username).rev().map(|link| state.settled_link(link)));

    let may_look = holder.user.rules.portal_allows(PortalRight::Files) && !links.is_empty();
    let turn = if may_look { call.enter_as(holder).await.ok() } else { None };

    let mut found = Vec::new();
    for link in links {
        let mut obstacle = guest::obstacle(&state, &link);
        if obstacle.is_none()
            && let Some(turn) = &turn
        {
            obstacle = obstacle_in_files(turn.session(), &link).await.map(String::from);
        }
        found.push((link, obstacle));
    }
    Ok(found)
}

async fn obstacle_in_files(session: &Session, link: &Link) -> Option<&'static str> {
    let spec = &link.spec;

    if let LinkKind::File { version } = &spec.kind {
        let is_changed = match session.stat_for_download(&spec.path, StatView::NoSize).await {
            Ok(found) => download::version(&found.stat) != *version,
            Err(error) => matches!(error, FileError::NotFound),
        };
        if is_changed {
            return Some("its file has changed");
        }
    } else if has_lost_folder(session, link).await.unwrap_or(false) {
        return Some("its folder was removed or renamed");
    }

    if has_symlink(session, &spec.path).await {
        return Some("its path leads through a symlink");
    }

    let direction = if spec.kind == LinkKind::Drop { Direction::Upload } else { Direction::Download };
    if let Err(FileError::QuotaExceeded(_)) = session.check_transfer_quota(direction).await {
        return Some("your transfer quota is used up");
    }
    if direction == Direction::Download {
        return None;
    }

    let quota = session.quota_of(&spec.path).await.ok()?;
    [quota.bytes, quota.files].iter().flatten().any(|room| room.left == 0).then_some("your space is full")
}

async fn has_symlink(session: &Session, path: &[u8]) -> bool {
    session.real_path(path).await.is_ok_and(|real| !real.eq_ignore_ascii_case(path))
}

/// Returns whether the path of a link to a folder leads to no folder, or to another than at first.
pub(crate) async fn has_lost_folder(session: &Session, link: &Link) -> Outcome<bool> {
    let first = &link.spec.options.folder;

    match session.folder_identity(&link.spec.path).await {
        Ok(identity) => Ok(!first.is_empty() && identity != *first),
        Err(FileError::NotFound | FileError::Storage(VfsError::NotDirectory)) => Ok(true),
        Err(error) => Err(error.into()),
    }
}
