//! `flotilla group …`, `flotilla folder …` and `flotilla role …`, which share the same five subcommands.

mod folder;
mod group;
mod role;

use clap::Subcommand;
use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;
use serde_json::Value;

use self::folder::FolderFields;
pub(super) use self::folder::{FolderCommand, run as folder};
use self::group::GroupFields;
pub(super) use self::group::{GroupCommand, run as group};
use self::role::RoleFields;
pub(super) use self::role::{RoleCommand, run as role};
use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Format, Output, table};
use super::user::shown::filesystem;
use crate::confirm::confirm;

/// The message of a group, a folder or a role.
trait Message {
    const COLUMNS: &[&str];

    fn to_json(&self) -> Value;

    /// Returns the fields as tables show them.
    fn to_cells(&self) -> Value {
        self.to_json()
    }

    /// Returns the warnings about restrictions that can match nothing.
    fn flaws(&self) -> Vec<String> {
        Vec::new()
    }
}

macro_rules! noun {
    (
        $command:ident, $fields:ident, $run:ident, $word:literal, $message:ident, $field:ident, $rows:ident,
        $client:ident,
        $create:ident $create_request:ident, $get:ident $get_request:ident, $list:ident $list_request:ident,
        $update:ident $update_request:ident, $delete:ident $delete_request:ident
        $(, $dry_run:ident)?
    ) => {
        #[derive(Subcommand, Clone, Debug)]
        pub enum $command {
            /// Creates a record.
            Add {
                name: String,
                #[command(flatten)]
                fields: Box<$fields>,
            },
            /// Lists all records in order of name.
            List,
            /// Shows a record.
            Show { name: String },
            /// Changes the given fields.
            Update {
                name: String,
                #[command(flatten)]
                fields: Box<$fields>,
                /// Fails unless the record still has this revision.
                #[arg(long)]
                expected_revision: Option<u64>,
            },
            /// Deletes a record, unless another record refers to it.
            Remove {
                name: String,
                /// Fails unless the record still has this revision.
                #[arg(long)]
                expected_revision: Option<u64>,
                $(
                    /// Shows the values that would be deleted, or the refusal. Changes nothing.
                    #[arg(long)]
                    $dry_run: bool,
                )?
            },
        }

        pub(super) async fn $run(client: &Client, command: $command) -> Result<Output, CliError> {
            let request_id = client.request_id.clone();
            match command {
                $command::Add { name, fields } => {
                    let mut record = v1::$message { name: name.clone(), ..Default::default() };
                    $(let $dry_run = fields.$dry_run;)?
                    fields.apply(&mut record, &mut Vec::new())?;
                    let request = v1::$create_request { $field: Some(record), request_id };
                    $(if $dry_run {
                        return crate::preview::output(client.previews().$create(request).await, false);
                    })?
                    let answer = client.changed(client.$client().$create(request).await)?;
                    let output = Output::changed(&format!(concat!($word, " {} is created"), name), answer.result);
                    let created = answer.$field.unwrap_or_default();
                    Ok(output.with(Data::Preformatted(created.to_json(), String::new())))
                }
                $command::List => {
                    let (mut rows, mut token) = (Vec::new(), String::new());
                    loop {
                        let page = Some(v1::Page { size: 1000, token, consistency: 0 });
                        let page = client.$client().$list(v1::$list_request { page }).await?.into_inner();
                        rows.extend(page.$rows);
                        if page.next_page_token.is_empty() {
                            return Ok(listed(&rows));
                        }
                        token = page.next_page_token;
                    }
                }
                $command::Show { name } => {
                    let request = v1::$get_request { name, consistency: 0 };
                    let row = client.$client().$get(request).await?.into_inner().$field.unwrap_or_default();
                    let output = Output::preformatted(row.to_json(), Data::One(row.to_cells()).text(Format::Table));
                    Ok(output.with_warnings(&row.flaws()))
                }
                $command::Update { name, fields, expected_revision } => {
                    let current = v1::$get_request { name: name.clone(), consistency: 0 };
                    let current = client.$client().$get(current).await?.into_inner().$field.unwrap_or_default();
                    let expected_revision = expected_revision.or(Some(current.revision));
                    let (mut record, mut paths) = (current, Vec::new());
                    $(let $dry_run = fields.$dry_run;)?
                    fields.apply(&mut record, &mut paths)?;
                    if paths.is_empty() {
                        return Err(CliError::usage("nothing to change: give an option, `--help` lists them"));
                    }
                    let request = v1::$update_request {
                        $field: Some(record),
                        update_mask: Some(FieldMask { paths }),
                        expected_revision,
                        request_id,
                    };
                    $(if $dry_run {
                        return crate::preview::output(client.previews().$update(request).await, false);
                    })?
                    let answer = client.changed(client.$client().$update(request).await)?;
                    let output = Output::changed(&format!(concat!($word, " {} is updated"), name), answer.result);
                    let row = answer.$field.unwrap_or_default().to_json();
                    Ok(output.with(Data::Preformatted(row, String::new())))
                }
                $command::Remove { name, expected_revision $(, $dry_run)? } => {
                    let request = v1::$delete_request { name: name.clone(), expected_revision, request_id };
                    $(if $dry_run {
                        return crate::preview::output(client.previews().$delete(request).await, false);
                    })?
                    let answer = client.changed(client.$client().$delete(request).await)?;
                    Ok(Output::changed(&format!(concat!($word, " {} is deleted"), name), answer.result))
                }
            }
        }
    };
}

noun!(
    GroupVerb, GroupFields, group_verb, "group", Group, group, groups, groups,
    create_group CreateGroupRequest, get_group GetGroupRequest, list_groups ListGroupsRequest,
    update_group UpdateGroupRequest, delete_group DeleteGroupRequest, dry_run
);
noun!(
    FolderVerb, FolderFields, folder_verb, "folder", Folder, folder, folders, folders,
    create_folder CreateFolderRequest, get_folder GetFolderRequest, list_folders ListFoldersRequest,
    update_folder UpdateFolderRequest, delete_folder DeleteFolderRequest, dry_run
);
noun!(
    RoleVerb, RoleFields, role_verb, "role", Role, role, roles, roles,
    create_role CreateRoleRequest, get_role GetRoleRequest, list_roles ListRolesRequest,
    update_role UpdateRoleRequest, delete_role DeleteRoleRequest
);

fn listed<M: Message>(rows: &[M]) -> Output {
    let cells = Vec::from_iter(rows.iter().map(M::to_cells));
    Output::preformatted(rows.iter().map(M::to_json).collect(), table(M::COLUMNS, &cells))
}

fn is_store(json: &str) -> bool {
    filesystem(json)["provider"].as_u64() > Some(0)
}

fn confirm_dropped_store(name: &str) -> Result<(), CliError> {
    confirm(&format!(
        "this drops the address, keys and passphrase of the store of {name}, and leaves the files there"
    ))?;
    Ok(())
}
