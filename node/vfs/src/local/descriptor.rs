//! A file descriptor whose close cannot stall the async runtime. On NFS and FUSE, a close flushes writes and waits for
//! the server.

use std::ops::Deref;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use super::inline_io::InlineIo;

pub(super) struct Descriptor {
    /// The descriptor. It is `None` only while this struct is being dropped.
    file: Option<OwnedFd>,
    io: Arc<InlineIo>,
}

impl Descriptor {
    pub fn new(file: OwnedFd, io: &Arc<InlineIo>) -> Arc<Self> {
        Arc::new(Self { file: Some(file), io: Arc::clone(io) })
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
            self.io.dispose(file);
        }
    }
}
