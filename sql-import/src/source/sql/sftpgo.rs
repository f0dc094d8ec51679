//! Reads the tables around SFTPGo's users, and gives their rows the form that they have in a dump.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context, Result};
use futures::TryStreamExt;
use serde_json::{Value, json};

use super::database::{Database, Table, with_timeout};
use crate::Layout;
use crate::catalog::{Catalog, Kind};
use crate::mapping::Mapping;
use crate::value::sftpgo::{cell, object, pick};

const MEMBERSHIPS: &str = "users_groups_mapping";
const USER_MOUNTS: &str = "users_folders_mapping";
/// The name of [`USER_MOUNTS`] before SFTPGo had groups.
const OLD_USER_MOUNTS: &str = "folders_mapping";
const GROUP_MOUNTS: &str = "groups_folders_mapping";
const EVENT_TABLES: [&str; 3] = ["events_rules", "events_actions", "rules_actions_mapping"];
const NUMBERS: [&str; 10] =
    ["id", "type", "mode", "protocols", "quota_size", "quota_files", "deleted_at", "status", "trigger", "order"];
const LINK_FIELDS: [&str; 7] =
    ["name", "type", "virtual_path", "quota_size", "quota_files", "subpath", "exposed_subpaths"];

/// JSON objects separated by commas, by the id of their user or group. Text takes a tenth of the memory of values.
type Lists = HashMap<i64, String>;

/// Returns the schema and the prefix that all tables share with the table of users.
pub(super) fn prefix(users: &str) -> &str {
    users.strip_suffix("users").unwrap_or(users.rfind('.').map_or("", |dot| &users[..=dot]))
}

/// Returns the plan's note about shares. The import needs no access to their table, so an error does not stop it.
pub(super) async fn shares_note(database: &mut Database, mapping: &Mapping) -> Option<String> {
    match count_shares(database, mapping).await {
        Ok(0) => None,
        Ok(count) => {
            Some(format!("SFTPGo's shares are not imported: their owners must make new links ({count} in all)"))
        }
        Err(_) => Some("SFTPGo's shares are not imported, and their table cannot be read".into()),
    }
}

async fn count_shares(database: &mut Database, mapping: &Mapping) -> Result<usize> {
    let name = [prefix(mapping.table.as_deref().unwrap_or_default()), "shares"].concat();
    let Some(table) = database.find(&[name]).await? else { return Ok(0) };
    let cells = database.first_cells(&format!("SELECT COUNT(*) FROM {}", table.quoted)).await?;
    Ok(cells.concat().parse::<usize>()?)
}

