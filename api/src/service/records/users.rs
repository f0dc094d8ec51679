//! Users: list, read, create, change, delete.

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::{CreateUser, DeleteUser, ReplaceUser, UpdateUser, UserChange};
use flotilla_model::{
    AccountId, LogIndex, Name, Referrer, RequestId, SealedSecret, State, User, UserPatch, UserSpec, Username, WallTime,
};

use super::filesystem::WithSecret;
use super::mounts::{mounts_of, take_quotas};
use super::omitted::OmittedFields;
use super::preview::Subject;
use super::reach::Changed;
use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::request::retry::retry_on_mismatch;
use crate::service::request::rows::PageRequest;
use crate::service::{AppliedChange, Caller, Service};

/// The maximum number of rows in one response.
pub const MAX_PAGE: usize = 500;

/// A filter for user lists. The default matches all users.
#[derive(Clone, Debug, Default)]
pub struct UserFilter {
    pub role: Option<Name>,
    pub username: Option<Username>,
}

/// A user that was created.
pub struct CreatedUser {
    pub changed: AppliedChange,
    pub state: Arc<State>,
    pub user: Arc<User>,
}

impl Service {
    /// Returns a page of matching users, and the state that they were read from.
    pub async fn list_users(
        &self,
        caller: &Caller,
        rows: PageRequest,
        wanted: UserFilter,
        stale: bool,
    ) -> Result<(Arc<State>, Vec<Arc<User>>), ApiError> {
        caller.authorize(Verb::ListUsers)?;
        let after = Some(&rows.after).filter(|after| !after.is_empty()).map(|after| name::username(after));
        let after = after.transpose().map_err(|error| ApiError::field("after", error.reason))?;
        let state = self.state(stale).await?;
        let is_wanted = |user: &&Arc<User>| {
            caller.sees(user) && wanted.role.as_ref().is_none_or(|role| user.role.as_ref() == Some(role))
        };
        let all = |after: Option<&Username>| -> Box<dyn Iterator<Item = &Arc<User>>> {
            match &wanted.username {
                None => Box::new(state.users_after(after)),
                Some(name) => Box::new(state.user(name).filter(|_| after.is_none_or(|after| name > after)).into_iter()),
            }
        };
        let users =
            rows.take(after.as_ref(), |user: &Arc<User>| &user.username, |after| all(after).filter(is_wanted).cloned());
        Ok((state, users))
    }

    /// Returns up to `limit` users in name order, starting after the username `after`.
    pub async fn users_after(
        &self,
        caller: &Caller,
        after: Option<&Username>,
        limit: usize,
        stale: bool,
    ) -> Result<(Arc<State>, Vec<Arc<User>>), ApiError> {
        caller.authorize(Verb::ListUsers)?;
        let state = self.state(stale).await?;
        let users = state.users_after(after).filter(|user| caller.sees(user)).take(limit).cloned().collect();
        Ok((state, users))
    }

    pub async fn user(
        &self,
        caller: &Caller,
        username: &str,
        stale: bool,
    ) -> Result<(Arc<State>, Arc<User>), ApiError> {
        caller.authorize(Verb::GetUser)?;
        self.find(caller, username, stale).await
    }

