//! Puts a file at its destination. Nothing there is overwritten.

use std::sync::Arc;

use flotilla_model::{Destination, FileEvent, FileVerb, Outcome, file_of};
use flotilla_vfs::{File, VfsError, Writers};

use super::names::numbered;
use super::source::{Found, Source};
use super::{Delivery, NO_LINKS, Stop, look_up, no_links};
use crate::jobs::automations::deadline::moment;
use crate::rules::patterns::path_below;
use crate::rules::rights::RightsGuard;
use crate::session::mount::Mount;
use crate::session::verb::NEW_FOLDER_MODE;
use crate::session::verb::stage::stage_copy;
use crate::{FileError, FileKind, FileStat, OpenFlags, RequestSource, VPath};

const COMPARED_BYTES: usize = 1 << 20;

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

    /// Returns the name for the file, and whether an earlier attempt has stored it there already.
    async fn choose_name(
        &self,
        job: &Delivery<'_>,
        source: &Source,
        found: &Found,
        compares: bool,
    ) -> Result<(VPath, bool), Stop> {
        let mut free = None;
        for name in &self.names {
            match look_up(&self.mount, name).await? {
                None => free = free.or(Some(name)),
                Some(there)
                    if there.inode == found.file.inode
                        || self.mount.location_of(name) == source.mount.location_of(&source.path)
                            && found.at == source.path =>
                {
                    return Err(Stop::failed("the target is the file itself"));
                }
                Some(there) if compares && job.is_retry && self.is_copy(name, &there, source, found).await? => {
                    return Ok((name.clone(), true));
                }
                Some(_) => {}
            }
        }
        let taken = || Stop::failed(format!("{} is taken", flotilla_archive::text::path(&self.shown(&self.names[1]))));
        free.map(|name| (name.clone(), false)).ok_or_else(taken)
    }

    fn remember_number(&self, job: &Delivery<'_>, name: &VPath) {
        if *name == self.names[1] {
            job.numbered.remember(&self.folder_key, &self.own_name, job.event.number);
        } else if name.name() == self.own_name {
            job.numbered.remember_plain(&self.folder_key, &self.own_name, job.event.number);
        }
    }

    async fn is_copy(&self, name: &VPath, there: &FileStat, source: &Source, found: &Found) -> Result<bool, FileError> {
        if (there.kind, there.size) != (FileKind::File, found.file.size) {
            return Ok(false);
        }
        let (one, other) = (open(&self.mount, name, there).await?, open(&source.mount, &found.at, &found.file).await?);
        let work = self.mount.begin().await?;
        for offset in (0..there.size).step_by(COMPARED_BYTES) {
            let read = tokio::try_join!(
                one.read(offset, COMPARED_BYTES, &work.guard),
                other.read(offset, COMPARED_BYTES, &work.guard)
            );
            let (ours, theirs) = read.map_err(|error| self.mount.failure(error))?;
            if ours != theirs || (ours.len() as u64) < (there.size - offset).min(COMPARED_BYTES as u64) {
                return Ok(false);
            }
        }
        // The earlier attempt may have ended before its syncs.
        one.sync(&work.guard).await.map_err(|error| self.mount.failure(error))?;
        self.sync_name(name).await.map(|()| true)
    }

    async fn sync_name(&self, name: &VPath) -> Result<(), FileError> {
        let guard = no_links(&self.mount, &self.mount.begin().await?, &[name]);
        self.mount.root.sync_name(name.as_bytes(), &guard).await.map_err(|error| self.mount.failure(error))
    }

    async fn make_folders(&self, job: &Delivery<'_>) -> Result<(), Stop> {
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

    /// Stores a copy, and returns its name with the attributes that the source had.
    pub async fn copy_of(&self, job: &Delivery<'_>, source: &Source) -> Result<(VPath, FileStat), Stop> {
        let mut found = source.find().await?;
        found.file =
            source.mount.await_writers(&source.mount.begin().await?, (&found.at, &found.file), Writers::All).await?;
        let (name, is_stored) = self.choose_name(job, source, &found, true).await?;
        if !is_stored {
            let flags = OpenFlags { write: true, create: true, exclusive: true, ..OpenFlags::default() };
            self.mount.call_pre_hook(FileVerb::Upload, &name, &[], flags).await?;
            self.make_folders(job).await?;
            self.copy(&name, source, &found).await?;
        }
        self.remember_number(job, &name);
        Ok((name, found.file))
    }

    async fn copy(&self, name: &VPath, source: &Source, Found { at, file, .. }: &Found) -> Result<(), FileError> {
        let (mount, opened) = (&self.mount, open(&source.mount, at, file).await?);
        let work = &mount.begin().await?;
        let (change, rights) = (mount.begin_change(work).await?, RightsGuard::new(&work.guard, mount.user()?, &[]));
        let upload = stage_copy(mount, &change, &rights, name, file, false).await?;
        let copied = async {
            if path_below(name.as_bytes(), &upload.target().1, mount.folds_case()) != Some(&[]) {
                return Err(VfsError::Invalid(NO_LINKS).into());
            }
            upload.copy_with_times(mount, work, &*opened, file).await?;
            let now = opened.stat(&work.guard).await.map_err(|error| source.mount.failure(error))?;
            if (now.size, now.mtime) != (source.version.size, file.mtime) {
                return Err(VfsError::BeingWritten.into());
            }
            upload.close(mount, work).await
        };
        let copied = upload.end_on_error(mount, copied.await).await;
        upload.remove_handle(mount).await;
        copied
    }

    /// Records a copy in the user's view as an upload. One outside it appears only in the job's outcome.
    pub async fn report_copy(&self, name: &VPath, file: &FileStat) -> Result<(), FileError> {
        let event =
            FileEvent { size: file.size, ..self.mount.event(FileVerb::Upload, RequestSource::Automation, Some(name)) };
        if self.is_in_view() { self.mount.session.report(event, Vec::new()).await } else { Ok(()) }
    }

    /// Moves a file within its mount on a file system, and returns its old and its new name.
    pub async fn rename_from(&self, job: &Delivery<'_>, source: &Source) -> Result<(VPath, VPath), Stop> {
        let (mount, found) = (&self.mount, source.find().await);
        if job.is_retry && matches!(found, Err(Stop::Final(Outcome::Gone | Outcome::Replaced, _))) {
            for name in &self.names {
                if look_up(mount, name).await?.is_some_and(|there| source.has_inode(there.inode)) {
                    self.sync_name(name).await?;
                    return Ok((source.path.clone(), name.clone()));
                }
            }
        }
        let found = found?;
        let (name, _) = self.choose_name(job, source, &found, false).await?;
        self.make_folders(job).await?;
        let renamed = async {
            let work = mount.begin().await?;
            let change = mount.begin_change(&work).await?;
            let claim = source.claim(&change, &found).await?;
            if let Err(failure) = claim.rename_to(&name, no_links(mount, &work, &[&source.path, &name])).await {
                claim.put_back().await;
                return Err(failure);
            }
            mount.end_notes_at(&work, &name).await?;
            mount.before_answer(&work).await
        };
        match renamed.await {
            Ok(()) => {
                self.remember_number(job, &name);
                Ok((found.name, name))
            }
            Err(failure) => Err(source.explain(failure).await),
        }
    }
}

async fn open(mount: &Mount, path: &VPath, seen: &FileStat) -> Result<Arc<dyn File>, FileError> {
    let work = mount.begin().await?;
    let file = mount
        .root
        .open(path.as_bytes(), &no_links(mount, &work, &[path]))
        .await
        .map_err(|error| mount.failure(error))?;
    if file.inode() == seen.inode { Ok(file) } else { Err(FileError::NotFound) }
}
