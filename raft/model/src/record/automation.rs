//! Automations: one trigger, a filter, and the steps that follow (protocol section 23).

mod dated_names;
mod jobs;
mod matching;
mod pending_file;
mod publication;
mod temporary_names;

use serde::{Deserialize, Serialize};

pub use self::dated_names::{CalendarDate, with_dates};
pub use self::jobs::*;
pub use self::matching::{FileVersion, SUPERSEDED_WITHIN, file_of, version_in};
pub use self::pending_file::*;
pub use self::publication::*;
pub use self::temporary_names::{final_name, is_temporary};
use super::change::JsonText;
use crate::command::{Command, Delete, Put};
use crate::index::{Indices, Referrer};
use crate::table::Table;
use crate::{AccessTime, Name, Record, RecordKind, Spec, State, Username};

pub type Automation = Record<AutomationSpec>;

/// The caller-supplied fields of an automation. It holds no secret, URL or program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AutomationSpec {
    /// The role of its author. Only that role's users match, and only its admins see the outcomes.
    pub owner: Option<Name>,
    pub is_disabled: bool,
    pub trigger: Trigger,
    /// Any of these users. An empty list or text sets no condition, here and below.
    pub users: Vec<Username>,
    pub groups: Vec<Name>,
    pub role: Option<Name>,
    /// A folder in the user's view, with its subfolders.
    pub path: String,
    /// Patterns for the file's name. One that begins with `!` excludes names.
    pub names: Vec<String>,
    pub min_size: u64,
    /// How long the job of an arrival waits.
    pub after_seconds: u32,
    pub copy_to: Option<Destination>,
    pub move_to: Option<Destination>,
    /// Addresses, or [`AutomationSpec::THE_USER`].
    pub mail: Vec<String>,
    /// The least time between two mails.
    pub digest_seconds: u32,
    /// The name of a receiver in the nodes' configuration.
    pub call: String,
    /// Those of `users` that were removed, and whose names others have taken since. They match nobody.
    pub replaced_users: Vec<Username>,
    /// Whether a restore has disabled it, and no operator has decided since. It then queues jobs, but runs none.
    pub is_stopped_by_restore: bool,
}

super::extensible::extensible!(
    AutomationSpec: owner is_disabled trigger users groups role path names min_size after_seconds copy_to move_to mail
    digest_seconds [call + replaced_users is_stopped_by_restore]
);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Trigger {
    #[default]
    Arrival,
    Download,
    Delete,
    Failure,
    Missing(Deadline),
    Quota {
        percent: u8,
        folder: Option<Name>,
    },
    Expiry {
        days: u16,
    },
}

/// The times by which a file is expected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deadline {
    /// Minutes of the week. Each period begins and ends at the same one.
    pub due: Vec<AccessTime>,
    pub zone: String,
    /// How long before the due time an arrival counts.
    pub within_hours: u16,
    /// The dates without a deadline, such as `2027-01-01`.
    pub skip: Vec<String>,
}

impl Deadline {
    /// The time after a due time in which a dead node's lease ends, and its sessions are recorded as in doubt.
    pub const JUDGE_DELAY_MS: u64 = 60_000;
}

/// The folder that a file is copied or moved to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// A virtual folder, which the user need not mount. Without one, `path` is in the user's view.
    pub folder: Option<Name>,
    /// An absolute path. It may hold `%username%` and `%date%`.
    pub path: String,
}

impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.folder {
            Some(folder) => write!(f, "folder:{folder}{}", self.path.trim_end_matches('/')),
            None => f.write_str(&self.path),
        }
    }
}

impl Trigger {
    pub fn word(&self) -> &'static str {
        match self {
            Trigger::Arrival => "arrival",
            Trigger::Download => "download",
            Trigger::Delete => "delete",
            Trigger::Failure => "failure",
            Trigger::Missing(_) => "missing",
            Trigger::Quota { .. } => "quota",
            Trigger::Expiry { .. } => "expiry",
        }
    }

    /// Returns whether a node's clock fires the trigger, and not an event.
    pub fn is_timed(&self) -> bool {
        matches!(self, Trigger::Missing(_) | Trigger::Quota { .. } | Trigger::Expiry { .. })
    }
}

impl AutomationSpec {
    /// The protocol of a job's session. Its events trigger no automation.
    pub const PROTOCOL: &str = "Automation";
    /// The recipient that stands for the address of the event's user.
    pub const THE_USER: &str = "user";

    pub fn destinations(&self) -> impl Iterator<Item = &Destination> {
        self.copy_to.iter().chain(&self.move_to)
    }

    /// Returns the queues that deliver its notices.
    pub fn notice_queues(&self) -> impl Iterator<Item = Queue> + use<> {
        [(Queue::Call, self.call.is_empty()), (Queue::Mail, self.mail.is_empty())]
            .into_iter()
            .filter_map(|(queue, is_unused)| (!is_unused).then_some(queue))
    }

    /// Returns the queues that get a job for a matching event. The notices of a copy or a move follow its outcome.
    pub fn first_queues(&self) -> Vec<Queue> {
        if self.has_destination() { vec![Queue::Files] } else { self.notice_queues().collect() }
    }

    pub fn has_destination(&self) -> bool {
        self.destinations().next().is_some()
    }

