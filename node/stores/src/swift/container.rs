//! Names the container for internal objects, which is needed if a root is the whole account.

use flotilla_vfs::{GuardRef, VfsError, VfsResult};
use http::Method;

use super::client::Swift;
use crate::call::StoreRequest;
use crate::store::{INTERNAL_DIR, Store, digest_of};

impl Swift {
    /// Ceph refuses the name `.flotilla`, and all its accounts share one set of names.
    pub(super) async fn internal_container(&self, guard: &GuardRef) -> VfsResult<&String> {
        let choose = || async {
            let response = StoreRequest::new(Method::HEAD, INTERNAL_DIR).send(self, guard).await?;
            if response.status == 400 {
                return Ok(digest_of(&self.auth_token().await?.account()) + INTERNAL_DIR);
            }
            response.unless(&[403, 404]).map(|_| INTERNAL_DIR.to_owned())
        };
        self.internal_container.get_or_try_init(choose).await
    }

    /// Makes the container before any upload passes through it. Another account may have taken its name to read them.
    pub(super) async fn claim_internal_container(&self, guard: &GuardRef) -> VfsResult<()> {
        let Some(name) = self.internal_container.get().filter(|name| *name != INTERNAL_DIR) else { return Ok(()) };

        match self.owns_internal_container.get_or_try_init(|| self.make_folder(name, guard)).await {
            Err(VfsError::Exists) => Err(VfsError::StorageRefused(format!("another account has the container {name}"))),
            made => made.copied(),
        }
    }
}
