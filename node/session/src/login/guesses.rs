//! Tells guesses from the habits of clients, and limits the guesses for each name while a shared address is banned.

use std::sync::atomic::Ordering;

use super::Credential;
use super::authenticate::Decision;
use super::verify::Login;
use crate::connection::Protocol;
use crate::login_monitor::{Guessed, RefusalCause, RefusalReason};

impl Login<'_> {
    /// Returns the reason to refuse this password unchecked.
    pub fn check_guesses(&self) -> Result<(), RefusalReason> {
        let is_limited = self.connection.login.is_banned.load(Ordering::Relaxed) && self.is_guess();
        if is_limited && !self.core.services.login_monitor.shared.may_guess(&self.guessed()) {
            let text = "the address is shared and banned, and this name has had too many wrong passwords";
            return Err(RefusalCause::Banned.because(text));
        }
        Ok(())
    }

    pub fn count_guess(&self, decision: &Decision) {
        let (shared, address) = (&self.core.services.login_monitor.shared, self.connection.remote().ip());
        match decision {
            Decision::Accepted(admitted) if !matches!(self.credential, Credential::System) => {
                shared.note_login(address, &admitted.session().username)
            }
            Decision::Proven(user, _) => shared.note_login(address, &user.username),
            Decision::Rejected(why) if self.is_guess() && why.cause != RefusalCause::Banned => {
                shared.note_wrong(address, self.guessed())
            }
            _ => {}
        }
    }

    pub fn has_empty_password(&self) -> bool {
        matches!(self.credential, Credential::Password(password) if password.expose().is_empty())
    }

    /// Returns whether a refused password is no guess. FTP clients try `anonymous` before they ask for a name, a job
    /// may start before its user's hours, and OpenSSH sends empty passwords if it has no terminal.
    pub fn is_habit(&self) -> bool {
        let is_ftp = self.connection.protocol() == Protocol::Ftp;
        is_ftp && self.username.eq_ignore_ascii_case("anonymous") && self.record().is_none()
            || self.has_empty_password()
            || self.connection.login.has_right_password.load(Ordering::Relaxed)
    }

    fn is_guess(&self) -> bool {
        matches!(self.credential, Credential::Password(_)) && !self.is_habit()
    }

    fn guessed(&self) -> Guessed {
        self.record().map(|user| user.username.clone())
    }
}
