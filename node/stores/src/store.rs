//! The interface that each kind of object store implements.
//!
//! A key has no leading or trailing `/`. A prefix is empty or ends with `/`.
//!
//! [`VfsError::Io`] means that a request may have taken effect. Any other error means that it has not.

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::{GuardRef, InodeName, VfsError, VfsResult};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The name of the folder for Flotilla's own objects: the storage's identity marker, unfinished uploads and Swift
/// segments. Client paths must not contain this name.
pub const INTERNAL_DIR: &str = ".flotilla";
pub const CHANGED: VfsError = VfsError::Invalid("the file was changed by another meanwhile");
pub const ARCHIVED: VfsError = VfsError::Unsupported("reading an archived file before the store has restored it");
pub const NO_COPY: VfsError = VfsError::Unsupported("copying within the store");
/// Once one handle of an upload is closed, its other handles cannot write. On sshfs, `touch` of an open encrypted file
/// has that effect.
pub const UPLOAD_ENDED: VfsError = VfsError::Invalid("the upload has failed, or was closed through another handle");
const NO_CONTENT: &str = "the store lacks its content: the grid has too few shares of it, or its copy is unfinished";

/// The metadata of a file or folder at one moment. It does not implement `Debug`, because `tag` may hold a secret
/// Tahoe-LAFS capability.
#[derive(Clone, Default)]
pub struct Object {
    pub key: String,
    pub is_folder: bool,
    pub size: u64,
    pub modified: i64,
    /// The identifier of the content: an ETag or a Tahoe capability.
    pub tag: String,
    /// The file's identifier, which is never reused (protocol rule 13.3). Listings may omit it.
    pub stamp: String,
    /// Whether the file's content may also be stored under another name. If so, removing or replacing the file frees no
    /// quota, and the replacing upload is charged in full.
    pub is_shared: bool,
    /// Whether another program stored the file.
    pub is_foreign: bool,
    pub has_tags: bool,
    /// Whether the store has lost the content, so that `size` is unknown. Such a file can only be listed and removed.
    pub is_unreadable: bool,
    pub attributes: Attributes,
    pub layout: Layout,
}

/// The attributes that a file retains when it is renamed.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Attributes {
    pub time: Option<i64>,
    pub no_write: bool,
    /// Metadata that other programs have stored with the file.
    pub foreign: Vec<(String, String)>,
}

/// The way in which a store represents a file.
#[derive(Clone, Default)]
pub enum Layout {
    #[default]
    Plain,
    StaticManifest,
    /// A Swift large object whose segments have this prefix.
    DynamicManifest(String),
    /// A Tahoe-LAFS folder entry. Holds the write capability (secret URI) of the parent folder.
    LinkIn(String),
}

impl Object {
    pub fn folder(key: &str) -> Self {
        Object { key: key.trim_end_matches('/').to_owned(), is_folder: true, ..Object::default() }
    }

    pub fn name(&self) -> InodeName {
        name_of(if self.is_folder { &self.key } else { &self.stamp })
    }

    pub fn check_readable(&self) -> VfsResult<()> {
        if self.is_unreadable { Err(crate::http::unknown_outcome(NO_CONTENT)) } else { Ok(()) }
    }

    pub fn is_same_version(&self, other: &Object) -> bool {
        (&self.stamp, &self.tag) == (&other.stamp, &other.tag)
    }
}

/// Derives a synthetic inode number by hashing `text`, which is a file's unique id or a folder's key.
///
/// The result has no birth time. If an inode without a birth time is reported as removed twice, the account's usage is
/// recounted.
pub fn name_of(text: &str) -> InodeName {
    InodeName { inode: u64::from_be_bytes(*Sha256::digest(text).first_chunk().expect("32 bytes")), birth_ns: 0 }
}

/// Returns 32 hexadecimal digits that stand for `text` in a key or a header.
pub fn digest_of(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..16])
}

