//! Counts and logs the bytes, duration and outcome of a transfer.
//!
//! A handle's events follow what happened to the bytes, not the flags of its OPEN. It reports a download if it has sent
//! bytes, and an upload if it has created or changed the file. So it can report both, or nothing.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_cluster::ActiveTransfer;
use flotilla_model::event::Detail;
use flotilla_model::{ByteRanges, FileEvent, FileStatus, FileVerb, NotedUpload, SentBytes};
use flotilla_vfs::{File, FileStat, NoGuard};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::sent::UnreportedDownload;
use crate::connection::gate::EndReason;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::wall_time;
use crate::session::RequestSource;
use crate::session::mount::{Mount, ReadOnly};

/// The statistics of one file handle.
pub(crate) struct Transfer {
    path: VPath,
    /// The client's path of the file that `path` led to through symlinks, or nothing.
    link_target: Vec<u8>,
    /// The resolved folder of the file, if the user's permissions differ by folder.
    folder: Option<VPath>,
    /// Whether the handle edits an existing file. Such a file is not removed if the `upload` hook refuses it, because
    /// the client cannot send the old content again.
    is_edit: AtomicBool,
    /// Whether a failure leaves the upload's bytes in a stored file.
    leaves_partial_file: AtomicBool,
    via: RequestSource,
    started: Instant,
    /// The stored file as it was opened, with the bytes that were sent of it.
    sent: Option<Mutex<SentBytes>>,
    /// That file's attributes, until its first byte is sent.
    unread: Mutex<Option<FileStat>>,
    /// The size up to which that file holds only what the session knows, before the handle's own bytes. It is missing
    /// if the file had changed since the session's download, because an edit does not make that change known.
    known_size: Option<u64>,
    /// Whether the handle only reads an empty file. That is a download, although no byte is sent.
    fetches_empty_file: bool,
    is_read_only: bool,
    /// Whether the handle has created the file, or has tried to change its content.
    has_changed: AtomicBool,
    read: AtomicU64,
    written: AtomicU64,
    /// The error of the first failed READ. It is saved for the transfer's report, because the client's CLOSE still
    /// succeeds.
    read_error: OnceLock<String>,
    /// The front end's reason for abandoning the handle.
    interruption: OnceLock<String>,
    skips_hook: AtomicBool,
    /// The file in the upload's place, if a hook has rewritten it, or a store has for attributes that came late.
    pub rewritten_as: OnceLock<FileStat>,
    pub checksum: OnceLock<[u8; 32]>,
    /// The detail about the part that the upload continues.
    resumed_at: Mutex<Option<Detail>>,
}

impl Transfer {
    pub fn new(path: VPath, folder: Option<VPath>) -> Self {
        Transfer {
            path,
            link_target: Vec::new(),
            folder,
            is_edit: AtomicBool::new(false),
            leaves_partial_file: AtomicBool::new(false),
            via: RequestSource::current(),
            started: Instant::now(),
            sent: None,
            unread: Mutex::default(),
            known_size: None,
            fetches_empty_file: false,
            is_read_only: false,
            has_changed: AtomicBool::new(false),
            read: AtomicU64::new(0),
            written: AtomicU64::new(0),
            read_error: OnceLock::new(),
            interruption: OnceLock::new(),
            skips_hook: AtomicBool::new(false),
            rewritten_as: OnceLock::new(),
            checksum: OnceLock::new(),
            resumed_at: Mutex::default(),
        }
    }

    pub fn editing(self, is_edit: bool) -> Self {
        Transfer { is_edit: is_edit.into(), ..self }
    }

    pub fn resuming(self, part: Option<&NotedUpload>) -> Self {
        let detail = part.map(|part| Detail::ResumedAt {
            offset: part.length,
            part_age_seconds: wall_time().0.saturating_sub(part.modified.0) / 1_000,
        });
        Transfer { resumed_at: detail.into(), ..self }
    }

    /// Records that the client has sent the file from its start after all.
    pub fn forget_resume(&self) {
        *self.resumed_at.lock() = None;
    }

    /// Records that the upload's bytes went into a file that was stored before.
    pub fn note_edit(&self) {
        self.is_edit.store(true, Ordering::Relaxed);
    }

    pub fn note_partial_file(&self) {
        self.leaves_partial_file.store(true, Ordering::Relaxed);
    }

