//! Joins the retention actions that select one user into one list of rules.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use crate::json::{number, text};

/// SFTPGo runs each action by itself, so the shortest time wins, and an exemption holds only against its own action.
/// Here the deepest rule applies.
pub(crate) fn joined(actions: &[&[Value]]) -> Vec<Value> {
    let paths = BTreeSet::from_iter(actions.iter().copied().flatten().map(|folder| text(&folder["path"])));
    let rule_at = |path: &str| {
        let removing = actions.iter().filter_map(|folders| deepest(folders, path)).filter(|folder| hours(folder) > 0);
        let shortest = removing.min_by_key(|folder| hours(folder)).unwrap_or(&Value::Null);
        json!({"path": path, "retention": hours(shortest), "delete_empty_dirs": shortest["delete_empty_dirs"] == true})
    };
    paths.into_iter().map(rule_at).collect()
}

fn deepest<'a>(folders: &'a [Value], path: &str) -> Option<&'a Value> {
    let around = folders.iter().filter(|folder| Path::new(path).starts_with(text(&folder["path"])));
    around.max_by_key(|folder| text(&folder["path"]).len())
}

fn hours(folder: &Value) -> u64 {
    number(&folder["retention"])
}
