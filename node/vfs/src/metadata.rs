//! The attributes of files, and the sizes of file systems.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    File,
    Directory,
    Symlink,
    Other,
}

/// A file's metadata. Times are seconds and nanoseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileStat {
    pub kind: FileKind,
    pub size: u64,
    /// Permission bits with the file type bits, as `st_mode`.
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    pub atime: (i64, u32),
    pub mtime: (i64, u32),
    /// The time of the last change of any kind. Clients cannot set it.
    pub ctime: (i64, u32),
    pub links: u64,
    pub inode: InodeName,
}

/// A file's permanent identity. It includes the birth time, because inode numbers are reused at once. It omits the
/// device number, which is local to a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InodeName {
    pub inode: u64,
    pub birth_ns: i64,
}

/// The attributes to set. `None` leaves one unchanged. The backend masks the setuid, setgid and sticky bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SetStat {
    pub size: Option<u64>,
    pub mode: Option<u32>,
    pub owner: Option<(u32, u32)>,
    /// The access and modification times, in seconds.
    pub times: Option<(i64, i64)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirEntry {
    pub name: Vec<u8>,
    /// `lstat` of the entry.
    pub stat: FileStat,
}

/// The size and free space of a root's file system, in bytes and inodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    pub block_size: u64,
    pub total_bytes: u64,
    pub free_bytes: u64,
    pub available_bytes: u64,
    pub total_files: u64,
    pub free_files: u64,
    pub name_max: u64,
}

/// The owner of files and folders created under a root folder. A field that is `None` means the process's own uid or
/// gid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    pub uid: Option<u32>,
    pub gid: Option<u32>,
}

/// The result of a scan. It counts regular files and symlinks, each inode once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub bytes: u64,
    pub files: u64,
}

/// The result of a scan of an account that is in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsageInUse {
    /// The account's total usage. A file that the scan saw several times counts once, with its largest size.
    pub all: Usage,
    /// The portion of `all` that is in the staging folders, which hold unfinished uploads and removed files.
    pub staged: Usage,
}
