//! Lists and changes the names by which people sign on to the portal (protocol rule 27.3).

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::PortalStep;
use flotilla_model::{Binding, Command, Refusal, RequestId, State, User, Username};
use flotilla_proto::admin::v1;
use flotilla_session::rules::{Ruling, Source};

use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::activity::links::count_open_links;
use crate::service::request::request_context;
use crate::service::request::rows::PageRequest;
use crate::service::{AppliedChange, Caller, Service};

/// A change of a user's binding.
#[derive(Clone, Copy)]
pub enum BindingChange<'a> {
    /// With `again`, a binding that has this name already is freed for the name's next holder.
    Bind {
        name: &'a str,
        again: bool,
    },
    Remove,
}

impl Service {
    /// Takes the `name_claim` of the portal's sign-on, if the node has one.
    pub fn with_portal_sign_on(self, portal_name_claim: Option<String>) -> Service {
        Service { portal_name_claim, ..self }
    }

    pub fn has_portal_sign_on(&self) -> bool {
        self.portal_name_claim.is_some()
    }

    pub async fn bindings(
        &self,
        caller: &Caller,
        page: PageRequest,
    ) -> Result<(Arc<State>, Vec<v1::Binding>), ApiError> {
        caller.authorize(Verb::ListBindings)?;
        let after = (!page.after.is_empty()).then(|| name::username(&page.after)).transpose()?;
        let state = self.state(false).await?;

        let is_seen = |row: &&Arc<Binding>| state.user(&row.username).is_some_and(|user| caller.sees(user));
        let seen = |after: Option<&Username>| state.bindings_after(after).filter(is_seen);
        let rows = page.take(after.as_ref(), |row: &&Arc<Binding>| &row.username, seen);
        let bindings = rows.into_iter().map(|row| self.describe_binding(&state, row)).collect();
        Ok((Arc::clone(&state), bindings))
    }

    pub fn describe_binding(&self, state: &State, binding: &Binding) -> v1::Binding {
        let pin = binding.pin.as_ref();
        v1::Binding {
            username: binding.username.to_string(),
            name: binding.name.clone(),
            issuer: pin.map(|pin| pin.issuer.clone()).unwrap_or_default(),
            subject: pin.map(|pin| pin.subject.clone()).unwrap_or_default(),
            obstacle: self.obstacle_to_sign_on(state, &binding.username).unwrap_or_default().into(),
        }
    }

    pub async fn set_binding(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        change: BindingChange<'_>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::SetBinding)?;
        let username = name::username(username)?;
        let before = self.state(false).await?;

        // A script that repeats its command must not give the account to the next holder of the name.
        let is_retry = id.is_some_and(|id| before.answer_of(id).is_some());
        if let BindingChange::Bind { name, again: false } = change
            && let Some(binding) = before.binding(&username).filter(|row| row.name.eq_ignore_ascii_case(name.trim()))
            && caller.role.is_none()
            && !is_retry
        {
            if binding.pin.is_some() {
                request_context::warn(format!("{username} stays with the person who has signed on: --again frees it"));
            }
            return Ok(AppliedChange::needless(before.applied_index(), id));
        }

        let changed =
            self.change_on(caller, id, |state| self.binding_command(caller, state, &username, change)).await?;
        if before.binding(&username).is_some() {
            warn_of_other_access(&before, &self.local_state(), &username);
        }
        if matches!(change, BindingChange::Bind { .. })
            && let Some(why) = self.obstacle_to_sign_on(&self.local_state(), &username)
        {
            request_context::warn(format!("{username} cannot sign on yet: {why}"));
        }
        Ok(changed)
    }

    /// Fails as [`Self::set_binding`] would, and changes nothing.
    pub async fn check_binding(
        &self,
        caller: &Caller,
        username: &str,
        change: BindingChange<'_>,
    ) -> Result<(), ApiError> {
        caller.authorize(Verb::SetBinding)?;
        let state = self.state(false).await?;
        let command = self.binding_command(caller, &state, &name::username(username)?, change)?;
        self.try_out(State::clone(&state), command).await.map(drop)
    }

