//! What a user must set up in the portal before its password opens anything else (protocol rule 24.11).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{State, Username, WallTime};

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

    /// Says what a user must still set up, for operators.
    pub fn setup_summary(&self, username: &Username, now: WallTime) -> Option<String> {
        let task = self.setup(username)?.task();
        let remark = if self.open_setup(username, now).is_some() { "" } else { ", but the time for that is over" };
        Some(format!("user must first {task} in the portal{remark}"))
    }
}
