//! Refuses exemptions from retention that protect nothing, and warns of changes that put files at risk or out of reach
//! of a rule.

use flotilla_model::command::{CreateUser, ReplaceUser, UserChange};
use flotilla_model::{FolderSpec, GroupSpec, Mount, Name, RecordKind, Referrer, Retention, Rules, State, User};

use crate::error::ApiError;
use crate::human::rules::display_retention;
use crate::service::request::request_context;

/// Refuses a user's new exemption that can match nothing. A stored one passes, so that it blocks no other change.
pub(super) fn check_user(state: &State, change: &UserChange) -> Result<(), ApiError> {
    let new = match change {
        UserChange::Create(CreateUser { spec, .. }) | UserChange::Replace(ReplaceUser { spec, .. }) => {
            spec.rules.retention.clone()
        }
        UserChange::Update(update) => update.patch.rules.iter().cloned().collect::<Rules>().retention.clone(),
        UserChange::Delete(_) => return Ok(()),
    };
    let stored = state.user(change.username()).map_or(&[][..], |user| &user.own_rules().retention[..]);
    check(stored, &new, &[change.username().as_str()])
}

/// Like [`check_user`], for a group.
pub(super) fn check_group(state: &State, name: &Name, group: &GroupSpec) -> Result<(), ApiError> {
    let stored = state.record::<GroupSpec>(name).map_or(&[][..], |row| &row.spec.rules.retention[..]);
    check(stored, &group.rules.retention, &["%username%", "%role%"])
}

fn check(stored: &[Retention], new: &[Retention], filled: &[&str]) -> Result<(), ApiError> {
    for rule in new.iter().filter(|rule| rule.hours == 0 && !exempts(stored, &rule.path)) {
        let path = &rule.path;
        if let Some(why) = rule.flaw(filled) {
            return Err(ApiError::field(
                "filters.retention",
                format_args!("the exemption {path} matches nothing: {why}"),
            ));
        }
        if path.contains(['[', '\\']) {
            request_context::warn(format!(
                "retention: {path} is no pattern, and exempts only a folder of that very name"
            ));
        }
    }
    Ok(())
}

fn exempts(rules: &[Retention], path: &str) -> bool {
    rules.iter().any(|rule| rule.hours == 0 && rule.path == path)
}

/// Adds a warning for each exemption that a change drops, and for each folder that it mounts under a rule. Returns
/// whether there was any.
fn warn_of_rules(before: &Rules, after: &Rules) -> bool {
    let dropped = before.retention.iter().filter(|rule| rule.hours == 0 && !exempts(&after.retention, &rule.path));
    let dropped = dropped.map(|rule| format!("retention: the exemption {} is dropped", display_retention(rule)));
    let place = |mount: &Mount| (mount.folder.clone(), mount.subpath.clone(), mount.read_only);
    let exposed = after.retention.iter().filter(|rule| rule.hours > 0 && before.retention.contains(rule));
    let exposed = exposed.filter_map(|rule| {
        let (mount, _) = after.mount_of(rule.path.as_bytes()).filter(|(mount, _)| !mount.read_only)?;
        let is_new = before.mount_of(rule.path.as_bytes()).is_none_or(|(was, _)| place(was) != place(mount));
        is_new
            .then(|| format!("retention: {} now removes old files of folder {}", display_retention(rule), mount.folder))
    });
    let warnings = Vec::from_iter(dropped.chain(exposed));
    let is_any = !warnings.is_empty();
    warnings.into_iter().for_each(request_context::warn);
    is_any
}

/// Warns of a user's change or removal. An exemption also protects shared files from the rules of other users, and
/// stays behind when its user leaves that place.
pub(super) fn warn_of_user(state: &State, before: &User, after: Option<&User>) {
    if let Some(after) = after {
        warn_of_rules(&before.rules, &after.rules);
    }
    let place = |user: &User, path: &str| match user.rules.mount_of(path.as_bytes()) {
        Some((mount, rest)) => (state.mounted_root(user, mount), rest.to_vec()),
        None => (Some(user.home.clone()), path.as_bytes().to_vec()),
    };
    let shares_home = state.users_of_account(before.account).any(|other| other.username != before.username);
    for rule in before.rules.retention.iter().filter(|rule| rule.hours == 0) {
        let is_shared = shares_home || before.rules.mount_of(rule.path.as_bytes()).is_some();
        let stays = after.is_some_and(|after| {
            exempts(&after.rules.retention, &rule.path) && place(after, &rule.path) == place(before, &rule.path)
        });
        if is_shared && !stays {
            request_context::warn(format!(
                "retention: {} no longer keeps its files from the rules of other users, which no dry run here shows",
                display_retention(rule)
            ));
        }
    }
}

/// Warns of a group's change, or else of its effect on the first member that it concerns. A group's new rule can
/// override the exemption of another group.
pub(super) fn warn_of_group(before: &State, after: &State, name: &Name) {
    let rules = |state: &State| {
        let mut rules = Rules::default();
        if let Some(group) = state.record::<GroupSpec>(name).map(|row| &row.spec).filter(|group| group.is_active) {
            rules.retention.clone_from(&group.rules.retention);
            rules.mounts.clone_from(&group.virtual_folders);
        }
        rules
    };
    let (was, is) = (rules(before), rules(after));
    if (&was.retention, &was.mounts) == (&is.retention, &is.mounts) || warn_of_rules(&was, &is) {
        return;
    }
    for referrer in after.referrers(RecordKind::Group, name) {
        if let Referrer::User(member) = referrer
            && let (Some(was), Some(is)) = (before.user(member), after.user(member))
            && warn_of_rules(&was.rules, &is.rules)
        {
            return;
        }
    }
}

/// Warns if a new virtual folder lies in a home whose rule has covered it so far.
pub(super) fn warn_of_folder(state: &State, name: &Name) {
    let Some(folder) = state.record::<FolderSpec>(name).filter(|row| !row.spec.subpath.is_empty()) else { return };
    let Some(account) = state.folder_account(&folder.spec) else { return };
    let path = format!("/{}", folder.spec.subpath);
    if let Some(rule) = state.users_of_account(account.id).find_map(|user| rule_above(user, &path)) {
        request_context::warn(format!(
            "retention: the home's rule {} does not enter a virtual folder: give its user a rule for {path}",
            display_retention(rule)
        ));
    }
}

/// Returns the rule that removes files in `path`, unless it names that very folder.
fn rule_above<'a>(user: &'a User, path: &str) -> Option<&'a Retention> {
    let above = user.rules.retention.iter().filter(|rule| std::path::Path::new(path).starts_with(&rule.path));
    above.max_by_key(|rule| rule.path.len()).filter(|rule| rule.hours > 0 && rule.path != path)
}
