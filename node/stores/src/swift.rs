//! The [`Store`] for OpenStack Swift. The first component of a key is the container.
//!
//! An upload is stored at a temporary key, as a plain object or a static large object. A server-side copy then puts it
//! at its destination.

mod client;
mod keystone;
mod listing;
mod segments;
mod settings;

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::{GuardRef, VfsError, VfsResult};
use http::Method;
use serde_json::json;

use crate::call::{StoreRequest, StoreResponse, escaped};
use crate::store::{CHANGED, Conditions, Draft, Layout, Listing, Object, Page, Store, StoreCapabilities};
pub use client::Swift;
use segments::{part_key, segments_of};
pub use settings::SwiftSettings;

const META: &str = "x-object-meta-";

/// Builds a request for the newest replica. By default any replica may respond, even a stale one.
fn newest(method: Method, key: &str) -> StoreRequest {
    StoreRequest::new(method, key).header("x-newest", "true")
}

#[async_trait]
impl Store for Swift {
    fn capabilities(&self) -> StoreCapabilities {
        StoreCapabilities {
            max_lag: Duration::from_secs(600),
            max_parts: 1_000,
            max_concurrent_parts: 4,
            equal_parts: false,
            commits_once: false,
            copies: true,
            keeps_times: false,
            keeps_no_write: false,
            links_folders: false,
        }
    }

    /// Returns the same location prefix as the S3 store, because a Swift container can also be reached as an S3 bucket.
    fn location(&self) -> String {
        "objects".into()
    }

    async fn conditions(&self, _scratch: &str, _guard: &GuardRef) -> VfsResult<Conditions> {
        Ok(Conditions::default())
    }

    async fn prepare(&self, prefix: &str, guard: &GuardRef) -> VfsResult<()> {
        match prefix.split_once('/') {
            Some((container, _)) if self.head(container, guard).await?.is_none() => {
                self.make_folder(container, guard).await
            }
            _ => Ok(()),
        }
    }

    /// Refuses a key that is outside any container, or in a container with versioning.
    ///
    /// With versioning, old versions of a large file would need the segments that we delete, and a DELETE may restore
    /// an old version.
    async fn check_key(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        let (container, _) = key.split_once('/').ok_or(VfsError::Unsupported("a file outside a container"))?;
        let Some(head) = StoreRequest::new(Method::HEAD, container).send(self, guard).await?.unless(&[403, 404])?
        else {
            return Ok(());
        };
        let has_archive =
            ["x-versions-location", "x-history-location"].iter().any(|name| !head.header(name).is_empty());
        if has_archive || head.header("x-versions-enabled").eq_ignore_ascii_case("true") {
            return Err(VfsError::Unsupported("changes in a Swift container with versioning"));
        }
        Ok(())
    }

    async fn head(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Object>> {
        let Some(response) = newest(Method::HEAD, key).send(self, guard).await?.unless(&[404])? else {
            return Ok(None);
        };
        let Some((container, _)) = key.split_once('/') else {
            return Ok(self.has_policy(&response).then(|| Object::folder(key)));
        };
        // Every read and copy begins here. The hidden container may be older than the policy's setting.
        let needs_policy = !self.settings.storage_policy.is_empty() && container != crate::store::INTERNAL_DIR;
        if needs_policy && self.head(container, guard).await?.is_none() {
            return Ok(None);
        }
        let (layout, is_shared) = segments::layout(&response);
        Ok(Some(Object { layout, is_shared, ..response.object(key, META)? }))
    }

    async fn list(&self, listing: Listing<'_>, guard: &GuardRef) -> VfsResult<Page> {
        self.page(listing, guard).await
    }

    async fn complete_listing(&self, objects: Vec<Object>, guard: &GuardRef) -> VfsResult<Vec<Object>> {
        self.with_manifests(objects, guard).await
    }

    async fn read(&self, object: &Object, range: Range<u64>, guard: &GuardRef) -> VfsResult<Bytes> {
        // Send no `If-Match`, because Swift evaluates it wrongly for the copy of a large file.
        newest(Method::GET, &object.key).read(range, Some(&object.tag), self, guard).await
    }

    async fn load(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Bytes>> {
        Ok(newest(Method::GET, key).send(self, guard).await?.unless(&[404])?.map(|response| response.body))
    }

    async fn save(&self, key: &str, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        let put = || StoreRequest::new(Method::PUT, key).body(data.clone()).send(self, guard);
        if put().await?.unless(&[404])?.is_none() {
            self.prepare(key, guard).await?;
            put().await?.ok()?;
        }
        Ok(())
    }

    async fn erase(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        StoreRequest::new(Method::DELETE, key).send(self, guard).await?.unless(&[404, 409]).map(drop)
    }

    async fn make_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        if key.contains('/') {
            self.check_policy(key, guard).await?;
        }
        let call = match key.contains('/') {
            true => StoreRequest::new(Method::PUT, &format!("{key}/")).header("content-type", "application/directory"),
            false => StoreRequest::new(Method::PUT, key).header("x-storage-policy", &self.settings.storage_policy),
        };
        call.send(self, guard).await?.unless(&[409])?.map(drop).ok_or(VfsError::Exists)
    }

    async fn remove_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        if key.contains('/') {
            return self.erase_markers(key, guard).await;
        }
        StoreRequest::new(Method::DELETE, key)
            .send(self, guard)
            .await?
            .unless(&[409])?
            .map(drop)
            .ok_or(VfsError::NotEmpty)
    }

