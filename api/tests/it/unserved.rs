//! Tests the users whose denied login methods leave no login in one step.

use axum::http::Method;
use serde_json::json;

use crate::fixture::Server;

#[tokio::test]
async fn an_ambiguous_list_is_refused_and_a_closed_one_survives_a_dump() {
    let (server, other) = (Server::start().await, Server::start().await);
    let all = ["password", "publickey", "keyboard-interactive", "publickey+password", "publickey+keyboard-interactive"];
    for (denied, status) in [(2, 400), (5, 201)] {
        let ann =
            json!({"username": "ann", "permissions": {"/": ["*"]}, "filters": {"denied_login_methods": all[..denied]}});
        let answer = server.send(Method::POST, "/users", &ann).await;
        assert!(answer.status == status && answer.text.contains("denied_login_methods"), "{}", answer.text);
    }
    let dump = server.get("/dumpdata?output-data=1").await.json();
    assert_eq!(other.send(Method::POST, "/loaddata", &dump).await.status, 200);
}
