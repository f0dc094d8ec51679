//! Checksums of files, for `check-file` and for commands such as `sha256sum`.

use std::ops::Range;
use std::sync::Arc;

use aws_lc_rs::digest;
use bytes::Bytes;
use flotilla_session::{FileError, Files, OpenFile, OpenFlags, RequestSource, SetStat};
use md5::Digest;

const CHUNK_BYTES: u64 = 256 << 10;

/// An incremental MD5 or SHA computation.
#[derive(Clone)]
pub enum Checksum {
    Md5(md5::Md5),
    Sha(digest::Context),
}

impl Checksum {
    pub fn named(name: &[u8]) -> Option<Self> {
        let algorithm = match name {
            b"md5" => return Some(Checksum::Md5(md5::Md5::new())),
            b"sha1" => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            b"sha224" => &digest::SHA224,
            b"sha256" => &digest::SHA256,
            b"sha384" => &digest::SHA384,
            b"sha512" => &digest::SHA512,
            _ => return None,
        };
        Some(Checksum::Sha(digest::Context::new(algorithm)))
    }

    pub fn update(&mut self, data: &[u8]) {
        match self {
            Checksum::Md5(sum) => sum.update(data),
            Checksum::Sha(sum) => sum.update(data),
        }
    }

    pub fn finish(self) -> Vec<u8> {
        match self {
            Checksum::Md5(sum) => sum.finalize().to_vec(),
            Checksum::Sha(sum) => sum.finish().as_ref().to_vec(),
        }
    }

    /// Computes the checksum of a range, stopping at the end of the file.
    pub async fn of(mut self, file: &dyn OpenFile, mut range: Range<u64>) -> Result<Vec<u8>, FileError> {
        while let Some(data) = next_chunk(file, &mut range).await? {
            self.update(&data);
        }
        Ok(self.finish())
    }
}

/// Opens a file to compute its checksum. A checksum reveals content, so this needs the download permission, but it does
/// not count as a download.
pub async fn open(files: &dyn Files, path: &[u8]) -> Result<Arc<dyn OpenFile>, FileError> {
    RequestSource::Command
        .scope(files.open(path, OpenFlags { read: true, ..OpenFlags::default() }, SetStat::default()))
        .await
}

/// Reads the next chunk of a range and advances the range. It yields first, so that a long file does not starve other
/// tasks.
pub async fn next_chunk(file: &dyn OpenFile, range: &mut Range<u64>) -> Result<Option<Bytes>, FileError> {
    if range.is_empty() {
        return Ok(None);
    }
    tokio::task::yield_now().await;
    let data = file.read(range.start, (range.end - range.start).min(CHUNK_BYTES) as usize).await?;
    range.start += data.len() as u64;
    Ok(Some(data).filter(|data| !data.is_empty()))
}
