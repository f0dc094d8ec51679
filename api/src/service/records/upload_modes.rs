//! Checks and explains the upload mode `direct`, which not every storage can serve.

use flotilla_model::{
    Command, CommandId, GroupSpec, RecordKind, Referrer, Root, Rules, State, UploadMode, User, Username,
};
use flotilla_session::rules::DirectObstacle;

use super::dry_run::apply_to_clone;
use super::preview::Subject;
use crate::error::ApiError;
use crate::service::Service;
use crate::service::request::request_context;

const HALF_FILES: &str =
    "upload_mode: with direct, readers can see incomplete files, and an interrupted upload leaves one";

impl Service {
    /// Like [`Self::check_direct_uploads`], for a change of a user that is about to be proposed.
    pub(super) fn try_direct_uploads(&self, command: &Command, subject: &Subject) -> Result<(), ApiError> {
        let before = self.local_state();

        // The log answers a command that apply refuses, because this node may lag.
        let Ok(after) = apply_to_clone(&before, CommandId::Unnumbered, command.clone()) else { return Ok(()) };
        self.check_direct_uploads(&before, &after, subject)
    }

    /// Refuses a change that gives `direct` to a home which cannot serve it. Warns of any other new `direct`.
    pub(super) fn check_direct_uploads(
        &self,
        before: &State,
        after: &State,
        subject: &Subject,
    ) -> Result<(), ApiError> {
        let mut names = Vec::new();
        match subject {
            Subject::User(name) => names.push(name),
            Subject::Group(name) => {
                let [was, is] = [before, after].map(|state| {
                    state.record::<GroupSpec>(name).map(|row| &row.spec).filter(|group| is_direct(&group.rules))
                });
                if let Some(is) = is {
                    self.check_direct_group(was, is)?;
                }

                for referrer in after.referrers(RecordKind::Group, name) {
                    if let Referrer::User(member) = referrer {
                        names.push(member);
                    }
                }
            }
            Subject::Folder(_) | Subject::ListEntry(_) => {}
        }

        for is in names.into_iter().filter_map(|name| after.user(name)).filter(|user| is_direct(&user.rules)) {
            let was = before.user(&is.username).filter(|user| is_direct(&user.rules));
            if was.is_none_or(|was| was.home != is.home) {
                self.check_direct_home(is.username.as_str(), &is.home)?;
            }
            if was.is_none() {
                request_context::warn(HALF_FILES.to_owned());
            }

            let known = was.map(|was| self.flaws_of_upload_mode(before, was)).unwrap_or_default();
            let flaws = self.flaws_of_upload_mode(after, is);
            flaws.into_iter().filter(|flaw| !known.contains(flaw)).for_each(request_context::warn);
        }
        Ok(())
    }

    pub(in crate::service) fn check_direct_move(
        &self,
        state: &State,
        username: &Username,
        to: &Root,
    ) -> Result<(), ApiError> {
        if state.user(username).is_some_and(|user| is_direct(&user.rules)) {
            self.check_direct_home(username.as_str(), to)?;
        }
        Ok(())
    }

    /// `was` is the group before the change, if it had `direct` then.
    fn check_direct_group(&self, was: Option<&GroupSpec>, is: &GroupSpec) -> Result<(), ApiError> {
        if let Some(home) = &is.home
            && was.is_none_or(|was| was.home != is.home)
        {
            self.check_direct_home("the group", home)?;
        }
        if was.is_none() {
            request_context::warn(HALF_FILES.to_owned());
        }
        Ok(())
    }

    fn check_direct_home(&self, owner: &str, home: &Root) -> Result<(), ApiError> {
        let Some(obstacle @ DirectObstacle::Storage) = self.direct_obstacle(home) else { return Ok(()) };
        let why =
            format_args!("the home of {owner} cannot serve direct, because {obstacle}: give {owner} the mode whole");
        Err(ApiError::field("upload_mode", why))
    }

    /// Names the places in which a user's `direct` has no effect.
    pub(super) fn flaws_of_upload_mode(&self, state: &State, user: &User) -> Vec<String> {
        if !is_direct(&user.rules) {
            return Vec::new();
        }

        let mut places = vec![("the home".to_owned(), user.home.clone())];
        for mount in user.rules.mounts.iter().filter(|mount| !mount.read_only) {
            places.extend(state.mounted_root(user, mount).map(|root| (format!("folder {}", mount.folder), root)));
        }

        let flaws = places.into_iter().filter_map(|(place, root)| {
            Some(format!("upload_mode: direct acts as whole in {place}, because {}", self.direct_obstacle(&root)?))
        });
        flaws.collect()
    }

    fn direct_obstacle(&self, root: &Root) -> Option<DirectObstacle> {
        let core = self.core.as_ref()?;
        core.upload_place(core.storage_of(root)).direct_obstacle()
    }
}

fn is_direct(rules: &Rules) -> bool {
    UploadMode::parse(&rules.upload_mode) == Some(UploadMode::Direct)
}
