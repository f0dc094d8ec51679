//! Checks an automation against the caller's rights and this node's configuration, and warns of likely mistakes.

use std::sync::Arc;

use flotilla_model::{AutomationSpec, FolderSpec, GroupSpec, Name, RecordKind, State, Trigger, User, Username};
use flotilla_session::events::notices::Notifier;

use super::unannounced;
use crate::access::{RecordAction, Verb};
use crate::error::ApiError;
use crate::service::callers::visibility::sees_record;
use crate::service::records::preview::flaws_of_automation;
use crate::service::request::request_context::warn as note;
use crate::service::{Caller, Service};

/// The most users that a deadline may select when it is saved. Each verdict is an event.
const MAX_EXPECTING: usize = 1_000;
/// The number of users that the warnings look at.
const MAX_EXAMINED: usize = 1_000;
/// The most work for comparing the names of two automations.
const MAX_MATCHING_STEPS: usize = 65_536;

/// Checks the permissions that an automation's steps and trigger need.
pub(super) fn authorize_steps(caller: &Caller, spec: &AutomationSpec) -> Result<(), ApiError> {
    let watches_folder = matches!(spec.trigger, Trigger::Quota { folder: Some(_), .. });
    let names_folder = watches_folder || spec.destinations().any(|to| to.folder.is_some());
    let needed = [
        (spec.destinations().next().is_some(), Verb::UpdateUser),
        (matches!(spec.trigger, Trigger::Quota { .. } | Trigger::Expiry { .. }), Verb::GetUser),
        // Apply refuses a tenant's folder, and names the field.
        (names_folder && spec.owner.is_none(), Verb::Record(RecordAction::Update, RecordKind::Folder)),
    ];
    needed.into_iter().filter(|(is_needed, _)| *is_needed).try_for_each(|(_, verb)| caller.authorize(verb))
}

/// Lets an automation mean the present holders of these names. Any other name that it keeps stays as it was meant.
pub(super) fn adopt_users(state: &State, spec: &mut AutomationSpec, adopted: &[Username]) -> Result<(), ApiError> {
    for name in adopted {
        if !spec.users.contains(name) {
            return Err(ApiError::field("adopt_users", format_args!("{name} is not among its users")));
        }
        if !state.user(name).is_some_and(|user| spec.owner.is_none() || spec.owner == user.role) {
            return Err(ApiError::field("adopt_users", format_args!("user {name} does not exist")));
        }
    }

    spec.replaced_users.retain(|name| spec.users.contains(name) && !adopted.contains(name));
    Ok(())
}

/// Returns whether a change leaves open what becomes of an automation that a restore has stopped. The operator decides
/// by enabling it, or by saving it as disabled without any other change.
pub(super) fn stays_stopped(before: &AutomationSpec, after: &AutomationSpec) -> bool {
    let is_unchanged = AutomationSpec { is_stopped_by_restore: false, ..before.clone() } == *after;
    before.is_stopped_by_restore && after.is_disabled && !is_unchanged
}

impl Service {
    pub(super) fn notifier(&self) -> Result<&dyn Notifier, String> {
        let notifier = self.core.as_ref().and_then(|core| core.config().notifier.as_deref());
        notifier.ok_or_else(|| "this node has no receiver and no mail server".into())
    }

    /// What `before` has named already stays allowed, so that an automation can always be disabled.
    pub(super) fn check_automation(
        &self,
        caller: &Caller,
        state: &State,
        before: Option<&AutomationSpec>,
        spec: &AutomationSpec,
    ) -> Result<(), ApiError> {
        authorize_steps(caller, spec)?;
        let before = before.cloned().unwrap_or_default();
        let missing = |field: &str, kind: &str, name: &str| {
            Err(ApiError::field(field, format_args!("{kind} {name} does not exist")))
        };
        let is_in_reach = |role: &Option<Name>| spec.owner.is_none() || spec.owner == *role;
        for name in spec.users.iter().filter(|name| !before.users.contains(name)) {
            if !state.user(name).is_some_and(|user| is_in_reach(&user.role)) {
                return missing("users", "user", name.as_str());
            }
        }
        for name in spec.groups.iter().filter(|name| !before.groups.contains(name)) {
            if state.record::<GroupSpec>(name).is_none() || !sees_record(caller, state, RecordKind::Group, name) {
                return missing("groups", "group", name.as_str());
            }
        }
        if let Some(role) = spec.role.as_ref().filter(|_| !is_in_reach(&spec.role)) {
            return missing("role", "role", role.as_str());
        }
        if spec.call != before.call && !spec.call.is_empty() {
            let checked = self.notifier().and_then(|notifier| notifier.check_receiver(&spec.call, spec.owner.as_ref()));
            checked.map_err(|why| ApiError::field("call", why))?;
        }
        for address in spec.mail.iter().filter(|address| !before.mail.contains(address)) {
            let address = Some(address.as_str()).filter(|address| *address != AutomationSpec::THE_USER);
            self.notifier()
                .and_then(|notifier| notifier.check_mail(address))
                .map_err(|why| ApiError::field("mail", why))?;
        }
        let expects = matches!(spec.trigger, Trigger::Missing(_)) && !spec.is_disabled;
        if expects && state.users_selected_by(spec).nth(MAX_EXPECTING).is_some() {
            return Err(ApiError::field("users", format_args!("a deadline may select at most {MAX_EXPECTING}")));
        }
        self.check_move(state, &before, spec)
    }

