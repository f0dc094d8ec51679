//! Decodes ATTRS structures into requested changes, and encodes them from a file's metadata.

use flotilla_session::{FileKind, FileStat, SetStat};

use super::numbers::{attribute, mode};
use super::read::Cursor;

/// The flags of the fields that follow the size in a reply.
const AFTER_SIZE: u32 = attribute::OWNER | attribute::MODE | attribute::TIMES;

/// Decodes a standalone ATTRS structure.
pub fn read_attributes(bytes: &[u8]) -> Result<SetStat, &'static str> {
    take_attributes(&mut Cursor::new(bytes))
}

/// Decodes an ATTRS structure. It skips extended pairs, and ignores unknown flags, which have no fields in version 3.
pub(super) fn take_attributes(from: &mut Cursor<'_>) -> Result<SetStat, &'static str> {
    let flags = from.u32()?;
    let mut wanted = SetStat::default();
    if flags & attribute::SIZE != 0 {
        wanted.size = Some(from.u64()?);
    }
    if flags & attribute::OWNER != 0 {
        wanted.owner = Some((from.u32()?, from.u32()?));
    }
    if flags & attribute::MODE != 0 {
        // Clients send the file type along; it cannot be changed.
        wanted.mode = Some(from.u32()? & !mode::TYPE);
    }
    if flags & attribute::TIMES != 0 {
        wanted.times = Some((i64::from(from.u32()?), i64::from(from.u32()?)));
    }
    if flags & attribute::EXTENDED != 0 {
        skip_pairs(from)?;
    }
    Ok(wanted)
}

fn skip_pairs(from: &mut Cursor<'_>) -> Result<(), &'static str> {
    // The packet's end bounds a false count, because each iteration consumes at least eight bytes.
    for _ in 0..from.u32()? {
        from.string()?;
        from.string()?;
    }
    Ok(())
}

pub(super) fn put_attributes(out: &mut Vec<u8>, stat: &FileStat) {
    out.extend_from_slice(&(attribute::SIZE | AFTER_SIZE).to_be_bytes());
    out.extend_from_slice(&stat.size.to_be_bytes());
    put_fields_after_size(out, stat);
}

pub(super) fn put_attributes_without_size(out: &mut Vec<u8>, stat: &FileStat) {
    out.extend_from_slice(&AFTER_SIZE.to_be_bytes());
    put_fields_after_size(out, stat);
}

fn put_fields_after_size(out: &mut Vec<u8>, stat: &FileStat) {
    for field in [stat.uid, stat.gid, wire_mode(stat), wire_seconds(stat.atime.0), wire_seconds(stat.mtime.0)] {
        out.extend_from_slice(&field.to_be_bytes());
    }
}

/// Appends an ATTRS structure with no fields.
pub(super) fn put_no_attributes(out: &mut Vec<u8>) {
    out.extend_from_slice(&0u32.to_be_bytes());
}

/// Returns `st_mode`. If the backend sets no type bits, they are derived from the file's kind.
pub(super) fn wire_mode(stat: &FileStat) -> u32 {
    if stat.mode & mode::TYPE != 0 {
        return stat.mode & 0o177_777;
    }
    let kind = match stat.kind {
        FileKind::File => mode::FILE,
        FileKind::Directory => mode::DIRECTORY,
        FileKind::Symlink => mode::SYMLINK,
        FileKind::Other => 0,
    };
    kind | (stat.mode & 0o7777)
}

/// Clamps a time to the 32 bits of version 3, which cover 1970 to 2106.
fn wire_seconds(seconds: i64) -> u32 {
    u32::try_from(seconds.max(0)).unwrap_or(u32::MAX)
}