    fn binding_command(
        &self,
        caller: &Caller,
        state: &State,
        username: &Username,
        change: BindingChange<'_>,
    ) -> Result<Command, ApiError> {
        let bound_name = match change {
            // A tenant could lead any person of the provider into its own account, and get that person's files.
            BindingChange::Bind { .. } if caller.role.is_some() => {
                return Err(ApiError::new(Code::Forbidden, "only an admin without a role may bind a user"));
            }
            BindingChange::Bind { name, .. } => Some(self.checked_name(name.trim())?.to_owned()),
            BindingChange::Remove => None,
        };

        let user = state.user(username).filter(|user| caller.sees(user));
        let user = user.ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
        Ok(PortalStep::Bind(bound_name).of(user))
    }

    /// Refuses what spreadsheets and mail programs make of a name. Nobody could sign on by such a binding.
    fn checked_name<'a>(&self, name: &'a str) -> Result<&'a str, ApiError> {
        let is_address = name.split('@').filter(|part| !part.is_empty()).count() == 2
            && !name.contains([' ', '<', '>', ',', ';', '"'])
            && name.ends_with(char::is_alphanumeric)
            && !name.to_ascii_lowercase().starts_with("mailto:");

        let needs_address = name.contains('@') || self.portal_name_claim.as_deref() == Some("email");
        if needs_address && !is_address {
            return Err(ApiError::field("name", format_args!("{name:?} is not one bare mail address")));
        }
        if name.starts_with(['#', '"', '\'', '“', '„', '‘']) {
            return Err(ApiError::field("name", format_args!("{name:?} begins with a sign that no name has")));
        }
        Ok(name)
    }

    /// Returns why a bound person would be refused at any time and from any address.
    fn obstacle_to_sign_on(&self, state: &State, username: &Username) -> Option<&'static str> {
        let user = state.user(username)?;
        if user.rules.portal_rights().next().is_none() {
            return Some("user may not use the portal");
        }

        let obstacle = match &self.core {
            Some(core) => core.sign_on_obstacle(state, user),
            None => state.sign_on_obstacle(user),
        };
        obstacle.or((!self.has_portal_sign_on()).then_some("this node has no section [portal.sign_on]"))
    }

    /// Says whether sign-on is a credential of the user.
    pub(super) fn sign_on_ruling(&self, state: &State, user: &User) -> Ruling {
        if state.binding(&user.username).is_none() {
            return Source::User.refuses("user has no binding for sign-on");
        }

        match self.obstacle_to_sign_on(state, &user.username) {
            Some(why) => Source::User.refuses(why),
            None => Source::User.allows("user has a binding for sign-on, and the identity provider was not asked"),
        }
    }
}

/// Warns that a new password does not end the sign-on of the user's person.
pub(super) fn warn_of_binding(state: &State, user: &User) {
    if let Some(Binding { username, name, .. }) = state.binding(&user.username).map(|row| &**row) {
        request_context::warn(format!("{name} can still sign on: `flotilla sign-on unbind {username}` ends that"));
    }
}

/// Says what a changed binding has ended, and what its former person may still use. An operator would else take a
/// success for the end of that person's access.
fn warn_of_other_access(before: &State, after: &State, username: &Username) {
    let count = |state: &State| state.user(username).map_or(0, |user| count_open_links(state, user));
    if count(after) > 0 {
        request_context::warn(format!(
            "the links of {username} stay open ({}): see `flotilla link list {username}`",
            count(after)
        ));
    } else if count(before) > 0 {
        request_context::warn(format!("the links of {username} have ended ({})", count(before)));
    }

    if after.user(username).is_some_and(|user| user.password_hash.is_some() || !user.public_keys.is_empty()) {
        request_context::warn(format!("{username} still has a password or a key, which the former person may know"));
    }
}
