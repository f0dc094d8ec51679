//! The folder and the names that a file may get at its destination. Nothing there is overwritten.

use std::sync::Arc;

use flotilla_model::{Destination, FileEvent, FileVerb, HiddenFile, Publication, file_of};
use flotilla_vfs::{File, HiddenCopy, InodeName, VfsError};

use super::names::numbered;
use super::source::{Found, Source};
use super::{Delivery, Leg, Stop, logged, look_up, no_links};
use crate::jobs::automations::deadline::moment;
use crate::session::mount::{Mount, NEW_FOLDER_MODE};
use crate::{FileError, FileStat, RequestSource, VPath};

pub(super) struct Target {
    pub mount: Mount,
    /// The path that the file gets if that is free, and the one with the event's number that it gets otherwise.
    pub names: [VPath; 2],
    /// The file's own name, and its user and folder. Its companions are found by these.
    own_name: Vec<u8>,
    folder_key: Vec<u8>,
    /// The name of a folder that is outside the user's view.
    outside: Option<String>,
}

impl Target {
    pub async fn of(job: &Delivery<'_>, source: &Source, to: &Destination) -> Result<Target, Stop> {
        let date = moment(job.event.wall.0).strftime("%F").to_string();
        let folder = to.path.replace("%date%", &date).replace("%username%", job.session.username.as_str());
        let below = job
            .event
            .job_file()
            .and_then(|file| job.automation.spec.below(file_of(file)))
            .unwrap_or(source.path.name());
        let path = VPath::parse(&[folder.as_bytes(), b"/", below].concat())?;
        let (mount, path) = match &to.folder {
            None => job.session.resolve_target(&path.absolute()).await?,
            Some(name) => {
                let (folder, virtual_path, subpath) = (name.clone(), format!("/{name}"), String::new());
                let mounted = flotilla_model::Mount {
                    folder,
                    virtual_path,
                    subpath,
                    read_only: false,
                    quota_size: 0,
                    quota_files: 0,
                };
                (job.session.open_mount(&*job.session.user_record()?, Some(&mounted)).await?, path)
            }
        };

        let own_name = path.name().to_vec();
        let folder_key = [format!("{} {to} ", job.session.username).as_bytes(), path.parent().as_bytes()].concat();
        let first = job.numbered.first_choice(&folder_key, &own_name, job.event.number);
        let names = [first, numbered(&own_name, job.event.number)].map(|name| path.parent().join(&name));

        let outside = to.folder.as_ref().map(|name| format!("folder:{name}"));
        Ok(Target { mount, names, own_name, folder_key, outside })
    }

    pub fn is_in_view(&self) -> bool {
        self.outside.is_none()
    }

    /// Returns a name as outcomes show it.
    pub fn shown(&self, name: &VPath) -> Vec<u8> {
        match &self.outside {
            Some(folder) => [folder.as_bytes(), &name.absolute()].concat(),
            None => self.mount.client_path(name).absolute(),
        }
    }

    pub fn publication(&self, leg: Leg, name: &VPath, inode: InodeName, hidden: Option<HiddenFile>) -> Publication {
        let path = name.as_bytes().to_vec();
        Publication { is_move: leg == Leg::Move, path, shown: self.shown(name), inode: logged(inode), hidden }
    }

    /// Returns the first name that is neither taken nor `reserved`. Fails if one of the names is that of the source.
    pub async fn free_name(
        &self,
        source: Option<(&Source, &Found)>,
        reserved: &[Vec<u8>],
    ) -> Result<Option<VPath>, Stop> {
        let mut free = None;
        for name in &self.names {
            let Some(there) = look_up(&self.mount, name).await? else {
                if free.is_none() && !reserved.contains(&self.shown(name)) {
                    free = Some(name.clone());
                }
                continue;
            };

            let Some((source, found)) = source else { continue };
            let has_same_place = self.mount.location_of(name) == source.mount.location_of(&source.path);
            if there.inode == found.file.inode || has_same_place && found.at == source.path {
                return Err(Stop::failed("the target is the file itself"));
            }
        }
        Ok(free)
    }

    /// Returns the failure of a file for which no name is free.
    pub fn taken(&self) -> Stop {
        Stop::failed(format!("{} is taken", flotilla_archive::text::path(&self.shown(&self.names[1]))))
    }

