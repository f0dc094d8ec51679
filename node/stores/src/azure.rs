//! The [`Store`] for Azure Blob Storage.
//!
//! Blocks belong to a name and not to an upload, so those of two writers would destroy each other. An upload therefore
//! becomes a blob at a hidden name, and one conditional copy publishes it.

mod client;
mod copy;
mod credentials;
mod listing;
mod settings;

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::{GuardRef, NoGuard, VfsError, VfsResult};
use http::Method;

use crate::call::{StoreRequest, StoreResponse};
use crate::metadata::AZURE_METADATA;
use crate::probes::{self, sweep_probes};
use crate::store::{Conditions, Draft, Listing, Object, Page, Store, StoreCapabilities, StoredPart};
use crate::xml;
pub use client::Azure;
use client::{INVALID_NAME, blob_put, block_id, conditional, is_conflict};
use copy::MAX_WHOLE_COPY_BYTES;
use listing::{FOLDER_MARK, FOLDER_TYPE, is_folder};
pub use settings::{AzureSecrets, AzureSettings};

const ACCESS_TIER: &str = "x-ms-access-tier";

#[async_trait]
impl Store for Azure {
    fn capabilities(&self) -> StoreCapabilities {
        StoreCapabilities {
            max_lag: Duration::from_secs(60),
            max_parts: 50_000,
            max_concurrent_parts: 4,
            equal_parts: false,
            commits_once: false,
            needs_unchanged_key: false,
            has_unique_tags: true,
            copies: !self.is_emulator,
            keeps_times: true,
            keeps_no_write: false,
            links_folders: false,
            marks_folders_by_name: true,
        }
    }

    fn location(&self) -> String {
        format!("azure/{}/{}", self.container.account, self.container.name)
    }

    async fn conditions(&self, _scratch: &str, _guard: &GuardRef) -> VfsResult<Conditions> {
        Ok(Conditions { create: true, free: true, same: true, delete: true, since_begin: false })
    }

    /// Azure may turn a backslash into a slash, and drop the dots at the end of a name.
    fn check_spelling(&self, path: &str) -> VfsResult<()> {
        if path.contains('\\') || path.split('/').any(|name| name.ends_with('.')) {
            return Err(VfsError::Invalid("this storage takes no backslash in a name, and no dot at its end"));
        }
        Ok(())
    }

    fn check_prefix(&self, prefix: &str) -> VfsResult<()> {
        self.check_spelling(prefix)
    }

    fn check_size(&self, size: u64) -> VfsResult<()> {
        if size > MAX_WHOLE_COPY_BYTES && !self.settings.unsafe_large_files {
            return Err(VfsError::Unsupported("a file above 5,000 MiB, unless the store has unsafe_large_files"));
        }
        Ok(())
    }

    /// Stores, copies and deletes a hidden blob, as each large upload does.
    ///
    /// A key among the user's files is not tried. Rights cover a whole container, and a blob there would trigger events.
    async fn try_write(&self, key: &str, _data: Bytes, guard: &GuardRef) -> VfsResult<bool> {
        if !probes::is_probe(key) {
            return Ok(true);
        }

        let key = format!("{key}-{:016x}", rand::random::<u64>());
        let draft = Draft { record: key.clone(), key, ..Draft::default() };
        let staged = draft.staged();

        // Credentials that may not delete fail here. Each of their attempts would else leave two blobs.
        self.erase(&staged, guard).await?;
        self.save(&staged, Bytes::new(), guard).await?;
        let copied = self.publish(&draft, &[], None, guard).await;

        let free = &NoGuard::shared();
        tokio::try_join!(self.erase(&staged, free), self.erase(&draft.key, free))?;
        match copied {
            // An upload repeats a copy that gets no answer, so that is no reason to refuse it.
            Ok(_) | Err(VfsError::Io(_)) => Ok(true),
            Err(error) => Err(error),
        }
    }

