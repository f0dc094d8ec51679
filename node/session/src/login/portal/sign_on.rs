//! Issues a ticket to a person whom an identity provider has confirmed (protocol rule 27.4).

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::PortalStep;
use flotilla_model::{Person, SIGN_ON, State, User};

use super::{PortalRefusal, new_ticket, unavailable};
use crate::connection::Connection;
use crate::core::Core;
use crate::login::verify::{ELECTION_WAIT, Login};

/// Marks the token of a sign-on.
pub(super) const MARK: &str = "sign-on.";

impl Core {
    /// Logs a person in as the user of its binding, and returns the ticket's token.
    pub async fn sign_on(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        person: &Person,
        lifetime: Duration,
    ) -> Result<String, PortalRefusal> {
        self.services.cluster.refusal_barrier(ELECTION_WAIT).await.map_err(unavailable)?;

        let known = bound_user(&self.state(), person)?;
        match self.confirm_pass(&self.pass_login(connection, &known, SIGN_ON), &known, None, Duration::ZERO).await {
            Err(PortalRefusal::Unknown) => {
                return Err(PortalRefusal::Forbidden("the user's directory refuses it".into()));
            }
            confirmed => confirmed?,
        }

        // The directory's answer may have changed the user.
        let user = bound_user(&self.state(), person)?;
        if user.incarnation != known.incarnation || user.username != known.username {
            return Err(unavailable("the account has just been changed: try again"));
        }
        let login = Login { opens_session: false, ..self.pass_login(connection, &user, SIGN_ON) };
        login.check(&user).map_err(|why| login.refuse(why))?;

        let (token, ticket) = new_ticket(&user, MARK, None, lifetime);
        self.submit_for(connection, &user, PortalStep::SignOn { ticket, person: person.clone() }).await?;
        Ok(token)
    }

    /// Adds the user's directory to [`State::sign_on_obstacle`].
    pub fn sign_on_obstacle(&self, state: &State, user: &User) -> Option<&'static str> {
        if self.directory_of(user).is_some_and(|one| one.directory.needs_credential()) {
            return Some("user has a directory that can only be asked with a password or a key");
        }
        state.sign_on_obstacle(user)
    }
}

fn bound_user(state: &State, person: &Person) -> Result<Arc<User>, PortalRefusal> {
    let name = &person.name;
    if let Some(user) = state.binding_of_person(person).and_then(|binding| state.user(&binding.username)) {
        // A person who has moved to another partner would else land in the former partner's files.
        if state.binding_of_name(name).is_some_and(|other| other.pin.is_none() && other.username != user.username) {
            return Err(PortalRefusal::Forbidden(format!(
                "the name {name} is bound to one user, and this account has signed on as another: one must be unbound"
            )));
        }
        return Ok(Arc::clone(user));
    }

    Err(PortalRefusal::Forbidden(match state.binding_of_name(name) {
        Some(_) => format!("the name {name} is bound, but another account of the identity provider has used it first"),
        None => format!("no user is bound to the name {name}"),
    }))
}
