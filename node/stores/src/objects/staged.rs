//! An upload to a store, from OPEN until it is published or discarded.

mod review;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::*;
use flotilla_vfs::{ReviewOutcome, Verdict};
use parking_lot::{Mutex, MutexGuard};

use super::home::ObjectRoot;
use super::publish::{Publisher, ReplacePolicy};
use super::reader::Reader;
use super::writer::Writer;
use crate::store::{Draft, Object, UPLOAD_ENDED, name_of, split};
pub use review::REVIEW_SUFFIX;

pub struct Upload {
    home: ObjectRoot,
    stamp: String,
    replace_policy: ReplacePolicy,
    /// Whether the name was free at OPEN, as far as is known.
    pub is_name_free: bool,
    /// The file as the uploading session sees it.
    visible: Mutex<Object>,
    writer: tokio::sync::Mutex<Writer>,
    base: Option<Reader>,
    /// Whether the upload has failed, or was published or discarded.
    is_over: AtomicBool,
    is_published: AtomicBool,
    /// Whether the upload may have been stored under a hidden key, for a hook to inspect.
    is_reviewed: AtomicBool,
}

impl Upload {
    /// Creates an upload to `key` that starts with the content of `base`, if given. If `base` has a different key, the
    /// upload is the copy step of a rename.
    pub fn new(
        home: &ObjectRoot,
        key: String,
        epoch: u64,
        replace_policy: ReplacePolicy,
        base: Option<Object>,
    ) -> Self {
        let stamp = format!("{epoch}.{:032x}", rand::random::<u128>());
        let Object { size, attributes, .. } = base.clone().unwrap_or_default();
        let draft = Draft {
            key: key.clone(),
            stamp: stamp.clone(),
            source: base.as_ref().filter(|base| base.key != key).map(|base| (base.key.clone(), base.name().inode)),
            record: home.staging() + &stamp,
            is_encrypted: home.options.is_encrypted,
            attributes: attributes.clone(),
            ..Draft::default()
        };
        let modified = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as i64;
        Upload {
            home: home.clone(),
            visible: Mutex::new(Object { key, size, modified, stamp: stamp.clone(), attributes, ..Object::default() }),
            stamp,
            replace_policy,
            is_name_free: base.is_none(),
            writer: Writer::new(home.clone(), draft, base.clone()).into(),
            base: base.map(|base| Reader::new(home, base)),
            is_over: AtomicBool::new(false),
            is_published: AtomicBool::new(false),
            is_reviewed: AtomicBool::new(false),
        }
    }

    fn visible(&self) -> MutexGuard<'_, Object> {
        self.visible.lock()
    }

    fn guard(&self, inner: &GuardRef) -> GuardRef {
        UploadGuard::around(inner, self.home.options.retry_time)
    }

    async fn writer(&self) -> VfsResult<tokio::sync::MutexGuard<'_, Writer>> {
        let writer = self.writer.lock().await;
        if self.is_over.load(Ordering::Acquire) { Err(UPLOAD_ENDED) } else { Ok(writer) }
    }

    /// Changes the attributes that the uploading session sees. They are stored with the file only if nothing has been
    /// sent yet, because a store accepts attributes only at the start of an upload.
    fn change(&self, writer: &mut Writer, change: impl FnOnce(&mut Object)) {
        let mut visible = self.visible();
        change(&mut visible);
        if !writer.is_begun {
            writer.draft.attributes.clone_from(&visible.attributes);
        }
    }

    /// Prepares for the first change to an existing file's content. Fails if that file is read-only, and otherwise
    /// drops its time and metadata, which describe the old content.
    fn touch(&self, writer: &mut Writer) -> VfsResult<()> {
        match writer.unchanged() {
            Some(base) if base.attributes.no_write => return Err(VfsError::Denied),
            Some(_) => self.change(writer, |visible| {
                visible.attributes.time = None;
                visible.attributes.foreign.clear();
            }),
            None => {}
        }
        Ok(())
    }

    async fn erase_record(&self, writer: &mut Writer, guard: &GuardRef) -> VfsResult<()> {
        if std::mem::take(&mut writer.is_begun) {
            self.home.erase_record(&writer.draft.record, guard).await
        } else {
            Ok(())
        }
    }
}

#[async_trait]
impl File for Upload {
    fn inode(&self) -> InodeName {
        name_of(&self.stamp)
    }

    fn read_now(&self, _offset: u64, _len: usize, _out: &mut Vec<u8>) -> Option<VfsResult<usize>> {
        None
    }

    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        let mut writer = self.writer().await?;
        if let Some(base) = writer.unchanged().and(self.base.as_ref()) {
            return base.read(offset, len, guard).await;
        }
        let content =
            writer.content(guard).await?.ok_or(VfsError::Unsupported("reading a large upload before its CLOSE"))?;
        let rest = content.get(offset as usize..).unwrap_or_default();
        Ok(Bytes::copy_from_slice(&rest[..len.min(rest.len())]))
    }

    async fn write(&self, offset: u64, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        let mut writer = self.writer().await?;
        self.touch(&mut writer)?;
        let guard = &self.guard(guard);
        if let Err(error) = writer.write(offset, &data, guard).await {
            self.is_over.store(true, Ordering::Release);
            self.home.note_refusal(&error, &writer.draft.key, writer.size);
            return Err(error);
        }
        self.visible().size = writer.size;
        Ok(())
    }

    async fn stat(&self, _guard: &GuardRef) -> VfsResult<FileStat> {
        Ok(self.home.stat_of(&self.visible()))
    }

    async fn set_stat(&self, wanted: SetStat, _guard: &GuardRef) -> VfsResult<()> {
        let (mut writer, capabilities) = (self.writer().await?, self.home.store.capabilities());
        if let Some(size) = wanted.size.filter(|size| *size != writer.size) {
            self.touch(&mut writer)?;
            writer.resize(size)?;
            self.visible().size = size;
        }
        if let Some((_, time)) = wanted.times.filter(|_| capabilities.keeps_times) {
            self.change(&mut writer, |visible| visible.attributes.time = Some(time));
        }
        if let Some(mode) = wanted.mode.filter(|_| capabilities.keeps_no_write) {
            self.change(&mut writer, |visible| visible.attributes.no_write = mode & 0o200 == 0);
        }
        Ok(())
    }

    async fn sync(&self, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }
}

