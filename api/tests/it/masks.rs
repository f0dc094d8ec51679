//! Tests the paths of update masks that name one field inside another.

use axum::http::Method;
use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use tonic::Code;

use crate::fixture::{Server, user};

const MIB: u64 = 1 << 20;

fn mask(paths: &[&str]) -> Option<FieldMask> {
    Some(FieldMask { paths: paths.iter().map(ToString::to_string).collect() })
}

/// Returns filters with a new `allowed_ip`, and with a `denied_ip` that would be refused if it were read.
fn filters() -> Option<v1::Filters> {
    Some(v1::Filters { allowed_ip: vec!["192.0.2.1".into()], denied_ip: vec!["no".into()], ..Default::default() })
}

fn transfer(total_bytes: u64) -> Option<v1::AccountRules> {
    let data_transfer = Some(v1::DataTransfer { total_bytes, monthly: true, ..Default::default() });
    Some(v1::AccountRules { data_transfer, ..Default::default() })
}

fn update(username: &str, total_bytes: u64, paths: &[&str]) -> v1::UpdateUserRequest {
    let user = v1::User { filters: filters(), rules: transfer(total_bytes), ..user(username) };
    v1::UpdateUserRequest { user: Some(user), update_mask: mask(paths), ..Default::default() }
}

async fn create(server: &Server, path: &str, body: Value) {
    let answer = server.send(Method::POST, path, &body).await;
    assert!(answer.status.is_success(), "{path}: {}", answer.text);
}

#[tokio::test]
async fn a_nested_path_changes_only_that_field_of_a_user() {
    let server = Server::start().await;
    create(&server, "/groups", json!({"name": "g", "user_settings": {"filters": {"denied_ip": ["192.0.2.8"]}}})).await;
    let ann = json!({"username": "ann", "permissions": {"/": ["*"]}, "groups": [{"name": "g", "type": 1}],
        "total_data_transfer": 3, "filters": {"denied_ip": ["192.0.2.9"], "max_upload_file_size": 7}});
    create(&server, "/users", ann).await;
    let request = update("ann", 0, &["filters.allowed_ip", "rules.data_transfer.monthly"]);

    let preview = server.users().preview_update(request.clone()).await.unwrap().into_inner();
    let previewed = format!("{:?}", preview.changes);
    assert!(previewed.contains("192.0.2.1") && !previewed.contains("denied_ip"), "{previewed}");
    assert!(!server.get("/users/ann").await.text.contains("192.0.2.1"));

    let ann = server.users().update_user(request.clone()).await.unwrap().into_inner().user.unwrap();
    let kept = v1::Filters { denied_ip: vec!["192.0.2.9".into()], max_upload_file_size: 7, ..filters().unwrap() };
    assert_eq!((ann.filters, ann.rules), (Some(kept), transfer(3 * MIB)));

    let outdated = v1::UpdateUserRequest { expected_revision: Some(1), ..request };
    assert_eq!(server.users().update_user(outdated).await.unwrap_err().code(), Code::Aborted);
    for path in ["filters.denied_ip", "filters.other", "filters.allowed_ip.0", "rules.data_transfer.other"] {
        let refused = server.users().update_user(update("ann", 0, &[path])).await.unwrap_err();
        assert!(refused.code() == Code::InvalidArgument && refused.message().contains(path), "{refused}");
    }
}

#[tokio::test]
async fn parallel_updates_of_different_filters_lose_none() {
    let server = Server::start().await;
    server.add("ann").await;
    let mut size = update("ann", 0, &["filters.max_upload_file_size"]);
    size.user.as_mut().unwrap().filters = Some(v1::Filters { max_upload_file_size: 7, ..Default::default() });
    let send = async |request: v1::UpdateUserRequest| server.users().update_user(request).await.unwrap();

    tokio::join!(send(size), send(update("ann", 0, &["filters.allowed_ip"])));

    let filters = &server.get("/users/ann").await.json()["filters"];
    assert_eq!((&filters["allowed_ip"], &filters["max_upload_file_size"]), (&json!(["192.0.2.1"]), &json!(7)));
}

#[tokio::test]
async fn a_nested_path_changes_only_that_field_of_a_group() {
    let server = Server::start().await;
    let settings = json!({"max_sessions": 2, "total_data_transfer": 3, "filters": {"denied_ip": ["192.0.2.9"]}});
    create(&server, "/groups", json!({"name": "g", "user_settings": settings})).await;
    let given = v1::GroupSettings { quota_size: 5, quota_files: 6, filters: filters(), ..Default::default() };
    let group = v1::Group { name: "g".into(), user_settings: Some(given), rules: transfer(0), ..Default::default() };
    let update = async |paths: &[&str]| {
        let request =
            v1::UpdateGroupRequest { group: Some(group.clone()), update_mask: mask(paths), ..Default::default() };
        server.groups().update_group(request).await
    };

    let paths = ["user_settings.quota_size", "user_settings.filters.allowed_ip", "rules.data_transfer.monthly"];
    let changed = update(&paths).await.unwrap().into_inner().group.unwrap();

    let filters = Some(v1::Filters { denied_ip: vec!["192.0.2.9".into()], ..filters().unwrap() });
    let expected = v1::GroupSettings { quota_size: 5, max_sessions: 2, filters, ..Default::default() };
    assert_eq!((changed.user_settings, changed.rules), (Some(expected), transfer(3 * MIB)));
    for path in ["user_settings.filters.denied_ip", "user_settings.other"] {
        assert_eq!(update(&[path]).await.unwrap_err().code(), Code::InvalidArgument);
    }
}

#[tokio::test]
async fn a_nested_path_keeps_a_tenant_within_its_users_and_its_ceiling() {
    let server = Server::start().await;
    let role = v1::Role { name: "east".into(), total_transfer_size: 5 * MIB, ..Default::default() };
    server.roles().create_role(v1::CreateRoleRequest { role: Some(role), ..Default::default() }).await.unwrap();
    server.add_admin("boss", json!({"role": "east", "permissions": ["edit_users", "view_users"]})).await;
    let ann = json!({"username": "ann", "permissions": {"/": ["*"]}, "role": "east", "total_data_transfer": 3});
    create(&server, "/users", ann).await;
    server.add("foreign").await;
    let bearer = format!("Bearer {}", server.admin_token("boss").await);
    let mut users = v1::users_client::UsersClient::new(server.channel.clone());
    let request = |username: &str, total: u64| {
        let mut request = tonic::Request::new(update(username, total * MIB, &["rules.data_transfer.total_bytes"]));
        request.metadata_mut().insert("authorization", bearer.parse().unwrap());
        request
    };

    for (username, total, cause) in [("foreign", 1, "does not exist"), ("ann", 6, "east"), ("ann", 0, "east")] {
        let previewed = users.preview_update(request(username, total)).await.unwrap_err();
        let refused = users.update_user(request(username, total)).await.unwrap_err();
        assert!(refused.message().contains(cause) && previewed.code() == refused.code(), "{refused} {previewed}");
    }
    users.update_user(request("ann", 5)).await.unwrap();
}
