//! The traits through which front ends access files: [`Files`], [`OpenFile`] and [`OpenDir`].
//!
//! Paths are the bytes that the client sent, and the session normalizes them to a `VPath`. Relative paths begin in the
//! user's start folder.

pub mod path;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_cluster::ActiveTransfer;
use flotilla_model::{FileStatus, SecretDigest};
pub use flotilla_vfs::{DirEntry, FileKind, FileStat, SetStat, Space};

/// The error of a file operation. Each front end maps it to its own status codes.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("no such file or directory")]
    NotFound,
    #[error("already exists")]
    Exists,
    /// The user lacks a permission, given by its wire name.
    #[error("permission denied: {0} is not allowed here")]
    NotAllowed(&'static str),
    #[error("permission denied")]
    Denied,
    #[error("permission denied: the server's hook has not allowed it")]
    RefusedByHook,
    /// The quota is exceeded. The text gives the numbers, and whether the quota is taken, in use, or held by an
    /// unreachable node (protocol rule 5.4).
    #[error("{0}")]
    QuotaExceeded(String),
    #[error("file is larger than the limit of {}", flotilla_model::size::display(*.limit))]
    FileTooLarge { limit: u64 },
    #[error("{0}")]
    Invalid(String),
    #[error("not supported: {0}")]
    Unsupported(&'static str),
    #[error("is not a symbolic link")]
    NotSymlink,
    #[error("too many open handles")]
    TooManyHandles,
    /// An earlier WRITE of this handle failed, so nothing was published.
    #[error("upload failed before and was not stored: {0}")]
    UploadFailed(String),
    #[error("the interrupted upload was resumed or removed meanwhile: ask for the file's size again")]
    UploadTaken,
    #[error("the upload cannot be resumed at this point: upload the whole file")]
    CannotResume,
    /// The upload mode refuses a resume or a retry. The text names the mode that allows it.
    #[error("{0}")]
    NotResumable(&'static str),
    #[error("the file has changed since this session downloaded it: download it again first")]
    ChangedSinceDownload,
    /// The session is over. The front end must close the channel without a reply.
    #[error("session ended: {0}")]
    SessionOver(String),
    /// No quorum answered in time.
    #[error("cluster unavailable: {0}")]
    Unavailable(String),
    #[error("{0}")]
    Storage(#[from] flotilla_vfs::VfsError),
}

impl FileError {
    pub(crate) fn is_storage_fault(&self) -> bool {
        matches!(self, FileError::Storage(error) if error.is_storage_fault())
    }

    /// Returns the status that the history and the hook report for this error.
    pub(crate) fn status(&self) -> FileStatus {
        match self {
            FileError::QuotaExceeded(_) => FileStatus::QuotaExceeded,
            _ => FileStatus::Failed,
        }
    }
}

/// How to open a file. The flags are those of SFTP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenFlags {
    pub read: bool,
    pub write: bool,
    pub append: bool,
    pub create: bool,
    pub truncate: bool,
    pub exclusive: bool,
    /// Where the client's data is meant to begin, if its writes carry no offsets.
    pub continues: Option<Continuation>,
    pub whole: Option<WholeUpload>,
    /// Whether the client has [`crate::Habit::RetriesWrongly`], and this is not its first connection.
    pub follows_reconnect: bool,
}

/// An upload by HTTP. It is staged in every upload mode, has a checksum, and continues only its own part (protocol
/// rule 24.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WholeUpload {
    /// Stands for the content that the client means.
    pub tag: SecretDigest,
    /// Whether it may replace no file.
    pub is_exclusive: bool,
}

/// What a client assumes about the bytes that its stream of data continues (protocol rule 16.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuation {
    /// The data continues an interrupted upload or a stored file of this length.
    Upload(u64),
    /// The data goes to the end of the file. The value is the file's size, if the client has asked for it.
    End(Option<u64>),
}

/// The kind of request that asks for a file's attributes. It decides which size the client gets while the user has an
/// unfinished upload over the file (protocol rule 11.8).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatView {
    /// The stored file, for a request whose reply has no size.
    NoSize,
    /// The stored file. A free name shows no part.
    Stored,
    /// The stored file. A part at a free name shows only to a request for that name.
    Listing,
    /// Like `Listing`, and a folder's listing shows the parts at free names too.
    PartsListing,
    /// The kept length or 0, for a client that resumes from the sizes in listings.
    ResumeListing,
    /// The kept length. An interrupted upload that has kept nothing gives no size.
    SftpStat,
    /// The kept length. Any other unfinished upload gives no size.
    FtpSize,
}

/// A file's attributes, as a [`StatView`] shows them.
#[derive(Clone, Debug)]
pub struct ShownStat {
    pub stat: FileStat,
    /// The upload because of which the reply must have no size. A client would take the size for its progress.
    pub size_withheld: Option<Replacement>,
}

impl From<FileStat> for ShownStat {
    fn from(stat: FileStat) -> Self {
        ShownStat { stat, size_withheld: None }
    }
}

/// The state of an upload over a stored file that cannot be resumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replacement {
    Running,
    /// The upload has failed or was interrupted, and nothing of it is kept.
    Ended,
}

/// The result of `statvfs`, capped by the quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpaceLeft {
    pub space: Space,
    pub read_only: bool,
}

