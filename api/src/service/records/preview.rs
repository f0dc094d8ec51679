//! Says what a change of a user, a group, a folder or a list entry does.
//!
//! A preview applies the real command to a clone of the state, and compares both states. A real change makes the same
//! comparison afterwards, so both give the same warnings.

mod bans;
mod compare;
mod flaws;
mod links;
mod wider;

use flotilla_model::command::{
    BanCommand, CreateUser, Delete, DeleteUser, Put, UpdateUser, UserChange, WriteCondition,
};
use flotilla_model::{
    Cidr, Command, CommandId, GroupSpec, LogIndex, Name, Referrer, SessionId, State, UserPatch, UserSpec, Username,
};
use flotilla_proto::admin::v1;

use self::compare::Comparison;
pub use self::compare::inherited_rows;
pub(super) use self::flaws::range_meaning;
pub use self::flaws::{flaws_of_automation, flaws_of_folder, flaws_of_group, flaws_of_settings, flaws_of_user};
use super::dry_run::apply_to_clone;
use super::filesystem::WithSecret;
use super::generic::{RecordPolicy, delete_command, missing};
use super::group_members::{idle_departures, try_on_members};
use super::mounts::{mounts_of, take_quotas};
use super::reach::Changed;
use super::unsupported;
use super::users::{MAX_PAGE, keep_role};
use crate::access::{RecordAction, Verb};
use crate::error::{ApiError, Code};
use crate::human::settings::Rows;
use crate::service::request::request_context;
use crate::service::{Caller, Service};

/// The members whose values a preview compares, and those that a real change compares for its warnings.
const PREVIEWED_MEMBERS: usize = 20_000;
const REPORTED_MEMBERS: usize = 500;

/// The record that a change is about.
#[derive(Clone)]
pub enum Subject {
    User(Username),
    Group(Name),
    Folder(Name),
    ListEntry(Cidr),
}

/// What a change would do.
#[derive(Clone, Debug)]
pub struct Preview {
    pub log_index: LogIndex,
    /// The values in force that would change.
    pub changes: Vec<v1::ValueChange>,
    /// The number of users whom the change would reach.
    pub members: usize,
    /// The number of their sessions, without those that are ending already.
    pub open_sessions: usize,
    /// Those of the sessions that would end.
    pub ending_sessions: Vec<SessionId>,
    /// Whether a home or a folder would get another place, while its files stay.
    pub leaves_place: bool,
    /// Whether retention may then delete files that were safe before.
    pub deletes_files: bool,
    /// What a retention run of the user would remove afterwards, if the change concerns that.
    pub retention: Option<v1::PreviewRetentionRunResponse>,
    /// The warnings that the change causes.
    pub warnings: Vec<String>,
    /// The warnings about settings that the change leaves as they are.
    pub old_flaws: Vec<String>,
}

impl Preview {
    /// Returns whether a person should see the preview before the change is made.
    pub fn is_risky(&self) -> bool {
        !self.ending_sessions.is_empty() || self.leaves_place || self.deletes_files || !self.warnings.is_empty()
    }
}

impl From<Preview> for v1::UpdatePreview {
    fn from(preview: Preview) -> Self {
        v1::UpdatePreview {
            open_sessions: preview.open_sessions as u64,
            ending_sessions: preview.ending_sessions.len() as u64,
            session_ids: preview.ending_sessions.iter().take(MAX_PAGE).map(ToString::to_string).collect(),
            log_index: preview.log_index,
            retention: preview.retention,
            warnings: [preview.warnings, preview.old_flaws].concat(),
            changes: preview.changes,
            members: preview.members as u64,
        }
    }
}

impl Service {
    /// Returns what [`Service::create_user`] would do now, or its refusal. No preview contacts a new store.
    pub async fn preview_creation(
        &self,
        caller: &Caller,
        username: Username,
        WithSecret { record: mut spec, sealed }: WithSecret<UserSpec>,
    ) -> Result<Preview, ApiError> {
        caller.authorize(Verb::CreateUser)?;
        self.check_name_is_free_in_directories(caller, &username).await?;
        keep_role(caller, &mut spec.role)?;
        self.preview_user(caller, UserChange::Create(CreateUser { username, spec }), sealed).await
    }

