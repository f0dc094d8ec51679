//! Tests the values and the warnings of previews, and that real changes give the same warnings.

use axum::http::Method;
use flotilla_cluster::Cluster;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::fixture::Server;

async fn add(server: &Server, kind: &str, record: Value) {
    let answer = server.send(Method::POST, kind, &record).await;
    assert_eq!(answer.status, 201, "{}", answer.json());
}

fn member(name: &str, group: &str, kind: u8) -> Value {
    json!({"username": name, "permissions": {"/": ["*"]}, "groups": [{"name": group, "type": kind}]})
}

#[tokio::test]
async fn a_replaced_list_of_a_group_warns_of_the_dropped_entry_and_the_wider_access() {
    let server = Server::start().await;
    let group = |path: &str| json!({"name": "edi", "user_settings": {"permissions": {path: ["list"]}}});
    add(&server, "/groups", group("/")).await;
    for name in ["ann", "bob"] {
        add(&server, "/users", member(name, "edi", 1)).await;
    }
    let (session, before) = (server.log_in("ann"), server.cluster.state().last_event_number());
    let preview = server.send(Method::POST, "/groups/edi/preview", &group("/in")).await.json();
    let change = |before: &str, after: &str| json!({"field": "permissions", "before": before, "after": after, "group": "", "members": 2});
    assert_eq!(preview["changes"], json!([change("/=list", "/=*"), change("", "/in=list")]));
    let warnings = json!([
        "permissions: the new list replaces the old one, and drops /=list",
        "permissions: access gets wider: / now allows everything (for 2 members, such as ann)",
    ]);
    assert_eq!(
        (&preview["warnings"], &preview["members"], &preview["open_sessions"]),
        (&warnings, &json!(2), &json!(1))
    );
    assert_eq!(server.cluster.state().last_event_number(), before);
    assert_eq!(server.send(Method::PUT, "/groups/edi", &group("/in")).await.json()["warnings"], warnings);

    let narrower = json!({"user_settings": {"filters": {"denied_protocols": ["SSH"]}}});
    let preview = server.send(Method::POST, "/groups/edi/preview", &narrower).await.json();
    assert_eq!(preview["session_ids"], json!([session.to_string()]));
}

#[tokio::test]
async fn enabling_a_user_names_the_new_status() {
    let server = Server::start().await;
    let user = |status: u8| json!({"username": "ann", "status": status, "permissions": {"/": ["*"]}});
    add(&server, "/users", user(0)).await;

    let preview = server.send(Method::POST, "/users/ann/preview", &user(1)).await.json();

    let change = json!({"field": "status", "before": "disabled", "after": "enabled", "group": "", "members": 0});
    assert_eq!(preview["changes"], json!([change]), "{preview}");
}

#[tokio::test]
async fn a_setting_without_effect_is_named_before_and_after_it_is_stored() {
    let server = Server::start().await;
    let filters = json!({"allowed_ip": ["10.0.0.0/8"], "file_patterns": [{"path": "/", "denied_patterns": ["*.exe"]}]});
    add(&server, "/groups", json!({"name": "edi", "user_settings": {"permissions": {"/": ["*"]}, "filters": filters}}))
        .await;
    add(&server, "/folders", json!({"name": "docs", "mapped_path": "/srv/files/shared/docs"})).await;
    let patterns = |denied: &str| json!({"file_patterns": [{"path": "/", "denied_patterns": [denied]}]});
    let primary = json!([{"name": "edi", "type": 1}]);
    let cases = [
        (json!({"groups": primary}), "the primary group edi allows * in /"),
        (json!({"groups": primary, "filters": {"allowed_ip": ["10.1.0.0/16"]}}), "group edi allows further addresses"),
        (json!({"groups": [{"name": "edi", "type": 2}]}), "/=!*.exe of group edi has no effect"),
        (
            json!({"virtual_folders": [{"name": "docs", "virtual_path": "/docs", "read_only": true}]}),
            "cannot be fetched",
        ),
        (json!({"filters": patterns("*.exe;*.bat")}), "is one pattern, not a list"),
        (json!({"filters": patterns("**/*.exe")}), "matches nothing"),
        (json!({"filters": patterns(".exe")}), "write *.exe"),
        (json!({"filters": {"denied_ip": ["203.0.113.77/2"]}}), "means 192.0.0.0/2"),
        (json!({"filters": {"allowed_ip": ["10.0.0.1"], "denied_ip": ["10.0.0.0/8"]}}), "also denied"),
        (json!({"expiration_date": 1_830_297_600}), "give milliseconds, not seconds"),
    ];
    for (number, (mut user, expected)) in cases.into_iter().enumerate() {
        let name = format!("user{number}");
        (user["username"], user["permissions"]) = (json!(name), json!({"/": ["list"]}));
        let preview = server.send(Method::POST, &format!("/users/{name}/preview?create=true"), &user).await.json();
        assert!(preview["warnings"].to_string().contains(expected), "{preview}");
        add(&server, "/users", user).await;
        let request = v1::GetUserRequest { username: name, consistency: 0 };
        let stored = server.users().get_user(request).await.unwrap().into_inner().user.unwrap();
        assert_eq!(json!(stored.warnings), preview["warnings"]);
    }
    let plain = server.send(Method::POST, "/users/ann/preview?create=true", &member("ann", "edi", 1)).await.json();
    assert_eq!(plain["warnings"], Value::Null);
}

