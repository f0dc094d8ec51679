//! Finds the users whose stored password never counts, because a directory checks their passwords.

use flotilla_model::{User, UserPatch, Username};
use flotilla_session::credentials::directory::Directory;

use crate::error::ApiError;
use crate::service::{Caller, Service};

impl Service {
    /// Fails if `patch` changes nothing but a password that never counts.
    pub(super) fn refuse_unused_password(
        &self,
        caller: &Caller,
        username: &Username,
        patch: &UserPatch,
    ) -> Result<(), ApiError> {
        let alone = UserPatch { password_hash: patch.password_hash.clone(), ..UserPatch::default() };
        let state = self.local_state();
        let user =
            state.user(username).filter(|user| caller.sees(user) && alone.password_hash.is_some() && *patch == alone);
        user.and_then(|user| self.unused_password(user)).map_or(Ok(()), |why| Err(ApiError::field("password", why)))
    }

    /// Returns why the stored password of a user never counts, if that is so.
    pub(super) fn unused_password(&self, user: &User) -> Option<String> {
        let directory = self.directories_for(Some(user)).into_iter().find(|one| one.replaces_passwords())?.name();
        Some(format!("directory {directory} checks this user's password, so change it there"))
    }

    /// Returns the directory of a user, or all directories for a name without a record.
    pub(crate) fn directories_for(&self, user: Option<&User>) -> Vec<&dyn Directory> {
        let all = self.core.iter().flat_map(|core| core.directories()).map(|one| &*one.directory as &dyn Directory);
        all.filter(|directory| user.is_none_or(|user| directory.checks(user))).collect()
    }
}
