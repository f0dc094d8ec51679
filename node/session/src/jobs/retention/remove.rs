//! Removes one expired file or empty folder, whatever the user's permissions are (protocol rule 20.5).
//!
//! `NotFound` means that the entry is gone, or is no longer expired.

use std::time::Duration;

use flotilla_model::{FileVerb, User};
use flotilla_vfs::{VfsError, Writers, split_side_name};
use sha2::{Digest, Sha256};

use super::tree::Tree;
use crate::session::mount::{Claim, Mount};
use crate::{FileError, FileKind, FileStat, OpenFlags, Session, VPath};

const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns whether the session is open, and the rules with which its walk began are still in force.
pub(super) fn is_current(session: &Session, user: &User) -> bool {
    let is_same = |now: &User| now.rules.retention == user.rules.retention && now.rules.mounts == user.rules.mounts;
    session.check().is_ok() && session.user_record().is_ok_and(|now| is_same(&now))
}

pub(super) fn is_expired(tree: &Tree<'_>, path: &VPath, stat: &FileStat) -> bool {
    stat.kind == FileKind::File && (tree.is_old(stat) || former_path(path, stat).is_some())
}

/// Returns the number in an expired file's side name. It fits only this version of the file.
fn mark(stat: &FileStat) -> u64 {
    let version =
        format!("{} {} {} {}.{}", stat.inode.inode, stat.inode.birth_ns, stat.size, stat.mtime.0, stat.mtime.1);
    u64::from_be_bytes(*Sha256::digest(version).first_chunk().expect("a digest has 32 bytes"))
}

/// Returns the former path of a file that an interrupted run has renamed aside. The rename has renewed its `ctime`.
fn former_path(path: &VPath, stat: &FileStat) -> Option<VPath> {
    let (found, name) = split_side_name(path.name())?;
    (found == mark(stat)).then(|| path.parent().join(name))
}

/// Removes an expired file, unless it has a writer or a `pre-delete` hook refuses.
///
/// On a store or with encryption, an open append does not count as a writer. It fails at its CLOSE.
pub(super) async fn file(session: &Session, tree: &Tree<'_>, path: &VPath) -> Result<(), FileError> {
    let mount = mount_of(session, tree, path).await?;
    let mut seen = stat_if_expired(&mount, tree, path).await?.ok_or(FileError::NotFound)?;
    if has_writer(&mount, tree, path).await? {
        return Err(VfsError::BeingWritten.into());
    }
    let former = former_path(path, &seen);
    if former.is_none() && mount.call_pre_hook(FileVerb::Delete, path, &[], OpenFlags::default()).await?.is_some() {
        mount_of(session, tree, path).await?;
        seen = match stat_if_expired(&mount, tree, path).await {
            // The hook has moved the file away.
            Err(FileError::NotFound) => {
                mount.before_answer(&mount.begin().await?).await?;
                mount.note_uncredited();
                return report(&mount, path, &seen).await;
            }
            found => found?.ok_or(FileError::NotFound)?,
        };
    }
    let work = mount.begin().await?;
    let change = mount.begin_change(&work).await?;
    let claim = if former.is_some() {
        // A second rename would need room, which a full storage may lack.
        let claim = Claim::in_place(&mount, &change, path, &seen);
        claim.check_unwritten(Writers::Sessions).await?;
        claim
    } else {
        Claim::take_marked(&mount, &change, path, &seen, mark(&seen)).await?
    };
    if !claim.remove().await? {
        return Err(FileError::NotFound);
    }
    report(&mount, former.as_ref().unwrap_or(path), &seen).await
}

pub(super) async fn folder(session: &Session, tree: &Tree<'_>, path: &VPath) -> Result<(), FileError> {
    let mount = mount_of(session, tree, path).await?;
    let work = mount.begin().await?;
    let (change, guard) = (mount.begin_change(&work).await?, tree.guard(&work.guard, &path.parent()));
    // An unfinished upload is stored elsewhere, and needs its folder at its end.
    let inode = mount.root.folder_name(path.as_bytes(), &guard).await.map_err(|error| mount.failure(error))?;
    let inode = crate::session::credited_inode(inode);
    if session.state().noted_uploads(mount.account_id).iter().any(|noted| noted.target.folder == inode) {
        return Err(FileError::NotFound);
    }
    let removed = change.root().remove_dir(path.as_bytes(), mount.config().durability, &guard).await;
    removed.map_err(|error| mount.failure(error))?;
    mount.report_command(FileVerb::Rmdir, path, None).await
}

/// Returns the session's mount for a path of the tree, provided that the rule still covers the path.
async fn mount_of(session: &Session, tree: &Tree<'_>, path: &VPath) -> Result<Mount, FileError> {
    let (mount, _) = session.resolve(tree.rule.path.as_bytes()).await?;
    // A changed rule or a new home ends no session, so a lagging node would not notice it.
    let barrier = session.services.cluster.barrier(BARRIER_TIMEOUT).await;
    barrier.map_err(|why| FileError::Unavailable(why.to_string()))?;
    let is_covered = is_current(session, tree.user)
        && !tree.is_in_other_account(&session.state(), path)
        && !tree.has_job(&session.state(), path);
    if is_covered { Ok(mount) } else { Err(FileError::NotFound) }
}

/// Reads the file's attributes again, because a listing may be old or lack the file's identity.
async fn stat_if_expired(mount: &Mount, tree: &Tree<'_>, path: &VPath) -> Result<Option<FileStat>, FileError> {
    let work = mount.begin().await?;
    let found = mount.root.stat(path.as_bytes(), false, &tree.guard(&work.guard, &path.parent())).await;
    Ok(Some(found.map_err(|error| mount.failure(error))?).filter(|stat| is_expired(tree, path, stat)))
}

async fn has_writer(mount: &Mount, tree: &Tree<'_>, path: &VPath) -> Result<bool, FileError> {
    let work = mount.begin().await?;
    let found = mount.root.has_writer(path.as_bytes(), Writers::All, &tree.guard(&work.guard, &path.parent())).await;
    found.map_err(|error| mount.failure(error))
}

async fn report(mount: &Mount, path: &VPath, stat: &FileStat) -> Result<(), FileError> {
    metrics::counter!("flotilla_retention_removed_files_total").increment(1);
    metrics::counter!("flotilla_retention_removed_bytes_total").increment(stat.size);
    mount.report_removal(path, stat.size).await
}
