//! The [`Store`] for Tahoe-LAFS, through a gateway's web API. An upload is first linked into a hidden folder, and
//! `t=relink` then moves it to its destination.
//!
//! URLs and the gateway's error texts contain capabilities (secret access URIs), so they are never shown.

mod gateway;
mod node;
mod stream;

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::{GuardRef, VfsError, VfsResult};
use http::Method;

use crate::call::{StoreRequest, unconfirmed};
use crate::store::{Conditions, Draft, Layout, Listing, Object, Page, Store, StoreCapabilities, split};
pub use gateway::{Tahoe, TahoeSettings};
use stream::Stream;

#[async_trait]
impl Store for Tahoe {
    fn capabilities(&self) -> StoreCapabilities {
        StoreCapabilities {
            max_lag: Duration::from_secs(60),
            max_parts: 1 << 24,
            max_concurrent_parts: 1,
            equal_parts: true,
            commits_once: false,
            needs_unchanged_key: false,
            has_unique_tags: false,
            copies: false,
            keeps_times: false,
            keeps_no_write: true,
            links_folders: true,
            marks_folders_by_name: false,
        }
    }

    /// Identifies the store by its root folder's fingerprint, which is the same in that folder's read and write
    /// capabilities.
    fn location(&self) -> String {
        format!("tahoe/{}", self.path("").rsplit(':').next().unwrap_or_default())
    }

    /// Reports conditional replacement (`same`) as supported, although Tahoe-LAFS does not check that the replaced file
    /// is unchanged. This lets clients modify existing files, as Tahoe's own frontend does.
    async fn conditions(&self, _scratch: &str, _guard: &GuardRef) -> VfsResult<Conditions> {
        Ok(Conditions { free: true, same: true, ..Conditions::default() })
    }

    async fn prepare(&self, prefix: &str, guard: &GuardRef) -> VfsResult<()> {
        let mut folder = String::new();
        for name in prefix.split_terminator('/') {
            folder += name;
            if self.head(&folder, guard).await?.is_none() {
                self.try_make_folder(&folder, guard).await?;
            }
            folder += "/";
        }
        Ok(())
    }

    /// Refuses names that the gateway would change. It normalizes names to NFC, and trims those passed as arguments.
    fn check_spelling(&self, path: &str) -> VfsResult<()> {
        let is_trimmed =
            |name: &str| name.trim_matches(|letter: char| letter.is_whitespace() || letter.is_control()) == name;
        let is_plain = unicode_normalization::is_nfc(path) && path.split('/').all(is_trimmed);
        is_plain
            .then_some(())
            .ok_or(VfsError::Invalid("this storage takes only names in NFC, without spaces at their ends"))
    }

    async fn check_key(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        let response = self.call(Method::GET, split(key).0).query("t", "uri").send(self, guard).await?;
        check_folder(&node::capability(response.unless(&[400])?.ok_or(VfsError::NotDirectory)?)?)
    }

    async fn try_write(&self, _key: &str, _data: Bytes, _guard: &GuardRef) -> VfsResult<bool> {
        check_folder(&self.path("")).map(|()| true)
    }

    async fn head(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Object>> {
        Ok(self.children(split(key).0, |child| child == key, guard).await?.pop())
    }

    async fn list(&self, listing: Listing<'_>, guard: &GuardRef) -> VfsResult<Page> {
        Ok(Page { objects: self.children(listing.prefix.trim_end_matches('/'), |_| true, guard).await?, next: None })
    }

    async fn read(&self, object: &Object, range: Range<u64>, guard: &GuardRef) -> VfsResult<Bytes> {
        StoreRequest::new(Method::GET, &object.tag).read(range, None, self, guard).await
    }

    async fn load(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Bytes>> {
        Ok(self.call(Method::GET, key).send(self, guard).await?.unless(&[404])?.map(|response| response.body))
    }

    /// Stores a small internal object, after creating any missing parent folders. The PUT would create them too, but
    /// concurrent PUTs would replace each other's new folders.
    async fn save(&self, key: &str, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        if self.head(split(key).0, guard).await?.is_none() {
            self.prepare(split(key).0, guard).await?;
        }
        self.call(Method::PUT, key).body(data).send(self, guard).await?.ok().map(drop)
    }

    async fn erase(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        self.call(Method::DELETE, key).send(self, guard).await?.unless(&[404]).map(drop)
    }

    async fn make_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        self.prepare(split(key).0, guard).await?;
        self.try_make_folder(key, guard).await?.then_some(()).ok_or(VfsError::Exists)
    }

    async fn remove_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        self.call(Method::DELETE, key).once().send(self, guard).await?.ok().map(drop)
    }

    /// Links the folder again with `no-write`. The gateway then keeps only its read capability, so this is final.
    async fn protect_folder(&self, folder: &Object, guard: &GuardRef) -> VfsResult<()> {
        let call = StoreRequest::new(Method::POST, folder_of(folder)?).query("t", "set_children");
        call.body(node::protected_link(folder)).once().send(self, guard).await?.ok().map(drop)
    }

    async fn move_folder(&self, from: &str, to: &str, guard: &GuardRef) -> VfsResult<bool> {
        self.relink(from, to, None, guard).await?.then_some(true).ok_or(VfsError::Exists)
    }

    async fn begin(&self, _draft: &Draft, _guard: &GuardRef) -> VfsResult<String> {
        Ok(String::new())
    }

