//! Opens, cancels and finishes a user's setup (protocol rule 24.11).

use super::{changed, cut_sessions, end_all_tickets, enrol, revoked, set_password};
use crate::apply::{Scope, validate};
use crate::command::{LoginEvent, NewTotp, OpenSession};
use crate::event::EventKind;
use crate::{
    HTTP, Refusal, Reply, SIGN_ON, SecretDigest, Session, Setup, State, StoredProtocol, User, Username, WallTime,
};

const HOUR_MS: u64 = 3_600_000;

pub(super) fn open(scope: &mut Scope<'_>, user: &User, needs_password: bool, needs_codes: bool, hours: u32) -> Reply {
    if !(1..=Setup::MAX_HOURS).contains(&hours) {
        return Err(validate::invalid("hours", format_args!("a setup lasts from 1 to {} hours", Setup::MAX_HOURS)));
    }
    if !needs_password && !needs_codes {
        return Err(validate::invalid("setup", "ask for a new password, for codes, or for both"));
    }

    // Only a cancellation withdraws an earlier demand.
    let earlier = scope.state.setup(&user.username);
    let needs_password = needs_password || earlier.is_some_and(|setup| setup.needs_password);
    let needs_codes = needs_codes || earlier.is_some_and(|setup| setup.needs_codes);
    check_possible(scope.state, user, needs_password, needs_codes)?;

    let username = user.username.clone();
    let expires = WallTime(scope.wall.0.saturating_add(u64::from(hours) * HOUR_MS));
    let event = scope.state.last_event_number();
    let setup =
        Setup { username: username.clone(), needs_password, needs_codes, opened_at: scope.wall, expires, event };
    scope.put(setup.clone());
    scope.event(EventKind::Login(LoginEvent::SetupOpened { username, needs_password, needs_codes, expires }));

    end_all_tickets(scope, &user.username);
    let is_stopped = |row: &Session| stops(&setup, &row.protocol, &row.method);
    Ok(revoked(cut_sessions(scope, user, is_stopped), scope))
}

/// Refuses a demand that the user could not meet.
fn check_possible(state: &State, user: &User, needs_password: bool, needs_codes: bool) -> Result<(), Refusal> {
    if needs_password {
        state.check_field_not_owned(user, "password", "setup")?;
    }

    match state.setup_obstacle(user, needs_password, needs_codes) {
        Some(why) => Err(validate::invalid("setup", why)),
        None => Ok(()),
    }
}

pub(super) fn cancel(scope: &mut Scope<'_>, user: &User) -> Reply {
    if scope.state.setup(&user.username).is_none() {
        return Err(Refusal::NameNotFound { name: format!("the setup of {}", user.username) });
    }

    end(scope, &user.username, false);
    Ok(revoked(Vec::new(), scope))
}

/// Stores exactly the credentials that the setup demands, and ends it.
pub(super) fn finish(
    scope: &mut Scope<'_>,
    user: &User,
    ticket: &SecretDigest,
    password_hash: Option<&String>,
    totp: Option<&NewTotp>,
) -> Reply {
    scope.state.ticket(user, ticket, scope.wall).ok_or_else(|| changed(user))?;
    let setup = scope.state.open_setup(&user.username, scope.wall).ok_or_else(|| changed(user))?;
    if (setup.needs_password, setup.needs_codes) != (password_hash.is_some(), totp.is_some()) {
        return Err(changed(user));
    }
    check_possible(scope.state, user, setup.needs_password, setup.needs_codes)?;
    if let Some(totp) = totp {
        totp.check_bounds()?;
    }

    if let Some(hash) = password_hash {
        set_password(scope, user, hash.clone())?;
    }
    end(scope, &user.username, true);

    if let Some(totp) = totp {
        let user = scope.get::<User>(&user.username).expect("the user was there a moment ago");
        return enrol(scope, &user, totp.clone());
    }
    Ok(revoked(scope.state.nodes_with_cuts(&user.username), scope))
}

/// A ticket from the time of a setup has proven less than others, so it ends with the setup.
fn end(scope: &mut Scope<'_>, username: &Username, is_finished: bool) {
    scope.remove::<Setup>(username);
    end_all_tickets(scope, username);
    scope.event(EventKind::Login(LoginEvent::SetupEnded { username: username.clone(), is_finished }));
}

/// Withdraws the demand for codes from a user who gets a secret from elsewhere. A password alone must not replace it.
pub(in crate::apply) fn user_enrolled(scope: &mut Scope<'_>, username: &Username) {
    let Some(setup) = scope.get::<Setup>(username).filter(|setup| setup.needs_codes) else { return };

    if setup.needs_password {
        scope.put(Setup { needs_codes: false, ..Setup::clone(&setup) });
    } else {
        scope.remove::<Setup>(username);
    }
    end_all_tickets(scope, username);
}

pub(super) fn admits(state: &State, open: &OpenSession) -> bool {
    state.setup(&open.username).is_none_or(|setup| !stops(setup, &open.protocol, &open.method))
}

/// Returns whether a setup stops a session with this stored protocol and method.
fn stops(setup: &Setup, protocol: &str, method: &str) -> bool {
    let steps = method.split_once(':').map_or(method, |(steps, _)| steps);
    let has_password = steps.split('+').any(|step| matches!(step, "password" | "keyboard-interactive" | SIGN_ON));
    has_password && setup.stops_password(StoredProtocol::parse(protocol).name == HTTP)
}
