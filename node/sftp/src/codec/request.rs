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
    /// OpenSSH and every client that follows it send the target first; the draft says the link first.
    Symlink {
        id: u32,
        target: &'a [u8],
        link: &'a [u8],
    },
    Extended {
        id: u32,
        request: Extended<'a>,
    },
    /// A packet type that is no request of version 3.
    Unknown {
        id: u32,
        kind: u8,
    },
}

#[derive(Debug, PartialEq, Eq)]
pub enum Extended<'a> {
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
    /// Each a row of 32-bit ids.
    Names {
        users: &'a [u8],
        groups: &'a [u8],
    },
    SpaceAvailable {
        path: &'a [u8],
    },
    /// A length of 0 means up to the end.
    Copy {
        from: &'a [u8],
        offset: u64,
        length: u64,
        to: &'a [u8],
        at: u64,
    },
    CheckHandle {
        handle: &'a [u8],
        check: Check,
    },
    CheckName {
        path: &'a [u8],
        check: Check,
    },
    Unknown {
        name: &'a [u8],
    },
}

/// What `check-file` asks for. A length of 0 means up to the end, and a block of 0 means one checksum of it all.
#[derive(Debug, PartialEq, Eq)]
pub struct Check {
    /// The first of the client's that is known here.
    pub algorithm: Option<Vec<u8>>,
    pub offset: u64,
    pub length: u64,
    pub block: u32,
    /// paramiko asks for `check-file` and expects that name before the algorithm. The two requests of
    /// draft-ietf-secsh-filexfer-extensions-00, section 3, are answered without it.
    pub names_extension: bool,
}

/// A packet that cannot be decoded. With an id it is answered BAD_MESSAGE; either way the channel is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed packet: {reason}")]
pub struct Malformed {
    pub id: Option<u32>,
    pub reason: &'static str,
}
