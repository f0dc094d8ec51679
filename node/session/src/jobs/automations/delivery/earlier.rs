//! Finds out what has become of the file of an earlier attempt (protocol rule 23.14).
//!
//! A consumer may have taken that file from the target, and another may have the same bytes. So the hidden name decides.

use flotilla_archive::text;
use flotilla_model::{HiddenFile, Outcome, Publication};

use super::source::Source;
use super::target::Target;
use super::{Delivery, Stop, logged, look_up};
use crate::{FileError, VPath};

pub(super) enum Fate {
    /// It has never had its name.
    Waiting,
    Published,
}

impl Delivery<'_> {
    /// Fails with the outcome `unknown` if nothing proves either fate.
    pub(super) async fn fate_of(
        &self,
        publication: &Publication,
        source: &Source,
        target: &Target,
    ) -> Result<Fate, Stop> {
        if let Some(hidden) = &publication.hidden
            && let Some(fate) = self.fate_by_hidden_name(hidden, source, target).await?
        {
            return Ok(fate);
        }

        // Without a birth time, a later file may have got the same inode.
        let there = look_up(&target.mount, &VPath::from_storage(publication.path.clone())).await?;
        let is_unique = target.mount.root.has_objects() || publication.inode.1 != 0;
        if is_unique && there.is_some_and(|there| logged(there.inode) == publication.inode) {
            return Ok(Fate::Published);
        }

        let name = text::path(&publication.shown);
        let reason =
            format!("an interrupted attempt may have delivered the file as {name}: resend the job only if it has not");
        Err(Stop::Final(Outcome::Unknown, reason))
    }

    async fn fate_by_hidden_name(
        &self,
        hidden: &HiddenFile,
        source: &Source,
        target: &Target,
    ) -> Result<Option<Fate>, Stop> {
        let (mount, folder, file) = match &hidden.copy {
            Some(_) if target.mount.root.has_objects() => return Ok(None),
            Some(copy) => {
                let found = target.hidden_copy(copy).await?;
                (&target.mount, Some(found.folder), found.file)
            }
            None => {
                let file = match source.find().await {
                    Ok(found) => Some(found.file),
                    Err(Stop::Final(Outcome::Gone | Outcome::Replaced, _)) => None,
                    Err(stop) => return Err(stop),
                };
                let folder = match source.folder().await {
                    Err(FileError::NotFound) => None,
                    found => Some(found?),
                };
                (&source.mount, folder, file)
            }
        };

        // A share's fence puts back a file that was linked to its name, if a consumer has taken that name away.
        if let Some(file) = file {
            let is_untouched = !mount.renames_by_link() || file.ctime == hidden.ctime;
            return Ok(if is_untouched { Some(Fate::Waiting) } else { None });
        }

        // A copy of the storage, or its state at a backup, may never have had the file.
        let is_same_folder = folder.map(logged) == Some(hidden.folder);
        let is_proven = is_same_folder && !self.run.state().has_loss_after(self.event.number);
        Ok(if is_proven { Some(Fate::Published) } else { None })
    }
}
