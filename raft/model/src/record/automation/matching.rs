//! Decides which events and users an automation concerns. Apply, dry runs and deadlines all ask here.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Automation, AutomationSpec, CalendarDate, Selector, Trigger, final_name, is_temporary, with_dates};
use crate::event::Detail;
use crate::level::ORDERED_JOBS;
use crate::{
    AccountId, Event, FileEvent, FileStatus, FileVerb, Limits, Name, RecordKind, Referrer, State, User, rights,
};

/// The number of an automation's newest jobs that a later arrival can supersede.
pub const SUPERSEDED_WITHIN: usize = 256;

/// The file that an upload or a rename has left at its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileVersion {
    pub inode: u64,
    pub birth_ns: i64,
    pub size: u64,
    /// Whether it is a regular file.
    pub is_file: bool,
    /// Whether the event's user has sent all of its bytes.
    pub is_new: bool,
}

pub fn version_in(details: &[Detail]) -> Option<FileVersion> {
    details.iter().find_map(|detail| if let Detail::Version(version) = detail { Some(*version) } else { None })
}

/// Returns the path that an automation takes for the event's file: a rename's target, or what a symlink leads to.
pub fn file_of(event: &FileEvent) -> &[u8] {
    if event.target.is_empty() { &event.path } else { &event.target }
}

/// Replaces each digit by 0, so that all dates are equal.
fn without_digits(path: &[u8]) -> Vec<u8> {
    path.iter().map(|byte| if byte.is_ascii_digit() { b'0' } else { *byte }).collect()
}

impl AutomationSpec {
    fn mismatch(&self, event: &FileEvent, details: &[Detail], user: Option<&User>, level: u32) -> Option<&'static str> {
        if event.protocol().name == Self::PROTOCOL {
            return Some("on: an automation has caused the event");
        }
        if let Some(why) = self.trigger.mismatch(event, details) {
            return Some(why);
        }

        if self.owner.iter().chain(&self.role).any(|role| event.role.as_ref() != Some(role)) {
            return Some("role: the user had another role");
        }
        if !self.means(&event.username) {
            return Some("users: it is another user");
        }
        if !self.has_group_of(user) {
            return Some("groups: the user is in none of them");
        }

