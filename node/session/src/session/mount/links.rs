//! Ends the links of a folder that a client has removed or renamed (protocol rule 24.8).
//!
//! A link also holds its folder's inode. That does not suffice on an object store, where a folder is only a name.

use flotilla_model::command::PortalStep;
use flotilla_model::level::GUIDED_PORTAL;

use super::Mount;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::wall_time;

impl Mount {
    /// Ends the links of all owners to `path` and to the folders below it.
    pub(super) async fn end_links_at(&self, path: &VPath) -> Result<(), FileError> {
        let state = self.session.state();
        if state.feature_level() < GUIDED_PORTAL {
            return Ok(());
        }

        let (_, location) = self.location_of(path);
        for link in state.links_to_folder(&self.location.storage, location.as_bytes()) {
            if state.link_obstacle(link, wall_time()).is_none()
                && let Some(owner) = state.user(&link.owner)
            {
                // A refusal means that the link has gone meanwhile.
                self.session.submit(PortalStep::EndLink(link.id()).of(owner)).await?;
            }
        }
        Ok(())
    }
}
