//! Decides which of the user's permissions a job needs. Most jobs need none.

use flotilla_archive::{EventFilter, Search};
use flotilla_model::{FileStatus, FileVerb, Permission, Place, file_of, version_in};

use super::source::Source;
use super::target::Target;
use super::{Delivery, Stop};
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
        if self.renames_own_upload(source).await {
            return Ok(());
        }
        Err(Stop::failed("the user has not sent all of the file and may not download it, so it may be another's"))
    }

    /// Returns whether the file leaves a home that no other partner fills, for a folder that the user cannot reach.
    fn exposes_nothing(&self, source: &Source, target: &Target) -> Result<bool, FileError> {
        let state = self.run.state();
        let user = self.session.user_record()?;
        let shows_target = |place: &Place| place.shows_files() && holds(place, &target.mount, &target.names[0]);
        let is_in_reach = state.places_of(&user).iter().any(shows_target);

        let is_alone = state.users_near(&user.home).filter(|other| other.username != user.username).all(|other| {
            let places = state.places_of(other);
            let is_back_office = other.role.is_none() && places.iter().any(shows_target);
            is_back_office || !places.iter().any(|place| place.has_own_files && place.overlaps(&user.home))
        });
        Ok(source.mount.is_home() && is_alone && !target.is_in_view() && !is_in_reach)
    }

    /// Returns whether the event renames a file that the user has uploaded under a temporary name.
    async fn renames_own_upload(&self, source: &Source) -> bool {
        let Some(rename) = self.event.file().filter(|file| file.verb == FileVerb::Rename) else { return false };
        let (username, path) = (rename.username.to_string(), flotilla_archive::text::path(&rename.path));
        let filter = EventFilter { username, path, ..EventFilter::default() };
        let search = Search { filter, numbers: 1..=self.event.number - 1, newest_first: true, limit: 1 };
        let page = self.run.core.services.history().collect(&self.run.state(), search).await;
        let Some(last) = page.events.first().filter(|last| last.index >= self.session.incarnation) else {
            return false;
        };
        let is_upload = last.file().is_some_and(|file| {
            (file.verb, file.status, file_of(file)) == (FileVerb::Upload, FileStatus::Ok, &rename.path)
        });
        // A rename in a store gives the file a new inode.
        let is_same = |inode| inode == source.version.inode || source.mount.root.has_objects();
        is_upload
            && version_in(&last.details)
                .is_some_and(|sent| sent.is_new && sent.size == source.version.size && is_same(sent.inode))
    }
}
