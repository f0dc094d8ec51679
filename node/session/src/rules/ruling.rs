//! A decision with the rule that made it, and the place where that rule is set. Only operators see it.

use std::fmt;

use flotilla_model::{Name, State, User, UserSpec};

const GROUP_PREFIX: &str = " (from group ";

/// The answer of one rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ruling {
    pub allows: bool,
    /// The rule in words, without its source.
    pub rule: String,
    pub source: Source,
}

/// Where a rule is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    User,
    Group(Name),
    Folder(Name),
    /// The block list, the safe list or a temporary ban.
    Ban,
    Directory(String),
    Listener,
    /// The state of the cluster or of a storage.
    Cluster,
}

impl Source {
    /// Finds out whether the user or one of its groups decides `value`.
    pub fn of<T: PartialEq>(state: &State, user: &User, value: impl Fn(&UserSpec) -> T) -> Source {
        state.deciding_group(user, value).map_or(Source::User, Source::Group)
    }

    pub fn allows(self, rule: impl Into<String>) -> Ruling {
        Ruling { allows: true, rule: rule.into(), source: self }
    }

    pub fn refuses(self, rule: impl Into<String>) -> Ruling {
        Ruling { allows: false, ..self.allows(rule) }
    }

    /// Returns the kind of source as the API names it, and the name of a group, a folder or a directory.
    pub fn words(&self) -> (&'static str, &str) {
        match self {
            Source::User => ("user", ""),
            Source::Group(name) => ("group", name.as_str()),
            Source::Folder(name) => ("folder", name.as_str()),
            Source::Ban => ("ban", ""),
            Source::Directory(name) => ("directory", name),
            Source::Listener => ("listener", ""),
            Source::Cluster => ("cluster", ""),
        }
    }
}

impl Ruling {
    /// Returns the group that the text of a ruling names. Peers send their refusals as text.
    pub fn group_in(text: &str) -> Option<&str> {
        text.rsplit_once(GROUP_PREFIX)?.1.strip_suffix(')')
    }
}

impl fmt::Display for Ruling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Source::Group(name) => write!(f, "{}{GROUP_PREFIX}{name})", self.rule),
            _ => f.write_str(&self.rule),
        }
    }
}