    pub fn leading_to(self, link_target: Vec<u8>) -> Self {
        Transfer { link_target, ..self }
    }

    pub fn link_target(&self) -> Vec<u8> {
        self.link_target.clone()
    }

    pub fn is_edit(&self) -> bool {
        self.is_edit.load(Ordering::Relaxed)
    }

    fn of_file(self, stat: &FileStat) -> Self {
        let file = (stat.inode.inode, stat.inode.birth_ns);
        let sent = SentBytes { file, size: stat.size, modified: stat.mtime, ranges: ByteRanges::default() };
        Transfer { sent: Some(sent.into()), unread: Some(stat.clone()).into(), ..self }
    }

    /// Like [`Self::of_file`], for a handle that may write. Only an append's growth tells others' bytes from its own.
    pub fn changing(self, mount: &Mount, stat: &FileStat, appends: bool) -> Self {
        let size = if appends { stat.size } else { u64::MAX };
        let known_size = (!mount.has_changed_since_download(&self.path, stat)).then_some(size);
        Transfer { known_size, ..self.of_file(stat) }
    }

    /// Returns a new transfer for the draft that takes the place of this unused handle.
    pub fn for_draft(&self) -> Self {
        Transfer { known_size: self.known_size, ..Transfer::new(self.path.clone(), self.folder.clone()) }
    }

    /// Like [`Self::of_file`], for a handle that cannot write.
    pub fn fetching(self, stat: &FileStat) -> Self {
        Transfer { fetches_empty_file: stat.size == 0, is_read_only: true, ..self.of_file(stat) }
    }

    /// Records that the OPEN has created the file.
    pub fn creating(self) -> Self {
        self.note_change();
        self
    }

    pub fn note_change(&self) {
        self.has_changed.store(true, Ordering::Relaxed);
    }