#[async_trait]
impl StagedUpload for Upload {
    fn target(&self) -> (InodeName, Vec<u8>) {
        let key = &self.visible().key;
        (name_of(split(key).0), self.home.path(key).into())
    }

    fn name(&self) -> &str {
        &self.stamp
    }

    async fn stat_target(&self, guard: &GuardRef) -> VfsResult<Option<FileStat>> {
        let key = self.visible().key.clone();
        Ok(self.home.store.head(&key, &self.guard(guard)).await?.map(|found| self.home.stat_of(&found)))
    }

    async fn retarget(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        let (mut writer, key) = (self.writer().await?, self.home.authorized_file_key(path, guard).await?);
        if writer.is_begun || writer.base.is_some() {
            return Err(VfsError::Unsupported("renaming this file before its CLOSE"));
        }
        if self.home.find(&key, guard).await?.is_some_and(|found| found.is_folder) {
            return Err(VfsError::IsDirectory);
        }
        self.home.check_rights(&key, guard).await?;
        if writer.draft.stamp == self.stamp {
            writer.draft.key.clone_from(&key);
        }
        self.visible().key = key;
        Ok(())
    }

    async fn publish(&self, _durability: Durability, guard: &GuardRef) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        let mut writer = self.writer().await?;
        self.is_over.store(true, Ordering::Release);
        if writer.draft.stamp != self.stamp {
            // No review was needed, because nothing was written.
            writer.draft = self.final_draft();
        }
        let reviewed_base = self.base.as_ref().filter(|_| self.is_reviewed.load(Ordering::Acquire));
        let replace_policy = reviewed_base.map_or(self.replace_policy, |base| ReplacePolicy::File(base.inode()));
        let guard = &self.guard(guard);
        let mut publishing = Publisher {
            writer: &mut writer,
            replace_policy,
            is_name_free: self.is_name_free,
            guard,
            unanswered: 0,
            kept_stamp: None,
        };
        let replaced = publishing.run().await;
        // The session would otherwise take its own upload for another's change.
        if let Some(stamp) = publishing.kept_stamp.take() {
            self.visible().stamp = stamp;
        }

        let is_sure = publishing.unanswered == 0;
        let has_failed_check = replaced.as_ref().is_err_and(VfsError::follows_change);
        self.is_published.store(replaced.is_ok() || has_failed_check || !is_sure, Ordering::Release);

        writer.stop().await;
        // The fence handles a failed cleanup, and a rename that may be half done.
        let free = &NoGuard::shared();
        let is_spent = is_sure || !writer.is_begun || self.home.store.abort(&writer.draft, free).await.is_ok();
        if self.is_published() && is_spent && (writer.draft.source.is_none() || has_failed_check) {
            let _ = self.erase_record(&mut writer, free).await;
        }
        self.remove_review().await;
        replaced
    }

    async fn plan_review(&self, guard: &GuardRef) -> VfsResult<()> {
        self.home.check_readable(guard).await?;
        self.divert(&mut self.writer.lock().await.draft);
        Ok(())
    }

    async fn begin_review(&self, guard: &GuardRef) -> VfsResult<Vec<u8>> {
        self.is_reviewed.store(true, Ordering::Release);
        self.store_for_review(&mut *self.writer().await?, &self.guard(guard)).await
    }

    async fn end_review(&self, _verdict: Verdict, guard: &GuardRef) -> VfsResult<ReviewOutcome> {
        Ok(ReviewOutcome {
            is_taken: self.home.store.head(&self.review_key(), &self.guard(guard)).await?.is_none(),
            ..ReviewOutcome::default()
        })
    }

    fn is_published(&self) -> bool {
        self.is_published.load(Ordering::Acquire)
    }

    async fn remove_source(&self, guard: &GuardRef) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        let mut writer = self.writer.lock().await;
        let removed = self.home.remove_source(&writer.draft, writer.size, guard).await;
        let _ = self.erase_record(&mut writer, guard).await;
        removed
    }

    async fn unstored_attributes(&self) -> Option<SetStat> {
        let (writer, visible) = (self.writer.lock().await, self.visible());
        let (times, mode) = (visible.attributes.time.map(|time| (time, time)), Some(self.home.stat_of(&visible).mode));
        let stored = &writer.draft.attributes;
        let differs = stored.time != visible.attributes.time || stored.no_write != visible.attributes.no_write;
        differs.then_some(SetStat { times, mode, ..SetStat::default() })
    }

    async fn discard(&self) -> VfsResult<()> {
        let (mut writer, guard) = (self.writer.lock().await, &NoGuard::shared());
        self.is_over.store(true, Ordering::Release);
        writer.stop().await;
        self.remove_review().await;
        if writer.is_begun && !self.is_published() {
            self.home.store.abort(&writer.draft, guard).await?;
            self.erase_record(&mut writer, guard).await?;
        }
        Ok(())
    }
}
