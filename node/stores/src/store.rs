//! What the rules need of a kind of store. A key has no `/` at its ends. A prefix is empty or ends with one.
//!
//! `VfsError::Io` means that a request may have had its effect. After any other error it has not.

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::{GuardRef, InodeName, VfsError, VfsResult};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The folder of markers, drafts and segments. No client's path holds this name.
pub const OURS: &str = ".flotilla";
pub const CHANGED: VfsError = VfsError::Invalid("the file was changed by another meanwhile");
pub const OVER: VfsError = VfsError::Invalid("the upload has failed, or was closed through another handle");

/// A file or folder as one look saw it. It has no `Debug`, since a tag may be a capability.
#[derive(Clone, Default)]
pub struct Object {
    pub key: String,
    pub is_folder: bool,
    pub size: u64,
    pub modified: i64,
    /// Names the content: an ETag, or a capability.
    pub tag: String,
    /// Names the file for ever (13.3). Listings may leave it out.
    pub stamp: String,
    /// Removing it may not free its size, so it earns no credit and lends no room.
    pub is_shared: bool,
    /// Another program has stored it.
    pub is_foreign: bool,
    pub has_tags: bool,
    pub attributes: Attributes,
    pub layout: Layout,
}

/// What a copy or a new version takes over.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Attributes {
    pub time: Option<i64>,
    pub no_write: bool,
    /// What other programs have stored with the file.
    pub foreign: Vec<(String, String)>,
}

#[derive(Clone, Default)]
pub enum Layout {
    #[default]
    Plain,
    StaticManifest,
    /// Its segments have this prefix.
    DynamicManifest(String),
    /// A link in the folder that has this capability.
    LinkIn(String),
}

impl Object {
    pub fn folder(key: &str) -> Self {
        Object { key: key.trim_end_matches('/').to_owned(), is_folder: true, ..Object::default() }
    }

    pub fn name(&self) -> InodeName {
        name_of(if self.is_folder { &self.key } else { &self.stamp })
    }

    pub fn is(&self, other: &Object) -> bool {
        (&self.stamp, &self.tag) == (&other.stamp, &other.tag)
    }
}

/// Without a birth, so that a second credit of a name marks the account.
pub fn name_of(text: &str) -> InodeName {
    InodeName { inode: u64::from_be_bytes(*Sha256::digest(text).first_chunk().expect("32 bytes")), birth_ns: 0 }
}

/// Returns whether a store's time, in seconds since 1970, is known and longer ago than `age`.
pub fn is_older(time: i64, age: Duration) -> bool {
    time > 0 && std::time::UNIX_EPOCH.elapsed().is_ok_and(|now| now.saturating_sub(age).as_secs() > time.unsigned_abs())
}

/// The folder and the last name.
pub fn split(key: &str) -> (&str, &str) {
    key.rsplit_once('/').unwrap_or(("", key))
}

#[derive(Clone, Copy)]
pub struct Listing<'a> {
    pub prefix: &'a str,
    /// A deep listing names only those folders whose files it leaves out.
    pub is_deep: bool,
    /// The last page's `next`, or nothing.
    pub after: &'a str,
    pub most: usize,
}

#[derive(Default)]
pub struct Page {
    /// The listed folder's own marker may be among them.
    pub objects: Vec<Object>,
    pub next: Option<String>,
}

/// An upload where a fence can destroy it. Its JSON is stored at `record` (13.1).
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Draft {
    pub key: String,
    pub stamp: String,
    /// What `Store::begin` gave.
    pub id: String,
    /// Key and name of the file that a rename removes once this is published.
    pub source: Option<(String, u64)>,
    #[serde(skip)]
    pub record: String,
    #[serde(skip)]
    pub attributes: Attributes,
    /// It has one part.
    #[serde(skip)]
    pub is_single: bool,
    #[serde(skip)]
    pub is_encrypted: bool,
}

impl Draft {
    pub const STAGED: &str = ".data";

    /// Where a store without upload ids keeps the whole file until its commit.
    pub fn staged(&self) -> String {
        [&self.record, Draft::STAGED].concat()
    }
}

/// The answer to `Store::create`.
pub enum Created {
    Yes,
    /// Nothing was stored.
    No,
    /// The store has failed, and asks for a repeat. It may have stored the file all the same.
    Perhaps(VfsError),
}

/// What a kind of store is like.
#[derive(Clone, Copy)]
pub struct Nature {
    pub late: Duration,
    pub most_parts: usize,
    /// Parts of one upload that may be under way together.
    pub lanes: usize,
    pub equal_parts: bool,
    /// A commit uses its draft up, so repeating it publishes nothing twice.
    pub commits_once: bool,
    /// It serves `copy_part`. Otherwise copies pass through the node.
    pub copies: bool,
    pub keeps_times: bool,
    pub keeps_no_write: bool,
    pub links_folders: bool,
}

