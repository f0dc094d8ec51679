//! Authorizes attribute changes. Each attribute needs its own permission in the file's folder. Sizes have separate
//! limits.

use flotilla_model::Permission;
use flotilla_vfs::SetStat;

use super::Transfer;
use crate::files::FileError;
use crate::rules::rights;
use crate::session::Session;
use crate::session::mount::Mount;

/// Returns the permissions needed to set the mode, owner and times. A size needs write permission, which was checked at
/// OPEN.
pub(crate) fn needed(wanted: &SetStat) -> Vec<Permission> {
    let rights = [
        (wanted.mode.is_some(), Permission::Chmod),
        (wanted.owner.is_some(), Permission::Chown),
        (wanted.times.is_some(), Permission::Chtimes),
    ];
    rights.into_iter().filter(|(asked, _)| *asked).map(|(_, right)| right).collect()
}

impl Mount {
    /// Authorizes an attribute change on an open file, both in the folder that the client named and in the one that
    /// symlinks led to.
    pub(crate) fn authorize_attributes(&self, transfer: &Transfer, wanted: &SetStat) -> Result<(), FileError> {
        let (user, needed) = (self.user()?, needed(wanted));
        rights::require(&user, &transfer.path().parent(), &needed)?;
        transfer.folder().map_or(Ok(()), |folder| rights::require(&user, folder, &needed))
    }

    /// Fails if `size` exceeds the user's `max_upload_file_size`.
    pub(crate) fn check_size(&self, size: u64) -> Result<(), FileError> {
        let limits = [
            self.user()?.filters.max_upload_file_size,
            self.session.connection.link.get().map_or(0, |link| link.spec.max_size),
        ];
        let limit = limits.into_iter().filter(|limit| *limit > 0).min().unwrap_or(0);
        if limit != 0 && size > limit { Err(FileError::FileTooLarge { limit }) } else { Ok(()) }
    }
}

impl Session {
    /// Returns the requested attributes that this node applies. With `ignore_attributes`, that is only the size.
    pub(crate) fn effective_attributes(&self, wanted: SetStat) -> SetStat {
        if self.services.config.ignore_attributes {
            SetStat { size: wanted.size, ..SetStat::default() }
        } else {
            wanted
        }
    }

    /// Returns whether the user may read files in every folder.
    pub fn downloads_everywhere(&self) -> bool {
        let downloads = |held: &Vec<Permission>| held.iter().any(|held| rights::covers(*held, Permission::Download));
        self.user_record().is_ok_and(|user| user.permissions.values().all(downloads))
    }
}
