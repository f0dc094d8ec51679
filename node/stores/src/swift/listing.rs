//! Lists an account's containers and a container's objects.

use flotilla_vfs::{GuardRef, VfsError, VfsResult};
use futures::{StreamExt, TryStreamExt};
use http::Method;
use serde::Deserialize;

use super::client::Swift;
use crate::call::{StoreRequest, StoreResponse, listed_time};
use crate::metadata::is_folder_type;
use crate::store::{Layout, Listing, Object, Page, Store};

/// The MD5 of no bytes. Ceph lists it for each large object, beside a wrong size.
const EMPTY_HASH: &str = "d41d8cd98f00b204e9800998ecf8427e";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    #[serde(alias = "subdir")]
    name: String,
    bytes: u64,
    hash: String,
    content_type: String,
    last_modified: String,
}

impl Entry {
    fn object(self, container: &str) -> Object {
        let (key, time) = (format!("{container}/{}", self.name), listed_time(&self.last_modified));
        if key.ends_with('/') || (self.bytes == 0 && is_folder_type(&self.content_type)) {
            return Object::folder(&key);
        }
        // Round up, as HEAD does.
        let modified = time.as_second() + i64::from(time.subsec_nanosecond() > 0);
        let size = if self.hash == EMPTY_HASH { 0 } else { self.bytes };
        Object { key, size, modified, ..Object::default() }
    }
}

impl Swift {
    pub(super) fn has_policy(&self, container: &StoreResponse) -> bool {
        let wanted = &self.settings.storage_policy;
        wanted.is_empty() || container.header("x-storage-policy").eq_ignore_ascii_case(wanted)
    }

    pub(super) async fn check_policy(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        match key.split('/').next().filter(|_| !self.settings.storage_policy.is_empty()) {
            Some(container) => self.head(container, guard).await?.map(drop).ok_or(VfsError::NotFound),
            None => Ok(()),
        }
    }

    pub(super) async fn page(&self, listing: Listing<'_>, guard: &GuardRef) -> VfsResult<Page> {
        let (container, prefix) = listing.prefix.split_once('/').unwrap_or_default();
        let call = StoreRequest::new(Method::GET, container).header("x-newest", "true").query("format", "json");
        let call = call.query("limit", listing.limit).query("prefix", prefix).query("marker", listing.after);
        let call = if listing.is_recursive { call } else { call.query("delimiter", "/") };
        let response = call.send(self, guard).await?.unless(&[204, 404])?;
        let response = response.filter(|response| container.is_empty() || self.has_policy(response));
        let entries: Vec<Entry> = response.map_or(Ok(Vec::new()), |response| response.json())?;
        // Only an empty page ends a listing, because a server may send fewer entries than it was asked for.
        let next = entries.last().map(|last| last.name.clone());
        if container.is_empty() {
            return Ok(Page { objects: entries.iter().map(|entry| Object::folder(&entry.name)).collect(), next });
        }
        let objects = entries.into_iter().map(|entry| entry.object(container));
        Ok(Page { objects: objects.filter(|object| !(listing.is_recursive && object.is_folder)).collect(), next })
    }

    /// Gives a scan the sizes of static large objects that are listed as empty. A dynamic one counts by its segments.
    pub(super) async fn with_counted_sizes(&self, objects: Vec<Object>, guard: &GuardRef) -> VfsResult<Vec<Object>> {
        let look = |listed: Object| async move {
            if listed.is_folder || listed.size > 0 {
                return Ok(listed);
            }
            let found = self.head(&listed.key, guard).await?;
            Ok(found.filter(|found| matches!(found.layout, Layout::StaticManifest)).unwrap_or(listed))
        };
        futures::stream::iter(objects).map(look).buffered(32).try_collect().await
    }

    /// Fills in the details that a Swift listing lacks with HEAD requests: the sizes of dynamic large objects, which
    /// are listed as empty, and the storage policies of containers.
    ///
    /// `hide_part_dir` hides a `.part` folder only if its file is among `objects`, which are one page of a listing.
    pub(super) async fn with_manifests(&self, objects: Vec<Object>, guard: &GuardRef) -> VfsResult<Vec<Object>> {
        let look = |listed: Object| async move {
            let may_be_hidden = !listed.key.contains('/') && !self.settings.storage_policy.is_empty();
            let may_be_manifest = !listed.is_folder && listed.size == 0;
            if may_be_hidden || may_be_manifest { self.head(&listed.key, guard).await } else { Ok(Some(listed)) }
        };
        let found: Vec<_> = futures::stream::iter(objects).map(look).buffered(32).try_collect().await?;
        let parts = |object: &Object| match &object.layout {
            Layout::DynamicManifest(prefix) if self.settings.hide_part_dir => Some(Object::folder(prefix).key),
            _ => None,
        };
        let hidden: Vec<String> = found.iter().flatten().filter_map(parts).collect();
        Ok(found.into_iter().flatten().filter(|object| !(object.is_folder && hidden.contains(&object.key))).collect())
    }
}