    async fn head(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Object>> {
        let response = StoreRequest::new(Method::HEAD, key).send(self, guard).await?;
        response.unless(&[404])?.map(|response| Ok(blob(key, response.size()?, &response))).transpose()
    }

    async fn head_with(&self, key: &str, limit: u64, guard: &GuardRef) -> VfsResult<Option<(Object, Bytes)>> {
        let response = StoreRequest::new(Method::GET, key).reading(&(0..limit)).send(self, guard).await?;
        let Some(response) = response.unless(&[404, 416])? else { return Ok(None) };
        let Some(size) = response.whole_size(limit) else { return Ok(None) };

        let object = blob(key, size, &response);
        object.check_readable()?;
        Ok(Some((object, response.body)))
    }

    async fn tags(&self, object: &Object, guard: &GuardRef) -> VfsResult<Option<(String, String)>> {
        if !object.has_tags {
            return Ok(None);
        }

        let response = StoreRequest::new(Method::GET, &object.key).query("comp", "tags").send(self, guard).await?;
        Ok(Some(("x-ms-tags".into(), xml::tags(&response.ok()?)?)))
    }

    async fn sweep(&self, prefix: &str, guard: &GuardRef) -> VfsResult<()> {
        sweep_probes(self, prefix, guard).await
    }

    async fn list(&self, listing: Listing<'_>, guard: &GuardRef) -> VfsResult<Page> {
        self.page(listing, guard).await
    }

    async fn read(&self, object: &Object, range: Range<u64>, guard: &GuardRef) -> VfsResult<Bytes> {
        StoreRequest::new(Method::GET, &object.key).read(range, Some(&object.tag), self, guard).await
    }

    async fn load(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Bytes>> {
        let response = StoreRequest::new(Method::GET, key).send(self, guard).await?;
        Ok(response.unless(&[404])?.map(|response| response.body))
    }

    async fn save(&self, key: &str, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        blob_put(key).checked_body(data).await?.send(self, guard).await?.confirmed_etag().map(drop)
    }

    async fn save_new(&self, key: &str, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        let response = conditional(blob_put(key), None).checked_body(data).await?.send(self, guard).await?;
        if is_conflict(&response) { Err(VfsError::Exists) } else { response.confirmed_etag().map(drop) }
    }

    async fn erase(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        StoreRequest::new(Method::DELETE, key).send(self, guard).await?.unless(&[404]).map(drop)
    }

    /// Marks the folder as SFTPGo does, which makes a real one in a hierarchical namespace. The marker has the folder's
    /// own name, so without the condition it could replace a file.
    async fn make_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        let marker = blob_put(key).header("content-type", FOLDER_TYPE).header(&folder_header(), "true");
        let response = conditional(marker, None).send(self, guard).await?;
        if !is_conflict(&response) {
            return response.confirmed_etag().map(drop);
        }

        // The marker may be that of an earlier attempt.
        let is_marked = self.head(key, guard).await?.is_some_and(|found| found.is_folder);
        if is_marked { Ok(()) } else { Err(VfsError::Exists) }
    }

    async fn remove_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        // A hierarchical namespace has no name that ends with a slash, and refuses one as invalid.
        let response = StoreRequest::new(Method::DELETE, &format!("{key}/")).send(self, guard).await?;
        if response.code != INVALID_NAME {
            response.unless(&[404])?;
        }

        let is_marked = self.head(key, guard).await?.is_some_and(|found| found.is_folder);
        if is_marked { self.erase(key, guard).await } else { Ok(()) }
    }

    async fn put(&self, draft: &Draft, data: Bytes, old: Option<&Object>, guard: &GuardRef) -> VfsResult<bool> {
        let request = conditional(self.with_attributes(blob_put(&draft.key), draft), old);
        let response = request.checked_body(data).await?.once().send(self, guard).await?;
        if is_conflict(&response) { Ok(false) } else { response.confirmed_etag().map(|_| true) }
    }

    async fn relabel(&self, draft: &Draft, old: &Object, guard: &GuardRef) -> VfsResult<bool> {
        let mut draft = draft.clone();
        draft.attributes.foreign.retain(|(name, _)| name.starts_with(AZURE_METADATA.prefix));

        let request = StoreRequest::new(Method::PUT, &draft.key).query("comp", "metadata");
        let response = conditional(request.with_metadata(&draft, &AZURE_METADATA), Some(old)).send(self, guard).await?;
        if is_conflict(&response) { Ok(false) } else { response.confirmed_etag().map(|_| true) }
    }

    async fn begin(&self, _draft: &Draft, _guard: &GuardRef) -> VfsResult<String> {
        Ok(String::new())
    }

