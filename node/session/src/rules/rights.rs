//! Checks a user's permissions in a folder.
//!
//! A user has permission entries, each for a path or a pattern. The deepest matching entry decides (see
//! `flotilla_model::rights`).
//!
//! Each operation is checked twice. The first check uses the path that the client sent. The second uses the folder with
//! symlinks resolved, once the storage has it open.
//!
//! Entries do not move with their folders, so a path with its own entry is "pinned". It cannot be the source or target
//! of a rename, and no symlink can be created there.
//!
//! File patterns are checked and pinned in the same way. Paths are relative to the mount.
//!
//! A symlink in the home can lead to what a mount point hides, and that may be the mounted folder itself. For a user
//! with a read-only mount, all such places are read-only and pinned.
//!
//! A guest has those of its owner's permissions that its link allows, and only in the link's folders.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_model::rights::{PathMatch, Permissions, deciding_entry, entry_from, rights_in};
use flotilla_model::{Link, Permission, User};
use flotilla_vfs::{FileKind, Guard, GuardRef, NameUse, RealPath, Stopped, VfsError, VfsResult};
use parking_lot::Mutex;

use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::guest;
use crate::rules::patterns::{NameAccess, Patterns, lowercase, path_below};

/// A user's record, with the properties of one mount.
pub(crate) struct StorageUser {
    user: Arc<User>,
    /// Whether the storage ignores case, so that `/REPORTS` is `/reports`.
    case_folding: bool,
    /// The mount point.
    at: VPath,
    read_only: bool,
    /// Whether this is the home of a user with a read-only mount.
    protects_mount_points: bool,
    link: Option<Arc<Link>>,
}

impl StorageUser {
    pub fn new(user: Arc<User>, case_folding: bool) -> Self {
        StorageUser {
            user,
            case_folding,
            at: VPath::root(),
            read_only: false,
            protects_mount_points: false,
            link: None,
        }
    }

    pub fn in_mount(self, at: VPath, read_only: bool) -> Self {
        let protects_mount_points = at.is_root() && self.rules.mounts.iter().any(|mount| mount.read_only);
        StorageUser { at, read_only, protects_mount_points, ..self }
    }

    pub fn narrowed_to(self, link: Option<Arc<Link>>) -> Self {
        StorageUser { link, ..self }
    }

    /// Grants every permission, and drops the file patterns. Read-only mounts stay so.
    pub fn unrestricted(mut self) -> Self {
        let user = Arc::make_mut(&mut self.user);
        user.permissions = Arc::new([("/".to_owned(), vec![Permission::Any])].into());
        user.rules.file_patterns.clear();
        self
    }

    fn protected_points(&self) -> impl Iterator<Item = &[u8]> {
        self.rules.mounts.iter().filter(|_| self.protects_mount_points).map(|mount| mount.virtual_path.as_bytes())
    }

    fn is_read_only(&self, folder: &VPath) -> bool {
        self.read_only
            || self.protected_points().any(|at| path_below(at, folder.as_bytes(), self.case_folding).is_some())
    }

    /// Returns whether `path` is a protected mount point or one of its parents.
    fn leads_to_protected(&self, path: &VPath) -> bool {
        self.protected_points().any(|at| path_below(path.as_bytes(), at, self.case_folding).is_some())
    }

    fn client_path(&self, path: &VPath) -> VPath {
        self.at.join(path.as_bytes())
    }

    fn patterns(&self) -> Patterns<'_> {
        Patterns::new(&self.user, self.case_folding)
    }

    /// Checks a name against the file patterns. An empty name stands for the folder's listing.
    pub fn check_name(&self, folder: &VPath, name: &[u8], access: NameAccess) -> Result<(), FileError> {
        if let Some(link) = &self.link {
            guest::check_name(link, self.patterns(), &self.client_path(folder), name, access)?;
        }
        if self.rules.file_patterns.is_empty() {
            return Ok(());
        }
        self.patterns().check(&self.client_path(folder), name, access)
    }

    /// Like [`Self::check_name`]. The mount's root has the name of the mount point.
    pub fn check_path(&self, path: &VPath, access: NameAccess) -> Result<(), FileError> {
        if self.rules.file_patterns.is_empty() {
            return Ok(());
        }
        let path = self.client_path(path);
        self.patterns().check(&path.parent(), path.name(), access)
    }

    /// Returns the permission entries and the absolute path for comparison. Both are lowercased if the storage ignores
    /// case.
    fn normalized(&self, path: &VPath) -> (Cow<'_, Permissions>, Vec<u8>) {
        let path = self.client_path(path).absolute();
        if !self.case_folding {
            return (Cow::Borrowed(&self.permissions), path);
        }
        (Cow::Owned(folded(&self.permissions)), lowercase(&path))
    }
}