    pub fn queues_jobs(&self) -> bool {
        !self.is_disabled || self.is_stopped_by_restore
    }

    /// Returns whether it also tells a user of the files that others store in the user's folders.
    pub fn announces_files(&self) -> bool {
        self.trigger == Trigger::Arrival && self.mails_user() && !self.has_destination()
    }

    pub fn mails_user(&self) -> bool {
        self.mail.iter().any(|address| address == Self::THE_USER)
    }

    /// Returns the keys under which the index lists the automation. Each user that it selects has one of them.
    pub(crate) fn selectors(&self) -> Vec<Selector> {
        match self.owner.as_ref().or(self.role.as_ref()) {
            _ if !self.users.is_empty() => self.users.iter().cloned().map(Selector::User).collect(),
            _ if self.owner.is_none() && !self.groups.is_empty() => {
                self.groups.iter().cloned().map(Selector::Group).collect()
            }
            Some(role) => vec![Selector::Role(role.clone())],
            None => vec![Selector::All],
        }
    }

    fn trigger_fields(&self) -> Vec<(&'static str, String)> {
        match &self.trigger {
            Trigger::Missing(deadline) => {
                let due = deadline
                    .due
                    .iter()
                    .map(|due| format!("{}={}", due.short_day(), AccessTime::clock(due.from_minute)));
                vec![
                    ("due", Vec::from_iter(due).shown()),
                    ("zone", deadline.zone.shown()),
                    ("within_hours", deadline.within_hours.to_string()),
                    ("skip", deadline.skip.shown()),
                ]
            }
            Trigger::Quota { percent, folder } => vec![("percent", percent.to_string()), ("folder", folder.shown())],
            Trigger::Expiry { days } => vec![("days", days.to_string())],
            _ => Vec::new(),
        }
    }
}

/// A set of users by which the automations are indexed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Selector {
    All,
    Role(Name),
    Group(Name),
    User(Username),
}

impl Selector {
    /// Returns the sets that a user is in.
    pub(crate) fn all_of(user: &crate::User) -> impl Iterator<Item = Selector> {
        let groups = user.groups.iter().map(|one| Selector::Group(one.group.clone()));
        let own = [Selector::All, Selector::User(user.username.clone())];
        own.into_iter().chain(groups).chain(user.role.clone().map(Selector::Role))
    }
}

impl Spec for AutomationSpec {
    const KIND: RecordKind = RecordKind::Automation;
    const TABLE: u8 = 49;

    fn fields(&self) -> Vec<(&'static str, String)> {
        let destination = |to: &Option<Destination>| to.as_ref().map(ToString::to_string).shown();
        let common = [
            ("owner", self.owner.shown()),
            ("disabled", self.is_disabled.shown()),
            ("on", self.trigger.word().shown()),
            ("users", self.users.shown()),
            ("groups", self.groups.shown()),
            ("role", self.role.shown()),
            ("path", self.path.shown()),
            ("names", self.names.shown()),
            ("min_size", self.min_size.shown()),
            ("after_seconds", self.after_seconds.shown()),
            ("copy_to", destination(&self.copy_to)),
            ("move_to", destination(&self.move_to)),
            ("mail", self.mail.shown()),
            ("digest_seconds", self.digest_seconds.shown()),
            ("call", self.call.shown()),
            ("replaced_users", self.replaced_users.shown()),
            ("stopped_by_restore", self.is_stopped_by_restore.shown()),
        ];
        common.into_iter().chain(self.trigger_fields()).collect()
    }

    fn references(&self) -> Vec<(RecordKind, Name)> {
        let watched = if let Trigger::Quota { folder, .. } = &self.trigger { folder.as_ref() } else { None };
        let folders = self.destinations().filter_map(|to| to.folder.as_ref()).chain(watched);
        // A tenant cannot keep a group from being removed.
        let groups = self.groups.iter().filter(|_| self.owner.is_none());
        (folders.map(|name| (RecordKind::Folder, name.clone())))
            .chain(groups.map(|name| (RecordKind::Group, name.clone())))
            .chain(self.owner.iter().chain(&self.role).map(|name| (RecordKind::Role, name.clone())))
            .collect()
    }

    fn referrer(name: &Name) -> Referrer {
        Referrer::Automation(name.clone())
    }
    fn put(put: Put<Self>) -> Command {
        Command::PutAutomation(Box::new(put))
    }
    fn delete(delete: Delete) -> Command {
        Command::DeleteAutomation(delete)
    }
    fn table(state: &State) -> &Table<Automation> {
        &state.automations
    }
    fn table_mut(state: &mut State) -> &mut Table<Automation> {
        &mut state.automations
    }

    fn index(indices: &mut Indices, before: Option<&Automation>, after: Option<&Automation>) {
        for (row, is_added) in [(before, false), (after, true)] {
            let Some(row) = row else { continue };
            if is_added && row.spec.announces_files() {
                indices.announcing_automations.insert(row.name.clone());
            } else {
                indices.announcing_automations.remove(&row.name);
            }

            for selector in row.spec.selectors() {
                let mut names = indices.automations.remove(&selector).unwrap_or_default();
                _ = if is_added { names.insert(row.name.clone()) } else { names.remove(&row.name) };
                indices.automations.extend((!names.is_empty()).then_some((selector, names)));
            }
        }
    }
}