/// The tables that this version of SFTPGo has, with their queries.
pub(super) struct Tables(BTreeMap<&'static str, (Table, String)>);

/// Each user's groups and mounts.
pub(super) struct Links {
    groups: Lists,
    mounts: Lists,
}

impl Tables {
    /// Looks for the tables. This precedes the snapshot, because a missing table would abort its transaction.
    pub async fn find(database: &mut Database, mapping: &Mapping) -> Result<Tables> {
        let (prefix, mut found) = (prefix(mapping.table.as_deref().unwrap_or_default()), BTreeMap::new());
        let mounts = [USER_MOUNTS, OLD_USER_MOUNTS, GROUP_MOUNTS].map(|name| (Kind::Folder, name));
        let all =
            Kind::ALL.map(|kind| (kind, kind.table())).into_iter().chain(mounts).chain([(Kind::Group, MEMBERSHIPS)]);
        for name in all.filter(|(kind, _)| !mapping.excludes(kind.field())).map(|(_, name)| name).chain(EVENT_TABLES) {
            let Some(table) = database.find(&[[prefix, name].concat()]).await? else { continue };
            let order = if table.columns.iter().any(|column| column == "sort_order") { "sort_order, id" } else { "id" };
            let query = format!("SELECT * FROM {} ORDER BY {order}", table.quoted);
            found.insert(name, (table, query));
        }
        Ok(Tables(found))
    }

    /// Fills the layout's catalog.
    pub async fn read(self, database: &mut Database, layout: &mut Layout) -> Result<Links> {
        let (mut catalog, mut names, mut group_mounts) = (Catalog::default(), Names::new(), Lists::new());
        for kind in Kind::ALL {
            if kind == Kind::Group {
                group_mounts = self.lists(database, GROUP_MOUNTS, "group_id", Kind::Folder, &names).await?;
            }
            let add = |mut row: Value| {
                let id = row["id"].as_i64().context("id is no number")?;
                names.insert((kind, id), row["name"].clone());
                row["virtual_folders"] = json!(group_mounts.remove(&id).map(|list| format!("[{list}]")));
                catalog.add(kind, row, None, &layout.mapping)
            };
            self.each(database, kind.table(), add).await?;
            if self.0.contains_key(kind.table()) {
                catalog.listed.insert(kind);
            }
        }
        self.read_event_rules(database, &mut catalog).await?;
        layout.catalog = Some(catalog);
        let mounts = if self.0.contains_key(USER_MOUNTS) { USER_MOUNTS } else { OLD_USER_MOUNTS };
        Ok(Links {
            groups: self.lists(database, MEMBERSHIPS, "user_id", Kind::Group, &names).await?,
            mounts: self.lists(database, mounts, "user_id", Kind::Folder, &names).await?,
        })
    }

    async fn read_event_rules(&self, database: &mut Database, catalog: &mut Catalog) -> Result<()> {
        let [rules, actions, links] = EVENT_TABLES;
        let (mut names, mut steps) = (HashMap::new(), HashMap::<Option<i64>, Vec<Value>>::new());
        let add_action = |mut row: Value| {
            row["options"] = object(&cell(&row["options"])).context("options")?.into();
            names.insert(row["id"].as_i64(), row["name"].clone());
            catalog.event_actions.push(row);
            Ok(())
        };
        self.each(database, actions, add_action).await?;
        let add_step = |row: Value| {
            let (name, options) = (names.get(&row["action_id"].as_i64()), object(&cell(&row["options"]))?);
            let step = json!({"name": name, "order": row["order"], "relation_options": options});
            steps.entry(row["rule_id"].as_i64()).or_default().push(step);
            Ok(())
        };
        self.each(database, links, add_step).await?;
        let add_rule = |mut row: Value| {
            row["conditions"] = object(&cell(&row["conditions"])).context("conditions")?.into();
            row["actions"] = json!(steps.remove(&row["id"].as_i64()));
            catalog.event_rules.push(row);
            Ok(())
        };
        self.each(database, rules, add_rule).await
    }

    /// Reads a table that links the ids in the column `owner` to records of the kind `to`.
    async fn lists(&self, database: &mut Database, table: &str, owner: &str, to: Kind, names: &Names) -> Result<Lists> {
        let (mut lists, target) = (Lists::new(), format!("{}_id", to.word()));
        let add = |mut row: Value| {
            row["name"] = json!(row[&target].as_i64().and_then(|id| names.get(&(to, id))));
            let list = lists.entry(row[owner].as_i64().context("an id is no number")?).or_default();
            let separator = if list.is_empty() { "" } else { "," };
            list.extend([separator, &pick(&row, &LINK_FIELDS).to_string()]);
            Ok(())
        };
        self.each(database, table, add).await?;
        Ok(lists)
    }

    async fn each(&self, database: &mut Database, name: &str, mut take: impl FnMut(Value) -> Result<()>) -> Result<()> {
        let Some((table, query)) = self.0.get(name) else { return Ok(()) };
        let (mut rows, context) = (database.rows(query), || format!("table {}", table.quoted));
        while let Some(cells) = with_timeout(rows.try_next()).await?.with_context(context)? {
            let filled = table.columns.iter().zip(cells).filter(|(_, cell)| !cell.is_empty());
            take(filled.map(|(column, cell)| field(column, &cell)).collect()).with_context(context)?;
        }
        Ok(())
    }
}

type Names = BTreeMap<(Kind, i64), Value>;

fn field<'a>(column: &'a str, cell: &[u8]) -> (&'a str, Value) {
    let name = match column {
        "path" => "mapped_path",
        "group_type" => "type",
        other => other,
    };
    let text = String::from_utf8_lossy(cell);
    let number = text.parse::<i64>().ok().filter(|_| NUMBERS.contains(&name) || name.ends_with("_id"));
    (name, number.map_or_else(|| text.into(), Value::from))
}

impl Links {
    /// Puts a user's groups and mounts into its row.
    pub fn fill(&mut self, columns: &[String], cells: &mut [Vec<u8>]) {
        let at = |name: &str| columns.iter().position(|column| column == name);
        let Some(id) = at("id").and_then(|at| str::from_utf8(&cells[at]).ok()?.parse::<i64>().ok()) else { return };
        for (column, lists) in [("groups", &mut self.groups), ("virtual_folders", &mut self.mounts)] {
            if let Some((at, list)) = at(column).zip(lists.remove(&id)) {
                cells[at] = format!("[{list}]").into();
            }
        }
    }
}