impl Deref for StorageUser {
    type Target = User;

    fn deref(&self) -> &User {
        &self.user
    }
}

/// Lowercases the paths of a user's permission entries. Entries whose paths become equal keep only their common
/// permissions.
fn folded(entries: &Permissions) -> Permissions {
    let mut folded = Permissions::new();
    for (path, rights) in entries {
        let path = path.to_lowercase();
        let rights = folded.get(&path).map_or_else(|| rights.clone(), |known| in_both(known, rights));
        folded.insert(path, rights);
    }
    folded
}

fn in_both(one: &[Permission], other: &[Permission]) -> Vec<Permission> {
    let held = |rights: &[Permission], wanted: Permission| rights.iter().any(|held| covers(*held, wanted));
    let of_one = one.iter().filter(|right| held(other, **right));
    of_one.chain(other.iter().filter(|right| held(one, **right))).copied().collect()
}

pub(super) fn is_change(right: Permission) -> bool {
    !matches!(right, Permission::List | Permission::Download)
}

/// Returns whether the user has a permission in `folder`.
pub(crate) fn allows(user: &StorageUser, folder: &VPath, wanted: Permission) -> bool {
    if is_change(wanted) && user.is_read_only(folder) {
        return false;
    }
    if user.link.as_ref().is_some_and(|link| !guest::allows(link, &user.at, &user.client_path(folder), wanted)) {
        return false;
    }
    let (entries, folder) = user.normalized(folder);
    rights_in(&entries, &folder).iter().any(|held| covers(*held, wanted))
}

/// Returns whether the user has a permission in `folder`, and the path of the entry that decides it.
pub(super) fn explain(user: Arc<User>, case_folding: bool, folder: &VPath, wanted: Permission) -> (bool, String) {
    let user = StorageUser::new(user, case_folding);
    let (entries, path) = user.normalized(folder);
    (allows(&user, folder, wanted), deciding_entry(&entries, &path).map_or("/", |(entry, _)| entry).to_owned())
}

/// Returns whether a symlink could lead to a folder with other permissions or file patterns.
pub(crate) fn differ_by_folder(user: &StorageUser) -> bool {
    user.permissions.len() > 1
        || !user.rules.file_patterns.is_empty()
        || user.protects_mount_points
        || user.link.is_some()
}

/// Requires all of the `needed` permissions in `folder`.
pub(crate) fn require(user: &StorageUser, folder: &VPath, needed: &[Permission]) -> Result<(), FileError> {
    match needed.iter().find(|right| !allows(user, folder, **right)) {
        None => Ok(()),
        Some(missing) => Err(FileError::NotAllowed(missing.name())),
    }
}

/// Returns whether holding one permission gives another.
pub fn covers(held: Permission, wanted: Permission) -> bool {
    use Permission::*;
    held == wanted
        || match held {
            Any => true,
            Delete => matches!(wanted, DeleteFiles | DeleteDirs),
            Rename => matches!(wanted, RenameFiles | RenameDirs),
            _ => false,
        }
}

/// Returns whether `path` may not be renamed or become a symlink, because a permission entry names it or a path below
/// it.
///
/// An entry with a literal path protects any kind of file, because a folder may later take a file's name. An entry with
/// a pattern exempts regular files, because it matches many of them. The exemption is safe in a race, since no folder
/// or symlink can be renamed to a matching name.
fn is_pinned(user: &StorageUser, path: &VPath, kind: FileKind) -> bool {
    if user.patterns().pins(&user.client_path(path)) || user.leads_to_protected(path) {
        return true;
    }
    let (entries, path) = user.normalized(path);
    match entry_from(&entries, &path) {
        None => false,
        Some(PathMatch::Exact) => true,
        Some(PathMatch::Pattern) => kind != FileKind::File,
    }
}

