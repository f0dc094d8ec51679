//! Tests that omitting a field from a request never grants access. For example, replacing a disabled user without
//! giving a status must not enable the user.

use axum::http::{Method, StatusCode};
use flotilla_proto::admin::v1;
use serde_json::json;

use crate::fixture::{Server, user};

#[tokio::test]
async fn a_replacement_without_a_status_enables_nobody() {
    let server = Server::start().await;
    let disabled = json!({"username": "ann", "status": 0, "permissions": {"/": ["*"]}, "email": "a@example.org"});
    assert_eq!(server.send(Method::POST, "/users", &disabled).await.status, StatusCode::CREATED);

    let silent = json!({"username": "ann", "permissions": {"/": ["list"]}, "max_sessions": 2});
    let null = json!({"username": "ann", "status": null, "permissions": {"/": ["list"]}, "max_sessions": 2});
    for (method, path, body) in [
        (Method::PUT, "/users/ann", &silent),
        (Method::PUT, "/users/ann", &null),
        (Method::POST, "/users/ann/preview", &silent),
    ] {
        let answer = server.send(method, path, body).await;
        assert_eq!((answer.status, &answer.json()["field"]), (StatusCode::BAD_REQUEST, &json!("status")), "{path}");
    }

    let loaded = server.send(Method::POST, "/loaddata", &json!({"users": [silent]})).await;
    assert_eq!(loaded.status, StatusCode::OK, "{}", loaded.text);
    let read = server.get("/users/ann").await.json();
    assert_eq!((&read["status"], &read["max_sessions"]), (&json!(0), &json!(2)));
    assert!(read.get("email").is_none(), "all else is replaced: {read}");

    let enabled = json!({"status": 1, "permissions": {"/": ["list"]}});
    assert_eq!(server.send(Method::PUT, "/users/ann", &enabled).await.status, StatusCode::OK);
    assert_eq!(server.get("/users/ann").await.json()["status"], 1);
}

#[tokio::test]
async fn a_replacement_without_a_status_enables_no_admin() {
    let server = Server::start().await;
    let admin = |rest: serde_json::Value| {
        let mut body = json!({"username": "ann", "permissions": ["view_users"], "password": "correct horse"});
        body.as_object_mut().expect("an object").extend(rest.as_object().expect("an object").clone());
        json!({"admins": [body]})
    };
    for (said, status) in [(json!({"status": 0}), 0), (json!({"email": "a@example.org"}), 0), (json!({"status": 1}), 1)]
    {
        let loaded = server.send(Method::POST, "/loaddata", &admin(said)).await;
        assert_eq!(loaded.status, StatusCode::OK, "{}", loaded.text);
        assert_eq!(server.get("/admins/ann").await.json()["status"], status);
    }

    let refused = server.send(Method::PUT, "/admins/ann", &admin(json!({}))["admins"][0]).await;
    assert_eq!((refused.status, &refused.json()["field"]), (StatusCode::BAD_REQUEST, &json!("status")));
    for (said, status) in [(json!({"status": 0}), 0), (json!({"status": 1}), 1)] {
        let replaced = server.send(Method::PUT, "/admins/ann", &admin(said)["admins"][0]).await;
        assert_eq!(replaced.status, StatusCode::OK, "{}", replaced.text);
        assert_eq!(server.get("/admins/ann").await.json()["status"], status);
    }
}

#[tokio::test]
async fn a_mask_that_names_the_status_needs_one() {
    let server = Server::start().await;
    server.add("ann").await;
    let update_mask = Some(flotilla_proto::FieldMask { paths: vec!["status".into()] });
    let request =
        v1::UpdateUserRequest { user: Some(user("ann")), update_mask: update_mask.clone(), ..Default::default() };
    let refused = server.users().update_user(request).await.expect_err("no status is said");
    assert!(refused.message().contains("status"), "{refused}");
    let body = json!({"username": "ann", "status": 0, "permissions": ["view_users"]});
    assert_eq!(server.send(Method::POST, "/admins", &body).await.status, StatusCode::CREATED);
    let admin = Some(v1::Admin { username: "ann".into(), ..Default::default() });
    let request = v1::UpdateAdminRequest { admin, update_mask, ..Default::default() };
    let refused = server.admins().update_admin(request).await.expect_err("no status is said");
    assert!(refused.message().contains("status"), "{refused}");
}

#[tokio::test]
async fn a_load_scans_all_users_or_those_with_a_quota_as_it_is_told() {
    let limited = json!({"username": "limited", "permissions": {"/": ["*"]}, "quota_files": 7});
    let dump = json!({"users": [limited, {"username": "free", "permissions": {"/": ["*"]}}]});
    for (how, scanned) in [("0", vec![]), ("1", vec!["free", "limited"]), ("2", vec!["limited"])] {
        let server = Server::start().await;
        let loaded = server.send(Method::POST, &format!("/loaddata?scan-quota={how}"), &dump).await;
        assert_eq!(loaded.status, StatusCode::OK, "{}", loaded.text);
        let scans = server.get("/quotas/users/scans").await.json();
        let mut names: Vec<_> = scans.as_array().expect("a list").iter().map(|scan| &scan["username"]).collect();
        names.sort_by_key(|name| name.to_string());
        assert_eq!(names, scanned, "scan-quota={how}");
    }
}