    pub async fn create_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: Username,
        spec: WithSecret<UserSpec>,
    ) -> Result<CreatedUser, ApiError> {
        self.check_name_is_free_in_directories(caller, &username).await?;
        let created = self.store_new_user(caller, id, username, spec).await?;
        let may_get_binding = self.has_portal_sign_on() && created.user.rules.portal_rights().next().is_some();
        if super::dry_run::lacks_credential(&created.user) && !may_get_binding {
            let name = &created.user.username;
            request_context::warn(format!("user {name} has neither a password nor a key, so only sshd can admit it"));
        }
        Ok(created)
    }

    /// Keeps a tenant from taking the name of a person whom an LDAP server admits, and who has not logged in yet.
    /// A tenant can still take such a name while the server is down, or a name that only a login hook knows. That
    /// person then cannot log in through the directory.
    pub(super) async fn check_name_is_free_in_directories(
        &self,
        caller: &Caller,
        username: &Username,
    ) -> Result<(), ApiError> {
        caller.authorize(Verb::CreateUser)?;
        let Some(core) = self.core.as_ref().filter(|_| caller.role.is_some()) else { return Ok(()) };

        // Apply answers for a name that is taken, and for a repeated request.
        if self.local_state().user(username).is_some() {
            return Ok(());
        }
        for directory in self.directories_for(None).into_iter().filter(|directory| directory.has_entries()) {
            if core.look_up(directory, username.as_str()).await.is_some_and(|finding| finding.entry.is_some()) {
                return Err(ApiError::new(Code::AlreadyExists, format!("the name {username} is taken")));
            }
        }
        Ok(())
    }

    /// Creates a user without the warning about credentials, which would crowd out a dump's other warnings.
    pub(crate) async fn store_new_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: Username,
        WithSecret { record: mut spec, sealed }: WithSecret<UserSpec>,
    ) -> Result<CreatedUser, ApiError> {
        caller.authorize(Verb::CreateUser)?;
        keep_role(caller, &mut spec.role)?;
        let change = UserChange::Create(CreateUser { username: username.clone(), spec: spec.clone() });
        let changed = self.change_user(caller, id, change, sealed).await?;
        let state = self.local_state();
        let there = state.user(&username).filter(|user| caller.sees(user));
        let account = state.account_by_root(&spec.home).map_or(AccountId(0), |account| account.id);
        let called = format!("user {username}");
        let as_made = |index| Arc::new(User::create(username, spec, account, index, WallTime(wall_ms())));
        let user = changed.record(there.map(|user| (user.incarnation, Arc::clone(user))), as_made, &called)?;
        Ok(CreatedUser { changed, state, user })
    }

    /// Replaces all settable fields of a user, except the omitted ones.
    pub async fn replace_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: Username,
        expected_revision: Option<LogIndex>,
        WithSecret { record: mut spec, sealed }: WithSecret<UserSpec>,
        omitted: OmittedFields,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        keep_role(caller, &mut spec.role)?;
        let attempt = |id| {
            let change = replacement(&self.local_state(), username.clone(), expected_revision, spec.clone(), &omitted);
            self.change_user(caller, id, change, sealed.clone())
        };
        retry_on_mismatch(id, expected_revision, attempt).await
    }

    pub async fn update_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: Username,
        expected_revision: Option<LogIndex>,
        WithSecret { record: mut patch, sealed }: WithSecret<UserPatch>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        patch.role.as_mut().map_or(Ok(()), |role| keep_role(caller, role))?;
        self.refuse_unused_password(caller, &username, &patch)?;
        let change = UserChange::Update(UpdateUser { username, expected_revision, patch });
        self.change_user(caller, id, change, sealed).await
    }

    pub async fn delete_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        deletion: DeleteUser,
        may_return: bool,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::DeleteUser)?;
        self.check_removal(caller, &deletion.username, may_return)?;
        self.change_user(caller, id, UserChange::Delete(deletion), None).await
    }

    /// Refuses a removal that would not keep the user out. It would return without its codes and the admins' edits.
    pub(super) fn check_removal(&self, caller: &Caller, username: &Username, may_return: bool) -> Result<(), ApiError> {
        let state = self.local_state();
        let user = state.user(username).filter(|user| caller.sees(user) && !may_return);
        let Some(directory) = user.and_then(|user| self.recreating_directory(&state, user)) else { return Ok(()) };

        let text = format!(
            "directory {directory} would create user {username} again at its next login, without one-time codes: keep \
             it out with `flotilla user update --disable`. If the directory no longer admits it, pass --may-return \
             (may_return)"
        );
        Err(ApiError::new(Code::Conflict, text))
    }

    /// Proposes a change to a user. If the caller is restricted to a role, the state machine checks that the change
    /// affects only that role's users.
    pub(super) async fn change_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        mut change: UserChange,
        sealed: Option<Vec<u8>>,
    ) -> Result<AppliedChange, ApiError> {
        // A dump was checked as a whole.
        if !caller.in_bulk {
            super::unsupported::check_change(&self.local_state(), &change)?;
        }
        match &sealed {
            Some(sealed) if caller.role.is_none() && !caller.in_bulk => {
                self.probe_store(SealedSecret::name_for(change.username()), sealed).await?
            }
            Some(_) => {}
            None => self.warn_of_dropped_store(&change),
        }
        let username = change.username().clone();
        let before = self.local_state();
        let (owner, mounts) = (Referrer::User(username.clone()), take_quotas(mounts_of(&mut change)));
        let command = self.user_command(caller, change, sealed).await?;
        self.prepare_folders(caller, id, &owner, &mounts, &command).await?;
        if !caller.in_bulk {
            self.try_direct_uploads(&command, &Subject::User(username.clone()))?;
        }
        let changed = self.change(caller, id, command).await?;
        let after = self.local_state();
        self.warn_of_reach(caller, &before, &after, Changed::User(username.clone())).await;
        self.warn_of_user(caller, &before, &after, &username);
        // The report must not count a later change of somebody else.
        if after.user(&username).is_none_or(|user| user.revision <= changed.index) {
            self.report(caller, &before, &after, Subject::User(username.clone())).await;
        }
        if caller.role.is_none() && !caller.in_bulk {
            self.warn_of_missing_right(&before, &after, &username).await;
        }
        Ok(changed)
    }

    /// Adds the warnings about a user's name, retention and void values to the response.
    pub(super) fn warn_of_user(&self, caller: &Caller, before: &State, state: &State, username: &Username) {
        super::user_names::warn(caller, before, state, username);
        let before = before.user(username);
        if let Some(before) = before {
            super::retention_changes::warn_of_user(state, before, state.user(username).map(|after| &**after));
        }
        let Some(after) = state.user(username) else { return };
        if before.and_then(|user| user.password_hash.as_ref()) != after.password_hash.as_ref()
            && let Some(why) = self.unused_password(after)
        {
            request_context::warn(format!("password: the value is stored, but {why}"));
        }
        if before.is_some_and(|before| before.password_hash != after.password_hash) {
            crate::service::activity::links::warn_of_own_access(state, after);
            super::bindings::warn_of_binding(state, after);
        }
        match before {
            Some(before) if before.own.is_some() => warn_of_overridden(&before.spec(), after),
            // The permissions of a new user are compared by their effect.
            None if !caller.in_bulk => self.default_root(username.as_str()).into_iter().for_each(|home| {
                warn_of_overridden(&UserSpec { home, ..after.spec() }, after);
            }),
            _ => {}
        }
    }

    /// Returns the directory that would create the user again after its removal.
    pub fn recreating_directory(&self, state: &State, user: &User) -> Option<String> {
        let directory = self.directories_for(Some(user)).into_iter().find(|one| one.creates_users())?;

        let creates = state.why_not_created(directory.name(), &user.username).is_none();
        creates.then(|| directory.name().to_owned())
    }
}

