//! Tests the quotas that folders get from their mounts.

use flotilla_sftpgo::{Choices, Installation, Records};
use serde_json::{Value, json};

use crate::user;

/// Returns the quota of a folder at `path`. Each user has a name, a quota, a mount's quota and a permission there.
fn quota_of(path: &str, users: &[(&str, u64, i64, &str)]) -> Result<(Value, bool), String> {
    let mut folder = json!({"name": "f", "mapped_path": path});
    let records = Records { folders: vec![folder.clone()], ..Records::default() };
    let mut installation = Installation::new(records, Choices::default());
    for (name, own, of_mount, permission) in users {
        let mount = json!({"name": "f", "virtual_path": "/f", "quota_size": of_mount, "quota_files": of_mount.min(&0)});
        let permissions = json!({"/": ["*"], "/f": [permission]});
        let mut user = user(name, json!({"quota_size": own, "virtual_folders": [mount], "permissions": permissions}));
        installation.fit_user(&mut user, 0).unwrap();
        assert_eq!(user["virtual_folders"][0]["quota_size"], 0);
    }
    let note = installation.fit_folder(&mut folder).map_err(|why| why.to_string())?;
    Ok((folder["quota_size"].take(), note.is_some()))
}

#[test]
fn a_folder_that_counted_for_its_users_gets_the_sum_of_its_writers_quotas() {
    let users = [("ann", 10, -1, "upload"), ("bob", 5, -1, "*"), ("cid", 99, -1, "download")];
    assert_eq!(quota_of("/shared", &users), Ok((json!(15), true)));
    assert_eq!(quota_of("/shared", &users[2..]), Ok((Value::Null, false)));
    assert_eq!(quota_of("/homes/ann/in", &users[..1]), Ok((Value::Null, false)));
}

#[test]
fn the_quota_of_a_home_replaces_that_of_a_folder_in_it() {
    assert_eq!(quota_of("/homes/ann/in", &[("ann", 100, 2, "*"), ("bob", 0, 3, "*")]), Ok((json!(0), true)));
    assert_eq!(quota_of("/homes/anna", &[("ann", 100, 2, "*")]), Ok((json!(2), false)));
    assert!(quota_of("/homes/ann/in", &[("ann", 0, 2, "*")]).unwrap_err().contains("contains the folder"));
}

#[test]
fn a_folder_has_one_quota() {
    assert_eq!(quota_of("/shared", &[("ann", 0, 0, "*"), ("bob", 0, 3, "*")]), Ok((json!(3), true)));
    assert!(quota_of("/shared", &[("ann", 0, 2, "*"), ("bob", 0, 3, "*")]).unwrap_err().contains("ann and bob"));
}