/// The conditions that a server checks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Conditions {
    /// `create` has one winner.
    pub create: bool,
    /// A commit to a name that is no longer free fails.
    pub free: bool,
    /// A commit over another content fails.
    pub same: bool,
    pub delete: bool,
}

#[async_trait]
pub trait Store: Send + Sync + 'static {
    fn nature(&self) -> Nature;
    /// Names the top of its keys, without the server's address.
    fn place(&self) -> String;
    /// Comes before any change. It may try things out below `scratch`.
    async fn conditions(&self, scratch: &str, guard: &GuardRef) -> VfsResult<Conditions>;
    /// Makes what must exist before files are stored below the prefix.
    async fn prepare(&self, _prefix: &str, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Refuses a name that the store would take for another. Permissions are judged by the client's spelling.
    fn check_spelling(&self, _path: &str) -> VfsResult<()> {
        Ok(())
    }
    /// Refuses a key at which no file may be stored.
    async fn check_key(&self, _key: &str, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }

    /// A folder that only its files imply is not found.
    async fn head(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Object>>;
    /// A file with its first bytes, where one request gives both. `None` says nothing about the key.
    async fn head_with(&self, _key: &str, _most: u64, _guard: &GuardRef) -> VfsResult<Option<(Object, Bytes)>> {
        Ok(None)
    }
    /// Adds the attributes that a copy keeps and a HEAD does not give.
    async fn with_tags(&self, object: Object, _guard: &GuardRef) -> VfsResult<Object> {
        Ok(object)
    }

    /// Removes old leftovers below the prefix that no draft's record names.
    async fn sweep(&self, _prefix: &str, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }

    async fn list(&self, listing: Listing<'_>, guard: &GuardRef) -> VfsResult<Page>;
    /// Completes a page that a client will see.
    async fn show(&self, objects: Vec<Object>, _guard: &GuardRef) -> VfsResult<Vec<Object>> {
        Ok(objects)
    }
    /// Exactly that range of that content.
    async fn read(&self, object: &Object, range: Range<u64>, guard: &GuardRef) -> VfsResult<Bytes>;

    /// `load`, `save` and `erase` serve small objects of our own, without conditions.
    async fn load(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Bytes>>;
    async fn save(&self, key: &str, data: Bytes, guard: &GuardRef) -> VfsResult<()>;
    async fn erase(&self, key: &str, guard: &GuardRef) -> VfsResult<()>;

    async fn make_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()>;
    /// It was found empty.
    async fn remove_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()>;
    /// Programs mark an empty folder by `NAME/`, or by the content type of `NAME`.
    async fn erase_markers(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        self.erase(&format!("{key}/"), guard).await?;
        let is_marked = self.head(key, guard).await?.is_some_and(|found| found.is_folder);
        if is_marked { self.erase(key, guard).await } else { Ok(()) }
    }
    /// `false`: the store cannot.
    async fn move_folder(&self, _from: &str, _to: &str, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(false)
    }

    /// Stores a file at a free name, in one request.
    async fn create(&self, _draft: &Draft, _data: Bytes, _guard: &GuardRef) -> VfsResult<Created> {
        Ok(Created::No)
    }
    async fn begin(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<String>;
    /// Parts are numbered from 0. Each gives a tag.
    async fn send_part(&self, draft: &Draft, number: usize, data: Bytes, guard: &GuardRef) -> VfsResult<String>;
    /// The source may have changed. The caller looks at it again before the commit.
    async fn copy_part(
        &self,
        _: &Draft,
        _number: usize,
        _source: &Object,
        _: Range<u64>,
        _: &GuardRef,
    ) -> VfsResult<String> {
        Err(VfsError::Unsupported("copying within the store"))
    }
    /// A tag that stands for all of a stored file, where no copy is needed.
    fn link(&self, _source: &Object) -> Option<String> {
        None
    }
    /// All parts are sent.
    async fn seal(&self, _draft: &Draft, _tags: &[String], _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Publishes over what was seen at the name. `false`: something else is there now.
    async fn commit(&self, draft: &Draft, tags: &[String], old: Option<&Object>, guard: &GuardRef) -> VfsResult<bool>;
    /// No commit succeeds after this. What one has published stays whole.
    async fn abort(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<()>;
    /// `false`: something else is there now, or nothing.
    async fn delete(&self, object: &Object, guard: &GuardRef) -> VfsResult<bool>;
}
