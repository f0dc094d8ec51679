//! The handle that an OPEN for writing has made: on the stored file, or on an upload.

use std::sync::Arc;

use super::UploadHandle;
use crate::files::{FileError, OpenFile};
use crate::session::file::InPlaceFile;
use crate::session::mount::Mount;

#[derive(Clone)]
pub(crate) enum Opened {
    InPlace(Arc<InPlaceFile>),
    Upload(Arc<UploadHandle>),
}

impl Opened {
    pub fn file(&self) -> Arc<dyn OpenFile> {
        match self.clone() {
            Opened::InPlace(file) => file,
            Opened::Upload(file) => file,
        }
    }

    /// Drops the bytes of the part that the handle has opened.
    pub async fn start_anew(&self, mount: &Mount) -> Result<(), FileError> {
        match self {
            Opened::InPlace(_) => Ok(()),
            Opened::Upload(file) => file.upload.drop_kept_bytes(mount, &mount.begin().await?).await,
        }
    }

    pub fn lacks_old_bytes(&self) -> bool {
        matches!(self, Opened::Upload(file) if file.upload.lacks_old_bytes())
    }
}