#[tokio::test]
async fn grpc_warns_of_an_expiry_in_seconds() {
    let server = Server::start().await;
    server.add("acme").await;

    for (expiration_date, is_warned) in [(1_830_297_600, true), (1_830_297_600_000, false)] {
        let request = v1::UpdateUserRequest {
            user: Some(v1::User { username: "acme".into(), expiration_date, ..Default::default() }),
            update_mask: Some(flotilla_proto::FieldMask { paths: vec!["expiration_date".into()] }),
            ..Default::default()
        };
        let answer = format!("{:?}", server.users().update_user(request).await.unwrap());
        assert_eq!(answer.contains("give milliseconds"), is_warned, "{answer}");
    }
}

#[tokio::test]
async fn a_block_names_its_range_and_the_sessions_from_there() {
    let server = Server::start().await;
    server.add("acme").await;
    server.log_in("acme");
    let preview = server.send(Method::POST, "/iplists/2/10.1.2.3%2F0/preview", &json!({"mode": 2})).await.json();
    for expected in ["10.1.2.3/0 means 0.0.0.0/0", "blocks all addresses", "sessions of acme come from there"] {
        assert!(preview["warnings"].to_string().contains(expected), "{preview}");
    }
    assert_eq!(server.cluster.state().list_entry_count(), 0);
}

#[tokio::test]
async fn a_members_history_has_the_changes_of_its_group_while_it_was_one() {
    let server = Server::start().await;
    let set_sessions = async |limit: u32| {
        let answer = server.send(Method::PUT, "/groups/edi", &json!({"user_settings": {"max_sessions": limit}})).await;
        assert_eq!(answer.status, 200);
    };
    add(&server, "/groups", json!({"name": "edi"})).await;
    set_sessions(1).await;
    add(&server, "/users", member("ann", "edi", 1)).await;
    set_sessions(2).await;
    server.send(Method::PUT, "/users/ann", &json!({"status": 1, "permissions": {"/": ["*"]}, "groups": []})).await;
    set_sessions(3).await;
    let kinds = async |query: &str| {
        let page = server.get(&format!("/events?{query}")).await.json();
        Vec::from_iter(page["events"].as_array().into_iter().flatten().map(|event| event["kind"].clone()))
    };
    assert_eq!(kinds("username=ann&with_groups=true").await, ["user_created", "group_updated", "user_updated"]);
    assert_eq!(kinds("username=ann").await, ["user_created", "user_updated"]);
    assert_eq!(kinds("group=edi").await, ["group_created", "group_updated", "group_updated", "group_updated"]);
}

#[tokio::test]
async fn a_forgotten_mark_and_a_lock_out_get_warnings() {
    let server = Server::start().await;
    let user = |filters: Value| json!({"status": 1, "username": "ann", "password": "correct horse", "permissions": {"/": ["*"]}, "filters": filters});
    let patterns = |kind: &str, pattern: &str| json!({"file_patterns": [{"path": "/", kind: [pattern]}]});
    add(&server, "/users", user(patterns("denied_patterns", "*.exe"))).await;
    let denying = |field: &str, items: Value| {
        let mut filters = patterns("denied_patterns", "*.exe");
        filters[field] = items;
        filters
    };
    for (filters, warning) in [
        (patterns("allowed_patterns", "*.csv"), ""),
        (patterns("allowed_patterns", "*.exe"), "/=!*.exe no longer holds"),
        (patterns("denied_patterns", "exe"), "write *.exe for the ending"),
        (denying("denied_ip", json!(["192.0.2.0/24"])), ""),
        (denying("denied_ip", json!(["0.0.0.0/0"])), "no login will work: user may not come from"),
        (denying("denied_protocols", json!(["SSH", "FTP"])), "no login will work: user may not use SSH"),
    ] {
        let warnings = server.send(Method::POST, "/users/ann/preview", &user(filters)).await.json()["warnings"].take();
        let is_right = if warning.is_empty() { warnings[0].is_null() } else { warnings.to_string().contains(warning) };
        assert!(is_right, "{warning}: {warnings}");
    }
}
