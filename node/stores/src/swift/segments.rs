//! Names, finds and deletes the segments of Swift large objects, whether Flotilla, sftp-cloudfs or the `swift` command
//! wrote them.

use flotilla_vfs::{GuardRef, NoGuard, VfsResult};
use futures::StreamExt;
use http::Method;
use serde_json::Value;

use super::client::Swift;
use crate::call::{StoreRequest, StoreResponse};
use crate::store::{Draft, INTERNAL_DIR, Layout, Listing, Object, Store, split};

/// Returns the key prefix of an upload's segments. It is outside the folder for unfinished uploads, because the
/// finished file still needs its segments.
pub fn segments_of(draft: &Draft) -> String {
    format!("{}/segments/{}/", split(split(&draft.record).0).0, draft.stamp)
}

pub fn part_key(draft: &Draft, number: usize) -> String {
    if draft.is_single { draft.staged() } else { format!("{}{number:06}", segments_of(draft)) }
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

/// Returns whether the key is in a known location for segments. A manifest may also list ordinary files, which must not
/// be deleted.
fn is_segment(key: &str) -> bool {
    let is_in_container = key.split('/').next().is_some_and(|container| container.ends_with("_segments"));
    is_in_container || split(key).0.ends_with(".part") || key.contains(&format!("{INTERNAL_DIR}/segments/"))
}

impl Swift {
    /// Returns the keys of the segments that must be deleted together with `file`. Only a Swift large object has
    /// segments.
    pub(super) async fn segments(&self, file: Option<&Object>, guard: &GuardRef) -> VfsResult<Vec<String>> {
        let mut keys: Vec<String> = match file.map(|file| (&file.layout, &file.key)) {
            Some((Layout::DynamicManifest(prefix), _)) => {
                let page = self.page(Listing { prefix, is_recursive: true, after: "", limit: 10_000 }, guard).await?;
                page.objects.into_iter().map(|segment| segment.key).collect()
            }
            Some((Layout::StaticManifest, key)) => {
                let response =
                    StoreRequest::new(Method::GET, key).query("multipart-manifest", "get").send(self, guard).await?;
                // A plain file may have just replaced the manifest. Its content must not be read as keys to delete.
                let manifest =
                    response.unless(&[404])?.filter(|response| matches!(layout(response).0, Layout::StaticManifest));
                let listed: Vec<Value> = manifest.map_or(Ok(Vec::new()), |manifest| manifest.json())?;
                listed.iter().filter_map(|one| Some(one["name"].as_str()?.trim_start_matches('/').to_owned())).collect()
            }
            _ => Vec::new(),
        };
        keys.retain(|key| is_segment(key));
        Ok(keys)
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
