//! Hands a user's edited fields back to its directory.
//!
//! The next answer replaces only the fields that the directory sets. So the reset itself clears the edits that grant.

use crate::apply::directory::remember;
use crate::apply::{Scope, change_user, import, status, validate};
use crate::event::EventKind;
use crate::level::{CLEARING_RESETS, SEPARATE_SOURCES};
use crate::{ClosedBy, CommandOutput, DirectoryShare, Party, Reply, State, Status, User, UserSpec, Username, WallTime};

/// Each function copies one field from its second argument. A subtraction cannot clear these fields: they are limits,
/// or an entry in them hides or joins those of the user's groups.
const FIELDS: [fn(&mut UserSpec, &UserSpec); 8] = [
    |to, from| to.groups.clone_from(&from.groups),
    |to, from| to.permissions.clone_from(&from.permissions),
    |to, from| to.filters.allowed_ip.clone_from(&from.filters.allowed_ip),
    |to, from| to.max_sessions = from.max_sessions,
    |to, from| to.quota_size = from.quota_size,
    |to, from| to.quota_files = from.quota_files,
    |to, from| to.upload_bandwidth = from.upload_bandwidth,
    |to, from| to.download_bandwidth = from.download_bandwidth,
];

pub(super) fn apply(scope: &mut Scope<'_>, username: &Username) -> Reply {
    let mut user = change_user::expect(scope, username, None)?;
    if user.rules.checked_by.is_empty() {
        return Err(validate::invalid("username", "no directory checks this user"));
    }
    scope.state.check_not_owned(&user, "username")?;

    let edited = scope.state.edited_fields(&user);
    let credentials = scope.state.last_answer(&user).map(|row| row.credentials.clone()).unwrap_or_default();

    let mut done = CommandOutput::Revision(scope.index);
    let spec = scope.state.values_after_reset(&user);
    if spec != user.spec() {
        done = change_user::apply(scope, &user, spec)?;
        user = change_user::expect(scope, username, None)?;
    }

    if !edited.is_empty() {
        let [before, after] = [edited, Vec::new()].map(|names| vec![("edited_fields", format!("{names:?}"))]);
        let changes = scope.changes(Some(&before), Some(&after));
        let event = EventKind::UserUpdated { username: username.clone(), changes };
        scope.event_with(event, user.role.as_ref(), Vec::new());
    }
    if scope.state.feature_level() >= SEPARATE_SOURCES {
        hand_over(scope, &user);
    }
    remember(scope, username, &user.rules.checked_by, user.spec(), credentials).map(|()| done)
}

/// Lets the directory open the account and remove the groups, as far as those are not an import's.
fn hand_over(scope: &mut Scope<'_>, user: &User) {
    let closed = scope.state.closed_by(user);
    if closed.status() == Status::Disabled {
        let has_closed_row = scope.state.last_row(user).is_some_and(|row| row.status == Status::Disabled);
        let by_import = if has_closed_row || closed.has(Party::Import) { Status::Disabled } else { Status::Enabled };

        let by = ClosedBy::default().after(Party::Import, by_import).after(Party::Directory, Status::Disabled);
        status::set(scope, &user.username, by);
    }

    let has_created = scope.state.is_created_by_login(user);
    let mapped = scope.state.mapped_groups_after_reset(user);
    if mapped.is_some() || has_created.is_some() {
        scope.put(DirectoryShare { username: user.username.clone(), has_created, mapped });
    }
}

impl State {
    /// Returns the user's own values without the edits that grant.
    fn values_after_reset(&self, user: &User) -> UserSpec {
        let mut spec = user.spec();
        let base = match self.values_without_edits(user) {
            Some(base) if self.feature_level() >= CLEARING_RESETS => base,
            _ => return spec,
        };

        for one in user.groups.iter().filter(|one| !base.groups.contains(one)) {
            let mut cleared = spec.clone();
            cleared.groups.retain(|other| other != one);

            // Two edits can give the same right, so that neither takes it away alone.
            let mut alone = base.clone();
            alone.groups.push(one.clone());
            let grants = self.grants_more(user, &spec, &cleared) || self.grants_more(user, &alone, &base);

            if grants && self.lifts_nothing(user, &spec, &cleared) {
                spec = cleared;
            }
        }
        for copy in FIELDS {
            self.clear_if_only_granting(user, &mut spec, |spec| copy(spec, &base));
        }
        for rule in base.rules.all() {
            self.clear_if_only_granting(user, &mut spec, |spec| spec.rules.extend([rule]));
        }

        // The fields that are left may grant and restrict at once. They lose what they grant, entry by entry.
        let groups = spec.groups.clone();
        let held = self.with_inherited(user, spec.clone());
        let allowed = self.with_inherited(user, base.clone());
        let mut spec = UserSpec { groups, ..import::narrowed(spec, &held, &allowed) };
        spec.public_keys.retain(|line| import::has_key(&base.public_keys, line));
        spec
    }

    /// Applies `clear` if that takes a right away, lifts no restriction, and leaves valid values.
    fn clear_if_only_granting(&self, user: &User, spec: &mut UserSpec, clear: impl FnOnce(&mut UserSpec)) {
        let mut cleared = spec.clone();
        clear(&mut cleared);

        if cleared != *spec && self.grants_more(user, spec, &cleared) && self.lifts_nothing(user, spec, &cleared) {
            *spec = cleared;
        }
    }

    fn grants_more(&self, user: &User, one: &UserSpec, other: &UserSpec) -> bool {
        !self.lifted_by(user, other, one).is_empty()
    }

    /// Returns whether `after` is valid, and allows nothing that `before` forbids.
    fn lifts_nothing(&self, user: &User, before: &UserSpec, after: &UserSpec) -> bool {
        let is_valid = change_user::merged(self, &user.username, Some(user), after, WallTime(0)).is_ok();
        is_valid && !self.grants_more(user, after, before)
    }

    /// Returns what the user's row and its directory give, if that is known. The home and the role are the user's.
    fn values_without_edits(&self, user: &User) -> Option<UserSpec> {
        let answered = self.last_answer(user).map(|row| row.given.clone());
        let is_of_hook = answered.is_some() && self.mapped_groups(user).is_none();

        // A server's last answer also has the values that it only found, such as edits from before an earlier reset.
        let created = (self.is_created_by_login(user) == Some(true)).then(|| UserSpec::new(user.own_home().clone()));
        let mut base = match self.last_row(user).or(created) {
            Some(mut first) if !is_of_hook => {
                first.rules.checked_by.clone_from(&user.rules.checked_by);
                first.groups = self.groups_with_row(user, &first);
                first.public_keys.extend(answered.into_iter().flat_map(|given| given.public_keys));
                first
            }
            _ => answered?,
        };

        base.home = user.own_home().clone();
        base.role.clone_from(&user.role);
        Some(base)
    }
}
