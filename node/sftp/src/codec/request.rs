//! A parsed request, borrowing from its packet.

use flotilla_session::{OpenFlags, SetStat};

#[derive(Debug, PartialEq, Eq)]
pub enum Request<'a> {
    Init {
        version: u32,
    },
    Open {
        id: u32,
        path: &'a [u8],
        flags: OpenFlags,
        attributes: SetStat,
    },
    Close {
        id: u32,
        handle: &'a [u8],
    },
    Read {
        id: u32,
        handle: &'a [u8],
        offset: u64,
        length: u32,
    },
    Write {
        id: u32,
        handle: &'a [u8],
        offset: u64,
        data: &'a [u8],
    },
    LinkStat {
        id: u32,
        path: &'a [u8],
    },
    HandleStat {
        id: u32,
        handle: &'a [u8],
    },
    SetStat {
        id: u32,
        path: &'a [u8],
        attributes: SetStat,
    },
    HandleSetStat {
        id: u32,
        handle: &'a [u8],
        attributes: SetStat,
    },
    OpenDir {
        id: u32,
        path: &'a [u8],
    },
    ReadDir {
        id: u32,
        handle: &'a [u8],
    },
    Remove {
        id: u32,
        path: &'a [u8],
    },
    MakeDir {
        id: u32,
        path: &'a [u8],
        attributes: SetStat,
    },
    RemoveDir {
        id: u32,
        path: &'a [u8],
    },
    RealPath {
        id: u32,
        path: &'a [u8],
    },
    Stat {
        id: u32,
        path: &'a [u8],
    },
    Rename {
        id: u32,
        from: &'a [u8],
        to: &'a [u8],
    },
    ReadLink {
        id: u32,
        path: &'a [u8],
    },
    /// SYMLINK, parsed in OpenSSH's order with the target first. The SFTP specification puts the link first.
    Symlink {
        id: u32,
        target: &'a [u8],
        link: &'a [u8],
    },
    Extended {
        id: u32,
        request: ExtendedRequest<'a>,
    },
    /// A packet type that version 3 does not define as a request.
    Unknown {
        id: u32,
        kind: u8,
    },
}

/// The body of an EXTENDED request.
#[derive(Debug, PartialEq, Eq)]
pub enum ExtendedRequest<'a> {
    PosixRename {
        from: &'a [u8],
        to: &'a [u8],
    },
    Space {
        path: &'a [u8],
    },
    HandleSpace {
        handle: &'a [u8],
    },
    Sync {
        handle: &'a [u8],
    },
    Limits,
    HardLink {
        from: &'a [u8],
        to: &'a [u8],
    },
    LinkSetStat {
        path: &'a [u8],
        attributes: SetStat,
    },
    ExpandPath {
        path: &'a [u8],
    },
    Home {
        user: &'a [u8],
    },
    /// `users-groups-by-id@openssh.com`. Each field is a sequence of 32-bit ids.
    Names {
        users: &'a [u8],
        groups: &'a [u8],
    },
    SpaceAvailable {
        path: &'a [u8],
    },
    /// `copy-data`. A length of 0 copies to the end of the file.
    Copy {
        from: &'a [u8],
        offset: u64,
        length: u64,
        to: &'a [u8],
        at: u64,
    },
    CheckHandle {
        handle: &'a [u8],
        check: ChecksumRequest,
    },
    CheckName {
        path: &'a [u8],
        check: ChecksumRequest,
    },
    Unknown {
        name: &'a [u8],
    },
}

/// The parameters of `check-file`. A length of 0 reads to the end, and a block size of 0 gives a single checksum.
#[derive(Debug, PartialEq, Eq)]
pub struct ChecksumRequest {
    /// The first of the client's algorithms that we support.
    pub algorithm: Option<Vec<u8>>,
    pub offset: u64,
    pub length: u64,
    pub block: u32,
    /// Whether the reply has the string `check-file` before the algorithm, as paramiko expects. Replies to
    /// `check-file-handle` and `check-file-name` omit it (draft-ietf-secsh-filexfer-extensions-00, section 3).
    pub names_extension: bool,
}

/// A packet that cannot be decoded. It closes the channel. If it has an id, it can get a BAD_MESSAGE reply first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed packet: {reason}")]
pub struct MalformedPacket {
    pub id: Option<u32>,
    pub reason: &'static str,
}
