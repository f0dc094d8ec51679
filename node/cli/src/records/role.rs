//! The options, the output and the further verb of `flotilla role`.

use clap::{Args, Subcommand};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::{Message, RoleVerb, role_verb};
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;
use crate::shared_fields::FieldSetter;

#[derive(Subcommand, Clone, Debug)]
pub enum RoleCommand {
    #[command(flatten)]
    Record(RoleVerb),
    /// Lists the users with a role whose homes hold files of others.
    Overlaps,
}

pub(crate) async fn run(client: &Client, command: RoleCommand) -> Result<Output, CliError> {
    match command {
        RoleCommand::Record(verb) => role_verb(client, verb).await,
        RoleCommand::Overlaps => {
            let (mut rows, mut token) = (Vec::new(), String::new());
            loop {
                let page = Some(v1::Page { size: 1000, token, consistency: 0 });
                let page = client.roles().list_overlaps(v1::ListOverlapsRequest { page }).await?.into_inner();
                rows.extend(page.overlaps.into_iter().map(overlap_row));
                if page.next_page_token.is_empty() {
                    return Ok(Output::many(&["username", "role", "reaches", "files", "intended"], rows));
                }
                token = page.next_page_token;
            }
        }
    }
}

fn overlap_row(v1::Overlap { username, role, place, files, intended }: v1::Overlap) -> Value {
    json!({"username": username, "role": role, "reaches": place, "files": files, "intended": intended})
}

#[derive(Args, Clone, Debug, Default)]
pub struct RoleFields {
    /// Free-text description.
    #[arg(long)]
    description: Option<String>,
    /// Ceiling for the sum of the users' size quotas, in bytes or with a unit: 100GiB; 0 = none.
    #[arg(long, value_parser = crate::values::size)]
    total_quota_size: Option<u64>,
    /// Ceiling for the sum of the users' session limits; 0 = none.
    #[arg(long)]
    total_sessions: Option<u64>,
    /// Ceiling for the sum of the users' total transfer quotas, in bytes or with a unit: 1TiB; 0 = none.
    #[arg(long, value_parser = crate::values::size)]
    total_transfer_size: Option<u64>,
    /// Portal rights that the role's admins may grant to its users: some of files,links,password,keys,codes, or all. ""
    /// withdraws this, and users keep what they have.
    #[arg(long, value_name = "RIGHTS", value_delimiter = ',')]
    may_grant_portal: Option<Vec<String>>,
}

impl RoleFields {
    pub(super) fn apply(self, role: &mut v1::Role, mask: &mut Vec<String>) -> Result<(), CliError> {
        let mut set = FieldSetter { mask };
        set.field("description", self.description, &mut role.description);
        set.field("total_quota_size", self.total_quota_size, &mut role.total_quota_size);
        set.field("total_sessions", self.total_sessions, &mut role.total_sessions);
        set.field("total_transfer_size", self.total_transfer_size, &mut role.total_transfer_size);
        set.field("may_grant_portal", self.may_grant_portal, &mut role.may_grant_portal);
        role.may_grant_portal.retain(|right| !right.is_empty());
        Ok(())
    }
}

impl Message for v1::Role {
    const COLUMNS: &[&str] = &["name", "description", "admins", "users", "revision"];

    fn to_json(&self) -> Value {
        let ceiling = |amount: u64| (amount != 0).then_some(amount);
        json!({
            "name": self.name,
            "description": self.description,
            "total_quota_size": ceiling(self.total_quota_size),
            "total_sessions": ceiling(self.total_sessions),
            "total_transfer_size": ceiling(self.total_transfer_size),
            "allotted_quota_size": self.allotted_quota_size,
            "allotted_sessions": self.allotted_sessions,
            "allotted_transfer_size": self.allotted_transfer_size,
            "may_grant_portal": self.may_grant_portal,
            "admins": self.admins,
            "users": self.users,
            "created_at": self.created_at,
            "updated_at": self.updated_at,
            "revision": self.revision,
        })
    }
}
