//! Derives the ways to log in over SSH from `denied_login_methods`.

use crate::Filters;

/// The SSH logins that a user's filters leave open. `prompt` stands for keyboard-interactive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoginMethods {
    pub key: bool,
    pub password: bool,
    pub prompt: bool,
    pub key_then_password: bool,
    pub key_then_prompt: bool,
}

impl LoginMethods {
    /// The only names that nodes enforce below feature level `ACCOUNTS`.
    pub const BASIC: [&str; 2] = ["password", "publickey"];

    /// Older versions dropped all names but [`Self::BASIC`]. So a denied password also closes its prompt, and two steps
    /// open only if both single steps are denied by a list that has a further name.
    pub fn over_ssh(filters: &Filters) -> LoginMethods {
        let denied = &filters.denied_login_methods;
        let allows = |name: &str| !denied.iter().any(|denied| denied == name);
        let (key, password) = (allows("publickey"), allows("password") && allows("password-over-SSH"));
        let leaves_others = !key && !password && denied.iter().any(|name| !Self::BASIC.contains(&name.as_str()));
        LoginMethods {
            key,
            password,
            prompt: (password || leaves_others) && allows("keyboard-interactive"),
            key_then_password: leaves_others && allows("publickey+password"),
            key_then_prompt: leaves_others && allows("publickey+keyboard-interactive"),
        }
    }

    pub fn has_two_steps(self) -> bool {
        self.key_then_password || self.key_then_prompt
    }

    /// Returns whether the credentials of every login under `other` are enough under `self`.
    pub fn covers(self, other: LoginMethods) -> bool {
        self.key >= other.key
            && self.password >= other.password
            && self.prompt >= other.prompt
            && (self.key || self.password || self.key_then_password >= other.key_then_password)
            && (self.key || self.key_then_prompt >= other.key_then_prompt)
    }
}
