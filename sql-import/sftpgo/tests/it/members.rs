//! Tests the order of groups, and what else a user takes from them or from a login hook.

use flotilla_sftpgo::{Choices, GroupOrder, Records};
use serde_json::{Value, json};

use crate::{fitted, user};

/// Returns the groups of a member in their stored order. The group `base` is primary, and all others name `/client`.
fn order(listed: &str, group_order: Option<GroupOrder>, own: Value) -> Result<String, String> {
    let group = |name: &str| match name {
        "base" => json!({"name": name}),
        _ => json!({"name": name, "virtual_folders": [{"name": name, "virtual_path": "/client"}]}),
    };
    let membership = |name: &str| json!({"name": name, "type": if name == "base" { 1 } else { 2 }});
    let records = Records { groups: listed.split(' ').map(group).collect(), ..Records::default() };
    let member = json!({"groups": Vec::from_iter(listed.split(' ').map(membership)), "virtual_folders": own});
    let member = fitted(records, Choices { group_order, ..Choices::default() }, user("ann", member))?;
    Ok(Vec::from_iter(member["groups"].as_array().unwrap().iter().map(|one| one["name"].as_str().unwrap())).join(" "))
}

#[test]
fn the_last_group_takes_the_place_of_the_primary_one() {
    let by = |listed, known| order(listed, known, Value::Null).unwrap();
    assert_eq!(by("base x y z", None), "base z x y");
    assert_eq!(by("y x base", Some(GroupOrder::Listed)), "y x base");
    assert_eq!(by("y x base", Some(GroupOrder::Name)), "y x base");
    assert_eq!(by("base y x", Some(GroupOrder::Listed)), "base x y");
    assert_eq!(by("y x", Some(GroupOrder::Name)), "x y");
}

#[test]
fn a_member_is_refused_only_if_the_unknown_order_changes_its_rights() {
    assert!(order("y x", None, Value::Null).unwrap_err().contains("differ at /client"));
    assert_eq!(order("y x", None, json!([{"name": "own", "virtual_path": "/client"}])).unwrap(), "y x");
}

#[test]
fn a_member_keeps_its_end_date_and_loses_only_an_unusable_home() {
    let settings = json!({"expires_in": 2, "home_dir": "/homes/trial/%username%"});
    let member = |home: &str| {
        let records = Records { groups: vec![json!({"name": "g", "user_settings": settings})], ..Records::default() };
        let own = json!({"home_dir": home, "groups": [{"name": "g", "type": 1}]});
        let member = fitted(records, Choices::default(), user("ann", own)).unwrap();
        json!([member["home_dir"], member["expiration_date"]])
    };
    assert_eq!(member("/elsewhere"), json!([null, 172_801_000]));
    assert_eq!(member("/homes/ann"), json!(["/homes/ann", 172_801_000]));
}

#[test]
fn a_user_whom_a_hook_may_check_waits_for_a_choice() {
    let with = |hooks: &[&str], filters: Value| {
        let choices =
            Choices { login_hooks: hooks.iter().map(|name| name.to_string()).collect(), ..Choices::default() };
        fitted(Records::default(), choices, user("ann", json!({"filters": filters})))
    };
    assert!(with(&["portal"], json!({})).unwrap_err().contains("`--checked-by portal`"));
    assert!(with(&[], json!({"external_auth_cache_time": 5})).unwrap_err().contains("--checked-by"));
    assert!(with(&["portal"], json!({"checked_by": ""})).is_ok() && with(&[], json!({})).is_ok());
}