    /// Checks that the upload's container has the configured storage policy, because quota scans skip other containers.
    /// Returns an empty upload id.
    async fn begin(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<String> {
        self.check_policy(&draft.key, guard).await.map(|()| String::new())
    }

    async fn send_part(&self, draft: &Draft, number: usize, data: Bytes, guard: &GuardRef) -> VfsResult<String> {
        let response = StoreRequest::new(Method::PUT, &part_key(draft, number)).body(data).send(self, guard).await?;
        response.confirmed_etag()
    }

    async fn copy_part(
        &self,
        draft: &Draft,
        number: usize,
        source: &Object,
        range: Range<u64>,
        guard: &GuardRef,
    ) -> VfsResult<String> {
        let call = newest(Method::PUT, &part_key(draft, number)).header("x-copy-from", &escaped(&source.key));
        let call = call.header("x-fresh-metadata", "true").range("range", &range);
        call.send(self, guard).await?.unless(&[404, 416])?.ok_or(CHANGED)?.confirmed_etag()
    }

    async fn seal(&self, draft: &Draft, tags: &[String], guard: &GuardRef) -> VfsResult<()> {
        if draft.is_single {
            return Ok(());
        }
        let segment =
            |(number, tag): (usize, &String)| json!({"path": part_key(draft, number), "etag": tag.trim_matches('"')});
        let manifest = json!(tags.iter().enumerate().map(segment).collect::<Vec<_>>()).to_string();
        let call = StoreRequest::new(Method::PUT, &draft.staged()).query("multipart-manifest", "put").body(manifest);
        call.send(self, guard).await?.confirmed_etag().map(drop)
    }

    async fn commit(&self, draft: &Draft, _tags: &[String], old: Option<&Object>, guard: &GuardRef) -> VfsResult<bool> {
        let mut spent = self.segments(old, guard).await?;
        let call = newest(Method::PUT, &draft.key).query("multipart-manifest", "get").with_metadata(draft, META);
        // A manifest must keep its content type, which holds the size that listings show and scans count.
        let detects = draft.is_single && draft.attributes.foreign.is_empty();
        let call = call.header("x-detect-content-type", if detects { "true" } else { "" });
        let response = call.header("x-copy-from", &escaped(&draft.staged())).once().send(self, guard).await?;
        // 202 means that nothing was stored, because the existing object has a later timestamp.
        if response.unless(&[202])?.map(StoreResponse::confirmed_etag).transpose()?.is_none() {
            return Ok(false);
        }
        spent.push(draft.staged());
        self.clear(spent).await;
        Ok(true)
    }

    /// Aborts an upload. Deletes its temporary object before its segments, so that a late commit cannot publish a file
    /// with missing segments.
    async fn abort(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<()> {
        self.erase(&draft.staged(), guard).await?;
        if self.head(&draft.key, guard).await?.is_none_or(|found| found.stamp != draft.stamp) {
            let parts = Object { layout: Layout::DynamicManifest(segments_of(draft)), ..Object::default() };
            self.clear(self.segments(Some(&parts), guard).await?).await;
        }
        Ok(())
    }

    async fn delete(&self, object: &Object, guard: &GuardRef) -> VfsResult<bool> {
        self.check_policy(&object.key, guard).await?;
        self.check_key(&object.key, guard).await?;
        let spent = self.segments(Some(object), guard).await?;
        let is_gone = StoreRequest::new(Method::DELETE, &object.key)
            .once()
            .send(self, guard)
            .await?
            .unless(&[404, 409])?
            .is_some();
        if is_gone {
            self.clear(spent).await;
        }
        Ok(is_gone)
    }
}
