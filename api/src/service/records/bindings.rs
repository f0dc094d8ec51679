//! Lists and changes the names by which people sign on to the portal (protocol rule 27.3).

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::PortalStep;
use flotilla_model::{Binding, Refusal, RequestId, State, User, Username};
use flotilla_proto::admin::v1;
use flotilla_session::rules::{Ruling, Source};

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::activity::links::count_open_links;
use crate::service::request::request_context;
use crate::service::request::rows::PageRequest;
use crate::service::{AppliedChange, Caller, Service};

impl Service {
    pub fn with_portal_sign_on(self, has_portal_sign_on: bool) -> Service {
        Service { has_portal_sign_on, ..self }
    }

    pub fn has_portal_sign_on(&self) -> bool {
        self.has_portal_sign_on
    }

    pub async fn bindings(
        &self,
        caller: &Caller,
        page: PageRequest,
    ) -> Result<(Arc<State>, Vec<v1::Binding>), ApiError> {
        caller.authorize(Verb::ListBindings)?;
        let after = (!page.after.is_empty()).then(|| name::username(&page.after)).transpose()?;
        let state = self.state(false).await?;

        let rows = page.take(after.as_ref(), |row: &&Arc<Binding>| &row.username, |after| state.bindings_after(after));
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

    /// Binds a user to a name at the identity provider. `None` removes the binding.
    pub async fn set_binding(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        bound_name: Option<&str>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::SetBinding)?;
        let username = name::username(username)?;
        let step = PortalStep::Bind(bound_name.map(|name| name.trim().to_owned()));

        let command = |state: &State| {
            let user = state.user(&username).ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
            Ok(step.of(user))
        };
        let before = self.state(false).await?;
        let changed = self.change_on(caller, id, command).await?;

        if before.binding(&username).is_some() {
            warn_of_other_access(&before, &self.local_state(), &username);
        }
        if bound_name.is_some()
            && let Some(why) = self.obstacle_to_sign_on(&self.local_state(), &username)
        {
            request_context::warn(format!("{username} cannot sign on yet: {why}"));
        }
        Ok(changed)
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
        obstacle.or((!self.has_portal_sign_on).then_some("this node has no section [portal.sign_on]"))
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
