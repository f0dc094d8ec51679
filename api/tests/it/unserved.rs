//! Tests that users are refused if they rely on unsupported features: inheritance from groups, or two-step logins.

use axum::http::Method;
use serde_json::json;

use crate::fixture::Server;

#[tokio::test]
async fn a_member_who_should_inherit_settings_is_refused_by_name() {
    let server = Server::start().await;
    let group = json!({"name": "readers", "user_settings": {"permissions": {"/": ["list"]}}});
    let ann = |kind: u8| json!({"username": "ann", "permissions": {"/": ["*"]}, "groups": [{"name": "readers", "type": kind}]});
    let load =
        async |kind| server.send(Method::POST, "/loaddata", &json!({"groups": [group], "users": [ann(kind)]})).await;
    assert!(load(1).await.text.contains("ann would not inherit user_settings.permissions from group readers"));
    assert_eq!(server.get("/groups/readers").await.status, 404);
    assert_eq!(load(3).await.status, 200);
    assert!(server.send(Method::PUT, "/users/ann", &ann(2)).await.text.contains("would not inherit"));
}

#[tokio::test]
async fn a_two_step_user_is_refused_and_a_closed_one_survives_a_dump() {
    let (server, other) = (Server::start().await, Server::start().await);
    let all = ["password", "publickey", "keyboard-interactive", "publickey+password", "publickey+keyboard-interactive"];
    for (denied, status) in [(2, 400), (3, 400), (5, 201)] {
        let ann =
            json!({"username": "ann", "permissions": {"/": ["*"]}, "filters": {"denied_login_methods": all[..denied]}});
        let answer = server.send(Method::POST, "/users", &ann).await;
        assert!(answer.status == status && answer.text.contains("denied_login_methods"), "{}", answer.text);
    }
    let dump = server.get("/dumpdata?output-data=1").await.json();
    assert_eq!(other.send(Method::POST, "/loaddata", &dump).await.status, 200);
}