    /// Refuses a new move from Google's store, where each of its jobs would fail.
    fn check_move(&self, state: &State, before: &AutomationSpec, spec: &AutomationSpec) -> Result<(), ApiError> {
        let moves = |spec: &AutomationSpec| spec.move_to.is_some() && !spec.is_disabled;
        if !moves(spec) {
            return Ok(());
        }

        for user in state.users_selected_by(spec).take(MAX_EXAMINED) {
            let is_new = !(moves(before) && before.selects(user) && before.path == spec.path);
            if is_new && self.is_at_google(state, user, &spec.path) {
                let why = format!(
                    "the files of {} are at Google, which has no conditional DELETE here, so a move could remove a \
                     newer upload: use a copy",
                    user.username
                );
                return Err(ApiError::field("move_to", why));
            }
        }
        Ok(())
    }

    pub(super) fn warn_of_automation(&self, state: &State, name: &Name) {
        let Some(spec) = state.record::<AutomationSpec>(name).map(|row| &row.spec) else { return };
        flaws_of_automation(spec, self.storage_folders()).into_iter().for_each(note);
        if spec.is_disabled {
            return;
        }

        let users = Vec::from_iter(state.users_selected_by(spec).take(MAX_EXAMINED));
        if users.is_empty() && !matches!(spec.trigger, Trigger::Quota { folder: Some(_), .. }) {
            note("no user meets the filter yet".into());
        }
        for removed in state.removed_users(spec) {
            note(format!("users: {removed} was removed, and a new user of that name matches only after --adopt-user"));
        }
        let refusal = |user: &&Arc<User>| {
            let checked = self.notifier().and_then(|notifier| notifier.check_mail(Some(&user.email)));
            let why = if user.email.is_empty() { "it has no e-mail address".into() } else { checked.err()? };
            Some(format!("mail: the mails to {} will be given up: {why}", user.username))
        };
        users.iter().filter(|_| spec.mails_user()).find_map(refusal).into_iter().for_each(note);
        for folder in spec.destinations().filter_map(|to| state.record::<FolderSpec>(to.folder.as_ref()?)) {
            if state.folder_limits(&folder.spec).is_none() {
                note(format!("the folder {} has no quota, so partners can fill its storage", folder.name));
            }
        }
        warn_of_overlaps(state, name, spec, &users);
        unannounced::warn(state, name);
    }
}

fn warn_of_overlaps(state: &State, name: &Name, spec: &AutomationSpec, users: &[&Arc<User>]) {
    let shares_files = |other: &AutomationSpec| {
        let is_within = |outer: &AutomationSpec, inner: &AutomationSpec| {
            outer.below(format!("{}/", inner.path).as_bytes()).is_some()
        };
        let fits = |one: &AutomationSpec, other: &AutomationSpec| {
            // Each pattern is tried on each other one. Long lists are assumed to overlap, which costs nothing.
            one.names.is_empty()
                || one.names.concat().len() * other.names.concat().len() > MAX_MATCHING_STEPS
                || other
                    .names
                    .iter()
                    .any(|name| one.names.iter().any(|it| flotilla_model::rights::fits(it, name.as_bytes())))
        };
        let competes = |one: &AutomationSpec, other: &AutomationSpec| one.move_to.is_some() && other.move_to.is_some();
        competes(spec, other)
            && (is_within(spec, other) || is_within(other, spec))
            && (fits(spec, other) || fits(other, spec))
            && users.iter().any(|user| other.selects(user))
    };
    for other in state
        .records_after::<AutomationSpec>(None)
        .filter(|it| it.name != *name && !it.spec.is_disabled && shares_files(&it.spec))
    {
        let is_known = spec.owner.is_none() || other.spec.owner == spec.owner;
        let called =
            if is_known { format!("the automation {}", other.name) } else { "an operator's automation".into() };
        note(format!("{called} may take the same files: after a move, the other one reports gone"));
    }
}