/// Returns the permission for a rename. Files and symlinks need `rename_files`, and folders need `rename_dirs`.
fn right_to_move(kind: FileKind) -> Permission {
    if kind == FileKind::Directory { Permission::RenameDirs } else { Permission::RenameFiles }
}

const TO_MOVE: &[Permission] = &[Permission::RenameFiles, Permission::RenameDirs];

/// Requires at least one of the `wanted` permissions in `folder`. The error names the first.
fn require_any(user: &StorageUser, folder: &VPath, wanted: &[Permission]) -> Result<(), FileError> {
    match wanted.first() {
        Some(first) if !wanted.iter().any(|right| allows(user, folder, *right)) => {
            Err(FileError::NotAllowed(first.name()))
        }
        _ => Ok(()),
    }
}

/// Authorizes `path` as the source or target of a rename. Refuses it if a permission entry protects it or a path below
/// it.
fn require_rename(user: &StorageUser, path: &VPath, kind: FileKind) -> Result<(), FileError> {
    let right = right_to_move(kind);
    require(user, &path.parent(), &[right])?;
    if is_pinned(user, path, kind) { Err(FileError::NotAllowed(right.name())) } else { Ok(()) }
}

/// Refuses a new symlink at or above a path that has its own permission entry. The link would make files that the entry
/// does not protect appear under that path.
fn refuse_pinned_symlink(user: &StorageUser, link: &VPath, needed: &[Permission]) -> Result<(), FileError> {
    let right = Permission::CreateSymlinks;
    let stands_in = needed.contains(&right) && is_pinned(user, link, FileKind::Symlink);
    if stands_in { Err(FileError::NotAllowed(right.name())) } else { Ok(()) }
}

/// Refuses to change the directory that a protected mount point hides, or one of its parents.
fn refuse_protected(user: &StorageUser, folder: &VPath, name: &[u8], needed: &[Permission]) -> Result<(), FileError> {
    let changes = user.protects_mount_points && !name.is_empty() && needed.iter().copied().any(is_change);
    if changes && user.leads_to_protected(&folder.join(name)) { Err(FileError::Denied) } else { Ok(()) }
}

/// Refuses to move a folder to a path with other file patterns, because its contents would pass them unchecked.
fn require_same_patterns(user: &StorageUser, paths: [&VPath; 3]) -> Result<(), FileError> {
    let [from, to, resolved] = paths.map(|path| user.patterns().entry_in(&user.client_path(path)));
    if from == to && to == resolved { Ok(()) } else { Err(FileError::NotAllowed(Permission::RenameDirs.name())) }
}

enum RequiredRights {
    /// All of these permissions are required.
    All(Vec<Permission>),
    /// One of these permissions is required to learn whether the name exists.
    Any(&'static [Permission]),
    /// A rename needs `rename_files` or `rename_dirs`, depending on the kind of file. The permission is required in the
    /// folders that the client named, and in those that symlinks lead to.
    Move { from: VPath, to: VPath },
}

/// The checks that the storage calls during one operation. The session must still be open, and the user must have the
/// permissions in the folder that symlinks lead to.
pub(crate) struct RightsGuard {
    gate: GuardRef,
    user: StorageUser,
    needed: RequiredRights,
    /// The folder that the operation last accessed, with symlinks resolved.
    reached: Mutex<Option<VPath>>,
    /// Whether the folder that is renamed is known to hold only folders. Otherwise it needs `rename_files` too.
    moves_no_file: AtomicBool,
}

impl RightsGuard {
    pub fn new(gate: &GuardRef, user: StorageUser, needed: &[Permission]) -> Arc<Self> {
        Self::with(gate, user, RequiredRights::All(needed.to_vec()))
    }

    /// Creates the guard for a preliminary stat, with which an operation finds out which permission it needs.
    ///
    /// The user must have at least one permission from `any` in the parent of `path`. Otherwise this fails without
    /// revealing whether `path` exists.
    pub fn for_stat(
        gate: &GuardRef,
        user: StorageUser,
        path: &VPath,
        any: &'static [Permission],
    ) -> Result<Arc<Self>, FileError> {
        require_any(&user, &path.parent(), any)?;
        Ok(Self::with(gate, user, RequiredRights::Any(any)))
    }

