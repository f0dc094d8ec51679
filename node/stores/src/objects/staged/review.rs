//! Stores an upload under a hidden key, so that a hook can inspect it before clients see it. An accepted upload is then
//! copied to its destination (protocol rule 12.4).

use bytes::Bytes;
use flotilla_vfs::{GuardRef, NoGuard, VfsError, VfsResult};

use super::Upload;
use crate::objects::home::{ObjectRoot, child_prefix};
use crate::objects::publish::{Publisher, ReplacePolicy};
use crate::objects::writer::Writer;
use crate::store::Draft;

/// The suffix of the hidden key at which a hook inspects an upload. It ends with [`Draft::STAGED`], so that cleanup
/// does not parse the object as an upload's JSON record.
pub const REVIEW_SUFFIX: &str = ".review.data";

impl Upload {
    pub(super) fn review_key(&self) -> String {
        [&self.home.staging(), &self.stamp, REVIEW_SUFFIX].concat()
    }

    /// Redirects the upload to the hidden key at which a hook inspects it. The hidden object gets its own id (`stamp`),
    /// because Swift segments are named after that id.
    pub(super) fn divert(&self, draft: &mut Draft) {
        draft.stamp.push('r');
        (draft.key, draft.record) = (self.review_key(), self.home.staging() + &draft.stamp);
    }

    /// Returns a new [`Draft`] that targets the upload's real destination instead of the hidden key.
    pub(super) fn final_draft(&self) -> Draft {
        let (shown, stamp, is_encrypted) = (self.visible().clone(), self.stamp.clone(), self.home.options.is_encrypted);
        Draft {
            key: shown.key,
            record: self.home.staging() + &stamp,
            stamp,
            attributes: shown.attributes,
            is_encrypted,
            ..Draft::default()
        }
    }

    /// Stores the upload under its hidden key, and returns that key relative to the storage. Replaces `writer` with one
    /// that copies the hidden object to the real destination.
    pub(super) async fn store_for_review(&self, writer: &mut Writer, guard: &GuardRef) -> VfsResult<Vec<u8>> {
        Publisher {
            writer,
            replace_policy: ReplacePolicy::Nothing,
            is_name_free: true,
            guard,
            unanswered: 0,
            kept_stamp: None,
        }
        .run()
        .await?;
        self.erase_record(writer, guard).await?;
        let key = self.review_key();
        *writer = Writer::new(self.home.clone(), self.final_draft(), Some(self.home.file(&key, guard).await?));
        Ok(key[child_prefix(&self.home.options.prefix).len()..].into())
    }

    /// Removes the hidden object that was stored for a hook, if any. If that fails, a quota scan or the cleanup after
    /// this node's lease ends removes it.
    pub(super) async fn remove_review(&self) {
        if self.is_reviewed.load(std::sync::atomic::Ordering::Acquire) {
            let _ = self.home.remove_if_review(&self.review_key(), &NoGuard::shared()).await;
        }
    }
}

impl ObjectRoot {
    /// Removes the object at `key`, with any Swift segments, if it is a hidden upload that was stored for a hook to
    /// inspect. Credentials that may not delete it empty it.
    pub async fn remove_if_review(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        if !key.ends_with(REVIEW_SUFFIX) {
            return Ok(());
        }

        let Some(object) = self.store.head(key, guard).await? else { return Ok(()) };
        match self.remove_file(&object, guard).await {
            Err(VfsError::Denied) => self.store.save(key, Bytes::new(), guard).await,
            removed => removed.map(drop),
        }
    }
}
