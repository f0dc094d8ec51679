//! The SFTP extensions that need more than one file operation: server-side copies, checksums, `~` expansion, and the
//! lookup of user and group names.

use bytes::Bytes;
use flotilla_session::{FileError, Files, OpenFile};

use crate::checksum::{self, Checksum, next_chunk};
use crate::codec::{ChecksumRequest, reply};

/// The maximum total size of one request's checksums, in bytes.
pub(super) const MAX_SUMS: usize = 32 << 10;
const MIN_BLOCK: u32 = 256;

/// Copies a byte range of `from` to offset `at` of `to`, with ordinary reads and writes. If the copy fails midway, a
/// later CLOSE does not store the destination as a completed upload.
pub(super) async fn copy(
    id: u32,
    from: &dyn OpenFile,
    (offset, length): (u64, u64),
    to: &dyn OpenFile,
    at: u64,
) -> Result<Bytes, FileError> {
    let source = from.stat().await?;
    if source.inode == to.stat().await?.inode {
        return Err(FileError::Invalid("a file cannot be copied onto itself".into()));
    }
    let end = if length == 0 { source.size } else { offset.saturating_add(length) };
    let (mut range, mut at) = (offset..end.min(source.size), at);
    loop {
        match next_chunk(from, &mut range).await {
            Ok(Some(data)) => {
                let next_offset = at.saturating_add(data.len() as u64);
                to.write(std::mem::replace(&mut at, next_offset), data).await?;
            }
            Ok(None) if range.start < end => return Ok(reply::end_of_file(id)),
            Ok(None) => return Ok(reply::ok(id)),
            Err(failure) => {
                to.note_interruption(&format!("the source of the copy cannot be read: {failure}"));
                to.abandon().await;
                return Err(failure);
            }
        }
    }
}

pub(super) async fn check(id: u32, file: &dyn OpenFile, request: ChecksumRequest) -> Result<Bytes, FileError> {
    let algorithm = request.algorithm.unwrap_or_default();
    let sum = Checksum::named(&algorithm).ok_or(FileError::Unsupported("none of these checksums"))?;
    let size = file.stat().await?.size;
    let end = if request.length == 0 { size } else { size.min(request.offset.saturating_add(request.length)) };
    if request.block == 0 {
        return Ok(reply::checksums(
            id,
            request.names_extension,
            &algorithm,
            &sum.of(file, request.offset..end).await?,
        ));
    }
    let blocks = end.saturating_sub(request.offset).div_ceil(request.block.into());
    if request.block < MIN_BLOCK || blocks > (MAX_SUMS / sum.clone().finish().len()) as u64 {
        return Err(FileError::Invalid(format!(
            "blocks need {MIN_BLOCK} bytes, and their checksums must fit into {MAX_SUMS}"
        )));
    }
    let mut sums = Vec::new();
    for start in (request.offset..end).step_by(request.block as usize) {
        sums.extend(sum.clone().of(file, start..end.min(start + u64::from(request.block))).await?);
    }
    Ok(reply::checksums(id, request.names_extension, &algorithm, &sums))
}

pub(super) async fn check_name(
    id: u32,
    files: &dyn Files,
    path: &[u8],
    request: ChecksumRequest,
) -> Result<Bytes, FileError> {
    let file = checksum::open(files, path).await?;
    let checked = check(id, &*file, request).await;
    file.close().await.and(checked)
}

/// Resolves a path, expanding `~` and the user's own `~NAME` to the root. Other users' homes are not found.
pub(super) async fn expand(files: &dyn Files, path: &[u8]) -> Result<Vec<u8>, FileError> {
    let Some(rest) = path.strip_prefix(b"~") else { return files.real_path(path).await };
    let (user, below) = rest.split_at(rest.iter().position(|byte| *byte == b'/').unwrap_or(rest.len()));
    if !user.is_empty() && user != files.owner().as_bytes() {
        return Err(FileError::NotFound);
    }
    files.real_path(&[b"/", below].concat()).await
}

/// Maps the uid and gid of the home's owner to the user's name. Other ids get no name, so that the node's system
/// accounts stay hidden.
pub(super) async fn names(id: u32, files: &dyn Files, users: &[u8], groups: &[u8]) -> Bytes {
    let (uid, gid) = files.stat(b"/").await.ok().map(|home| (home.uid, home.gid)).unzip();
    let named = |ids: &[u8], mut own: Option<u32>| {
        let name = |id: &[u8]| own.take_if(|own| own.to_be_bytes() == id).map_or("", |_| files.owner());
        ids.chunks(4).map(name).collect()
    };
    reply::owners(id, [named(users, uid), named(groups, gid)])
}
