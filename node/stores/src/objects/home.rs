//! An account's root in a store. Maps paths to keys and looks up objects.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_vfs::{CountedSize, FileKind, FileStat, GuardRef, NameUse, VfsError, VfsResult};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::memory::MemoryBudget;
use crate::store::{Conditions, INTERNAL_DIR, Listing, Object, Store, split};

const MAX_KEY_BYTES: usize = 1024;
/// The maximum number of pages that [`ObjectRoot::peek`] reads. A bucket with many deleted versions may return empty
/// pages before the last one.
const MAX_PEEK_PAGES: usize = 100;

/// The settings that all kinds of store have in common.
#[derive(Clone, Debug)]
pub struct Options {
    /// The key prefix under which all root folders of this storage lie.
    pub prefix: String,
    pub part_size: u64,
    /// How long an unanswered request may still take effect, and how long listings may be stale. `None` uses the
    /// default for the kind of store.
    pub max_lag: Option<Duration>,
    pub rename_folders: bool,
    pub counted: CountedSize,
    /// Whether the encryption layer wraps this storage.
    pub is_encrypted: bool,
    /// Whether clients may download the raw ciphertext of encrypted files when the storage has no encryption layer. If
    /// `false`, such downloads fail.
    pub serves_ciphertext: bool,
}

pub struct Shared {
    pub store: Box<dyn Store>,
    pub options: Options,
    pub memory: Arc<MemoryBudget>,
    /// The start of each account's one-day wait for its next quota scan. An upload without conditional requests starts
    /// the wait, because such uploads can overwrite each other unnoticed. Requesting the scan removes the entry.
    pub unconditional_since: Mutex<HashMap<u64, Instant>>,
}

#[derive(Clone)]
pub struct ObjectRoot {
    shared: Arc<Shared>,
    pub prefix: String,
    /// The prefix of the account's root, where the fence looks for drafts. It differs from `prefix` in a subpath.
    top: String,
    pub account: u64,
}

impl std::ops::Deref for ObjectRoot {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

/// Returns whether any component of the path is [`INTERNAL_DIR`]. All depths count, because roots may be nested.
pub fn is_internal(path: &str) -> bool {
    path.split('/').any(|name| name.eq_ignore_ascii_case(INTERNAL_DIR))
}

pub fn child_prefix(key: &str) -> String {
    if key.is_empty() { String::new() } else { format!("{key}/") }
}

impl ObjectRoot {
    pub fn new(shared: Arc<Shared>, path: &str, account: u64) -> VfsResult<Self> {
        let prefix = child_prefix(&shared.options.prefix) + &child_prefix(path);
        if is_internal(&prefix) {
            Err(VfsError::Denied)
        } else {
            Ok(ObjectRoot { shared, top: prefix.clone(), prefix, account })
        }
    }

    /// Makes this root a subpath of the account's root `top`.
    pub fn inside(self, top: ObjectRoot) -> Self {
        ObjectRoot { top: top.prefix, ..self }
    }

    pub fn key(&self, path: &[u8]) -> VfsResult<String> {
        let path = str::from_utf8(path).map_err(|_| VfsError::Invalid("this storage takes only names in UTF-8"))?;
        self.store.check_spelling(path)?;
        match [&self.prefix, path].concat().trim_end_matches('/') {
            _ if is_internal(path) => Err(VfsError::Denied),
            key if key.len() >= MAX_KEY_BYTES => Err(VfsError::NameTooLong),
            key => Ok(key.to_owned()),
        }
    }