    /// Creates the guard for a rename. Fails before any lookup unless the user has a rename permission in both folders.
    pub fn for_rename(gate: &GuardRef, user: StorageUser, from: VPath, to: VPath) -> Result<Arc<Self>, FileError> {
        for named in [&from, &to] {
            require_any(&user, &named.parent(), TO_MOVE)?;
        }
        Ok(Self::with(gate, user, RequiredRights::Move { from, to }))
    }

    fn with(gate: &GuardRef, user: StorageUser, needed: RequiredRights) -> Arc<Self> {
        let (reached, moves_no_file) = Default::default();
        Arc::new(RightsGuard { gate: Arc::clone(gate), user, needed, reached, moves_no_file })
    }

    pub fn note_moves_no_file(&self) {
        self.moves_no_file.store(true, Ordering::Relaxed);
    }

    pub fn guard(self: &Arc<Self>) -> GuardRef {
        Arc::clone(self) as GuardRef
    }

    /// Returns the operation's folder with symlinks resolved, or `None` if the user's permissions are the same
    /// everywhere. Later requests on the opened handle are authorized against that folder.
    pub fn reached(&self) -> Option<VPath> {
        self.reached.lock().clone()
    }

    fn authorize(&self, folder: &VPath, name: &[u8], how: NameUse) -> Result<(), FileError> {
        self.check_permissions(folder, name, how)?;
        let access = match &self.needed {
            RequiredRights::All(needed) => NameAccess::of(needed),
            RequiredRights::Any(any) => NameAccess::of(any),
            RequiredRights::Move { .. } => NameAccess::Use,
        };
        self.user.check_name(folder, name, access)
    }

    fn check_permissions(&self, folder: &VPath, name: &[u8], how: NameUse) -> Result<(), FileError> {
        match (how, &self.needed) {
            (NameUse::Replace(FileKind::Symlink), _) => require(&self.user, folder, &[Permission::Upload]),
            (NameUse::Replace(_), _) => require(&self.user, folder, &[Permission::Overwrite]),
            (NameUse::Operate, RequiredRights::All(needed)) => {
                require(&self.user, folder, needed)?;
                refuse_protected(&self.user, folder, name, needed)?;
                refuse_pinned_symlink(&self.user, &folder.join(name), needed)
            }
            (NameUse::Operate, RequiredRights::Any(any)) => require_any(&self.user, folder, any),
            (NameUse::Operate, RequiredRights::Move { .. }) => require_any(&self.user, folder, TO_MOVE),
            (NameUse::Move(kind), RequiredRights::Move { from, to }) => {
                let paths = [from, to, &folder.join(name)];
                paths.into_iter().try_for_each(|path| require_rename(&self.user, path, kind))?;
                if kind != FileKind::Directory {
                    return Ok(());
                }
                if !self.moves_no_file.load(Ordering::Relaxed) {
                    paths
                        .iter()
                        .try_for_each(|path| require(&self.user, &path.parent(), &[Permission::RenameFiles]))?;
                }
                require_same_patterns(&self.user, paths)
            }
            // Only a rename may move a file.
            (NameUse::Move(kind), RequiredRights::All(_) | RequiredRights::Any(_)) => {
                Err(FileError::NotAllowed(right_to_move(kind).name()))
            }
        }
    }
}

impl Guard for RightsGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.gate.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.gate.check_lease()
    }

    fn may_use(&self, name: &[u8], how: NameUse, real: RealPath<'_>) -> VfsResult<()> {
        let mut folder = VPath::root();
        if differ_by_folder(&self.user) {
            folder = VPath::from_storage(real()?);
            *self.reached.lock() = Some(folder.clone());
        }
        self.authorize(&folder, name, how).map_err(|failure| match failure {
            FileError::NotAllowed(right) => VfsError::NotAllowed(right),
            FileError::NotFound => VfsError::NotFound,
            _ => VfsError::Denied,
        })
    }
}
