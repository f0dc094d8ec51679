//! Derives the ways to log in over SSH from `denied_login_methods`.

use crate::Filters;
use crate::level::DENIALS_ONLY_CLOSE;

const PROMPT: &str = "keyboard-interactive";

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

    /// The list that closes the nodes' own SSH and FTP listeners, and leaves only logins behind sshd.
    pub const ALL: [&str; 5] =
        ["password", "publickey", "keyboard-interactive", "publickey+password", "publickey+keyboard-interactive"];

    /// A denied password also closes its prompt. Two steps are asked for only if neither single step is enough.
    pub fn over_ssh(filters: &Filters) -> LoginMethods {
        let denied = &filters.denied_login_methods;
        let allows = |name: &str| !has(denied, name);
        let (key, password) = (allows("publickey"), allows("password") && allows("password-over-SSH"));
        let needs_two = !key && !password && !Self::is_short_for_all(denied);
        LoginMethods {
            key,
            password,
            prompt: password && allows("keyboard-interactive"),
            key_then_password: needs_two && allows("publickey+password"),
            key_then_prompt: needs_two && allows("publickey+keyboard-interactive"),
        }
    }

    /// Returns the methods as apply judges them at a feature level.
    pub(crate) fn at_level(filters: &Filters, feature_level: u32) -> LoginMethods {
        let (methods, denied) = (Self::over_ssh(filters), &filters.denied_login_methods);
        let had_prompt = feature_level < DENIALS_ONLY_CLOSE
            && !(methods.key || methods.password || Self::is_short_for_all(denied) || has(denied, PROMPT));
        LoginMethods { prompt: methods.prompt || had_prompt, ..methods }
    }

    /// Returns whether a list has exactly the names in [`Self::BASIC`]. Older versions stored that for a locked user,
    /// so it stands for [`Self::ALL`].
    pub fn is_short_for_all(denied: &[String]) -> bool {
        Self::BASIC.iter().all(|name| has(denied, name)) && denied.iter().all(|name| Self::BASIC.contains(&&**name))
    }

    pub fn denies_all(denied: &[String]) -> bool {
        Self::ALL.iter().all(|name| has(denied, name))
    }

    /// Corrects `joined`, which has the names of all `lists`, so that it denies what those lists deny. Joining can hide
    /// the short list for all methods, or can spell it by chance.
    pub(crate) fn correct_join<'a>(joined: &mut Vec<String>, mut lists: impl Iterator<Item = &'a [String]>) {
        let missing: &[&str] = match (lists.any(Self::is_short_for_all), Self::is_short_for_all(joined)) {
            (true, false) => &Self::ALL,
            (false, true) => &[PROMPT],
            _ => &[],
        };
        for name in missing {
            if !has(joined, name) {
                joined.push((*name).to_owned());
            }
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

fn has(list: &[String], name: &str) -> bool {
    list.iter().any(|listed| listed == name)
}
