//! Cleans up after a node whose lease has ended: aborts its unfinished uploads and completes its half-done renames
//! (protocol rules 13.1 and 13.5).

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{GuardRef, VfsError, VfsResult};

use super::home::ObjectRoot;
use super::listing::Pages;
use super::staged::REVIEW_SUFFIX;
use crate::store::{Draft, Object, is_older, split};

/// The extra age that an abandoned upload must reach before it is removed. It allows for clock skew between this node
/// and the store.
const STALE_AFTER: Duration = Duration::from_secs(3_600);

impl ObjectRoot {
    /// Returns the keys in the account's folder for unfinished uploads, grouped by the epoch (node lease) that wrote
    /// them.
    pub async fn staged_keys(&self, guard: &GuardRef) -> VfsResult<BTreeMap<u64, Vec<String>>> {
        let (mut pages, mut found) = (Pages::new(self, self.staging(), true), BTreeMap::<_, Vec<_>>::new());
        while let Some(objects) = pages.next(guard).await? {
            for object in objects.into_iter().filter(|object| !is_emptied_record(object)) {
                if let Some(Ok(epoch)) = split(&object.key).1.split('.').next().map(str::parse) {
                    found.entry(epoch).or_default().push(object.key);
                }
            }
        }
        Ok(found)
    }

    pub async fn fence(&self, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        for key in self.staged_keys(guard).await?.remove(&epoch).unwrap_or_default() {
            self.destroy(&key, guard).await?;
        }
        Ok(())
    }

    async fn destroy(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        if let Some(draft) = self.load_draft(key, guard).await? {
            self.store.abort(&draft, guard).await?;
            if draft.source.is_some() {
                self.finish_rename(&draft, guard).await?;
            }
        }
        self.remove_if_review(key, guard).await?;
        if can_be_committed(key) { self.store.erase(key, guard).await } else { self.erase_record(key, guard).await }
    }

    async fn finish_rename(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<()> {
        let found = self.store.head(&draft.key, guard).await?;
        let Some(copy) = found.filter(|found| found.stamp == draft.stamp) else { return Ok(()) };

        match self.remove_source(draft, copy.size, guard).await {
            // Both names stay, and the scan after the fence counts them.
            Err(VfsError::Denied) => Ok(()),
            removed => removed.map(drop),
        }
    }

    /// Ends the record of an upload. Credentials that may not delete it empty it.
    pub async fn erase_record(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        match self.store.erase(key, guard).await {
            Err(VfsError::Denied) => self.store.save(key, Bytes::new(), guard).await,
            erased => erased,
        }
    }

    /// Removes abandoned uploads, which a running node could not abort during an outage of the store, and other
    /// leftover objects.
    ///
    /// `idle_ago` is the time since a moment at which the account had no session. Uploads older than that cannot be in
    /// use.
    pub async fn remove_leftovers(&self, idle_ago: Duration, guard: &GuardRef) -> VfsResult<()> {
        let mut pages = Pages::new(self, self.staging(), true);
        while let Some(objects) = pages.next(guard).await? {
            for object in objects {
                if is_older(object.modified, idle_ago + STALE_AFTER) && !is_emptied_record(&object) {
                    self.destroy(&object.key, guard).await?;
                }
            }
        }
        self.store.sweep(&self.prefix, guard).await
    }

    /// Loads the JSON record of an unfinished upload. Ignores a record that names keys outside this root folder,
    /// because another program may have written it.
    async fn load_draft(&self, key: &str, guard: &GuardRef) -> VfsResult<Option<Draft>> {
        let text = if key.ends_with(Draft::STAGED) { None } else { self.store.load(key, guard).await? };
        let Some(Ok(draft)) = text.map(|text| serde_json::from_slice::<Draft>(&text)) else { return Ok(None) };
        let is_within = |key: &str| key.starts_with(&self.prefix) && key.split(['/', '\\']).all(|name| name != "..");
        let counts =
            draft.stamp == split(key).1 && is_within(&draft.key) && draft.source.iter().all(|(key, _)| is_within(key));
        Ok(counts.then(|| Draft { record: key.to_owned(), ..draft }))
    }

    pub async fn is_published(&self, draft: &Draft, guard: &GuardRef) -> VfsResult<bool> {
        Ok(self.store.head(&draft.key, guard).await?.is_some_and(|found| found.stamp == draft.stamp))
    }
}

fn is_emptied_record(object: &Object) -> bool {
    object.size == 0 && !can_be_committed(&object.key)
}

/// Returns whether a frozen node could still publish the object at this key, even if it is empty.
fn can_be_committed(key: &str) -> bool {
    key.ends_with(Draft::STAGED) && !key.ends_with(REVIEW_SUFFIX)
}