    /// Like [`Self::preview_creation`], for [`Service::update_user`].
    pub async fn preview_update(
        &self,
        caller: &Caller,
        username: Username,
        expected_revision: Option<LogIndex>,
        WithSecret { record: mut patch, sealed }: WithSecret<UserPatch>,
    ) -> Result<Preview, ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        patch.role.as_mut().map_or(Ok(()), |role| keep_role(caller, role))?;
        self.state(false).await?;
        self.refuse_unused_password(caller, &username, &patch)?;
        self.preview_user(caller, UserChange::Update(UpdateUser { username, expected_revision, patch }), sealed).await
    }

    /// Warns of the files that several updates make reachable together. A preview of one does not see the others.
    pub async fn warn_of_joint_reach(
        &self,
        caller: &Caller,
        updates: Vec<(Username, UserPatch)>,
    ) -> Result<(), ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        let before = self.state(false).await?;
        let mut after = State::clone(&before);
        let mut names = Vec::new();

        for (username, mut patch) in updates {
            patch.role.as_mut().map_or(Ok(()), |role| keep_role(caller, role))?;
            names.push(username.clone());

            let change = UserChange::Update(UpdateUser { username, expected_revision: None, patch });
            after = self.try_user_change(caller, &after, change, None).await?;
        }

        self.warn_of_reach(caller, &before, &after, Changed::Users(names)).await;
        Ok(())
    }

    /// Like [`Self::preview_creation`], for [`Service::delete_user`].
    pub async fn preview_deletion(
        &self,
        caller: &Caller,
        deletion: DeleteUser,
        may_return: bool,
    ) -> Result<Preview, ApiError> {
        caller.authorize(Verb::DeleteUser)?;
        self.check_removal(caller, &deletion.username, may_return)?;
        self.preview_user(caller, UserChange::Delete(deletion), None).await
    }

    async fn preview_user(
        &self,
        caller: &Caller,
        change: UserChange,
        sealed: Option<Vec<u8>>,
    ) -> Result<Preview, ApiError> {
        let before = self.state(false).await?;
        let username = change.username().clone();
        let after = self.try_user_change(caller, &before, change, sealed).await?;

        self.warn_of_reach(caller, &before, &after, Changed::User(username.clone())).await;
        self.warn_of_user(caller, &before, &after, &username);
        let retention = self.preview_removals(&before, &after, &username).await;
        Ok(Preview { retention, ..self.preview(&before, after, Subject::User(username)).await? })
    }

    /// Returns the state after a change of a user that has passed all of the real change's guards.
    pub(in crate::service) async fn try_user_change(
        &self,
        caller: &Caller,
        before: &State,
        mut change: UserChange,
        sealed: Option<Vec<u8>>,
    ) -> Result<State, ApiError> {
        unsupported::check_change(before, &change)?;
        if sealed.is_none() {
            self.warn_of_dropped_store(&change);
        }

        let owner = Referrer::User(change.username().clone());
        let mounts = take_quotas(mounts_of(&mut change));
        let command = self.user_command(caller, change, sealed).await?;
        let (_, prepared) = self.plan_folders(caller, before, &owner, &mounts)?;
        self.try_out(prepared, command).await
    }

    /// Returns what the creation of a group or a folder would do.
    pub async fn preview_new_record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        name: Name,
        spec: S,
    ) -> Result<Preview, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Create, S::KIND))?;
        self.preview_put(caller, &*self.state(false).await?, Put { name, expected: WriteCondition::Absent, spec }).await
    }

    /// Returns what [`Service::edit_record`] would do to a group or a folder.
    pub async fn preview_edit<S: RecordPolicy>(
        &self,
        caller: &Caller,
        name: &Name,
        expected: Option<LogIndex>,
        edit: impl FnOnce(&mut S) -> Result<(), ApiError>,
    ) -> Result<Preview, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Update, S::KIND))?;
        let state = self.state(false).await?;
        let mut spec = state.record::<S>(name).ok_or_else(|| missing(S::KIND, name).at_state(&state))?.spec.clone();
        edit(&mut spec)?;
        self.preview_put(caller, &state, Put { name: name.clone(), expected: WriteCondition::of(expected), spec }).await
    }

    /// Returns what [`Service::delete_record`] would do to a group or a folder.
    pub async fn preview_record_deletion<S: RecordPolicy>(
        &self,
        caller: &Caller,
        deletion: Delete,
    ) -> Result<Preview, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Delete, S::KIND))?;
        let (before, subject) = (self.state(false).await?, subject_of::<S>(&deletion.name)?);
        let mut state = State::clone(&before);
        if let Subject::Group(group) = &subject {
            for departure in idle_departures(&before, group, deletion.expected_revision) {
                state = apply_to_clone(&state, CommandId::Unnumbered, departure)?;
            }
        }
        let after = self.try_out(state, delete_command::<S>(caller, &before, deletion)?).await?;
        self.preview(&before, after, subject).await
    }

    async fn preview_put<S: RecordPolicy>(
        &self,
        caller: &Caller,
        before: &State,
        mut put: Put<S>,
    ) -> Result<Preview, ApiError> {
        let (name, subject) = (put.name.clone(), subject_of::<S>(&put.name)?);
        put.spec.check(before, &name)?;
        let mounts = take_quotas(put.spec.mounts());
        let (_, prepared) = self.plan_folders(caller, before, &S::referrer(&name), &mounts)?;
        let after = self.try_out(prepared, S::put(put)).await?;
        S::warn_between(before, &after, &name);
        if let Subject::Group(name) = &subject {
            self.warn_of_reach(caller, before, &after, Changed::Group(name.clone())).await;
            super::group_members::warn_of_members(&after, name).await;
        }
        self.preview(before, after, subject).await
    }

    pub(super) async fn preview_bans(&self, range: Cidr, command: BanCommand) -> Result<Preview, ApiError> {
        let before = self.state(false).await?;
        let after = self.try_out(State::clone(&before), Command::Ban(command)).await?;
        self.preview(&before, after, Subject::ListEntry(range)).await
    }

    /// Returns the state after a command, once it has reached all members.
    pub(super) async fn try_out(&self, mut state: State, command: Command) -> Result<State, ApiError> {
        command.check_bounds()?;
        for release in self.releases(&command).await {
            state = apply_to_clone(&state, CommandId::Unnumbered, release).unwrap_or(state);
        }
        let after = apply_to_clone(&state, CommandId::Unnumbered, command.clone())?;
        if let Command::PutGroup(put) = command { try_on_members(&state, put).await } else { Ok(after) }
    }

    async fn preview(&self, before: &State, after: State, subject: Subject) -> Result<Preview, ApiError> {
        self.check_direct_uploads(before, &after, &subject)?;
        self.warn_of_held_fields(before, &after, &subject);
        let mut preview = self.compare(before, after, subject, PREVIEWED_MEMBERS).await?.preview;
        preview.warnings.into_iter().for_each(request_context::warn);
        if preview.members > PREVIEWED_MEMBERS {
            request_context::warn(format!("only the first {PREVIEWED_MEMBERS} members were compared"));
        }
        preview.warnings = request_context::warnings();
        Ok(preview)
    }

    /// Adds the values and the warnings of a real change to the response. The parts of a bulk change have none.
    pub(in crate::service) async fn report(&self, caller: &Caller, before: &State, after: &State, subject: Subject) {
        self.warn_of_held_fields(before, after, &subject);
        if !caller.in_bulk
            && let Ok(Comparison { preview, own_changes }) =
                self.compare(before, after.clone(), subject, REPORTED_MEMBERS).await
        {
            [preview.warnings, preview.old_flaws].concat().into_iter().for_each(request_context::warn);
            request_context::note_changes(own_changes);
        }
    }

    /// Returns the changed values and the warnings of wider access, for a user in an import's plan.
    pub(crate) fn planned_user_change(&self, old: &UserSpec, new: &UserSpec) -> (Vec<v1::ValueChange>, Vec<String>) {
        let rows = |spec: &UserSpec| Rows::of(spec, &self.home_dir(&spec.home)).0;

        let mut changes = compare::user_differences(&rows(old), &rows(new));
        changes.truncate(compare::MAX_ROWS);
        (changes, wider::wider(old, new))
    }

    /// Like [`Self::planned_user_change`], for another record. `planned` has the change, but a group's members lack it.
    pub(crate) async fn planned_record_change(
        &self,
        before: &State,
        planned: &State,
        subject: Subject,
    ) -> (Vec<v1::ValueChange>, Vec<String>) {
        let mut after = planned.clone();
        if let Subject::Group(name) = &subject
            && let Some(row) = planned.record::<GroupSpec>(name)
        {
            let put = Put { name: name.clone(), expected: WriteCondition::Present, spec: row.spec.clone() };
            after = try_on_members(before, put).await.unwrap_or(after);
        }

        let compared = self.compare(before, after, subject, REPORTED_MEMBERS).await;
        compared.map(|found| (found.own_changes, found.preview.warnings)).unwrap_or_default()
    }

    async fn compare(
        &self,
        before: &State,
        after: State,
        subject: Subject,
        most_members: usize,
    ) -> Result<Comparison, ApiError> {
        let states = compare::States { before: before.clone(), after, storages: self.storages.clone(), most_members };
        if let Subject::User(_) = subject {
            return Ok(states.compare(&subject));
        }
        // The members of a large group would hold up other tasks.
        let compared = tokio::task::spawn_blocking(move || states.compare(&subject)).await;
        compared.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
    }

    /// Lists what a run would remove after a change, unless the user's rules and their places stay the same.
    async fn preview_removals(
        &self,
        before: &State,
        after: &State,
        username: &Username,
    ) -> Option<v1::PreviewRetentionRunResponse> {
        let (was, is) = (before.user(username)?, after.user(username)?);
        let is_same = was.rules.retention == is.rules.retention && was.rules.mounts == is.rules.mounts;
        if !is.has_retention() || is_same && was.home == is.home && was.has_retention() {
            return None;
        }
        let failed = |error: ApiError| v1::PreviewRetentionRunResponse { error: error.message, ..Default::default() };
        Some(self.expired_files(before, is.clone()).await.unwrap_or_else(failed))
    }
}

fn subject_of<S: RecordPolicy>(name: &Name) -> Result<Subject, ApiError> {
    S::subject(name).ok_or_else(|| ApiError::new(Code::Unsupported, "this record has no preview"))
}
