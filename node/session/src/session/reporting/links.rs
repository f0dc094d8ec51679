//! Ends the links of a folder that a client has removed or renamed (protocol rule 24.8).
//!
//! A link also holds its folder's inode. That does not suffice on an object store, where a folder is only a name.

use std::sync::Arc;

use flotilla_model::command::PortalStep;
use flotilla_model::{Link, State};

use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::wall_time;
use crate::session::Session;
use crate::session::mount::Mount;

impl Session {
    /// Returns the links that a removal or a rename of `path` would end. Other users may own some.
    pub async fn links_ending_with(&self, path: &[u8]) -> Result<Vec<Arc<Link>>, FileError> {
        let (mount, path) = self.resolve_source(path).await?;
        Ok(mount.links_at(&self.state(), &path))
    }
}

impl Mount {
    pub(super) async fn end_links_at(&self, path: &VPath) -> Result<(), FileError> {
        let state = self.session.state();

        for link in self.links_at(&state, path) {
            if let Some(owner) = state.user(&link.owner) {
                // A refusal means that the link has gone meanwhile.
                self.session.submit(PortalStep::EndLink(link.id()).of(owner)).await?;
            }
        }
        Ok(())
    }

    /// Returns the working links of all owners to `path` and to the folders below it.
    fn links_at(&self, state: &State, path: &VPath) -> Vec<Arc<Link>> {
        let (_, location) = self.location_of(path);
        let links = state.links_to_folder(&self.location().storage, location.as_bytes());
        links.into_iter().filter(|link| state.link_obstacle(link, wall_time()).is_none()).cloned().collect()
    }
}
