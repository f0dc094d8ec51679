//! Passes a dump through the rules that `flotilla import` applies too, so that its users get the rights that they had.

use std::collections::BTreeSet;

use flotilla_auth::name;
use flotilla_model::{FolderSpec, GroupSpec, State, User};
use flotilla_sftpgo::{Choices, GroupOrder, Installation, Records};
use serde_json::{Value, json};

use super::validate::in_row;
use super::{DumpInput, LoadMode, LoadOptions};
use crate::error::ApiError;
use crate::json::shape::JsonRecord;
use crate::service::{Caller, Service};
use crate::sources::imports::Importer;
use crate::sources::imports::settle::settle_ascii;

const MAX_NOTES: usize = 1_000;

/// What a dump of SFTPGo does not tell. `flotilla import` has options of the same names.
#[derive(Default)]
pub struct SftpgoOptions {
    pub group_order: Option<GroupOrder>,
    pub ignored_event_rules: Vec<String>,
    pub event_rules_for_existing: bool,
    /// The directory that checks the users. Empty says that no login hook checked them.
    pub checked_by: Option<String>,
}

impl DumpInput {
    /// Rewrites the records, and returns what the operator should know about them.
    pub(super) async fn fit(
        &mut self,
        service: &Service,
        caller: &Caller,
        options: &LoadOptions,
    ) -> Result<Vec<String>, ApiError> {
        let (state, is_own) = (service.local_state(), !self.left_out.is_null());
        let mut installation = self.installation(service, caller, &state, options);
        if let Some(why) = installation.hold() {
            return Err(refused("event_rules", why));
        }
        let mut notes = installation.event_rule_notes().to_vec();
        for (at, group) in self.groups.iter_mut().flatten().enumerate() {
            installation.fit_group(group).map_err(|why| refused(&format!("groups[{at}]"), why))?;
        }
        for (at, user) in self.users.get_or_insert_default().iter_mut().enumerate() {
            if !user.is_object() {
                continue;
            }
            let username = user["username"].as_str().unwrap_or_default().to_owned();
            let stored = name::username(&username).ok().and_then(|name| state.user(&name)).map(|user| &**user);
            // Loading Flotilla's own dump again changes no user.
            let created_at = user["created_at"].as_u64().filter(|_| !is_own || stored.is_none());
            if !is_own {
                hand_over(user, stored, options.sftpgo.checked_by.as_deref());
                settle_ascii(&state, None, user, flotilla_sftpgo::FTP_ASCII);
            }
            let fitted = installation.fit_user(user, created_at.unwrap_or_default());
            let fitted = fitted.map_err(|why| refused(&format!("users[{at}]: {username}"), why))?;
            let settled = Importer::new(service).settle_user(&state, None, user).unwrap_or_default();
            notes.extend(fitted.notes.into_iter().chain(settled).map(|note| format!("user {username}: {note}")));
            tokio::task::consume_budget().await;
        }
        if is_own {
            return Ok(notes);
        }
        for (at, folder) in self.folders.get_or_insert_default().iter_mut().enumerate() {
            let name = folder["name"].as_str().unwrap_or_default().to_owned();
            let of_quota = installation.fit_folder(folder);
            let of_quota = of_quota.map_err(|why| refused("virtual_folders", format_args!("folder {name}: {why}")))?;
            let of_path = Importer::new(service).follow_links(&state, folder, installation.is_in_home(&name)).await;
            let of_path = of_path.map_err(|error| in_row("folders", at, error))?;
            notes.extend(of_quota.into_iter().chain(of_path).map(|note| format!("folder {name}: {note}")));
        }
        if notes.len() > MAX_NOTES {
            let more = notes.drain(MAX_NOTES..).count();
            notes.push(format!("and {more} more, which a plan of `flotilla import sftpgo` lists"));
        }
        Ok(notes)
    }

    fn installation(
        &mut self,
        service: &Service,
        caller: &Caller,
        state: &State,
        options: &LoadOptions,
    ) -> Installation {
        let is_own = !self.left_out.is_null();
        let is_here = |folder: &Value| {
            let name = name::record_name(folder["name"].as_str().unwrap_or_default());
            name.is_ok_and(|name| state.record::<FolderSpec>(&name).is_some())
        };
        // A folder that is not written cannot take the quota of its mounts, and Flotilla's own have theirs.
        let is_written = |folder: &&Value| !is_own && (options.mode != LoadMode::Skip || !is_here(folder));
        let mut groups = self.groups.clone().unwrap_or_default();
        groups.extend(self.groups_from_here(service, caller, state));
        let records = Records {
            folders: self.folders.iter().flatten().filter(is_written).cloned().collect(),
            groups,
            event_rules: self.event_rules.take().unwrap_or_default(),
            event_actions: self.event_actions.take().unwrap_or_default(),
            is_own,
        };
        let choices = Choices {
            group_order: options.sftpgo.group_order,
            ignored_event_rules: options.sftpgo.ignored_event_rules.clone(),
            event_rules_for_existing: options.sftpgo.event_rules_for_existing,
            login_hooks: Importer::new(service).login_hooks(),
        };
        Installation::new(records, choices)
    }

    /// Returns the stored groups that exported users name, and that the dump lacks. An earlier dump brought them.
    fn groups_from_here(&self, service: &Service, caller: &Caller, state: &State) -> Vec<Value> {
        let exported = self.users.iter().flatten().filter(|user| user["created_at"].as_u64().is_some_and(|at| at > 0));
        let memberships = exported.filter_map(|user| user["groups"].as_array()).flatten();
        let named = BTreeSet::from_iter(memberships.filter_map(|one| one["name"].as_str()));
        let dumped = BTreeSet::from_iter(self.groups.iter().flatten().filter_map(|group| group["name"].as_str()));
        let stored =
            named.difference(&dumped).filter_map(|name| state.record::<GroupSpec>(&name::record_name(name).ok()?));
        let shown = |row| {
            let mut group = json!(GroupSpec::show(service, caller, state, row));
            group["id"] = Value::Null;
            group
        };
        stored.map(|row| shown(&**row)).collect()
    }
}

/// Names the directory that checks a user, unless the dump does. A user who has one here keeps it.
fn hand_over(user: &mut Value, stored: Option<&User>, chosen: Option<&str>) {
    let kept = stored.map(|user| user.rules.checked_by.as_str()).filter(|name| !name.is_empty());
    let is_open = user["filters"].is_null() || user["filters"].is_object() && user["filters"]["checked_by"].is_null();
    if let Some(directory) = kept.or(chosen).filter(|_| is_open) {
        user["filters"]["checked_by"] = directory.into();
    }
}

fn refused(place: &str, why: impl std::fmt::Display) -> ApiError {
    let why = format!("{why:#}");
    let hint = if why.contains("`--") { " (loaddata takes such an option as a query parameter)" } else { "" };
    ApiError::invalid(format!("{place}: {why}{hint}"))
}
