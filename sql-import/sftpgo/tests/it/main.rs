//! Tests what SFTPGo's records become. `jepsen/imports/test_import_paths.py` loads them into real nodes.

#![allow(clippy::unwrap_used)]

mod event_rules;
mod folders;
mod members;

use flotilla_sftpgo::{Choices, Installation, Records, settle};
use serde_json::{Value, json};

fn user(name: &str, more: Value) -> Value {
    let mut user = json!({"username": name, "home_dir": format!("/homes/{name}"), "permissions": {"/": ["*"]}});
    user.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    user
}

/// Returns a new user as it is stored, or the reason for its refusal.
fn fitted(records: Records, choices: Choices, mut user: Value) -> Result<Value, String> {
    Installation::new(records, choices).fit_user(&mut user, 1_000).map_err(|why| format!("{why:#}"))?;
    settle(&mut user, None, |home| home.starts_with("/homes"));
    Ok(user)
}
