//! Decodes one packet, without its length field, into a request. Like OpenSSH, it ignores trailing bytes.

use flotilla_session::OpenFlags;

use super::read::{Cursor, in_request};
use super::{
    ChecksumRequest, ExtendedRequest, MalformedPacket, Request,
    attributes::take_attributes,
    numbers::{kind, open},
};

pub fn parse(packet: &[u8]) -> Result<Request<'_>, MalformedPacket> {
    let mut cursor = Cursor::new(packet);
    let kind = in_request(None, cursor.u8().map_err(|_| "empty packet"))?;
    let id = in_request(None, cursor.u32().map_err(|_| "packet ends before its request id"))?;
    if kind == kind::INIT {
        return Ok(Request::Init { version: id });
    }
    in_request(Some(id), body(kind, id, &mut cursor))
}

fn body<'a>(kind: u8, id: u32, from: &mut Cursor<'a>) -> Result<Request<'a>, &'static str> {
    Ok(match kind {
        kind::OPEN => Request::Open {
            id,
            path: from.string()?,
            flags: open_flags(from.u32()?),
            attributes: take_attributes(from)?,
        },
        kind::CLOSE => Request::Close { id, handle: from.string()? },
        kind::READ => Request::Read { id, handle: from.string()?, offset: from.u64()?, length: from.u32()? },
        kind::WRITE => Request::Write { id, handle: from.string()?, offset: from.u64()?, data: from.string()? },
        kind::LSTAT => Request::LinkStat { id, path: from.string()? },
        kind::FSTAT => Request::HandleStat { id, handle: from.string()? },
        kind::SETSTAT => Request::SetStat { id, path: from.string()?, attributes: take_attributes(from)? },
        kind::FSETSTAT => Request::HandleSetStat { id, handle: from.string()?, attributes: take_attributes(from)? },
        kind::OPENDIR => Request::OpenDir { id, path: from.string()? },
        kind::READDIR => Request::ReadDir { id, handle: from.string()? },
        kind::REMOVE => Request::Remove { id, path: from.string()? },
        kind::MKDIR => Request::MakeDir { id, path: from.string()?, attributes: take_attributes(from)? },
        kind::RMDIR => Request::RemoveDir { id, path: from.string()? },
        kind::REALPATH => Request::RealPath { id, path: from.string()? },
        kind::STAT => Request::Stat { id, path: from.string()? },
        kind::RENAME => Request::Rename { id, from: from.string()?, to: from.string()? },
        kind::READLINK => Request::ReadLink { id, path: from.string()? },
        kind::SYMLINK => Request::Symlink { id, target: from.string()?, link: from.string()? },
        kind::EXTENDED => Request::Extended { id, request: extended(from)? },
        kind => Request::Unknown { id, kind },
    })
}

fn extended<'a>(from: &mut Cursor<'a>) -> Result<ExtendedRequest<'a>, &'static str> {
    Ok(match from.string()? {
        b"posix-rename@openssh.com" => ExtendedRequest::PosixRename { from: from.string()?, to: from.string()? },
        b"statvfs@openssh.com" => ExtendedRequest::Space { path: from.string()? },
        b"fstatvfs@openssh.com" => ExtendedRequest::HandleSpace { handle: from.string()? },
        b"fsync@openssh.com" => ExtendedRequest::Sync { handle: from.string()? },
        b"limits@openssh.com" => ExtendedRequest::Limits,
        b"hardlink@openssh.com" => ExtendedRequest::HardLink { from: from.string()?, to: from.string()? },
        b"lsetstat@openssh.com" => {
            ExtendedRequest::LinkSetStat { path: from.string()?, attributes: take_attributes(from)? }
        }
        b"expand-path@openssh.com" => ExtendedRequest::ExpandPath { path: from.string()? },
        b"home-directory" => ExtendedRequest::Home { user: from.string()? },
        b"users-groups-by-id@openssh.com" => ExtendedRequest::Names { users: from.string()?, groups: from.string()? },
        b"space-available" => ExtendedRequest::SpaceAvailable { path: from.string()? },
        b"copy-data" => ExtendedRequest::Copy {
            from: from.string()?,
            offset: from.u64()?,
            length: from.u64()?,
            to: from.string()?,
            at: from.u64()?,
        },
        b"check-file" => ExtendedRequest::CheckHandle {
            handle: from.string()?,
            check: ChecksumRequest { names_extension: true, ..check(from)? },
        },
        b"check-file-handle" => ExtendedRequest::CheckHandle { handle: from.string()?, check: check(from)? },
        b"check-file-name" => ExtendedRequest::CheckName { path: from.string()?, check: check(from)? },
        name => ExtendedRequest::Unknown { name },
    })
}

fn check(from: &mut Cursor<'_>) -> Result<ChecksumRequest, &'static str> {
    let mut names = from.string()?.split(|byte| *byte == b',');
    let algorithm = names.find(|name| crate::checksum::Checksum::named(name).is_some()).map(<[u8]>::to_vec);
    Ok(ChecksumRequest {
        algorithm,
        offset: from.u64()?,
        length: from.u64()?,
        block: from.u32()?,
        names_extension: false,
    })
}

/// Decodes the flags of OPEN. Like OpenSSH, it ignores flags that version 3 does not define.
fn open_flags(bits: u32) -> OpenFlags {
    OpenFlags {
        read: bits & open::READ != 0,
        write: bits & open::WRITE != 0,
        append: bits & open::APPEND != 0,
        create: bits & open::CREATE != 0,
        truncate: bits & open::TRUNCATE != 0,
        exclusive: bits & open::EXCLUSIVE != 0,
        continues: None,
        whole: None,
        follows_reconnect: false,
    }
}