    pub fn remember_number(&self, job: &Delivery<'_>, name: &VPath) {
        if *name == self.names[1] {
            job.numbered.remember(&self.folder_key, &self.own_name, job.event.number);
        } else if name.name() == self.own_name {
            job.numbered.remember_plain(&self.folder_key, &self.own_name, job.event.number);
        }
    }

    pub async fn sync_name(&self, name: &VPath) -> Result<(), FileError> {
        let guard = no_links(&self.mount, &self.mount.begin().await?, &[name]);
        self.mount.root.sync_name(name.as_bytes(), &guard).await.map_err(|error| self.mount.failure(error))
    }

    pub async fn make_folders(&self, job: &Delivery<'_>) -> Result<(), Stop> {
        let (mount, mut missing, mut folder) = (&self.mount, Vec::new(), self.names[0].parent());
        while !folder.is_root() && look_up(mount, &folder).await?.is_none() {
            let parent = folder.parent();
            missing.push(std::mem::replace(&mut folder, parent));
        }
        while let Some(folder) = missing.pop() {
            job.authorize_folder(mount, &folder)?;
            let work = mount.begin().await?;
            let (change, guard) = (mount.begin_change(&work).await?, no_links(mount, &work, &[&folder]));
            match change
                .root()
                .make_dir(folder.as_bytes(), NEW_FOLDER_MODE, flotilla_vfs::Durability::Close, &guard)
                .await
            {
                Ok(()) if self.is_in_view() => mount.report_command(FileVerb::Mkdir, &folder, None).await?,
                Ok(()) | Err(VfsError::Exists) => {}
                Err(error) => return Err(mount.failure(error).into()),
            }
        }
        Ok(())
    }

    /// Looks for a hidden copy. An earlier runner may have died in its rename, so the fence comes first.
    pub async fn hidden_copy(&self, name: &str) -> Result<HiddenCopy, FileError> {
        let work = self.mount.begin().await?;
        let change = self.mount.begin_change(&work).await?;
        change.account.fence_now(&work.guard).await.map_err(|error| self.mount.failure(error))?;
        change.root().hidden_copy(name, &work.guard).await.map_err(|error| self.mount.failure(error))
    }

    /// Removes the hidden copies that no job will publish, such as those of a runner that was stopped before its entry.
    pub async fn discard_leftovers(&self) {
        let state = self.mount.session.state();
        if state.removals_are_stopped() {
            return;
        }

        let Ok(work) = self.mount.begin().await else { return };
        let Ok(change) = self.mount.begin_change(&work).await else { return };
        for name in change.root().hidden_copies(&work.guard).await.unwrap_or_default() {
            if !state.needs_hidden_copy(&name) {
                self.discard(&name).await;
            }
        }
    }

    /// Removes a hidden copy that is not logged, and frees its quota. If that fails, a later batch or scan removes it.
    pub async fn discard(&self, name: &str) {
        let Ok(work) = self.mount.begin().await else { return };
        let Ok(change) = self.mount.begin_change(&work).await else { return };

        let measuring = change.account.begin_capture();
        let removed = change.root().remove_hidden_copy(name, self.mount.session.epoch(), &work.guard).await;
        let _ = self.mount.credit_taken(Arc::clone(&change.account), measuring, removed.map(Some)).await;
    }

    /// Records a copy in the user's view as an upload. One outside it appears only in the job's outcome.
    pub async fn report_copy(&self, name: &VPath, size: u64) -> Result<(), FileError> {
        let event = FileEvent { size, ..self.mount.event(FileVerb::Upload, RequestSource::Automation, Some(name)) };
        if self.is_in_view() { self.mount.session.report(event, Vec::new()).await } else { Ok(()) }
    }
}

pub(super) async fn open(mount: &Mount, path: &VPath, seen: &FileStat) -> Result<Arc<dyn File>, FileError> {
    let work = mount.begin().await?;
    let file = mount
        .root
        .open(path.as_bytes(), &no_links(mount, &work, &[path]))
        .await
        .map_err(|error| mount.failure(error))?;
    if file.inode() == seen.inode { Ok(file) } else { Err(FileError::NotFound) }
}
