//! What a user may do in a folder: the entry that reaches deepest decides (`flotilla_model::rights`).
//!
//! Judged twice: by the path that the client sent, and by the folder that it led to, once the storage has that folder open. Entries
//! are for paths, so what has one of its own keeps its place: it is not renamed, nothing is renamed to its name, and no symlink
//! stands in for it.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};

use flotilla_model::rights::{Named, Permissions, entry_from, rights_in};
use flotilla_model::{Permission, User};
use flotilla_vfs::{FileKind, Guard, GuardRef, RealPath, Stopped, Use, VfsError, VfsResult};

use crate::files::Failure;
use crate::path::VPath;

/// A user on their storage.
pub(crate) struct Member {
    user: Arc<User>,
    /// The storage takes names for one that differ in case alone: `/REPORTS` is `/reports` there.
    case_folding: bool,
}

impl Member {
    pub fn new(user: Arc<User>, case_folding: bool) -> Self {
        Member { user, case_folding }
    }

    /// The entries and a path as they are compared: where case tells nothing, in small letters.
    fn spelt(&self, path: &VPath) -> (Cow<'_, Permissions>, Vec<u8>) {
        let path = path.absolute();
        if !self.case_folding {
            return (Cow::Borrowed(&self.permissions), path);
        }
        let parts = path.utf8_chunks().map(|part| [part.valid().to_lowercase().as_bytes(), part.invalid()].concat());
        (Cow::Owned(folded(&self.permissions)), parts.collect::<Vec<_>>().concat())
    }
}

impl Deref for Member {
    type Target = User;

    fn deref(&self) -> &User {
        &self.user
    }
}

/// Of entries that become one, what all of them allow.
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

/// Whether the user may do this in that folder.
pub(crate) fn allows(user: &Member, folder: &VPath, wanted: Permission) -> bool {
    let (entries, folder) = user.spelt(folder);
    rights_in(&entries, &folder).iter().any(|held| covers(*held, wanted))
}

/// Whether more than one entry is there, so that symlinks could lead from one rule's folder into another's.
pub(crate) fn differ_by_folder(user: &Member) -> bool {
    user.permissions.len() > 1
}

/// All of these rights, in that folder.
pub(crate) fn demand(user: &Member, folder: &VPath, needed: &[Permission]) -> Result<(), Failure> {
    match needed.iter().find(|right| !allows(user, folder, **right)) {
        None => Ok(()),
        Some(missing) => Err(Failure::NotAllowed(missing.name())),
    }
}

pub(crate) fn covers(held: Permission, wanted: Permission) -> bool {
    use Permission::*;
    held == wanted
        || match held {
            Any => true,
            Delete => matches!(wanted, DeleteFiles | DeleteDirs),
            Rename => matches!(wanted, RenameFiles | RenameDirs),
            _ => false,
        }
}

/// Whether something of this kind, at this path, has an entry of its own, or one for what lies in it. An entry that names the path is for
/// whatever is there: a folder may come to a file's name. A pattern fits many names, most of them files': it is for what may serve as
/// a folder. No such thing is moved to a name that it fits, so what comes to one meanwhile was made there.
fn keeps_its_place(user: &Member, path: &VPath, kind: FileKind) -> bool {
    let (entries, path) = user.spelt(path);
    match entry_from(&entries, &path) {
        None => false,
        Some(Named::ByItsPath) => true,
        Some(Named::ByPattern) => kind != FileKind::File,
    }
}

/// Files and symlinks need `rename_files`, folders `rename_dirs`.
fn right_to_move(kind: FileKind) -> Permission {
    if kind == FileKind::Directory { Permission::RenameDirs } else { Permission::RenameFiles }
}

const TO_MOVE: &[Permission] = &[Permission::RenameFiles, Permission::RenameDirs];

/// One of these rights, in that folder. The first is named where none is held.
fn demand_any(user: &Member, folder: &VPath, wanted: &[Permission]) -> Result<(), Failure> {
    match wanted.first() {
        Some(first) if !wanted.iter().any(|right| allows(user, folder, *right)) => {
            Err(Failure::NotAllowed(first.name()))
        }
        _ => Ok(()),
    }
}

/// Nothing is moved away from entries for it and for what lies in it, nor to others.
fn demand_move(user: &Member, path: &VPath, kind: FileKind) -> Result<(), Failure> {
    let right = right_to_move(kind);
    demand(user, &path.parent(), &[right])?;
    if keeps_its_place(user, path, kind) { Err(Failure::NotAllowed(right.name())) } else { Ok(()) }
}

