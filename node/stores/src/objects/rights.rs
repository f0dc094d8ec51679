//! Finds out whether a store will take an upload, so that a refusal comes at OPEN and not at CLOSE.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{GuardRef, VfsError, VfsResult};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::home::ObjectRoot;
use crate::store::{Conditions, split};

/// How long a folder counts as writable after a check.
///
/// If the keys lose their right within this time, or a policy depends on the file's name, an upload fails only at
/// CLOSE.
const CHECK_LIFETIME: Duration = Duration::from_secs(600);
const MAX_FOLDERS: usize = 4_096;
/// The bounds of the room that a store must have after it has refused an upload.
///
/// The node refuses uploads at OPEN until the store takes a test upload of that size. The test can miss a larger file,
/// a limit on the number of objects, and one full container among several. On Swift, an upload briefly needs two more
/// objects.
const MIN_TEST_BYTES: u64 = 1 << 20;
const MAX_TEST_BYTES: u64 = 16 << 20;
/// The size of the upload that shows whether a store takes any.
const TRIAL_BYTES: usize = 64 * 1024;

/// The time of the last passed check of each folder.
pub type WritableFolders = Mutex<HashMap<String, Instant>>;

impl ObjectRoot {
    /// Returns the conditions that the store checks. A root whose credentials may not probe them does without.
    pub async fn conditions(&self, guard: &GuardRef) -> VfsResult<Conditions> {
        if !self.is_probe_denied.load(Ordering::Relaxed) {
            match self.store.conditions(&self.internal, guard).await {
                Err(VfsError::Denied) => self.is_probe_denied.store(true, Ordering::Relaxed),
                probed => return probed,
            }
        }
        Ok(Conditions::default())
    }

    /// Fails unless the credentials may store a file at `key`, and the record of its upload.
    pub async fn check_rights(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        let scratch = self.scratch_key();
        let (file, record) = tokio::join!(self.check_writable(key, guard), self.check_writable(&scratch, guard));
        file.and(record)?;

        // A full store refuses only requests with data.
        let refused_size = self.refused_sizes.lock().get(&self.account).copied();
        if let Some(size) = refused_size {
            // Swift holds a file twice for a moment.
            let length = (2 * size).clamp(MIN_TEST_BYTES, MAX_TEST_BYTES) as usize;
            self.store.try_write(key, vec![0; length].into(), guard).await?;
            self.refused_sizes.lock().remove(&self.account);
        }

        self.conditions(guard).await.map(drop)
    }

    async fn check_writable(&self, key: &str, guard: &GuardRef) -> VfsResult<()> {
        let folder = split(key).0;
        if self.writable.lock().get(folder).is_some_and(|checked| checked.elapsed() < CHECK_LIFETIME) {
            return Ok(());
        }

        self.store.try_write(key, Bytes::new(), guard).await?;

        let mut writable = self.writable.lock();
        if writable.len() >= MAX_FOLDERS {
            writable.clear();
        }
        writable.insert(folder.to_owned(), Instant::now());
        Ok(())
    }

    /// Fails unless the credentials may read an upload that waits for a hook.
    pub async fn check_readable(&self, guard: &GuardRef) -> VfsResult<()> {
        let key = format!("{}probe-read", self.internal);
        if self.writable.lock().get(&key).is_some_and(|checked| checked.elapsed() < CHECK_LIFETIME) {
            return Ok(());
        }

        if self.store.try_read(&key, guard).await? {
            self.writable.lock().insert(key, Instant::now());
        }
        Ok(())
    }

    /// Makes the next uploads ask the store at OPEN, if `error` is its refusal of an open upload to `key`.
    pub fn note_refusal(&self, error: &VfsError, key: &str, size: u64) {
        if !matches!(error, VfsError::Denied | VfsError::NoSpace | VfsError::StorageRefused(_)) {
            return;
        }

        self.refused_sizes.lock().insert(self.account, size);

        let mut writable = self.writable.lock();
        writable.remove(split(key).0);
        writable.remove(split(&self.scratch_key()).0);
    }

    /// Fails if the store refuses a small upload, and gives the reason in an operator's words.
    pub async fn try_upload(&self, guard: &GuardRef) -> VfsResult<()> {
        match self.store.try_write(&self.scratch_key(), vec![0; TRIAL_BYTES].into(), guard).await {
            Err(VfsError::Denied) => Err(VfsError::StorageRefused("the store refuses writes with its keys".into())),
            Err(VfsError::NoSpace) => Err(VfsError::StorageRefused("it is full".into())),
            other => other.map(drop),
        }
    }

    /// Describes a right that uploads lack, whatever their folder is.
    pub async fn missing_right(&self, guard: &GuardRef) -> VfsResult<Option<String>> {
        let key = self.scratch_key();
        match self.store.check_key(&key, guard).await {
            // The first login or upload makes the folder.
            Err(VfsError::NotFound | VfsError::Denied) => {}
            checked => checked?,
        }

        let internal = &self.internal;
        let problem = match self.store.try_write(&key, Bytes::new(), guard).await {
            Err(VfsError::Denied) => format!(
                "the keys may only read below {internal}, where uploads keep their records, so all uploads are \
                 refused: on S3, allow s3:PutObject, s3:DeleteObject and s3:AbortMultipartUpload there, and on Azure \
                 writing and deleting"
            ),
            Err(error) => return Err(error),
            Ok(false) => "the keys may not abort uploads, so a node's death during an upload blocks this home: \
                 allow s3:AbortMultipartUpload"
                .into(),
            Ok(true) => match self.store.erase(&key, guard).await {
                Err(VfsError::Denied) => format!(
                    "the keys may not delete below {internal}, so uploads leave empty objects, and appends may be \
                     refused: allow s3:DeleteObject there"
                ),
                erased => return erased.map(|()| None),
            },
        };
        Ok(Some(problem))
    }

    fn scratch_key(&self) -> String {
        format!("{}probe-write", self.internal)
    }
}
