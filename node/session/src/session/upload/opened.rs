//! The handle that an OPEN for writing has made: on the stored file, or on an upload.

use std::sync::Arc;

use super::UploadHandle;
use crate::files::OpenFile;
use crate::session::file::InPlaceFile;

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

    pub fn lacks_old_bytes(&self) -> bool {
        matches!(self, Opened::Upload(file) if file.upload.lacks_old_bytes())
    }
}
