//! Computes the feature level that a command requires. An older member could not read the command, or would apply it
//! differently.

use super::{Command, UserChange, is_argon2id};
use crate::level::ACCOUNTS;
use crate::level::{BARE_FOLDERS, FILESYSTEMS, FTP_QUIRKS, FULL_HISTORY, IMPORTS, MOVES};
use crate::{FolderSpec, GroupSpec};
use crate::{MemberOf, Name, UserPatch, UserSpec, Username, check_plain_name};

/// The required level and the feature that requires it, or `None` if every version accepts the command.
type Need = Option<(u32, &'static str)>;

const FTP_QUIRK: Need = Some((FTP_QUIRKS, "a setting for an FTP client"));
const GUESTS_ANYWHERE: Need = Some((crate::level::GUIDED_PORTAL, "guests from any address"));
const PORTAL: Need = Some((crate::level::PORTAL, "the portal"));
const SINGLE_OWNER: Need = Some((crate::level::SINGLE_OWNERS, "a user with one owner"));
const UPLOAD_MODE: Need = Some((crate::level::UPLOAD_MODES, "an upload mode"));

impl Command {
    pub fn needs_level(&self) -> Need {
        match self {
            Command::CreateUser(create) => of_spec(&create.username, &create.spec),
            Command::ReplaceUser(replace) => of_spec(&replace.username, &replace.spec),
            Command::UpdateUser(update) => of_patch(&update.username, &update.patch),
            Command::DeleteUser(delete) => of_name(delete.username.as_str()),
            Command::ChangeOfRole(of_role) => of_change(&of_role.change),
            Command::ChangeOfRoleSeen(seen) => of_change(&seen.change.change),
            Command::WithFilesystem(with) => of_change(&with.change).max(Some((FILESYSTEMS, "a user's own storage"))),
            Command::SignOn(_) => Some((crate::level::SIGN_ON_LOGINS, "sign-on")),
            Command::Portal(command) if command.step.level() == crate::level::PORTAL => PORTAL,
            Command::Portal(command) => Some((command.step.level(), "this part of the portal")),
            Command::PutGroup(put) if !put.spec.rules.upload_mode.is_empty() => UPLOAD_MODE,
            Command::PutGroup(put) if put.spec.rules.admits_guests_anywhere() => GUESTS_ANYWHERE,
            Command::PutGroup(put) if put.spec.rules.has_portal_rules() => PORTAL,
            Command::Ban(super::BanCommand::Put { spec, .. } | super::BanCommand::Add { spec, .. })
                if spec.protocols.iter().any(|name| name == crate::HTTP) =>
            {
                PORTAL
            }
            Command::PutGroup(put) if put.spec.rules.has_ftp_quirks() => FTP_QUIRK,
            Command::PutGroup(put) if is_extended_group(&put.spec) => Some((ACCOUNTS, "a group with settings")),
            Command::PutFolder(put) if is_extended_folder(&put.spec) => Some((ACCOUNTS, "a virtual folder")),
            Command::Files(super::FilesCommand::Resend(_) | super::FilesCommand::Dismiss(_)) => {
                Some((FULL_HISTORY, "the list of given-up actions"))
            }
            Command::Ban(super::BanCommand::Add { .. }) => Some((crate::level::EXTENDS_BANS, "adding to a list entry")),
            Command::Note(super::Note::Recovered { .. }) => Some((crate::level::LOST_PERIODS, "a recovery")),
            Command::Note(super::Note::RemovalsAllowed) | Command::BackupSaved => {
                Some((crate::level::SAFE_RESTORES, "a record of a backup or a restore"))
            }
            Command::StorageOpened { .. } => Some((crate::level::STORAGE_BREAKS, "the copy of a storage")),
            Command::Ban(_) => Some((crate::level::ACCOUNTS, "a block or safe list")),
            Command::RemoveUpload(_) => Some((FULL_HISTORY, "removing a kept upload")),
            Command::Directory(super::DirectoryCommand::Identified(_) | super::DirectoryCommand::Link(_)) => {
                Some((crate::level::DIRECTORY_LINKS, "a link to a directory's entry"))
            }
            Command::Directory(super::DirectoryCommand::Mapped(..) | super::DirectoryCommand::NoteGroups(..)) => {
                Some((crate::level::SEPARATE_SOURCES, "a directory's own groups"))
            }
            Command::AdvanceRun(advance) if advance.step.is_for_directory() => {
                Some((crate::level::SEPARATE_SOURCES, "this step of an import"))
            }
            Command::AdvanceRun(advance) if advance.step.changes_owner() => SINGLE_OWNER,
            Command::Directory(super::DirectoryCommand::Checked(_)) => SINGLE_OWNER,
            Command::TakeOverUser(_) | Command::SettleLeftovers(_) => SINGLE_OWNER,
            Command::AdmitWithSecret(_) => Some((crate::level::JOIN_SECRETS, "a join with the secret")),
            Command::RemoveMember(_) => Some((crate::level::REMOVES_LEARNERS, "this removal of a node")),
            Command::Directory(_) => Some((crate::level::ACCOUNTS, "a directory's user")),
            Command::Login(_) => Some((crate::level::ACCOUNTS, "a one-time code or an SSH authority")),
            Command::Rules(_) => Some((crate::level::ACCOUNTS, "a transfer quota or retention")),
            Command::AdvanceRun(advance) if advance.step.needs_revocations() => {
                Some((crate::level::IMPORT_REVOCATIONS, "this step of an import"))
            }
            Command::AdvanceRun(advance) if advance.step.needs_merges() => {
                Some((crate::level::MERGES_IMPORTS, "this step of an import"))
            }
            Command::Automation(command) if matches!(command.step, super::AutomationStep::QueueFiles(_)) => {
                Some((crate::level::ORDERED_JOBS, "running an automation"))
            }
            Command::Automation(command) if matches!(command.step, super::AutomationStep::RunAll(..)) => {
                Some((crate::level::LOGGED_DELIVERIES, "a batch of jobs"))
            }
            Command::PutAutomation(_) | Command::DeleteAutomation(_) | Command::Automation(_) => {
                Some((crate::level::AUTOMATIONS, "an automation"))
            }
            Command::Move(_) => Some((MOVES, "a move")),
            Command::PutAdmin(put) => {
                of_names(put.spec.role.iter().chain([&put.name])).or(of_hash(&put.spec.password_hash))
            }
            Command::PutGroup(put) => {
                of_names(put.spec.virtual_folders.iter().map(|mount| &mount.folder).chain([&put.name]))
            }
            Command::PutFolder(put) if put.spec.mapped_path.is_empty() => {
                Some((BARE_FOLDERS, "a folder without a path"))
            }
            Command::PutFolder(put) => of_names([&put.name]),
            Command::PutRole(put) if !put.spec.may_grant_portal.is_empty() => {
                Some((crate::level::DELEGATION, "a role that may grant the portal"))
            }
            Command::PutRole(put) if put.spec.ceilings != crate::Ceilings::default() => {
                Some((crate::level::TENANTS, "a role with ceilings"))
            }
            Command::ReleaseHome(_) => Some((crate::level::TENANTS, "releasing a former home")),
            Command::PutRole(put) => of_names([&put.name]),
            Command::PutApiKey(put) => of_names(put.admin.iter().chain([&put.id])),
            Command::DeleteAdmin(delete)
            | Command::DeleteGroup(delete)
            | Command::DeleteFolder(delete)
            | Command::DeleteRole(delete) => of_names([&delete.name]),
            _ => None,
        }
    }
}

fn is_extended_group(group: &GroupSpec) -> bool {
    let has_new_mount = group.virtual_folders.iter().any(|mount| mount.read_only || !mount.subpath.is_empty());
    group.is_active || group.home.is_some() || !group.rules.is_empty() || group.new_secret.is_some() || has_new_mount
}

fn is_extended_folder(folder: &FolderSpec) -> bool {
    FolderSpec { mapped_path: String::new(), description: String::new(), ..folder.clone() } != FolderSpec::default()
}

fn of_rules(has_rules: bool) -> Need {
    has_rules.then_some((ACCOUNTS, "a user with rules or virtual folders"))
}

fn of_change(change: &UserChange) -> Need {
    match change {
        UserChange::Create(create) => of_spec(&create.username, &create.spec),
        UserChange::Replace(replace) => of_spec(&replace.username, &replace.spec),
        UserChange::Update(update) => of_patch(&update.username, &update.patch),
        UserChange::Delete(delete) => of_name(delete.username.as_str()),
    }
}

fn of_spec(username: &Username, spec: &UserSpec) -> Need {
    of_user(username, &spec.groups, spec.role.as_ref())
        .or(of_hash(&spec.password_hash))
        .max(of_rules(!spec.rules.is_empty()))
        .max(FTP_QUIRK.filter(|_| spec.rules.has_ftp_quirks()))
        .max(PORTAL.filter(|_| spec.rules.has_portal_rules()))
        .max(GUESTS_ANYWHERE.filter(|_| spec.rules.admits_guests_anywhere()))
        .max(UPLOAD_MODE.filter(|_| !spec.rules.upload_mode.is_empty()))
}

fn of_patch(username: &Username, patch: &UserPatch) -> Need {
    let role = patch.role.as_ref().and_then(Option::as_ref);
    of_user(username, patch.groups.as_deref().unwrap_or_default(), role)
        .or(patch.password_hash.as_ref().and_then(of_hash))
        .max(of_rules(!patch.rules.is_empty()))
        .max(FTP_QUIRK.filter(|_| patch.rules.iter().any(|rule| rule.level() == FTP_QUIRKS)))
        .max(PORTAL.filter(|_| patch.rules.iter().any(|rule| rule.level() == crate::level::PORTAL)))
        .max(GUESTS_ANYWHERE.filter(|_| patch.rules.iter().any(|rule| rule.level() == crate::level::GUIDED_PORTAL)))
        .max(UPLOAD_MODE.filter(|_| patch.rules.iter().any(|rule| rule.level() == crate::level::UPLOAD_MODES)))
}

fn of_user(username: &Username, groups: &[MemberOf], role: Option<&Name>) -> Need {
    of_name(username.as_str()).or(of_names(groups.iter().map(|member| &member.group).chain(role)))
}

fn of_names<'a>(names: impl IntoIterator<Item = &'a Name>) -> Need {
    names.into_iter().find_map(|name| of_name(name.as_str()))
}

fn of_name(name: &str) -> Need {
    check_plain_name("name", name).is_err().then_some((IMPORTS, "a name beyond 64 letters, digits and . _ @ -"))
}

fn of_hash(hash: &Option<String>) -> Need {
    hash.as_deref().is_some_and(|hash| !is_argon2id(hash)).then_some((IMPORTS, "a hash other than argon2id"))
}
