//! Decides which of the user's permissions a job needs. Most jobs need none.

use flotilla_model::{FileVerb, Permission, Place, file_of, version_in};

use super::source::Source;
use super::target::Target;
use super::{Delivery, Stop};
use crate::events::file_trail::trace_back;
use crate::rules::patterns::{NameAccess, path_below};
use crate::rules::rights;
use crate::session::mount::Mount;
use crate::{FileError, VPath};

fn holds(place: &Place, mount: &Mount, path: &VPath) -> bool {
    let (storage, path) = mount.location_of(path);
    let below = path_below(place.root.path().as_bytes(), path.as_bytes(), mount.folds_case());
    place.root.storage.as_str() == storage && below.is_some()
}

fn require(mount: &Mount, path: &VPath, needed: &[Permission]) -> Result<(), FileError> {
    let user = mount.real_user()?;
    rights::require(&user, &path.parent(), needed)?;
    // A hidden name must not pass for a missing file, which would be retried.
    user.check_path(path, NameAccess::of(needed)).map_err(|_| FileError::Denied)
}

impl Delivery<'_> {
    /// A tenant's admin can change its users' homes, but in a virtual folder it may do only what the user may.
    fn require_of_tenant(&self, mount: &Mount, path: &VPath, needed: &[Permission]) -> Result<(), FileError> {
        if self.automation.spec.owner.is_some() && !mount.is_home() { require(mount, path, needed) } else { Ok(()) }
    }

    pub(super) fn authorize_folder(&self, mount: &Mount, folder: &VPath) -> Result<(), FileError> {
        self.require_of_tenant(mount, folder, &[Permission::CreateDirs])
    }

    pub(super) async fn authorize(&self, source: &Source, target: &Target) -> Result<(), Stop> {
        let moves = self.automation.spec.move_to.is_some();
        let needed = if moves { &[Permission::Download, Permission::DeleteFiles][..] } else { &[Permission::Download] };
        self.require_of_tenant(&source.mount, &source.path, needed)?;
        target.names.iter().try_for_each(|name| self.require_of_tenant(&target.mount, name, &[Permission::Upload]))?;
        // Otherwise a rename or an append in a shared folder would fetch another partner's file.
        let may_read = || require(&source.mount, &source.path, &[Permission::Download]).is_ok();
        if source.version.is_new || may_read() || self.exposes_nothing(source, target)? {
            return Ok(());
        }
        if self.is_own_upload(source).await {
            return Ok(());
        }
        Err(Stop::failed("the file may be another's: the user may not download it, and has not sent it in one upload"))
    }

    /// Returns whether the file leaves a home or mount that no other partner fills, for a folder out of the user's reach.
    fn exposes_nothing(&self, source: &Source, target: &Target) -> Result<bool, FileError> {
        let state = self.run.state();
        let user = self.session.user_record()?;
        let shows_target = |place: &Place| place.shows_files() && holds(place, &target.mount, &target.names[0]);
        let is_in_reach = state.places_of(&user).iter().any(shows_target);

        let origin = source.mount.location();
        let is_alone = state.users_near(origin).filter(|other| other.username != user.username).all(|other| {
            let places = state.places_of(other);
            let is_back_office = other.role.is_none() && places.iter().any(shows_target);
            is_back_office || !places.iter().any(|place| place.has_own_files && place.overlaps(origin))
        });
        Ok(is_alone && !target.is_in_view() && !is_in_reach)
    }

    /// Returns whether the history shows that the user has uploaded all of the file, perhaps under another name.
    async fn is_own_upload(&self, source: &Source) -> bool {
        let Some(file) = self.event.job_file() else { return false };
        let Ok(user) = self.session.user_record() else { return false };
        let is_edit = file.verb == FileVerb::Upload && self.event.file().is_some();
        if is_edit {
            return false;
        }

        let path = if file.verb == FileVerb::Rename { &file.path } else { file_of(file) };
        let history = self.run.core.services.history();
        let trail = trace_back(&history, &self.run.state(), &user, path, self.event.number).await;
        let upload = trail.last().filter(|first| first.file().is_some_and(|file| file.verb == FileVerb::Upload));
        let Some(sent) = upload.and_then(|upload| version_in(&upload.details)) else { return false };

        // A rename in a store gives the file a new inode.
        let was_renamed = file.verb == FileVerb::Rename || trail.len() > 1;
        let is_same = sent.inode == source.version.inode || was_renamed && source.mount.root.has_objects();
        sent.is_new && sent.size == source.version.size && is_same
    }
}