/// Adds a warning to the response if a changed value has no effect, because the user's primary group replaces it.
fn warn_of_overridden(before: &UserSpec, after: &User) {
    let own = after.spec();
    let top = own.permissions.get("/");
    let fields = [
        ("home_dir", own.home != before.home && own.home != after.home),
        ("permissions of /", top != before.permissions.get("/") && top != after.permissions.get("/")),
    ];
    for (field, _) in fields.into_iter().filter(|(_, is_overridden)| *is_overridden) {
        request_context::warn(format!("{field}: the value is stored, but that of the primary group stays in force"));
    }
}

/// If the caller is restricted to a role, sets a user's `role` to that role. Fails if `role` names a different one.
pub(super) fn keep_role(caller: &Caller, role: &mut Option<Name>) -> Result<(), ApiError> {
    match &caller.role {
        None => Ok(()),
        Some(own) if role.as_ref().is_none_or(|role| role == own) => {
            *role = Some(own.clone());
            Ok(())
        }
        Some(own) => Err(ApiError::new(Code::Forbidden, format!("role: {} has the role {own}", caller.name))),
    }
}

/// Returns the change that replaces a user. If it copies anything from `state`, it is conditional on that revision.
fn replacement(
    state: &State,
    username: Username,
    expected_revision: Option<LogIndex>,
    mut spec: UserSpec,
    omitted: &OmittedFields,
) -> UserChange {
    omitted.fill_groups(state, &username, &mut spec);
    let omits_rules = omitted.has_parts() || !omitted.names.is_empty();
    if !omitted.status && !omits_rules {
        return UserChange::Replace(ReplaceUser { username, expected_revision, spec, keep_password: omitted.password });
    }
    let copied = state.user(&username).filter(|_| omitted.has_parts()).map(|user| user.revision);
    let patch = omitted.patch(state, &username, spec);
    UserChange::Update(UpdateUser { username, expected_revision: expected_revision.or(copied), patch })
}