    /// Returns the block's id. An upload of one part needs no block, and gets the MD5 of its staged blob.
    async fn send_part(&self, draft: &Draft, _number: usize, data: Bytes, guard: &GuardRef) -> VfsResult<String> {
        if draft.is_single {
            let response = blob_put(&draft.staged()).checked_body(data).await?.send(self, guard).await?;
            let md5 = response.header("content-md5").to_owned();
            return response.confirmed_etag().map(|_| md5);
        }

        let id = block_id();
        let request = StoreRequest::new(Method::PUT, &draft.staged()).query("comp", "block").query("blockid", &id);
        request.checked_body(data).await?.send(self, guard).await?.ok()?;
        Ok(id)
    }

    /// The condition on the source's tag fixes the part's bytes. A later look at the copy could find that a collector
    /// has taken it, and the rename would fail although its file was delivered.
    async fn copy_part(
        &self,
        draft: &Draft,
        _number: usize,
        source: &Object,
        range: Range<u64>,
        guard: &GuardRef,
    ) -> VfsResult<StoredPart> {
        Ok(StoredPart { tag: self.stage_copy(draft, source, range, guard).await?, is_checked: true })
    }

    async fn seal(&self, draft: &Draft, tags: &[String], guard: &GuardRef) -> VfsResult<()> {
        if draft.is_single {
            return Ok(());
        }

        // `Latest` also finds a committed block, so the request may be repeated.
        let blocks = String::from_iter(tags.iter().map(|id| format!("<Latest>{id}</Latest>")));
        let list = format!(r#"<?xml version="1.0" encoding="utf-8"?><BlockList>{blocks}</BlockList>"#);
        let request = StoreRequest::new(Method::PUT, &draft.staged()).query("comp", "blocklist");
        request.checked_body(list.into()).await?.send(self, guard).await?.confirmed_etag().map(drop)
    }

    async fn commit(&self, draft: &Draft, tags: &[String], old: Option<&Object>, guard: &GuardRef) -> VfsResult<bool> {
        let published = self.publish(draft, tags, old, guard).await;
        if matches!(published, Ok(true) | Err(VfsError::Made(_))) {
            // The file is stored. If this fails, a later scan removes the staged blob.
            let _ = self.erase(&draft.staged(), &NoGuard::shared()).await;
        }
        published
    }

    /// Delete Blob also drops uncommitted blocks. Committing an empty list first would let a late copy publish an empty
    /// file.
    async fn abort(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<()> {
        self.erase(&draft.staged(), guard).await
    }

    /// Azure refuses to delete a blob without its snapshots.
    async fn delete(&self, object: &Object, guard: &GuardRef) -> VfsResult<bool> {
        let request = StoreRequest::new(Method::DELETE, &object.key).header("x-ms-delete-snapshots", "include");
        let response = conditional(request, Some(object)).once().send(self, guard).await?;
        Ok(response.unless(&[404, 412])?.is_some())
    }
}

fn folder_header() -> String {
    [AZURE_METADATA.prefix, FOLDER_MARK].concat()
}

/// Builds an [`Object`] from the headers of a blob.
fn blob(key: &str, size: u64, response: &StoreResponse) -> Object {
    let mut object = response.object_of_size(key, size, &AZURE_METADATA);
    object.is_folder = is_folder(object.size, response.header("content-type"), response.header(&folder_header()));
    object.has_tags = !matches!(response.header("x-ms-tag-count"), "" | "0");

    // Azure would refuse to replace such a blob only at CLOSE.
    // A lease that another program takes during the upload still fails only the CLOSE.
    let is_leased = response.header("x-ms-lease-status") == "locked";
    object.attributes.no_write = is_leased || matches!(response.header("x-ms-blob-type"), "AppendBlob" | "PageBlob");

    // An unfinished copy has the stamp of its upload already, but not its content.
    if matches!(response.header("x-ms-copy-status"), "pending" | "aborted" | "failed") {
        object.is_unreadable = true;
        object.is_foreign = true;
        object.stamp = format!("{key} {}", object.tag);
    }

    for (name, _) in &mut object.attributes.foreign {
        if name != "content-type" && !name.starts_with(AZURE_METADATA.prefix) {
            *name = format!("x-ms-blob-{name}");
        }
    }
    let tier = response.header(ACCESS_TIER);
    if !tier.is_empty() && response.header("x-ms-access-tier-inferred") != "true" {
        object.attributes.foreign.push((ACCESS_TIER.to_owned(), tier.to_owned()));
    }
    object
}
