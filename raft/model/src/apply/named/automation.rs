//! The rules for the records of automations.

use std::collections::BTreeSet;

use super::{RecordRules, display_name};
use crate::apply::validate::{self, invalid};
use crate::apply::{Scope, reused_names};
use crate::level::{ORDERED_JOBS, PATTERN_BYTES};
use crate::{AutomationSpec, Deadline, Destination, FolderSpec, GroupSpec, Name, NodeId, Queue, QueueState};
use crate::{RecordKind, Refusal, RoleSpec, Selector, State, Trigger, rights};

const MAX_AUTOMATIONS: usize = 1_000;
const MAX_OF_ROLE: usize = 100;
/// The most automations for one user, group or role, or for everybody: of a tenant, and of the operators.
const MAX_OF_SELECTOR: [usize; 2] = [10, 50];
/// The most bytes in the patterns of one tenant's automations. Every node matches them while it applies the log.
const MAX_PATTERN_BYTES_OF_ROLE: usize = 4_096;
const MAX_ITEMS: usize = 20;
const MINUTES_PER_WEEK: u32 = 7 * 24 * 60;

type Checked = Result<(), Refusal>;

fn require(holds: bool, field: &str, why: impl std::fmt::Display) -> Checked {
    if holds { Ok(()) } else { Err(invalid(field, why)) }
}

impl RecordRules for AutomationSpec {
    fn bounds(&self) -> Checked {
        let is_arrival = self.trigger == Trigger::Arrival;
        require(self.users.len() <= MAX_ITEMS, "users", format_args!("more than {MAX_ITEMS}: use a group"))?;
        require(self.groups.len() <= MAX_ITEMS, "groups", format_args!("more than {MAX_ITEMS}"))?;
        validate::list("names", &self.names, 64, 255)?;
        validate::list("mail", &self.mail, MAX_ITEMS, 254)?;
        validate::text("call", &self.call, 0, 64)?;
        if !self.path.is_empty() {
            folder_path("path", &self.path)?;
        }
        for pattern in &self.names {
            let is_name = rights::is_well_formed(pattern) && !pattern.contains('/') && !["", "!"].contains(&&**pattern);
            require(is_name, "names", format_args!("{pattern:?} is no pattern for a name"))?;
        }
        for (field, to) in [("copy_to", &self.copy_to), ("move_to", &self.move_to)] {
            require(to.is_none() || is_arrival, field, "it needs the trigger arrival")?;
            to.iter().try_for_each(|to| self.check_destination(field, to))?;
        }
        require(self.copy_to.is_none() || self.copy_to != self.move_to, "move_to", "it is the same as copy_to")?;
        let has_step = self.destinations().next().is_some() || self.notice_queues().next().is_some();
        require(has_step, "mail", "an automation needs a step: copy_to, move_to, mail or call")?;
        require(self.after_seconds <= 3_600, "after_seconds", "it is more than an hour")?;
        require((60..=86_400).contains(&self.digest_seconds), "digest_seconds", "give a minute to a day")?;
        self.check_trigger()
    }

    fn check_change(state: &State, name: &Name, after: Option<&Self>) -> Checked {
        let Some(after) = after else { return Ok(()) };
        if let Some(before) = state.record::<Self>(name).map(|row| &row.spec) {
            require(before.owner == after.owner, "owner", "it cannot change")?;
            require(before.trigger.word() == after.trigger.word(), "on", "it cannot change: add a new automation")?;
        }
        for (kind, named) in crate::Spec::references(after) {
            let (field, exists) = match kind {
                RecordKind::Group => ("groups", state.record::<GroupSpec>(&named).is_some()),
                RecordKind::Role => ("role", state.record::<RoleSpec>(&named).is_some()),
                _ => (
                    after.field_of(&named),
                    state.record::<FolderSpec>(&named).is_some_and(|it| it.spec.root.is_some()),
                ),
            };
            require(exists, field, format_args!("{} does not exist", display_name(kind, named.as_str())))?;
        }
        after.check_counts(state, name)?;
        after.check_pattern_bytes(state, name)
    }

    /// Every node must know the change before the answer, because it logs matching events first (protocol rule 23.1).
    fn changed(scope: &mut Scope<'_>, _before: Option<&Self>, after: Option<&Self>) -> BTreeSet<NodeId> {
        scope.state.nodes().filter(|node| node.alive && after.is_some()).map(|node| node.id).collect()
    }

    fn cascade(scope: &mut Scope<'_>, name: &Name, before: &Self, after: Option<&Self>) {
        let Some(row) = scope.state.record::<Self>(name).cloned() else { return };
        reused_names::reserve_for_automation(scope, before);

        match after {
            None => scope.put(scope.state.queue(&row, Queue::Removed)),
            // A deadline counts only if it was in force at its time.
            Some(after) if before.is_disabled || before.trigger != after.trigger => {
                let clock = scope.state.queue(&row, Queue::Clock);
                let through = if before.is_stopped_by_restore {
                    clock.through
                } else if before.is_disabled || scope.state.feature_level() < ORDERED_JOBS {
                    scope.wall.0
                } else {
                    // The verdict on a due time that has just passed is still to come.
                    clock.through.max(scope.wall.0.saturating_sub(2 * Deadline::JUDGE_DELAY_MS))
                };
                scope.put(QueueState { through, ..clock });
            }
            Some(_) => {}
        }
    }
}

