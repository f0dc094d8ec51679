//! Removes multipart uploads that no node tracks. They remain when a node dies or a response is lost.

use std::time::Duration;

use flotilla_vfs::{GuardRef, VfsResult};
use http::Method;

use super::{S3, xml};
use crate::call::{StoreRequest, listed_time};
use crate::probes::PROBE_AGE;
use crate::store::{Draft, INTERNAL_DIR, Store, is_older};

const UPLOAD_AGE: Duration = Duration::from_secs(24 * 3_600);

impl S3 {
    /// Aborts old multipart uploads under the prefix `home` that have no parts or were left by a feature probe. Lists
    /// only the first page of uploads.
    ///
    /// Any other upload either belongs to another program, or has a stored [`Draft`] record through which it is cleaned
    /// up.
    ///
    /// On MinIO this misses left-over uploads, so those without a record stay.
    pub(super) async fn sweep_uploads(&self, home: &str, guard: &GuardRef) -> VfsResult<()> {
        let listed =
            StoreRequest::new(Method::GET, "").query("uploads", "").query("prefix", home).send(self, guard).await?;
        for xml::Upload { key, upload_id, initiated } in xml::uploads(&listed.ok()?)? {
            let is_probe = key.starts_with(&format!("{home}{INTERNAL_DIR}/probe-"));
            if !key.starts_with(home)
                || !is_older(listed_time(&initiated).as_second(), if is_probe { PROBE_AGE } else { UPLOAD_AGE })
            {
                continue;
            }
            let parts = self.keyed_request(Method::GET, &key).query("uploadId", &upload_id);
            if is_probe || !xml::has_parts(&parts.send(self, guard).await?.ok()?)? {
                self.abort(&Draft { key, id: upload_id, ..Draft::default() }, guard).await?;
            }
        }
        Ok(())
    }
}
