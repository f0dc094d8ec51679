//! A download whose file is closed, but whose event waits for the end of a larger response.

use async_trait::async_trait;
use flotilla_model::SentBytes;

use super::Transfer;
use crate::files::path::VPath;
use crate::files::{FileError, SentFile};
use crate::session::mount::Mount;

/// It is small, because an archive holds one for each of its files.
pub(super) struct UnreportedDownload {
    pub mount: Mount,
    pub path: VPath,
    pub link_target: Vec<u8>,
    pub sent: Option<SentBytes>,
    pub read: u64,
    pub elapsed: std::time::Duration,
}

#[async_trait]
impl SentFile for UnreportedDownload {
    async fn report(mut self: Box<Self>, failure: Option<&str>) {
        let failure = failure.map(|why| FileError::Invalid(why.to_owned()));
        if failure.is_some() {
            // A broken archive does not open, so no download can resume it.
            self.sent = None;
        }

        let mount = self.mount.clone();
        // Nobody is left to tell of an error.
        let _ = Transfer::of_unreported(*self).report_download(&mount, failure.as_ref()).await;
    }
}
