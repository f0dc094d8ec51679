//! Stores an upload under a hidden key for a hook's review. Publishing copies it from there (protocol rule 12.4).

use flotilla_vfs::{GuardRef, NoGuard, VfsResult};

use super::Upload;
use crate::objects::home::{ObjectRoot, child_prefix};
use crate::objects::publish::{Publisher, ReplacePolicy};
use crate::objects::writer::Writer;
use crate::store::Draft;

/// The suffix of a hidden key. It ends with [`Draft::STAGED`], so a fence does not read the object as a record.
const REVIEW_SUFFIX: &str = ".review.data";

impl Upload {
    pub(super) fn review_key(&self) -> String {
        [&self.home.staging(), &self.stamp, REVIEW_SUFFIX].concat()
    }

    /// Points the draft at the hidden key. It gets a stamp of its own, because Swift names segments by it.
    pub(super) fn divert(&self, draft: &mut Draft) {
        draft.stamp.push('r');
        (draft.key, draft.record) = (self.review_key(), self.home.staging() + &draft.stamp);
    }

    /// Returns a new draft for the upload's own name.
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

    /// Stores the hidden object, and turns the writer into a copy of it. Returns its path below the storage.
    pub(super) async fn store_for_review(&self, writer: &mut Writer, guard: &GuardRef) -> VfsResult<Vec<u8>> {
        Publisher { writer, replace_policy: ReplacePolicy::Nothing, guard, unanswered: 0 }.run().await?;
        self.erase_record(writer, guard).await?;
        let key = self.review_key();
        *writer = Writer::new(self.home.clone(), self.final_draft(), Some(self.home.file(&key, guard).await?));
        Ok(key[child_prefix(&self.home.options.prefix).len()..].into())
    }

    /// Removes the hidden object, if any. If that fails, the fence or a scan removes it later.
    pub(super) async fn remove_review(&self) {
        if self.is_reviewed.load(std::sync::atomic::Ordering::Acquire) {
            let _ = self.home.remove_if_review(&self.review_key(), &NoGuard::shared()).await;
        }
    }
}

impl ObjectRoot {
    /// Removes the object and its segments if `key` is a review's hidden key.
    pub async fn remove_if_review(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        if key.ends_with(REVIEW_SUFFIX)
            && let Some(object) = self.store.head(key, guard).await?
        {
            self.remove_file(&object, guard).await?;
        }
        Ok(())
    }
}