/// Returns whether a name is [`INTERNAL_DIR`], or the substitute that [`Store::internal_prefix`] may choose.
pub fn is_internal_name(name: &str) -> bool {
    let is_digest = |text: &str| text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.eq_ignore_ascii_case(INTERNAL_DIR) || name.strip_suffix(INTERNAL_DIR).is_some_and(is_digest)
}

/// Returns whether a store's time, in seconds since 1970, is known and longer ago than `age`.
pub fn is_older(time: i64, age: Duration) -> bool {
    time > 0 && std::time::UNIX_EPOCH.elapsed().is_ok_and(|now| now.saturating_sub(age).as_secs() > time.unsigned_abs())
}

/// Splits a key into its folder and its last component.
pub fn split(key: &str) -> (&str, &str) {
    key.rsplit_once('/').unwrap_or(("", key))
}

/// A request for one page of a listing.
#[derive(Clone, Copy)]
pub struct Listing<'a> {
    pub prefix: &'a str,
    /// Whether to list the contents of subfolders too. If so, a subfolder appears as an entry only when the store did
    /// not list its contents.
    pub is_recursive: bool,
    /// The previous page's `next`, or empty for the first page.
    pub after: &'a str,
    pub limit: usize,
}

#[derive(Default)]
pub struct Page {
    /// The entries of this page. They may include the empty object that represents the listed folder itself.
    pub objects: Vec<Object>,
    pub next: Option<String>,
}

/// An unfinished upload, which clients cannot see yet. This struct is stored as JSON at the key `record`, so that
/// another node can abort the upload if this node loses its lease (protocol rule 13.1).
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Draft {
    pub key: String,
    pub stamp: String,
    /// The upload id from [`Store::begin`].
    pub id: String,
    /// For a rename, the key and inode number of the file to remove after publishing.
    pub source: Option<(String, u64)>,
    #[serde(skip)]
    pub record: String,
    #[serde(skip)]
    pub attributes: Attributes,
    /// The file's size, once it is finished.
    #[serde(skip)]
    pub size: u64,
    /// Whether the upload has only one part.
    #[serde(skip)]
    pub is_single: bool,
    #[serde(skip)]
    pub is_encrypted: bool,
}

impl Draft {
    pub const STAGED: &str = ".data";

    /// Returns the temporary key that holds the uploaded file until it is published. Used by the stores
    /// that have no multipart upload ids.
    pub fn staged(&self) -> String {
        [&self.record, Draft::STAGED].concat()
    }
}

/// A part that the store has confirmed.
pub struct StoredPart {
    /// The part's ETag or equivalent.
    pub tag: String,
    /// Whether the part's size or checksum is known to be right.
    pub is_checked: bool,
}

/// The limits and features of a kind of store.
#[derive(Clone, Copy)]
pub struct StoreCapabilities {
    /// How long an unanswered request may still take effect, and how long listings may be stale.
    pub max_lag: Duration,
    pub max_parts: usize,
    /// The number of parts of one upload that may be in flight.
    pub max_concurrent_parts: usize,
    pub equal_parts: bool,
    /// Whether [`Store::commit`] can take effect only once per upload, which makes it safe to retry.
    pub commits_once: bool,
    /// Whether an upload can never be committed if its key has changed since [`Store::begin`], as on AWS.
    pub needs_unchanged_key: bool,
    /// Whether each write gives a key a new tag, even with the same content. A condition then names exactly one
    /// version, and the store checks one for the source of [`Store::copy_part`] too.
    pub has_unique_tags: bool,
    /// Whether [`Store::copy_part`] is supported. Otherwise copies pass through the node.
    pub copies: bool,
    pub keeps_times: bool,
    pub keeps_no_write: bool,
    pub links_folders: bool,
    /// Whether a folder's own object has the key `NAME` instead of `NAME/`, so that the folder's listing lacks it.
    pub marks_folders_by_name: bool,
}

/// The kinds of conditional request (`If-Match`, `If-None-Match`) that a server enforces.
#[derive(Clone, Copy, Debug, Default)]
pub struct Conditions {
    /// Whether only one of several concurrent [`Store::put`] calls for one key succeeds.
    pub create: bool,
    /// Whether completing an upload can be made conditional on the key not existing.
    pub free: bool,
    /// Whether completing an upload can be made conditional on the replaced object being unchanged.
    pub same: bool,
    pub delete: bool,
    /// Whether any change of the key since the upload's start fails its conditional completion.
    pub since_begin: bool,
}

