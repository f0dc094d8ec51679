//! Cleans up after a node whose lease has ended: aborts its unfinished uploads and completes its half-done renames
//! (protocol rules 13.1 and 13.5).

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_vfs::{GuardRef, VfsResult};

use super::home::ObjectRoot;
use super::listing::Pages;
use crate::store::{Draft, is_older, split};

/// The extra age that an abandoned upload must reach before it is removed. It allows for clock skew between this node
/// and the store.
const STALE_AFTER: Duration = Duration::from_secs(3_600);

impl ObjectRoot {
    /// Returns the keys in the account's folder for unfinished uploads, grouped by the epoch (node lease) that wrote
    /// them.
    pub async fn staged_keys(&self, guard: &GuardRef) -> VfsResult<BTreeMap<u64, Vec<String>>> {
        let (mut pages, mut found) = (Pages::new(self, self.staging(), true), BTreeMap::<_, Vec<_>>::new());
        while let Some(objects) = pages.next(guard).await? {
            for object in objects {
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
            if draft.source.is_some() && self.is_published(&draft, guard).await? {
                self.remove_source(&draft, guard).await?;
            }
        }
        self.remove_if_review(key, guard).await?;
        self.store.erase(key, guard).await
    }

    /// Removes abandoned uploads, which a running node could not abort during an outage of the store, and other
    /// leftover objects.
    ///
    /// `idle_ago` is the time since a moment at which the account had no session. Uploads older than that cannot be in
    /// use.
    pub async fn remove_leftovers(&self, idle_ago: Duration, guard: &GuardRef) -> VfsResult<()> {
        let mut pages = Pages::new(self, self.staging(), true);
        while let Some(objects) = pages.next(guard).await? {
            for stale in objects.iter().filter(|object| is_older(object.modified, idle_ago + STALE_AFTER)) {
                self.destroy(&stale.key, guard).await?;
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