    async fn send_part(&self, draft: &Draft, number: usize, data: Bytes, guard: &GuardRef) -> VfsResult<String> {
        if draft.is_single {
            return node::capability(StoreRequest::new(Method::PUT, "").body(data).send(self, guard).await?);
        }
        let stream = match self.streams().remove(&draft.stamp) {
            None if number == 0 => Stream::open(&self.http, StoreRequest::new(Method::PUT, "").at(&self.url)?),
            open => open.ok_or(VfsError::Fenced)?,
        };
        stream.send(data, guard).await?;
        self.streams().insert(draft.stamp.clone(), stream);
        Ok(String::new())
    }

    fn check_draft(&self, draft: &Draft) -> VfsResult<()> {
        self.streams().get(&draft.stamp).map_or(Ok(()), Stream::check)
    }

    fn link(&self, source: &Object) -> Option<String> {
        Some(source.tag.clone())
    }

    /// Links the upload into the hidden folder. A file above the part size was streamed, and the node no longer has its
    /// bytes. So its CLOSE fails if the gateway fails after the last WRITE.
    async fn seal(&self, draft: &Draft, tags: &[String], guard: &GuardRef) -> VfsResult<()> {
        let stream = self.streams().remove(&draft.stamp);
        let capability = match stream {
            Some(stream) => node::capability(stream.finish(guard).await?)?,
            None => Some(tags.concat()).filter(|tag| !tag.is_empty()).ok_or(VfsError::Fenced)?,
        };
        let call = self.call(Method::POST, split(&draft.record).0).query("t", "set_children");
        call.body(node::link(draft, &capability)).send(self, guard).await?.ok().map(drop)
    }

    async fn commit(&self, draft: &Draft, tags: &[String], old: Option<&Object>, guard: &GuardRef) -> VfsResult<bool> {
        match old {
            Some(mutable) if self.commits_in_place(draft, tags, mutable) => {
                self.overwrite(mutable, draft, guard).await.map(|()| true)
            }
            _ => self.relink(&draft.staged(), &draft.key, old, guard).await,
        }
    }

    fn commits_in_place(&self, draft: &Draft, tags: &[String], old: &Object) -> bool {
        old.is_shared && draft.source.is_none() && tags[0] != old.tag
    }

    async fn abort(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<()> {
        self.streams().remove(&draft.stamp);
        self.erase(&draft.staged(), guard).await
    }

    async fn delete(&self, object: &Object, guard: &GuardRef) -> VfsResult<bool> {
        let call = StoreRequest::new(Method::DELETE, &format!("{}/{}", folder_of(object)?, split(&object.key).1));
        Ok(call.once().send(self, guard).await?.unless(&[404])?.is_some())
    }
}

/// Fails unless the capability allows changes of a folder.
fn check_folder(capability: &str) -> VfsResult<()> {
    match capability.split(':').nth(1).unwrap_or_default() {
        "DIR2" | "DIR2-MDMF" => Ok(()),
        kind if kind.starts_with("DIR2") => Err(VfsError::Denied),
        _ => Err(VfsError::NotDirectory),
    }
}

/// Returns the write capability (secret URI) of the object's parent folder.
///
/// Deletes and overwrites address the folder by this URI. By path they could miss a folder that was just renamed, and
/// free the quota of a file that still exists.
fn folder_of(object: &Object) -> VfsResult<&str> {
    if let Layout::LinkIn(folder) = &object.layout { Ok(folder) } else { Err(VfsError::Denied) }
}

impl Tahoe {
    /// Renames a file or folder, replacing `old` if given. Returns `false` if the new name is taken.
    async fn relink(&self, from: &str, to: &str, old: Option<&Object>, guard: &GuardRef) -> VfsResult<bool> {
        let ((from_folder, from_name), (to_folder, to_name)) = (split(from), split(to));
        let call = self.call(Method::POST, from_folder).query("t", "relink").query("from_name", from_name);
        let call = match old {
            Some(old) => call.query("to_dir", folder_of(old)?).query("replace", "only-files"),
            None => call.query("to_dir", self.path(to_folder)).query("replace", "false"),
        };
        match call.query("to_name", to_name).once().send(self, guard).await?.unless(&[409])? {
            Some(response) if response.body != "thing moved" => Err(unconfirmed()),
            response => Ok(response.is_some()),
        }
    }

    async fn try_make_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<bool> {
        let call = self.call(Method::POST, split(key).0).query("t", "mkdir").query("name", split(key).1);
        Ok(call.query("replace", "false").send(self, guard).await?.unless(&[409])?.is_some())
    }

    /// Copies the uploaded content into an existing Tahoe-LAFS mutable file. The file thus keeps its capability (access
    /// URI), which other people may hold.
    ///
    /// The file also keeps its entry in the folder, and with it the old metadata.
    async fn overwrite(&self, mutable: &Object, draft: &Draft, guard: &GuardRef) -> VfsResult<()> {
        const STEP: u64 = 8 << 20;
        let staged = self.head(&draft.staged(), guard).await?.ok_or(VfsError::Fenced)?;
        let stream = Stream::open(&self.http, StoreRequest::new(Method::PUT, &mutable.tag).at(&self.url)?);
        for start in (0..staged.size).step_by(STEP as usize) {
            stream.send(self.read(&staged, start..staged.size.min(start + STEP), guard).await?, guard).await?;
        }
        self.erase(&staged.key, guard).await?;
        node::capability(stream.finish(guard).await?).map(drop)
    }
}
