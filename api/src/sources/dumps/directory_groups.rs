//! Carries through a dump which groups an LDAP server or Tahoe's account server gave to each user.
//!
//! A loaded user's groups would otherwise count as an admin's edit, and be held against the server.

use std::collections::BTreeMap;

use flotilla_auth::name;
use flotilla_model::command::DirectoryCommand;
use flotilla_model::{Command, State, Username};

use crate::error::ApiError;
use crate::json::user::{MembershipBody, membership_shown};
use crate::service::request::checks::memberships;

/// The groups of each user, by its name.
pub(super) type DirectoryGroups = BTreeMap<String, Vec<MembershipBody>>;

/// Returns the section of a dump. It scans all users.
pub(super) fn shown(state: &State) -> DirectoryGroups {
    let mut section = DirectoryGroups::new();
    for user in state.users_after(None) {
        if let Some(mapped) = state.mapped_groups(user).filter(|mapped| mapped.has_mappings) {
            section.insert(user.username.to_string(), mapped.groups.iter().map(membership_shown).collect());
        }
    }
    section
}

/// Validates the section, and returns the command that follows the load of each user.
pub(super) fn parse(section: DirectoryGroups) -> Result<BTreeMap<Username, Command>, ApiError> {
    let mut commands = BTreeMap::new();
    for (typed, groups) in section {
        let invalid = |why: String| ApiError::field("directory_groups", format_args!("{typed:.64}: {why}"));
        let username = name::username(&typed).map_err(|error| invalid(error.to_string()))?;

        let given = Vec::from_iter(groups.into_iter().map(|one| (one.name, one.r#type)));
        let groups = memberships(&given).map_err(|error| invalid(error.message))?;

        let command = Command::Directory(DirectoryCommand::NoteGroups(username.clone(), groups));
        command.check_bounds()?;
        commands.insert(username, command);
    }
    Ok(commands)
}