    pub fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Relaxed)
    }

    pub fn has_read(&self) -> bool {
        self.read.load(Ordering::Relaxed) > 0 || self.read_error.get().is_some()
    }

    pub fn note_read(&self, mount: &Mount, offset: u64, bytes: usize) {
        if let Some(sent) = &self.sent {
            sent.lock().ranges.add(offset..offset + bytes as u64);
        }
        self.read.fetch_add(bytes as u64, Ordering::Relaxed);
        if self.via != RequestSource::Command {
            mount.session.note_downloaded(bytes as u64);
            if let Some(opened) = self.unread.lock().take() {
                mount.note_downloaded_version(&self.path, &opened);
            }
        }
    }

    /// Charges bytes to the transfer quota before they are sent, and counts them.
    pub async fn charge_read(&self, mount: &Mount, offset: u64, bytes: usize) -> Result<(), FileError> {
        if self.via != RequestSource::Command {
            let charged = mount.session.charge_transfer(crate::Direction::Download, bytes).await;
            charged.map_err(|failure| self.read_failed(failure))?;
        }
        self.note_read(mount, offset, bytes);
        Ok(())
    }

    pub fn read_failed(&self, failure: FileError) -> FileError {
        self.read_error.get_or_init(|| failure.to_string());
        failure
    }

    pub fn note_interruption(&self, reason: &str) {
        self.interruption.get_or_init(|| reason.to_owned());
    }

    /// Returns the reason why the handle ends without a CLOSE, if no write has failed. `remark` is added if no
    /// cause is known.
    pub fn interruption(&self, mount: &Mount, remark: &str) -> FileError {
        match (mount.session.connection().gate().check(), self.interruption.get()) {
            (Ok(()) | Err(EndReason::Other(_)), Some(reason)) => FileError::Invalid(reason.clone()),
            (Ok(()) | Err(EndReason::Other(_)), None) => FileError::SessionOver(format!("ended without CLOSE{remark}")),
            (Err(forced), _) => FileError::SessionOver(forced.to_string()),
        }
    }

    /// Suppresses the hook call at the end of the transfer. Used if the hook was already called before the upload got
    /// its final name.
    pub fn skip_hook(&self) {
        self.skips_hook.store(true, Ordering::Relaxed);
    }

    pub fn note_written(&self, mount: &Mount, bytes: usize) {
        self.written.fetch_add(bytes as u64, Ordering::Relaxed);
        mount.session.note_uploaded(bytes as u64);
    }

    pub fn path(&self) -> &VPath {
        &self.path
    }

    pub fn folder(&self) -> Option<&VPath> {
        self.folder.as_ref()
    }

    /// Returns the current progress, for the list of active transfers.
    pub fn active(&self, mount: &Mount, for_writing: bool) -> ActiveTransfer {
        let started = SystemTime::now().checked_sub(self.started.elapsed()).unwrap_or(UNIX_EPOCH);
        let moved = if for_writing { &self.written } else { &self.read };
        ActiveTransfer {
            session: mount.session.id(),
            upload: for_writing,
            started_at: started.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64),
            size: moved.load(Ordering::Relaxed),
            path: mount.client_path(&self.path).to_log_string(),
        }
    }

    /// Reports the end of the handle, and returns the result for the client. `written` is the file and its path if an
    /// upload must be reported.
    pub async fn end(
        &self,
        mount: &Mount,
        written: Option<(&ReadOnly<impl File + ?Sized>, &VPath)>,
        status: FileStatus,
        outcome: Result<(), FileError>,
    ) -> Result<(), FileError> {
        if self.via == RequestSource::Command {
            return outcome;
        }
        // The failure of an upload is not that of the handle's reads, unless the session has ended.
        let failure = outcome.as_ref().err();
        let read_failure = failure.filter(|failure| written.is_none() || matches!(failure, FileError::SessionOver(_)));
        let is_download = self.has_read() || written.is_none() && (self.fetches_empty_file || failure.is_some());
        let mut reported = if is_download { self.report_download(mount, read_failure).await } else { Ok(()) };
        if let Some((file, path)) = written {
            reported = self.report_upload(mount, file, path, status, failure).await.and(reported);
        }

        if written.is_some() || !self.is_read_only {
            mount.end_rewrite(&self.path, failure.is_some() || reported.is_err()).await;
        }
        outcome.and(reported)
    }

    pub(super) async fn report_download(&self, mount: &Mount, failure: Option<&FileError>) -> Result<(), FileError> {
        let error = self.read_error.get().cloned().or_else(|| failure.map(ToString::to_string));
        let status = if error.is_some() { FileStatus::Failed } else { FileStatus::Ok };
        let event = FileEvent { status, ..self.event(mount, FileVerb::Download, &self.path, &self.read) };
        let mut details = Vec::from_iter(error.iter().map(Detail::reason));
        details.extend(self.sent_details(mount, &event));
        let reported = mount.session.report(event.clone(), details).await;
        self.log(mount, &event, error.or_else(|| reported.as_ref().err().map(ToString::to_string)));
        reported
    }

    fn sent_bytes(&self) -> Option<SentBytes> {
        self.sent.as_ref().map(|sent| sent.lock().clone())
    }

    /// Returns the details that say how much of its file a download was sent.
    fn sent_details(&self, mount: &Mount, download: &FileEvent) -> Vec<Detail> {
        let state = mount.session.state();
        let Some(sent) = self.sent_bytes() else { return Vec::new() };

        let has_reached_end = sent.ranges.end() >= sent.size;
        let mut details = vec![Detail::ReachedEnd(has_reached_end)];
        if download.status == FileStatus::Ok && has_reached_end && !sent.ranges.cover(sent.size) {
            details.push(Detail::Skipped);
        }

        let whole = FileEvent { status: FileStatus::Ok, size: sent.size, ..download.clone() };
        if !sent.ranges.is_empty() && !state.automations_of(&whole, &[Detail::ReachedEnd(true)]).is_empty() {
            details.push(Detail::Sent(Box::new(sent)));
        }
        details
    }

    /// Returns what [`Self::of_unreported`] needs of a download that was read from its start.
    pub(super) fn unreported(&self, mount: &Mount) -> UnreportedDownload {
        UnreportedDownload {
            mount: mount.clone(),
            path: self.path.clone(),
            link_target: self.link_target(),
            sent: self.sent_bytes(),
            read: self.read.load(Ordering::Relaxed),
            elapsed: self.started.elapsed(),
        }
    }

    pub(super) fn of_unreported(download: UnreportedDownload) -> Transfer {
        let transfer = Transfer::new(download.path, None);
        Transfer {
            link_target: download.link_target,
            started: Instant::now().checked_sub(download.elapsed).unwrap_or(transfer.started),
            read: download.read.into(),
            sent: download.sent.map(Mutex::new),
            ..transfer
        }
    }

    /// Records the stored file as known to its writer, unless it may hold another job's bytes that nobody has fetched.
    fn note_known_version(&self, mount: &Mount, path: &VPath, stored: &FileStat) {
        let written = self.written.load(Ordering::Relaxed);
        let is_new = !self.is_edit() && self.sent.is_none();

        if is_new || stored.size <= written {
            mount.note_written_version(stored);
        } else if Some(stored.size - written) <= self.known_size {
            mount.note_edited(path, stored);
        }
    }

    async fn report_upload(
        &self,
        mount: &Mount,
        file: &ReadOnly<impl File + ?Sized>,
        path: &VPath,
        status: FileStatus,
        failure: Option<&FileError>,
    ) -> Result<(), FileError> {
        let logged = FileEvent { status, ..self.event(mount, FileVerb::Upload, path, &self.written) };
        let mut event = logged.clone();
        let leaves_partial_file = self.leaves_partial_file.load(Ordering::Relaxed);
        let remark = if leaves_partial_file { "a partial file stands: " } else { "" };
        let mut details = Vec::from_iter(failure.map(|failure| Detail::reason(format!("{remark}{failure}"))));

        if failure.is_some() && leaves_partial_file && self.has_changed() {
            details.push(Detail::Partial);
        }
        if failure.is_none()
            && let Some(found) = self.stored_stat(file).await
        {
            event.size = found.size;
            mount.note_uploaded(path);
            self.note_known_version(mount, path, &found);

            let is_new = !self.is_edit() && self.sent_bytes().is_none_or(|opened| opened.size == 0);
            let version = mount.version_of(&found, is_new);
            let is_partial = version.is_some() && !is_new && logged.size < found.size;
            details.extend(version);
            details.extend(is_partial.then_some(Detail::Partial));
            details.extend(self.checksum.get().copied().map(Detail::Sha256));
        }
        details.extend(self.resumed_at.lock().take());

        let reported = if self.skips_hook.load(Ordering::Relaxed) {
            mount.session.record(event, details).await
        } else {
            mount.session.report(event, details).await
        };
        self.log(mount, &logged, failure.or(reported.as_ref().err()).map(ToString::to_string));
        // This hook has run after the file appeared. A refused edit stays, because the old bytes cannot be restored.
        if matches!(reported, Err(FileError::RefusedByHook)) && !self.is_edit() {
            // Errors are ignored, because the hook may have moved the file away.
            let _ = mount.remove_refused_upload(path, file.inode()).await;
        }
        reported
    }

    /// Returns the metadata of what the upload has stored.
    async fn stored_stat(&self, file: &ReadOnly<impl File + ?Sized>) -> Option<FileStat> {
        if let Some(published) = self.rewritten_as.get() {
            return Some(published.clone());
        }
        file.fstat(&NoGuard::shared()).await.ok()
    }

    fn event(&self, mount: &Mount, verb: FileVerb, path: &VPath, moved: &AtomicU64) -> FileEvent {
        let (size, elapsed_ms) = (moved.load(Ordering::Relaxed), self.started.elapsed().as_millis() as u64);
        FileEvent { size, elapsed_ms, target: self.link_target(), ..mount.event(verb, self.via, Some(path)) }
    }

    /// Logs the transfer and counts it in the metrics. The `sender` field gives its direction.
    fn log(&self, mount: &Mount, event: &FileEvent, error: Option<String>) {
        let connection = mount.session.connection();
        tracing::info!(
            sender = mount.session.sender(event.verb),
            local_addr = %connection.local(),
            remote_addr = %connection.remote(),
            elapsed_ms = event.elapsed_ms,
            size_bytes = event.size,
            username = %mount.session.username(),
            file_path = mount.file_path(&self.path),
            virtual_path = mount.client_path(&self.path).to_log_string(),
            connection_id = %mount.session.id(),
            protocol = event.protocol().name,
            tls = connection.tls(true),
            error,
            "transfer"
        );
        let sender = if event.verb == FileVerb::Upload { "Upload" } else { "Download" };
        let result = if error.is_some() { "failed" } else { "ok" };
        metrics::counter!("flotilla_transfers_total", "sender" => sender, "result" => result).increment(1);
    }
}
