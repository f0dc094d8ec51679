//! Copies parts and tags within a bucket. Compares a part with its source where their ETags allow that.

use std::ops::Range;
use std::sync::atomic::Ordering;

use flotilla_vfs::{GuardRef, VfsResult};
use http::Method;
use md5::{Digest, Md5};

use super::{S3, xml};
use crate::call::{StoreRequest, escaped};
use crate::store::{Draft, NO_COPY, Object, Store, StoredPart};

impl S3 {
    /// Copies a range of `source` within the store. After `NO_COPY` the bytes pass through the node, which makes a
    /// rename slow. On Google every rename does so.
    pub(super) async fn copy(
        &self,
        part: StoreRequest,
        source: &Object,
        range: Range<u64>,
        guard: &GuardRef,
    ) -> VfsResult<StoredPart> {
        // Ceph decodes the source's name twice. A size would not tell the other file from the right one.
        if source.key.contains(['%', '?']) {
            return Err(NO_COPY);
        }

        // Send no condition, because SeaweedFS fails it for every source that was uploaded in parts.
        let is_whole = range == (0..source.size);
        let call = part.header("x-amz-copy-source", &escaped(&format!("/{}/{}", self.settings.bucket, source.key)));
        let call = if is_whole { call } else { call.range("x-amz-copy-source-range", &range) };
        let response = call.send(self, guard).await?;

        if matches!(response.status, 405 | 501) || response.code == "NotImplemented" {
            self.copies_parts.store(false, Ordering::Relaxed);
            return Err(NO_COPY);
        }
        // A read of the source then shows whether it has changed.
        if matches!(response.status, 400 | 404 | 416) && response.code != "NoSuchUpload" {
            return Err(NO_COPY);
        }

        let has_md5 = !response.header("x-amz-server-side-encryption").starts_with("aws:kms");
        let tag = xml::e_tag(response.ok()?)?;
        let is_same = if is_whole && has_md5 { is_same_content(&source.tag, &tag) } else { None };
        if is_same == Some(false) {
            return Err(NO_COPY);
        }
        Ok(StoredPart { tag, is_checked: is_same.is_some() })
    }

    /// Ceph ignores the tags that a multipart upload begins with.
    pub(super) async fn copy_tags(&self, source: &Object, copy: &Draft, guard: &GuardRef) -> VfsResult<()> {
        let tagging = |method, key| StoreRequest::new(method, key).query("tagging", "");
        let found = self.head(&copy.key, guard).await?;
        if found.is_none_or(|found| found.stamp != copy.stamp || found.has_tags) {
            return Ok(());
        }

        let tags = tagging(Method::GET, &source.key).send(self, guard).await?.ok()?.body;
        tagging(Method::PUT, &copy.key).body(tags).send(self, guard).await?.unless(&[404])?;

        // That request takes no condition, and new content must not keep the tags.
        if self.head(&copy.key, guard).await?.is_some_and(|found| found.stamp != copy.stamp) {
            tagging(Method::DELETE, &copy.key).send(self, guard).await?.unless(&[404])?;
        }
        Ok(())
    }
}

/// Compares the ETag of an object with that of a part. Returns `None` if they are not comparable.
///
/// The ETag of a multipart upload is the MD5 of its parts' MD5s, and then their number.
///
/// Most files arrive by a multipart upload, even small ones. So other programs should not take an ETag for an MD5.
fn is_same_content(object: &str, part: &str) -> Option<bool> {
    let object = object.trim_matches('"');
    let part = md5_in(part.trim_matches('"'))?;

    match object.strip_suffix("-1") {
        Some(of_parts) => Some(md5_in(of_parts)? == *Md5::digest(part)),
        None => Some(md5_in(object)? == part),
    }
}

fn md5_in(text: &str) -> Option<[u8; 16]> {
    hex::decode(text).ok()?.try_into().ok()
}
