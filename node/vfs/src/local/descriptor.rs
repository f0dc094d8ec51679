//! A file descriptor whose close cannot stall the async runtime. On NFS and FUSE, a close flushes writes and waits for
//! the server.

use std::ops::Deref;
use std::os::fd::OwnedFd;
use std::sync::{Arc, OnceLock};

use super::inline_io::InlineIo;
use super::staging::SpareName;

pub(super) struct Descriptor {
    /// The descriptor. It is `None` only while this struct is being dropped.
    file: Option<OwnedFd>,
    /// A name of the file that is unlinked after the close.
    pub spare_name: OnceLock<SpareName>,
    io: Arc<InlineIo>,
}

impl Descriptor {
    pub fn new(file: OwnedFd, io: &Arc<InlineIo>) -> Arc<Self> {
        Arc::new(Self { file: Some(file), spare_name: OnceLock::new(), io: Arc::clone(io) })
    }

    /// Closes the file now, unless another call still uses it. Call this only on a thread that may block.
    pub fn close(self: Arc<Self>) {
        if let Some(mut last) = Arc::into_inner(self) {
            drop(last.file.take());
        }
    }
}

impl Deref for Descriptor {
    type Target = OwnedFd;

    fn deref(&self) -> &OwnedFd {
        self.file.as_ref().expect("taken only when it is dropped")
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        if let Some(file) = self.file.take() {
            // A tuple drops its fields in order.
            self.io.dispose((file, self.spare_name.take()));
        }
    }
}