        if let Some(why) = self.path_mismatch_at(level, file_of(event), &|_| None) {
            return Some(why);
        }
        let size = Detail::file_size(details).unwrap_or(event.size);
        (size < self.min_size).then_some("min_size: the file is smaller, or its size is unknown")
    }

    /// Returns why a file at this path of the user's view does not match. A deadline's names may have any date.
    pub fn path_mismatch(&self, path: &[u8]) -> Option<&'static str> {
        self.path_mismatch_on(path, &|_| None)
    }

    /// Like [`Self::path_mismatch`], for one due date. `date_before` is that of [`with_dates`].
    pub fn path_mismatch_on(
        &self,
        path: &[u8],
        date_before: &dyn Fn(u8) -> Option<CalendarDate>,
    ) -> Option<&'static str> {
        self.path_mismatch_at(ORDERED_JOBS, path, date_before)
    }

    fn path_mismatch_at(
        &self,
        level: u32,
        path: &[u8],
        date_before: &dyn Fn(u8) -> Option<CalendarDate>,
    ) -> Option<&'static str> {
        let Some(below) = self.below(path) else { return Some("path: the file is in another folder") };
        let below = String::from_utf8_lossy(below).to_lowercase();
        let (folders, name) = below.rsplit_once('/').unwrap_or(("", &below));

        if self.waits_for_arrivals() && is_temporary(name) {
            return Some("on: a temporary name never arrives");
        }
        if self.waits_for_arrivals() && level >= ORDERED_JOBS && folders.split('/').any(is_temporary) {
            return Some("on: a file in a temporary folder arrives when the folder is renamed");
        }

        let meant = if level >= ORDERED_JOBS { final_name(name) } else { name.to_owned() };
        let fits = |pattern: &str| {
            let pattern = pattern.to_lowercase();
            rights::fits(&pattern, name.as_bytes()) || meant != name && rights::fits(&pattern, meant.as_bytes())
        };
        let is_deadline = matches!(self.trigger, Trigger::Missing(_));
        let fits_dated = |pattern: &str| is_deadline && with_dates(pattern, date_before).is_some_and(|it| fits(&it));

        let mut wanted = self.names.iter().filter(|pattern| !pattern.starts_with('!')).peekable();
        if wanted.peek().is_some() && !wanted.any(|pattern| fits(pattern) || fits_dated(pattern)) {
            return Some("names: the name fits none");
        }

        let mut excluded = self.names.iter().filter_map(|pattern| pattern.strip_prefix('!'));
        // An exclusion with a date holds only for one due date.
        if excluded.any(|pattern| fits(pattern) || date_before(0).is_some() && fits_dated(pattern)) {
            return Some("names: the name is excluded");
        }
        None
    }

    /// Returns whether a rename brings no new file, because the file has arrived under its old name.
    ///
    /// A file that a move has left behind still needs its move when a client renames it. `with_folder` says that the
    /// client has renamed only a folder above it.
    pub fn has_seen_source_of(&self, rename: &FileEvent, with_folder: bool) -> bool {
        if rename.verb != FileVerb::Rename {
            return false;
        }

        let had_matched = self.path_mismatch(&rename.path).is_none();
        let is_delivered = self.is_in_own_target(&rename.username, &rename.path);
        had_matched && (is_delivered || with_folder || self.move_to.is_none())
    }

    /// Returns whether a path of the user's view lies in a folder to which the automation delivers. Of a target
    /// around the filter's folder, only the folders with a date count.
    pub fn is_in_own_target(&self, username: &crate::Username, path: &[u8]) -> bool {
        let own_folder = format!("{}/", self.path.trim_end_matches('/'));
        let is_below = |target: &str, path: &[u8]| without_digits(path).starts_with(&without_digits(target.as_bytes()));

        self.destinations().filter(|to| to.folder.is_none()).any(|to| {
            let undated = crate::query::undated_path(to).replace("%username%", username.as_str());
            let top = format!("/{undated}/").replace("//", "/");
            let dated = to.path.trim_matches('/').replace("%username%", username.as_str());
            let dated = format!("/{}/", dated.replace("%date%", "0000-00-00"));

            let is_around = own_folder.starts_with(&top);
            path.starts_with(top.as_bytes()) && (!is_around || to.path.contains("%date%") && is_below(&dated, path))
        })
    }

    pub fn waits_for_arrivals(&self) -> bool {
        matches!(self.trigger, Trigger::Arrival | Trigger::Missing(_))
    }

    /// Returns the part of an absolute path below the filter's folder.
    pub fn below<'a>(&self, path: &'a [u8]) -> Option<&'a [u8]> {
        path.strip_prefix(self.path.trim_end_matches('/').as_bytes())?.strip_prefix(b"/")
    }

    /// Returns whether the filter of users takes the present holder of a name.
    fn means(&self, username: &crate::Username) -> bool {
        self.users.is_empty() || self.users.contains(username) && !self.replaced_users.contains(username)
    }

    fn has_group_of(&self, user: Option<&User>) -> bool {
        self.groups.is_empty() || user.is_some_and(|user| user.groups.iter().any(|it| self.groups.contains(&it.group)))
    }

    pub fn selects(&self, user: &User) -> bool {
        self.owner.iter().chain(&self.role).all(|role| user.role.as_ref() == Some(role))
            && self.means(&user.username)
            && self.has_group_of(Some(user))
    }

    /// Returns whether a matching event takes the place of an earlier one within the wait. It does if it renames that
    /// file or edits it. From `ORDERED_JOBS` on, it also does if that file was empty.
    pub fn supersedes(&self, later: &Event, earlier: &Event, level: u32) -> bool {
        let Some((new, old)) = later.job_file().zip(earlier.job_file()) else { return false };
        if new.username != old.username || later.wall.0 >= self.due_at(earlier) {
            return false;
        }
        if new.verb == FileVerb::Rename && new.path == file_of(old) {
            return true;
        }

        let Some((is, was)) = version_in(&later.details).zip(version_in(&earlier.details)) else { return false };
        let is_upload = new.verb != FileVerb::Rename;
        let replaces = if level >= ORDERED_JOBS {
            was.size == 0 || is_upload && !is.is_new
        } else {
            is_upload && (is.inode, is.birth_ns) == (was.inode, was.birth_ns)
        };
        replaces && file_of(new) == file_of(old)
    }

    /// Returns the time at which the job of an event may begin.
    pub fn due_at(&self, event: &Event) -> u64 {
        let waits = self.trigger == Trigger::Arrival && event.job_file().is_some();
        event.wall.0 + if waits { u64::from(self.after_seconds) * 1_000 } else { 0 }
    }
}

impl Trigger {
    fn mismatch(&self, event: &FileEvent, details: &[Detail]) -> Option<&'static str> {
        let (verb, is_ok) = (event.verb, event.status == FileStatus::Ok);
        let (fires, why) = match self {
            Trigger::Arrival | Trigger::Missing(_) => (
                is_ok
                    && matches!(verb, FileVerb::Upload | FileVerb::Rename)
                    && version_in(details).is_none_or(|version| version.is_file),
                "on: it is no successful upload or rename of a file",
            ),
            Trigger::Download => (
                is_ok && verb == FileVerb::Download && Detail::completes_download(details),
                "on: it is no download to the end of the file",
            ),
            Trigger::Delete => (is_ok && verb == FileVerb::Delete, "on: it is no successful removal"),
            Trigger::Failure => (!is_ok && verb == FileVerb::Upload, "on: it is no failed upload"),
            Trigger::Quota { .. } | Trigger::Expiry { .. } => (false, "on: no event fires this trigger"),
        };
        (!fires).then_some(why)
    }
}

