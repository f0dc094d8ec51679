//! What a user must set up in the portal before its password opens anything else (protocol rule 24.11).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::link::first_reason;
use crate::{HTTP, PortalRight, State, TotpOwner, User, Username, WallTime};

/// An admin's demand. It stands until the user meets it or an admin cancels it, also after it has expired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    pub username: Username,
    pub needs_password: bool,
    /// Whether the user must set up one-time codes. An enrolment from elsewhere clears this.
    pub needs_codes: bool,
    pub opened_at: WallTime,
    pub expires: WallTime,
    /// The number of the last event before the demand.
    pub(crate) event: u64,
}

impl Setup {
    pub const MAX_HOURS: u32 = 30 * 24;

    /// Returns whether the demand stops a login by password. Missing codes close only the portal.
    pub fn stops_password(&self, is_portal: bool) -> bool {
        self.needs_password || is_portal
    }

    /// Says what the user must do.
    pub fn task(&self) -> &'static str {
        match (self.needs_password, self.needs_codes) {
            (true, true) => "change the password and set up one-time codes",
            (true, false) => "change the password",
            (false, _) => "set up one-time codes",
        }
    }
}

impl State {
    pub fn setup(&self, username: &Username) -> Option<&Arc<Setup>> {
        self.setups.get(username)
    }

    /// Returns the demand, if the user can meet it at the time `now`. A restore may have brought back one that was met.
    pub fn open_setup(&self, username: &Username, now: WallTime) -> Option<&Arc<Setup>> {
        let setup = self.setup(username)?;
        let is_in_time = now < setup.expires && !self.is_misdated(setup.opened_at.0, now);
        (is_in_time && self.is_unbroken_since(setup.event)).then_some(setup)
    }

    /// Returns why a user cannot meet this demand.
    pub fn setup_obstacle(&self, user: &User, needs_password: bool, needs_codes: bool) -> Option<&'static str> {
        let is_enrolled = self.totp(&TotpOwner::User(user.username.clone())).is_some();
        let is_in_directory = !user.rules.checked_by.is_empty();
        let lacks = |right| !user.rules.portal_allows(right);
        let lacks_secret = !needs_codes && !is_enrolled && self.needs_code(user, HTTP);
        let denies_password = user.filters.denied_login_methods.iter().any(|method| method == "password");

        first_reason([
            (user.password_hash.is_none() && !is_in_directory, "the user needs a first password to log in with"),
            (user.filters.denied_protocols.iter().any(|name| name == HTTP), "the protocol HTTP is denied to the user"),
            (denies_password, "the login method password is denied to the user"),
            (needs_password && is_in_directory, "a directory holds this user's password"),
            (needs_password && self.owns_field(user, "password"), "an import owns this user's password"),
            (needs_password && lacks(PortalRight::Password), "the user lacks the right password in the portal"),
            (needs_codes && is_enrolled, "the user has a secret already: remove that first"),
            (needs_codes && lacks(PortalRight::Codes), "the user lacks the right codes in the portal"),
            (lacks_secret, "a rule demands codes and the user has no secret, so ask for them too"),
        ])
    }

    /// Returns why a user cannot finish the setup that it has.
    pub fn pending_setup_obstacle(&self, user: &User, now: WallTime) -> Option<&'static str> {
        let setup = self.setup(&user.username)?;
        match self.open_setup(&user.username, now) {
            Some(_) => self.setup_obstacle(user, setup.needs_password, setup.needs_codes),
            None => Some("the time for that is over"),
        }
    }

    /// Says what a user must still set up, and why it cannot. The text is for operators.
    pub fn setup_summary(&self, user: &User, now: WallTime) -> Option<String> {
        let setup = self.setup(&user.username)?;
        let remark = self.pending_setup_obstacle(user, now).map(|why| format!(", but {why}")).unwrap_or_default();
        Some(format!("user must first {} in the portal{remark}", setup.task()))
    }
}