    pub fn path<'a>(&self, key: &'a str) -> &'a str {
        key.strip_prefix(&self.prefix).unwrap_or_default()
    }

    pub fn authorize(&self, key: &str, how: NameUse, guard: &GuardRef) -> VfsResult<()> {
        let (folder, name) = split(self.path(key));
        guard.may_use(name.as_bytes(), how, &mut || Ok(folder.into()))
    }

    /// Checks the user's permission for a path, and returns the path's object key.
    pub fn authorized_key(&self, path: &[u8], guard: &GuardRef) -> VfsResult<String> {
        let key = self.key(path)?;
        self.authorize(&key, NameUse::Operate, guard).map(|()| key)
    }

    pub fn staging(&self) -> String {
        format!("{}{INTERNAL_DIR}/{}/", self.top, self.account)
    }

    pub async fn conditions(&self, guard: &GuardRef) -> VfsResult<Conditions> {
        self.store.conditions(&format!("{}{INTERNAL_DIR}/", self.top), guard).await
    }

    /// Returns the first few entries of a folder. They may include the empty object that represents the folder itself.
    pub async fn peek(&self, prefix: &str, guard: &GuardRef) -> VfsResult<Vec<Object>> {
        let (mut found, mut after) = (Vec::new(), String::new());
        for _ in 0..MAX_PEEK_PAGES {
            let page = self.store.list(Listing { prefix, is_recursive: false, after: &after, limit: 2 }, guard).await?;
            found.extend(page.objects);
            let Some(next) = page.next.filter(|_| found.len() < 2) else { return Ok(found) };
            after = next;
        }
        Err(crate::http::unknown_outcome("the store lists only empty pages"))
    }

    pub async fn is_empty(&self, key: &str, guard: &GuardRef) -> VfsResult<bool> {
        Ok(self.peek(&child_prefix(key), guard).await?.iter().all(|entry| entry.key == key))
    }

    /// Looks up a file or folder. If both have this name, returns the folder.
    pub async fn find(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Object>> {
        let prefix = child_prefix(key);
        if prefix == self.prefix {
            return Ok(Some(Object::folder(key)));
        }
        // Prefer the listing's error, because a HEAD response has no error text.
        let (inside, found) = tokio::join!(self.peek(&prefix, guard), self.store.head(key, guard));
        if inside?.is_empty() {
            return found;
        }
        let mut folder = Object::folder(key);
        folder.attributes.no_write = found.is_ok_and(|found| found.is_some_and(|link| link.attributes.no_write));
        Ok(Some(folder))
    }

    /// Fails if a parent of `key` is a file, such as `a` for `a/b`. The store would accept the key, and the file would
    /// then appear as a folder.
    pub async fn check_parents(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        for (end, _) in key.rmatch_indices('/').take_while(|(end, _)| *end >= self.prefix.len()) {
            if self.store.head(&key[..end], guard).await?.is_some_and(|found| !found.is_folder) {
                self.folder(&key[..end], guard).await?;
            }
        }
        Ok(())
    }

    /// Gives the folder of `key` an object of its own if it has none, so that it outlives its last entry.
    ///
    /// A failure is ignored, because the keys of a store may allow removing and not writing.
    pub async fn keep_parent(&self, key: &str, guard: &GuardRef) {
        let folder = split(key).0;
        if !self.path(key).contains('/') || self.store.capabilities().links_folders {
            return;
        }
        // The folder's own object is the first that a listing has.
        let first = self.peek(&child_prefix(folder), guard).await;
        if first.is_ok_and(|first| !first.is_empty() && first.iter().all(|entry| entry.key != folder)) {
            let _ = self.store.make_folder(folder, guard).await;
        }
    }

    /// Checks that a file may be stored at the path, and returns its key.
    pub async fn authorized_file_key(&self, path: &[u8], guard: &GuardRef) -> VfsResult<String> {
        let key = self.authorized_key(path, guard)?;
        self.store.check_key(&key, guard).await?;
        self.check_parents(&key, guard).await.map(|()| key)
    }

    pub async fn file(&self, key: &str, guard: &GuardRef) -> VfsResult<Object> {
        let found = match self.path(key) {
            "" => None,
            _ => self.store.head(key, guard).await?,
        };
        let found = if found.is_some() { found } else { self.find(key, guard).await? };
        Some(found.ok_or(VfsError::NotFound)?).filter(|found| !found.is_folder).ok_or(VfsError::IsDirectory)
    }

    pub async fn folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        self.find(key, guard).await?.ok_or(VfsError::NotFound)?.is_folder.then_some(()).ok_or(VfsError::NotDirectory)
    }

    pub fn stat_of(&self, object: &Object) -> FileStat {
        let (kind, mode) = match (object.is_folder, object.attributes.no_write) {
            (true, true) => (FileKind::Directory, 0o040_555),
            (true, false) => (FileKind::Directory, 0o040_755),
            (false, true) => (FileKind::File, 0o100_444),
            (false, false) => (FileKind::File, 0o100_644),
        };
        let time =
            (object.attributes.time.filter(|_| self.store.capabilities().keeps_times).unwrap_or(object.modified), 0);
        let (size, links) = (object.size, 1 + u64::from(object.is_shared));
        let ctime = (object.modified, 0);
        FileStat { kind, size, mode, uid: 0, gid: 0, atime: time, mtime: time, ctime, links, inode: object.name() }
    }
}
