//! Tests that clients and dumps which know no rules neither erase nor activate any.

use axum::http::Method;
use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::fixture::{Server, user};

async fn accepted(server: &Server, method: Method, path: &str, body: Value) -> Value {
    let answer = server.send(method, path, &body).await;
    assert!(answer.status.is_success(), "{path}: {}", answer.text);
    answer.json()
}

fn mask(paths: &[&str]) -> Option<FieldMask> {
    Some(FieldMask { paths: paths.iter().map(ToString::to_string).collect() })
}

#[tokio::test]
async fn an_older_grpc_client_erases_no_rule_and_no_option_of_a_mount() {
    let server = Server::start().await;
    let filters = json!({"start_directory": "/in"});
    let mounts = json!([{"name": "f", "virtual_path": "/f", "subpath": "/a", "read_only": true}]);
    let dump = json!({
        "folders": [{"name": "f", "mapped_path": "/srv/files/f"}],
        "groups": [{"name": "g", "user_settings": {"filters": filters}, "virtual_folders": mounts}],
        "users": [{"username": "ann", "permissions": {"/": ["*"]}, "filters": filters}],
    });
    accepted(&server, Method::POST, "/loaddata", dump).await;
    let read = async || (server.get("/users/ann").await.json(), server.get("/groups/g").await.json());
    let before = read().await;

    let request =
        v1::UpdateUserRequest { user: Some(user("ann")), update_mask: mask(&["filters"]), ..Default::default() };
    server.users().update_user(request).await.expect("updated");
    let mount = v1::Mount { name: "f".into(), virtual_path: "/f".into(), ..Default::default() };
    let group = Some(v1::Group { name: "g".into(), virtual_folders: vec![mount], ..Default::default() });
    let update_mask = mask(&["user_settings", "virtual_folders"]);
    server
        .groups()
        .update_group(v1::UpdateGroupRequest { group, update_mask, ..Default::default() })
        .await
        .expect("updated");

    assert_eq!(read().await, before);
    assert_eq!(before.1["virtual_folders"][0]["read_only"], true);
}

#[tokio::test]
async fn a_dormant_group_that_is_sent_back_or_loaded_again_stays_dormant() {
    let server = Server::start().await;
    let group = json!({"name": "g", "user_settings": {"permissions": {"/": ["*"]}}});
    let ann = json!({"username": "ann", "permissions": {"/": ["list"]}, "groups": [{"name": "g", "type": 1}]});
    accepted(&server, Method::POST, "/loaddata", json!({"left_out": [], "groups": [group], "users": [ann]})).await;
    accepted(&server, Method::POST, "/loaddata", json!({"groups": [group], "users": [ann]})).await;
    accepted(&server, Method::PUT, "/groups/g", group).await;
    let mut read = server.get("/groups/g").await.json();
    assert_eq!(read["active"], false);
    read["active"] = true.into();
    accepted(&server, Method::PUT, "/groups/g", read).await;
    assert_eq!(server.get("/groups/g").await.json()["active"], true);
}

#[tokio::test]
async fn a_dump_loads_although_parts_that_nobody_needs_cannot_be_served() {
    let server = Server::start().await;
    let mount = |name: &str, path: &str| json!({"name": name, "virtual_path": path});
    let entry = |list: u8, bits: u8| json!({"ipornet": "192.0.2.1", "type": list, "mode": 2, "protocols": bits});
    let dump = json!({
        "folders": [{"name": "e", "mapped_path": "/srv/files/e"}, {"name": "f", "mapped_path": "/srv/files/f"}],
        "groups": [{"name": "g", "virtual_folders": [mount("e", "/a"), mount("f", "/a/b")]}],
        "ip_lists": [entry(3, 0), entry(2, 12), entry(2, 9)],
    });
    let loaded = accepted(&server, Method::POST, "/loaddata", dump).await;
    assert_eq!(loaded["without_effect"], json!(["group g: virtual_folders"]));
    assert_eq!(server.get("/iplists/2").await.json()[0]["protocols"], 9);
}

#[tokio::test]
async fn a_user_may_have_the_fields_of_the_first_sftpgo() {
    let server = Server::start().await;
    let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMUI+3i+r8n3exV15sqgDAkHP7ROYwhHJXrbQtamI3DY";
    let mut old = json!({"username": "ann", "public_key": key, "permissions": {"/": ["*"]}, "last_quota_scan": 0});

    let made = accepted(&server, Method::POST, "/users", old.clone()).await;
    assert_eq!(made["public_keys"], json!([key]));
    assert_eq!(made["warnings"], Value::Null);

    old["public_keys"] = json!([key]);
    let both = server.send(Method::PUT, "/users/ann", &old).await;
    assert!(both.status == 400 && both.text.contains("either"), "{}", both.text);

    let bare = json!({"username": "bob", "public_key": "", "permissions": {"/": ["*"]}});
    let made = accepted(&server, Method::POST, "/users", bare).await;
    assert!(made["warnings"].to_string().contains("neither a password nor a key"), "{made}");
}
