//! Restores the marker file that identifies a storage if it is lost.

use std::time::Duration;

use flotilla_cluster::StorageRequest;
use flotilla_model::StorageName;
use flotilla_model::command::Note;

use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::{Caller, Service};

const RESTORE_TIMEOUT: Duration = Duration::from_secs(10);

impl Service {
    /// Makes this node rewrite the marker file that identifies a storage, after the file was lost.
    pub async fn restore_marker(&self, caller: &Caller, storage: &str, force: bool) -> Result<(), ApiError> {
        caller.authorize(Verb::RestoreMarker)?;
        let request = StorageRequest::RestoreMarker { name: StorageName::parse(storage)?, force };
        match self.cluster.storages(self.cluster.node(), request, RESTORE_TIMEOUT).await.as_deref() {
            Some([]) => {
                self.note(caller, Note::MarkerRestored { storage: storage.into() }).await;
                Ok(())
            }
            Some(problems) => Err(ApiError::new(Code::Conflict, problems.join("; "))),
            None => {
                Err(ApiError { definite: false, ..ApiError::new(Code::Unavailable, "the storage does not answer") })
            }
        }
    }
}