/// The file operations of a session. Each call checks the user's permissions. It returns [`FileError::SessionOver`] if
/// the session was ended by force or the node has lost its lease.
#[async_trait]
pub trait Files: Send + Sync + 'static {
    async fn open(&self, path: &[u8], flags: OpenFlags, attributes: SetStat) -> Result<Arc<dyn OpenFile>, FileError>;
    async fn open_dir(&self, path: &[u8]) -> Result<Box<dyn OpenDir>, FileError>;
    async fn stat(&self, path: &[u8]) -> Result<FileStat, FileError>;
    /// Like [`Self::stat`], for a size that the client gets. The client may resume an upload from it.
    async fn stat_as(&self, path: &[u8], _view: StatView) -> Result<ShownStat, FileError> {
        self.stat(path).await.map(ShownStat::from)
    }
    async fn lstat(&self, path: &[u8]) -> Result<FileStat, FileError>;
    async fn set_stat(&self, path: &[u8], wanted: SetStat) -> Result<(), FileError>;
    async fn remove(&self, path: &[u8]) -> Result<(), FileError>;
    async fn make_dir(&self, path: &[u8], attributes: SetStat) -> Result<(), FileError>;
    async fn remove_dir(&self, path: &[u8]) -> Result<(), FileError>;
    /// Returns the absolute, canonical form of a client path. The path need not exist.
    async fn real_path(&self, path: &[u8]) -> Result<Vec<u8>, FileError>;
    /// Renames a file or folder. Fails if the target exists (SFTP draft-02, section 6.5).
    async fn rename(&self, from: &[u8], to: &[u8]) -> Result<(), FileError>;
    async fn posix_rename(&self, from: &[u8], to: &[u8]) -> Result<(), FileError>;
    async fn read_link(&self, path: &[u8]) -> Result<Vec<u8>, FileError>;
    async fn symlink(&self, target: &[u8], link: &[u8]) -> Result<(), FileError>;
    async fn space(&self, path: &[u8]) -> Result<SpaceLeft, FileError>;
    async fn hard_link(&self, _from: &[u8], _to: &[u8]) -> Result<(), FileError> {
        Err(FileError::Unsupported("hard links"))
    }
    /// Like [`Self::set_stat`], but does not follow a final symlink.
    async fn set_link_stat(&self, _path: &[u8], _wanted: SetStat) -> Result<(), FileError> {
        Err(FileError::Unsupported("attributes of symlinks"))
    }
    /// Returns whether the storage reads ahead by itself, so that the front end need not.
    fn reads_ahead(&self) -> bool {
        false
    }
    /// Returns the folder in which relative paths begin, without a leading `/`.
    fn start_path(&self) -> &[u8] {
        b""
    }
    /// Returns the name of the user who owns these files.
    fn owner(&self) -> &str {
        ""
    }
}

/// An open file. Reads and writes may run concurrently. The front end must keep the order that its protocol needs.
#[async_trait]
pub trait OpenFile: Send + Sync + 'static {
    /// Appends data from the page cache to `out` without blocking. Returns `None` if the caller must use
    /// [`Self::read`], which makes the same access checks. The bytes count as downloaded only after
    /// [`Self::note_read`].
    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<Result<usize, FileError>>;
    /// Counts bytes from [`Self::read_now`] that are sent to the client. Bytes that are discarded and read again do not
    /// count.
    fn note_read(&self, _offset: u64, _bytes: usize) {}
    /// Reads up to `len` bytes. The result is empty at the end of the file.
    async fn read(&self, offset: u64, len: usize) -> Result<Bytes, FileError>;
    /// Charges any growth, and then writes `data`. After a failure, [`Self::close`] fails too.
    async fn write(&self, offset: u64, data: Bytes) -> Result<(), FileError>;
    /// Returns whether the next write must run alone and in the client's order.
    fn needs_ordered_writes(&self) -> bool {
        false
    }
    async fn stat(&self) -> Result<FileStat, FileError>;
    async fn set_stat(&self, wanted: SetStat) -> Result<(), FileError>;
    /// Syncs the file. An upload is published first, if its storage lets it go on in place.
    async fn sync(&self) -> Result<(), FileError>;
    /// Closes the file, and publishes it if it is an upload. `Ok` means that the file is stored (promise P5).
    ///
    /// Call it exactly once, after all writes have returned.
    async fn close(&self) -> Result<(), FileError>;
    /// Closes a stored file that was read from its start, and leaves the event of its download to the caller. Returns
    /// `None` and does nothing for any other handle.
    async fn close_unreported(&self) -> Option<Box<dyn SentFile>> {
        None
    }
    /// Returns the SHA-256 of an upload's content so far, if that is known.
    fn checksum(&self) -> Option<[u8; 32]> {
        None
    }
    /// Like [`Self::abandon`], for content that is wrong. Nothing is kept for a resume.
    async fn reject(&self, reason: &str) {
        self.note_interruption(reason);
        self.abandon().await;
    }
    /// Returns whether the file was removed while it was open. If so, dropping this handle frees the file's disk space,
    /// which can block. Call it after [`Self::close`].
    fn frees_room(&self) -> bool {
        false
    }
    /// Returns the progress of the transfer for operators, or `None` if there is none to report.
    fn active(&self) -> Option<ActiveTransfer> {
        None
    }
    /// Gives the reason for the [`Self::abandon`] that follows. The history shows it, unless a write has failed or the
    /// session was ended by force.
    fn note_interruption(&self, _reason: &str) {}
    /// Ends a handle whose connection ended without a CLOSE. An unpublished upload is either kept for resuming, or
    /// discarded and its quota released.
    async fn abandon(&self);
}

/// A download that is a part of a larger response, and counts only if all of that was sent.
#[async_trait]
pub trait SentFile: Send + Sync {
    /// Reports the download to the history and the hooks.
    async fn report(self: Box<Self>, failure: Option<&str>);
}

/// An open directory. The front end adds `.` and `..` if it needs them.
#[async_trait]
pub trait OpenDir: Send + Sync {
    /// Returns up to `max` entries, and none at the end of the directory.
    async fn next(&mut self, max: usize) -> Result<Vec<DirEntry>, FileError>;
}