impl State {
    /// Returns the automations that queue jobs and may concern a user. It reads only the index.
    pub fn automations_near<'a>(&'a self, user: &User) -> impl Iterator<Item = &'a Arc<Automation>> + use<'a> {
        self.all_automations_near(user).filter(|row| row.spec.queues_jobs())
    }

    /// Like [`Self::automations_near`], with the disabled ones.
    pub(crate) fn all_automations_near<'a>(
        &'a self,
        user: &User,
    ) -> impl Iterator<Item = &'a Arc<Automation>> + use<'a> {
        let mut names = BTreeSet::new();
        if !self.indices.automations.is_empty() {
            names.extend(
                Selector::all_of(user).filter_map(|selector| self.indices.automations.get(&selector)).flatten(),
            );
        }
        names.into_iter().filter_map(|name| self.automations.get(name))
    }

    /// Returns the enabled automations that an event matches.
    pub fn automations_of(&self, event: &FileEvent, details: &[Detail]) -> Vec<Arc<Automation>> {
        let Some(user) = self.users.get(&event.username) else { return Vec::new() };
        let matches = |row: &&Arc<Automation>| self.mismatch(&row.spec, event, details).is_none();
        self.automations_near(user).filter(matches).cloned().collect()
    }

    /// Returns whether an event is an arrival for any automation, even a disabled one.
    pub fn is_arrival(&self, event: &FileEvent, details: &[Detail]) -> bool {
        let Some(user) = self.users.get(&event.username) else { return false };
        self.all_automations_near(user)
            .any(|row| row.spec.trigger == Trigger::Arrival && self.mismatch(&row.spec, event, details).is_none())
    }

    /// Returns why the event does not match, or `None` if it does. Its user counts as it is now.
    pub fn mismatch(&self, spec: &AutomationSpec, event: &FileEvent, details: &[Detail]) -> Option<&'static str> {
        spec.mismatch(event, details, self.user(&event.username).map(Arc::as_ref), self.feature_level())
    }

    /// Returns the automations that tell a user of the files that others store for it.
    pub fn announcing_automations(&self) -> impl Iterator<Item = &Arc<Automation>> {
        let all = self.indices.announcing_automations.iter().filter_map(|name| self.automations.get(name));
        all.filter(|row| row.spec.queues_jobs())
    }

    /// Returns the users that an automation selects.
    pub fn users_selected_by<'a>(
        &'a self,
        spec: &'a AutomationSpec,
    ) -> impl Iterator<Item = &'a Arc<User>> + Send + 'a {
        let is_first = |at: usize, user: &User| user.groups.iter().all(|one| !spec.groups[..at].contains(&one.group));
        let of_role = |referrer: &Referrer| if let Referrer::User(name) = referrer { self.user(name) } else { None };
        let near: Box<dyn Iterator<Item = &Arc<User>> + Send> = match spec.owner.as_ref().or(spec.role.as_ref()) {
            _ if !spec.users.is_empty() => Box::new(spec.users.iter().filter_map(|name| self.user(name))),
            _ if !spec.groups.is_empty() => {
                Box::new(spec.groups.iter().enumerate().flat_map(move |(at, group)| {
                    self.members_after(group, None).filter(move |user| is_first(at, user))
                }))
            }
            Some(role) => Box::new(self.referrers(RecordKind::Role, role).filter_map(of_role)),
            None => Box::new(self.users_after(None)),
        };
        near.filter(|user| spec.selects(user))
    }

    /// Returns the virtual folders to which automations deliver the user's files.
    pub(crate) fn destination_folders<'a>(&'a self, user: &'a User) -> impl Iterator<Item = &'a Name> {
        let selecting = self.automations_near(user).filter(|row| row.spec.selects(user));
        selecting.flat_map(|row| row.spec.destinations()).filter_map(|to| to.folder.as_ref())
    }

    /// Returns the lowest limits among those of these folders that are in the account.
    pub(crate) fn destination_limits(&self, user: &User, account: AccountId) -> Option<Limits> {
        let folders = self.destination_folders(user).filter_map(|name| self.folders.get(name));
        let within = folders.filter(|row| self.folder_account(&row.spec).is_some_and(|it| it.id == account));
        within.map(|row| self.folder_limits(&row.spec)).reduce(Limits::min_each)
    }
}
