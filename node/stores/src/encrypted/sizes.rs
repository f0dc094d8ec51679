//! Converts the stored sizes in the inner storage's results to plaintext sizes.

use async_trait::async_trait;
use flotilla_vfs::*;

use super::format::content_size;

pub fn stat(stored: FileStat) -> FileStat {
    if stored.kind == FileKind::File { FileStat { size: content_size(stored.size), ..stored } } else { stored }
}

pub fn captured(stored: Box<dyn CapturedFile>) -> Box<dyn CapturedFile> {
    Box::new(PlaintextSizes(stored))
}

/// If the error carries a removed file ([`VfsError::Taken`]), makes that file report its plaintext size.
pub fn error(error: VfsError) -> VfsError {
    match error {
        VfsError::Taken { caught: stored, after } => VfsError::Taken { caught: captured(stored), after },
        other => other,
    }
}

pub fn replaced(stored: VfsResult<Option<Box<dyn CapturedFile>>>) -> VfsResult<Option<Box<dyn CapturedFile>>> {
    Ok(stored.map_err(error)?.map(captured))
}

pub struct PlaintextSizes<T>(pub T);

#[async_trait]
impl CapturedFile for PlaintextSizes<Box<dyn CapturedFile>> {
    fn is_foreign(&self) -> bool {
        self.0.is_foreign()
    }

    fn is_stored(&self) -> bool {
        self.0.is_stored()
    }

    fn needs_scan(&self) -> bool {
        self.0.needs_scan()
    }

    async fn measure_and_unlink(self: Box<Self>, guard: &GuardRef) -> VfsResult<Option<CreditClaim>> {
        let claim = self.0.measure_and_unlink(guard).await?;
        Ok(claim.map(|claim| CreditClaim { bytes: content_size(claim.bytes), ..claim }))
    }
}

#[async_trait]
impl Dir for PlaintextSizes<Box<dyn Dir>> {
    async fn next(&mut self, max: usize, guard: &GuardRef) -> VfsResult<Vec<DirEntry>> {
        let entries = self.0.next(max, guard).await?.into_iter();
        Ok(entries.map(|entry| DirEntry { stat: stat(entry.stat), ..entry }).collect())
    }
}
