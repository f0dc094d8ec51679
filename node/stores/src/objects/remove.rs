//! Removes files from an object store and determines how much quota that frees (protocol rules 13.3 and 13.4).

use async_trait::async_trait;
use flotilla_vfs::{CapturedFile, CreditClaim, GuardRef, VfsError, VfsResult};

use super::home::ObjectRoot;
use crate::retries::pause;
use crate::store::{Draft, Object, split};

const ATTEMPTS: u32 = 5;

/// An object that was removed or replaced, with the quota that this frees.
pub struct RemovedObject {
    claim: Option<CreditClaim>,
    is_foreign: bool,
}

impl RemovedObject {
    pub fn of(object: &Object) -> Box<dyn CapturedFile> {
        let claim = CreditClaim { bytes: object.size, files: 1, inode: object.name(), handle: None };
        Box::new(RemovedObject { claim: (!object.is_shared).then_some(claim), is_foreign: object.is_foreign })
    }

    /// Returns a stand-in for a removed file of `size` bytes, to refund an upload that was charged but never stored.
    /// That happens when a client opens an existing file for writing and changes nothing.
    pub fn unstored(size: u64) -> Box<dyn CapturedFile> {
        RemovedObject::of(&Object { stamp: rand::random::<u128>().to_string(), size, ..Object::default() })
    }

    /// Returns a placeholder for a file that a request may or may not have removed. The placeholder frees no quota, and
    /// causes a recount of the account's usage.
    pub fn unknown() -> Box<dyn CapturedFile> {
        Box::new(RemovedObject { claim: None, is_foreign: false })
    }
}

#[async_trait]
impl CapturedFile for RemovedObject {
    fn is_foreign(&self) -> bool {
        self.is_foreign
    }

    fn is_stored(&self) -> bool {
        false
    }

    async fn measure_and_unlink(self: Box<Self>, _guard: &GuardRef) -> VfsResult<Option<CreditClaim>> {
        Ok(self.claim)
    }
}

impl ObjectRoot {
    /// Removes an object. Returns `None` if it was removed or replaced concurrently.
    pub async fn remove_file(&self, object: &Object, guard: &GuardRef) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        match self.store.delete(object, guard).await {
            Err(VfsError::Io(_)) => match self.remove_again(object, guard).await {
                Ok(()) => Ok(Some(RemovedObject::unknown())),
                Err(after) => Err(VfsError::Taken { caught: RemovedObject::unknown(), after: Box::new(after) }),
            },
            done => Ok(done?.then(|| RemovedObject::of(object))),
        }
    }

    /// Retries an unanswered DELETE while the same object is still there. A blind retry could remove a newer file.
    async fn remove_again(&self, object: &Object, guard: &GuardRef) -> VfsResult<()> {
        let mut attempts = 1;
        while self.store.head(&object.key, guard).await?.is_some_and(|now| now.is_same_version(object)) {
            attempts += 1;
            match self.store.delete(object, guard).await {
                Err(VfsError::Io(_)) if attempts < ATTEMPTS => pause(attempts).await,
                done => return done.map(drop),
            }
        }
        Ok(())
    }

    /// Removes the source of a rename whose published copy has `copied` bytes.
    ///
    /// A source to which another program has given new metadata counts as a new file, and stays. If the store refuses
    /// the removal, both files stay and count towards the quota.
    pub async fn remove_source(
        &self,
        draft: &Draft,
        copied: u64,
        guard: &GuardRef,
    ) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        let Some((key, name)) = &draft.source else { return Ok(None) };
        self.conditions(guard).await?;
        if split(key).0 != split(&draft.key).0 {
            self.keep_parent(key, guard).await;
        }

        for _ in 0..ATTEMPTS {
            let found = self.store.head(key, guard).await?;
            let Some(source) = found.filter(|found| found.name().inode == *name && found.size == copied) else {
                return Ok(None);
            };

            self.store.restore_tags(&source, draft, guard).await?;
            if let gone @ Some(_) = self.remove_file(&source, guard).await? {
                return Ok(gone);
            }
        }
        Err(VfsError::Invalid("the file is copied, and the store keeps its old name too"))
    }
}
