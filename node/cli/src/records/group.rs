//! The options, the output and the further verbs of `flotilla group`.

use clap::{Args, Subcommand};
use flotilla_api::service::records::preview::flaws_of_group;
use flotilla_model::{GroupSettings, GroupSpec};
use flotilla_proto::admin::v1;
use flotilla_proto::convert;
use serde_json::{Value, json};

use super::{GroupVerb, Message, confirm_dropped_store, group_verb, is_store};
use crate::connect::Client;
use crate::failure::CliError;
use crate::mounts::{MountCommand, forget_quotas};
use crate::output::Output;
use crate::shared_fields::{FieldSetter, SharedFields};
use crate::user::shown;

#[derive(Subcommand, Clone, Debug)]
pub enum GroupCommand {
    #[command(flatten)]
    Record(GroupVerb),
    #[command(flatten)]
    Mounts(MountCommand),
    /// Puts the settings of a dormant group in force. An earlier version stored them without effect.
    Activate { name: String },
}

pub(crate) async fn run(client: &Client, command: GroupCommand) -> Result<Output, CliError> {
    let update = |name, fields| GroupVerb::Update { name, fields: Box::new(fields), expected_revision: None };
    let verb = match command {
        GroupCommand::Record(verb) => verb,
        GroupCommand::Mounts(verb) => {
            update(verb.name().to_owned(), GroupFields { mount_verb: Some(verb), ..GroupFields::default() })
        }
        GroupCommand::Activate { name } => update(name, GroupFields { activates: true, ..GroupFields::default() }),
    };
    group_verb(client, verb).await
}

#[derive(Args, Clone, Debug, Default)]
pub struct GroupFields {
    /// Free-text description.
    #[arg(long)]
    description: Option<String>,
    #[command(flatten)]
    shared: SharedFields,
    /// Days from a member's creation to its expiry; 0 = never.
    #[arg(long, value_name = "DAYS")]
    expires_in: Option<u32>,
    /// Shows the values that would change, the sessions that would end and the warnings. Changes nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    #[arg(skip)]
    mount_verb: Option<MountCommand>,
    #[arg(skip)]
    activates: bool,
}

impl GroupFields {
    pub(super) fn apply(self, group: &mut v1::Group, mask: &mut Vec<String>) -> Result<(), CliError> {
        // The mounts of a dormant group still hold the quotas that their folders will get.
        if group.active {
            forget_quotas(&mut group.virtual_folders);
        }
        let mut member = as_member(group);
        self.shared.apply(&mut member, mask)?;
        if !self.dry_run && is_store(&group.filesystem) && !(is_store(&member.filesystem) && member.home_dir.is_empty())
        {
            confirm_dropped_store(&group.name)?;
        }
        copy_settings(member, group);
        let is_in_settings =
            |path: &str| !path.starts_with("rules.") && !["filesystem", "virtual_folders"].contains(&path);
        mask.iter_mut().filter(|path| is_in_settings(path)).for_each(|path| *path = "user_settings".to_owned());
        let mut set = FieldSetter { mask };
        set.field("description", self.description, &mut group.description);
        set.field("user_settings", self.expires_in, &mut group.user_settings.get_or_insert_default().expires_in);
        if let Some(verb) = self.mount_verb {
            verb.apply(&mut group.virtual_folders)?;
            mask.push("virtual_folders".to_owned());
        }
        mask.extend(self.activates.then(|| "active".to_owned()));
        mask.sort();
        mask.dedup();
        Ok(())
    }
}

/// Returns a group's settings as the fields of a user, so that both share their options and output.
fn as_member(group: &v1::Group) -> v1::User {
    let settings = group.user_settings.clone().unwrap_or_default();
    v1::User {
        home_dir: settings.home_dir,
        max_sessions: settings.max_sessions,
        quota_size: settings.quota_size,
        quota_files: settings.quota_files,
        permissions: settings.permissions,
        upload_bandwidth: settings.upload_bandwidth,
        download_bandwidth: settings.download_bandwidth,
        filters: settings.filters,
        filesystem: group.filesystem.clone(),
        rules: group.rules.clone(),
        virtual_folders: group.virtual_folders.clone(),
        ..Default::default()
    }
}

fn copy_settings(member: v1::User, group: &mut v1::Group) {
    (group.filesystem, group.rules, group.virtual_folders) = (member.filesystem, member.rules, member.virtual_folders);
    let settings = group.user_settings.get_or_insert_default();
    *settings = v1::GroupSettings {
        home_dir: member.home_dir,
        max_sessions: member.max_sessions,
        quota_size: member.quota_size,
        quota_files: member.quota_files,
        permissions: member.permissions,
        upload_bandwidth: member.upload_bandwidth,
        download_bandwidth: member.download_bandwidth,
        expires_in: settings.expires_in,
        filters: member.filters,
    };
}

impl Message for v1::Group {
    const COLUMNS: &[&str] = &["name", "description", "virtual_folders", "users", "revision", "state"];

    fn to_json(&self) -> Value {
        let mut settings = shown::settings(&as_member(self));
        settings["expires_in"] = self.user_settings.as_ref().map_or(0, |settings| settings.expires_in).into();
        settings["filesystem"] = shown::filesystem(&self.filesystem);
        json!({
            "name": self.name,
            "description": self.description,
            "state": self.dormant.then_some("dormant").or(self.active.then_some("active")),
            "user_settings": settings,
            "virtual_folders": shown::mounts(&self.virtual_folders),
            "users": self.users,
            "created_at": self.created_at,
            "updated_at": self.updated_at,
            "revision": self.revision,
        })
    }

    fn to_cells(&self) -> Value {
        let mut cells = self.to_json();
        shown::shorten_rules(&mut cells["user_settings"], &as_member(self));
        cells["virtual_folders"] = shown::mount_lines(&self.virtual_folders);
        cells
    }

    fn flaws(&self) -> Vec<String> {
        let member = as_member(self);
        let (filters, rules) = (convert::filters_from(member.filters), convert::rules_from(member.rules));
        let permissions = member.permissions.into_keys().map(|path| (path, Vec::new())).collect();
        let settings = GroupSettings { home_dir: member.home_dir, permissions, filters, ..GroupSettings::default() };
        flaws_of_group(&GroupSpec { settings, rules, ..GroupSpec::default() }, &[])
    }
}