/// A symlink under a name that has an entry would show, as what that entry guards, files from where it does not reach.
fn demand_no_stand_in(user: &Member, link: &VPath, needed: &[Permission]) -> Result<(), Failure> {
    let right = Permission::CreateSymlinks;
    let stands_in = needed.contains(&right) && keeps_its_place(user, link, FileKind::Symlink);
    if stands_in { Err(Failure::NotAllowed(right.name())) } else { Ok(()) }
}

enum Needed {
    /// All of these.
    All(Vec<Permission>),
    /// One of these, to be told what is there.
    Any(&'static [Permission]),
    /// The right for the kind of what is moved, which the storage finds out; also in the folders that the client named.
    Move { from: VPath, to: VPath },
}

/// A session's gate, and the rights that one operation needs wherever its path leads.
pub(crate) struct Rights {
    gate: GuardRef,
    user: Member,
    needed: Needed,
    /// The last folder that was reached.
    reached: Mutex<Option<VPath>>,
}

impl Rights {
    pub fn new(gate: &GuardRef, user: Member, needed: &[Permission]) -> Arc<Self> {
        Self::with(gate, user, Needed::All(needed.to_vec()))
    }

    /// To look at a name of which it depends what is needed: who has none of these rights in its folder is not told what is there.
    pub fn to_look(
        gate: &GuardRef,
        user: Member,
        path: &VPath,
        any: &'static [Permission],
    ) -> Result<Arc<Self>, Failure> {
        demand_any(&user, &path.parent(), any)?;
        Ok(Self::with(gate, user, Needed::Any(any)))
    }

    /// For a rename: without any right to one, in each folder, it is refused before it is known what is there.
    pub fn to_move(gate: &GuardRef, user: Member, from: VPath, to: VPath) -> Result<Arc<Self>, Failure> {
        for named in [&from, &to] {
            demand_any(&user, &named.parent(), TO_MOVE)?;
        }
        Ok(Self::with(gate, user, Needed::Move { from, to }))
    }

    fn with(gate: &GuardRef, user: Member, needed: Needed) -> Arc<Self> {
        Arc::new(Rights { gate: Arc::clone(gate), user, needed, reached: Mutex::new(None) })
    }

    pub fn guard(self: &Arc<Self>) -> GuardRef {
        Arc::clone(self) as GuardRef
    }

    /// Where the operation took place, if that matters: a handle stays bound to it.
    pub fn reached(&self) -> Option<VPath> {
        self.reached.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn judge(&self, folder: &VPath, name: &[u8], how: Use) -> Result<(), Failure> {
        match (how, &self.needed) {
            (Use::Replace(FileKind::Symlink), _) => demand(&self.user, folder, &[Permission::Upload]),
            (Use::Replace(_), _) => demand(&self.user, folder, &[Permission::Overwrite]),
            (Use::Operate, Needed::All(needed)) => {
                demand(&self.user, folder, needed)?;
                demand_no_stand_in(&self.user, &folder.join(name), needed)
            }
            (Use::Operate, Needed::Any(any)) => demand_any(&self.user, folder, any),
            (Use::Operate, Needed::Move { .. }) => demand_any(&self.user, folder, TO_MOVE),
            (Use::Move(kind), Needed::Move { from, to }) => {
                let named = [from, to].into_iter().try_for_each(|path| demand_move(&self.user, path, kind));
                named.and_then(|()| demand_move(&self.user, &folder.join(name), kind))
            }
            // Nothing else moves what is there.
            (Use::Move(kind), Needed::All(_) | Needed::Any(_)) => Err(Failure::NotAllowed(right_to_move(kind).name())),
        }
    }
}

impl Guard for Rights {
    fn check(&self) -> Result<(), Stopped> {
        self.gate.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.gate.check_lease()
    }

    fn may_use(&self, name: &[u8], how: Use, real: RealPath<'_>) -> VfsResult<()> {
        let mut folder = VPath::root();
        if differ_by_folder(&self.user) {
            folder = VPath::from_storage(real()?);
            *self.reached.lock().unwrap_or_else(PoisonError::into_inner) = Some(folder.clone());
        }
        self.judge(&folder, name, how).map_err(|failure| match failure {
            Failure::NotAllowed(right) => VfsError::NotAllowed(right),
            _ => VfsError::Denied,
        })
    }
}