fn folder_path(field: &str, path: &str) -> Checked {
    validate::text(field, path, 1, 1_024)?;
    require(validate::is_canonical(path), field, format_args!("{path:?} is no absolute path without . and .."))
}

impl AutomationSpec {
    fn field_of(&self, folder: &Name) -> &'static str {
        let names = |to: &Option<Destination>| to.as_ref().is_some_and(|to| to.folder.as_ref() == Some(folder));
        let fields = [("copy_to", names(&self.copy_to)), ("move_to", names(&self.move_to))];
        fields.into_iter().find_map(|(field, is_named)| is_named.then_some(field)).unwrap_or("folder")
    }

    fn check_destination(&self, field: &str, to: &Destination) -> Checked {
        folder_path(field, &to.path)?;
        let rest = to.path.replace("%username%", "").replace("%date%", "");
        require(!rest.contains('%'), field, "the placeholders are %username% and %date%")?;
        let is_source = to.folder.is_none() && to.path.trim_end_matches('/') == self.path.trim_end_matches('/');
        require(!is_source, field, "it is the folder that the files come from")?;
        require(to.folder.is_none() || self.owner.is_none(), field, "an admin with a role cannot name a folder")
    }

    fn check_trigger(&self) -> Checked {
        let filters_files = !self.path.is_empty() || !self.names.is_empty() || self.min_size > 0;
        match &self.trigger {
            Trigger::Missing(deadline) => check_deadline(deadline),
            Trigger::Quota { .. } | Trigger::Expiry { .. } if filters_files => {
                Err(invalid("on", "this trigger concerns no file, so path, names and min_size must be empty"))
            }
            Trigger::Quota { percent, folder } => {
                let has_users = !self.users.is_empty() || !self.groups.is_empty() || self.role.is_some();
                let is_alone = !has_users && self.mail.iter().all(|to| to != Self::THE_USER);
                require(folder.is_none() || self.owner.is_none(), "folder", "an admin with a role cannot name one")?;
                require(folder.is_none() || is_alone, "folder", "a folder's quota concerns no user")?;
                require((6..=100).contains(percent), "percent", "give 6 to 100")
            }
            Trigger::Expiry { days } => require((1..=366).contains(days), "days", "give 1 to 366"),
            _ => Ok(()),
        }
    }

    /// A tenant that is past the bound from an earlier level can still make every change that adds no bytes.
    fn check_pattern_bytes(&self, state: &State, name: &Name) -> Checked {
        if self.owner.is_none() || state.feature_level() < PATTERN_BYTES {
            return Ok(());
        }

        let bytes = |spec: &Self| spec.names.iter().map(String::len).sum::<usize>();
        let before = state.record::<Self>(name).map_or(0, |row| bytes(&row.spec));
        let others = state.automations.rows().filter(|row| row.name != *name && row.spec.owner == self.owner);
        let total = bytes(self) + others.map(|row| bytes(&row.spec)).sum::<usize>();

        let why = format_args!("a role's patterns may have {MAX_PATTERN_BYTES_OF_ROLE} bytes in all, and not {total}");
        require(total <= MAX_PATTERN_BYTES_OF_ROLE || bytes(self) <= before, "names", why)
    }

    fn check_counts(&self, state: &State, name: &Name) -> Checked {
        let others = Vec::from_iter(state.automations.rows().filter(|row| row.name != *name));
        require(others.len() < MAX_AUTOMATIONS, "name", format_args!("there are {MAX_AUTOMATIONS} automations"))?;
        let of_owner = others.iter().filter(|row| row.spec.owner == self.owner).count();
        require(self.owner.is_none() || of_owner < MAX_OF_ROLE, "name", format_args!("a role may have {MAX_OF_ROLE}"))?;
        let most = MAX_OF_SELECTOR[usize::from(self.owner.is_none())];
        for selector in self.selectors() {
            let listed = state.indices.automations.get(&selector).into_iter().flatten();
            let listed = listed.filter_map(|other| state.automations.get(other).filter(|_| other != name));
            let whom = match selector {
                Selector::User(user) => format!("for the user {user}"),
                Selector::Group(group) => format!("for the group {group}"),
                Selector::Role(_) | Selector::All => "without users".to_owned(),
            };
            let count = listed.filter(|row| row.spec.owner == self.owner).count();
            require(count < most, "users", format_args!("there are {most} automations {whom} already"))?;
        }
        Ok(())
    }
}

fn check_deadline(Deadline { due, zone, within_hours, skip }: &Deadline) -> Checked {
    validate::text("zone", zone, 1, 64)?;
    validate::list("skip", skip, 366, 10)?;
    require((1..=168).contains(&due.len()), "due", "give 1 to 168 times, such as mon-fri=06:00")?;
    require(due.iter().all(|one| one.day_of_week < 7 && one.from_minute < 24 * 60), "due", "it is no time of a week")?;
    let mut minutes =
        Vec::from_iter(due.iter().map(|it| u32::from(it.day_of_week) * 24 * 60 + u32::from(it.from_minute)));
    minutes.sort_unstable();
    minutes.push(minutes[0] + MINUTES_PER_WEEK);
    let least = minutes.windows(2).map(|pair| pair[1] - pair[0]).min().unwrap_or_default() / 60;
    require(least > 0, "due", "two times are less than an hour apart")?;
    let why = format_args!("give 1 to {least}, or the windows of two due times overlap");
    require((1..=least).contains(&u32::from(*within_hours)), "within_hours", why)
}
