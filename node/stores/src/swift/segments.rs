//! Names, finds and deletes the segments of Swift large objects, whether Flotilla, sftp-cloudfs or the `swift` command
//! wrote them.

use flotilla_vfs::{GuardRef, NoGuard, VfsResult};
use futures::StreamExt;
use http::Method;
use serde_json::Value;

use super::client::Swift;
use crate::call::{StoreRequest, StoreResponse};
use crate::store::{Draft, INTERNAL_DIR, Layout, Listing, Object, Store, digest_of, is_internal_name, split};

/// The most segments of one file that are deleted with it.
const MAX_SEGMENTS: usize = 100_000;

/// Returns the key prefix of an upload's segments. They lie in the file's container, whose readers need them too.
pub fn segments_of(draft: &Draft) -> String {
    let container = container_of(&draft.key);
    if container == container_of(&draft.record) { beside_record(draft) } else { below(container, &draft.stamp) }
}

/// Returns the prefix for segments among the root's internal objects. Releases up to 0.3.0 know no other.
pub fn beside_record(draft: &Draft) -> String {
    format!("{}/segments/{}/", split(split(&draft.record).0).0, draft.stamp)
}

fn below(folder: &str, stamp: &str) -> String {
    let internal = if is_internal_name(folder) { folder.to_owned() } else { format!("{folder}/{INTERNAL_DIR}") };
    format!("{internal}/segments/{stamp}/")
}

pub fn container_of(key: &str) -> &str {
    key.split('/').next().unwrap_or_default()
}

/// A segment's name ends with a digest of its file's key, which tells that file from a copy of its manifest.
pub fn part_key(draft: &Draft, number: usize) -> String {
    if draft.is_single {
        draft.staged()
    } else {
        format!("{}{number:06}.{}", segments_of(draft), digest_of(&draft.key))
    }
}

/// Reads from a HEAD response whether a file is a plain object or a Swift large object. Also returns whether the file
/// may share its content with other keys that count toward the quota, as a symlink does.
pub fn layout(head: &StoreResponse) -> (Layout, bool) {
    let prefix = percent_encoding::percent_decode_str(head.header("x-object-manifest")).decode_utf8_lossy();
    if !head.header("content-location").is_empty() {
        // This is a symlink. All other headers describe its target.
        (Layout::Plain, true)
    } else if head.header("x-static-large-object").eq_ignore_ascii_case("true") {
        (Layout::StaticManifest, head.header("x-object-meta-flotilla").is_empty())
    } else if prefix.is_empty() {
        (Layout::Plain, false)
    } else {
        (Layout::DynamicManifest(format!("{}/", prefix.trim_end_matches('/'))), true)
    }
}

/// Returns whether a segment was stored for this file. A manifest may also list ordinary files, or the segments of the
/// file that it was copied from.
fn belongs_to(segment: &str, file: &str) -> bool {
    let (folder, name) = split(segment);
    if folder.contains(&format!("{INTERNAL_DIR}/segments/")) {
        // The segments of releases up to 0.3.0 have no digest.
        return name.split_once('.').is_none_or(|(_, digest)| digest == digest_of(file));
    }

    let of_swift_command = file.replacen('/', "_segments/", 1) + "/";
    folder.strip_suffix(".part") == Some(file) || segment.starts_with(&of_swift_command)
}

impl Swift {
    /// Returns the keys of the segments that must be deleted together with `file`.
    pub(super) async fn segments(&self, file: Option<&Object>, guard: &GuardRef) -> VfsResult<Vec<String>> {
        let Some(file) = file else { return Ok(Vec::new()) };
        let mut keys = match &file.layout {
            Layout::DynamicManifest(prefix) => self.keys_below(prefix, guard).await?,
            Layout::StaticManifest => self.keys_in_manifest(file, guard).await?,
            _ => Vec::new(),
        };

        keys.retain(|key| belongs_to(key, &file.key));
        Ok(keys)
    }

    async fn keys_in_manifest(&self, file: &Object, guard: &GuardRef) -> VfsResult<Vec<String>> {
        let call = StoreRequest::new(Method::GET, &file.key).query("multipart-manifest", "get");
        let Some(manifest) = call.send(self, guard).await?.unless(&[404])? else { return Ok(Vec::new()) };

        if manifest.body.is_empty() && !file.is_foreign {
            return self.keys_by_stamp(file, guard).await;
        }
        // A plain file may have just replaced the manifest. Its content must not be read as keys to delete.
        if !matches!(layout(&manifest).0, Layout::StaticManifest) {
            return Ok(Vec::new());
        }

        let listed: Vec<Value> = manifest.json()?;
        Ok(listed.iter().filter_map(|one| Some(one["name"].as_str()?.trim_start_matches('/').to_owned())).collect())
    }

    /// Finds the segments on Ceph, which shows no manifest. Any folder above the file may be its uploader's root.
    ///
    /// This finds nothing if another program has stored the file or set its metadata. The segments then stay behind.
    async fn keys_by_stamp(&self, file: &Object, guard: &GuardRef) -> VfsResult<Vec<String>> {
        for (end, _) in file.key.match_indices('/') {
            let keys = self.keys_below(&below(&file.key[..end], &file.stamp), guard).await?;
            if !keys.is_empty() {
                return Ok(keys);
            }
        }
        Ok(Vec::new())
    }

    pub(super) async fn keys_below(&self, prefix: &str, guard: &GuardRef) -> VfsResult<Vec<String>> {
        let mut keys = Vec::new();
        let mut after = String::new();
        while keys.len() < MAX_SEGMENTS {
            let page = self.page(Listing { prefix, is_recursive: true, after: &after, limit: 1_000 }, guard).await?;
            keys.extend(page.objects.into_iter().map(|segment| segment.key));

            let Some(next) = page.next.filter(|next| *next > after) else { break };
            after = next;
        }
        Ok(keys)
    }

    /// Deletes the `segments` of `old` if a request without an answer has replaced or removed it.
    pub(super) async fn clear_if_gone(&self, old: Option<&Object>, segments: Vec<String>, guard: &GuardRef) {
        if let Some(old) = old.filter(|_| !segments.is_empty())
            && let Ok(found) = self.head(&old.key, guard).await
            && found.is_none_or(|found| !found.is_foreign && found.stamp != old.stamp)
        {
            self.clear(segments).await;
        }
    }

    /// Deletes unused segments. A failure is only logged, because the operation that left them unused has already
    /// succeeded.
    pub(super) async fn clear(&self, keys: Vec<String>) {
        let erase = |key: String| async move {
            let erased = self.erase(&key, &NoGuard::shared()).await;
            erased.inspect_err(|error| tracing::warn!(sender = "storage", key, %error, "unused segments stay")).is_ok()
        };
        futures::stream::iter(keys).map(erase).buffer_unordered(8).all(std::future::ready).await;
    }
}
