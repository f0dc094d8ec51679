//! The checks that a rename needs if its source is a folder, because everything inside moves too.

use std::sync::Arc;

use flotilla_model::Permission::{self, RenameDirs, RenameFiles};
use flotilla_vfs::{FileKind, Guard, GuardRef, InodeName, NameUse, RealPath, Stopped, VfsError, VfsResult};
use parking_lot::Mutex;

use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::{RightsGuard, covers};
use crate::rules::shared_retention::SharedRules;
use crate::session::Work;
use crate::session::mount::Mount;

/// The number of folders that are searched for a file. A larger tree counts as holding one.
const MAX_FOLDERS: usize = 10_000;
const ENTRIES_PER_BATCH: usize = 64;

/// Returns the guard for renaming `from`, whatever kind of file it is.
pub(super) async fn guard(
    mount: &Mount,
    work: &Work,
    rights: &Arc<RightsGuard>,
    from: &VPath,
) -> Result<GuardRef, FileError> {
    let holds = |held: &[Permission], wanted| held.iter().any(|right| covers(*right, wanted));
    let matters = mount.user()?.permissions.values().any(|held| holds(held, RenameDirs) && !holds(held, RenameFiles));
    if matters && matches!(holds_only_folders(mount, work, from).await, Ok(true)) {
        rights.note_moves_no_file();
    }
    Ok(Arc::new(ExemptionGuard { rights: rights.guard(), mount: mount.clone(), source: Mutex::default() }))
}

async fn holds_only_folders(mount: &Mount, work: &Work, top: &VPath) -> VfsResult<bool> {
    let (mut folders, mut seen) = (vec![top.clone()], 0);
    while let Some(folder) = folders.pop() {
        let mut listing = mount.root.open_dir(folder.as_bytes(), &work.guard).await?;
        loop {
            let entries = listing.next(ENTRIES_PER_BATCH, &work.guard).await?;
            seen += entries.len();
            if entries.is_empty() {
                break;
            }
            if seen > MAX_FOLDERS || entries.iter().any(|entry| entry.stat.kind != FileKind::Directory) {
                return Ok(false);
            }
            folders.extend(entries.iter().map(|entry| folder.join(&entry.name)));
        }
    }
    Ok(true)
}

/// A guard that keeps a folder from leaving an exemption from retention (protocol rule 20.6). The folder's files would
/// keep their age, and the next run would remove them.
struct ExemptionGuard {
    rights: GuardRef,
    mount: Mount,
    /// The source's path in the storage. The storage authorizes the source first, and then the target.
    source: Mutex<Option<VPath>>,
}

impl Guard for ExemptionGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.rights.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.rights.check_lease()
    }

    fn may_move(&self, file: InodeName) -> VfsResult<()> {
        self.rights.may_move(file)
    }

    fn may_use(&self, name: &[u8], how: NameUse, real: RealPath<'_>) -> VfsResult<()> {
        self.rights.may_use(name, how, real)?;
        if how != NameUse::Move(FileKind::Directory) {
            return Ok(());
        }
        let (mount, mut source) = (&self.mount, self.source.lock());
        let (_, path) = mount.location_of(&VPath::from_storage(real()?).join(name));
        let Some(from) = source.take() else {
            *source = Some(path);
            return Ok(());
        };
        let rules = SharedRules::in_account(&mount.session.state(), mount.account_id, mount.folds_case());
        if rules.loses_exemption(&from, &path) {
            return Err(VfsError::NotAllowed("moving a folder that is exempt from retention"));
        }
        Ok(())
    }
}