/// The primitive operations of an object store.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    fn capabilities(&self) -> StoreCapabilities;
    /// Returns a name for the place that holds the keys, such as `objects/BUCKET`. It omits the server's address.
    fn location(&self) -> String;
    /// Returns the kinds of conditional request that the server enforces. Call it before changing any file. It may
    /// write test objects under the prefix `scratch`.
    async fn conditions(&self, scratch: &str, guard: &GuardRef) -> VfsResult<Conditions>;
    /// Returns the prefix of Flotilla's own objects for the root at the prefix `root`.
    async fn internal_prefix(&self, root: &str, _guard: &GuardRef) -> VfsResult<String> {
        Ok(format!("{root}{INTERNAL_DIR}/"))
    }
    /// Fails if the bucket that `prefix` names is missing. A store needs this only if [`Self::load`] does not fail then.
    async fn check_bucket(&self, _prefix: &str, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Creates any container or folders needed to store files below the prefix.
    async fn prepare(&self, _prefix: &str, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Refuses a path that the store would rewrite to a different one. Such a path could bypass permissions, which are
    /// checked against the client's spelling.
    fn check_spelling(&self, _path: &str) -> VfsResult<()> {
        Ok(())
    }
    /// Refuses the prefix of a home if the store would change it. Its files could then land in another user's home.
    fn check_prefix(&self, _prefix: &str) -> VfsResult<()> {
        Ok(())
    }
    /// Refuses a file that is too large to be published.
    fn check_size(&self, _size: u64) -> VfsResult<()> {
        Ok(())
    }
    /// Refuses a key at which no file can be stored, as in a missing folder that a key does not imply.
    async fn check_key(&self, _key: &str, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Fails if the store would refuse `data` at this key, and keeps nothing. Returns whether uploads may be aborted.
    async fn try_write(&self, _key: &str, _data: Bytes, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(true)
    }
    /// Fails if the store would refuse to read an object at this unused key. Returns whether that is sure.
    async fn try_read(&self, _key: &str, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(true)
    }

    /// Returns the metadata at a key. Does not find a folder that exists only as a prefix of other keys.
    async fn head(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Object>>;
    /// Returns a file's metadata and first bytes, if one request can fetch both. `None` does not mean that it is
    /// missing.
    async fn head_with(&self, _key: &str, _limit: u64, _guard: &GuardRef) -> VfsResult<Option<(Object, Bytes)>> {
        Ok(None)
    }
    /// Returns the header that gives a copy the tags of `object`, which a HEAD request does not return.
    async fn tags(&self, _object: &Object, _guard: &GuardRef) -> VfsResult<Option<(String, String)>> {
        Ok(None)
    }
    /// Gives the published copy of a rename the tags of its source, if it has none.
    async fn restore_tags(&self, _source: &Object, _copy: &Draft, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }

    /// Removes old leftovers under the prefix, such as test objects and multipart uploads that no node tracks.
    async fn sweep(&self, _prefix: &str, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }

    async fn list(&self, listing: Listing<'_>, guard: &GuardRef) -> VfsResult<Page>;
    /// Adds the details that a listing lacks, before a client sees the page.
    async fn complete_listing(&self, objects: Vec<Object>, _guard: &GuardRef) -> VfsResult<Vec<Object>> {
        Ok(objects)
    }
    /// Reads exactly this range of this version of the object.
    async fn read(&self, object: &Object, range: Range<u64>, guard: &GuardRef) -> VfsResult<Bytes>;

    /// Reads a small internal object. `save` and `erase` write and delete such objects, without conditions.
    async fn load(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Bytes>>;
    async fn save(&self, key: &str, data: Bytes, guard: &GuardRef) -> VfsResult<()>;
    async fn erase(&self, key: &str, guard: &GuardRef) -> VfsResult<()>;
    /// Like [`Self::save`], but fails with [`VfsError::Exists`] if the key is taken and the store can tell.
    async fn save_new(&self, key: &str, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        self.save(key, data, guard).await
    }

    async fn make_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()>;
    /// Removes a folder. It is up to the caller to check that the folder is empty.
    async fn remove_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()>;
    /// Deletes both kinds of folder marker: the key `NAME/`, and the key `NAME` with a folder's content type.
    async fn erase_markers(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        self.erase(&format!("{key}/"), guard).await?;
        let is_marked = self.head(key, guard).await?.is_some_and(|found| found.is_folder);
        if is_marked { self.erase(key, guard).await } else { Ok(()) }
    }
    /// Makes a folder and all that it holds read-only. Requires [`StoreCapabilities::keeps_no_write`].
    async fn protect_folder(&self, _folder: &Object, _guard: &GuardRef) -> VfsResult<()> {
        Err(VfsError::Unsupported("a read-only folder"))
    }
    /// Moves a folder in one step. Returns `false` if the store does not support that.
    async fn move_folder(&self, _from: &str, _to: &str, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(false)
    }

    /// Stores a whole file in one request. Returns `false` unless its key holds `old`, which is `None` without
    /// [`StoreCapabilities::has_unique_tags`].
    async fn put(&self, _draft: &Draft, _data: Bytes, _old: Option<&Object>, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(false)
    }
    /// Gives `old` the stamp and attributes of the draft, and keeps its content. Returns `false` if `old` is no longer
    /// at its key. Requires [`StoreCapabilities::has_unique_tags`].
    async fn relabel(&self, _draft: &Draft, _old: &Object, _guard: &GuardRef) -> VfsResult<bool> {
        Ok(false)
    }
    async fn begin(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<String>;
    /// Uploads one part of a multipart upload, and returns the part's ETag or equivalent. Parts are numbered from 0.
    async fn send_part(&self, draft: &Draft, number: usize, data: Bytes, guard: &GuardRef) -> VfsResult<String>;
    /// Copies a range of a stored file into a part. The source may have changed, so the caller checks it again before
    /// the commit. Fails with [`NO_COPY`] if the store makes no copy, or a wrong one.
    async fn copy_part(
        &self,
        _: &Draft,
        _number: usize,
        _source: &Object,
        _: Range<u64>,
        _: &GuardRef,
    ) -> VfsResult<StoredPart> {
        Err(NO_COPY)
    }
    /// Fails if the store is known to have dropped the upload. Sends no request.
    fn check_draft(&self, _draft: &Draft) -> VfsResult<()> {
        Ok(())
    }
    /// Returns an identifier by which an upload can reuse the whole content of a stored file without copying it.
    /// Returns `None` if the store cannot do that.
    fn link(&self, _source: &Object) -> Option<String> {
        None
    }
    /// Prepares the upload for [`Self::commit`], after all parts are sent.
    async fn seal(&self, _draft: &Draft, _tags: &[String], _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
    /// Makes the upload visible at its key, replacing the object `old`. `tags` holds the ETags of the upload's parts.
    /// Returns `false` if another writer has changed that key meanwhile.
    async fn commit(&self, draft: &Draft, tags: &[String], old: Option<&Object>, guard: &GuardRef) -> VfsResult<bool>;
    /// Returns whether that commit writes into `old`, which then keeps its stamp.
    fn commits_in_place(&self, _draft: &Draft, _tags: &[String], _old: &Object) -> bool {
        false
    }
    /// Compares the ETag of a published file with those of its parts, unless the store does that at the commit.
    fn check_checksum(&self, _draft: &Draft, _stored: &str, _tags: &[String]) -> VfsResult<()> {
        Ok(())
    }
    /// Aborts the upload, so that no later [`Self::commit`] succeeds. If it is already committed, the file stays
    /// intact.
    async fn abort(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<()>;
    /// Deletes the object. Returns `false` if it was already removed or replaced.
    async fn delete(&self, object: &Object, guard: &GuardRef) -> VfsResult<bool>;
}
