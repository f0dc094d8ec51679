//! Tests the users whose denied login methods leave no login in one step.

use axum::http::Method;
use serde_json::json;

use crate::fixture::Server;

#[tokio::test]
async fn a_list_that_locks_is_taken_and_survives_a_dump() {
    let (server, other) = (Server::start().await, Server::start().await);
    let all = ["password", "publickey", "keyboard-interactive", "publickey+password", "publickey+keyboard-interactive"];
    for (name, denied, warns) in [("ann", 2, true), ("bob", 5, false)] {
        let user =
            json!({"username": name, "permissions": {"/": ["*"]}, "filters": {"denied_login_methods": all[..denied]}});
        let answer = server.send(Method::POST, "/users", &user).await;
        assert!(answer.status == 201 && answer.text.contains("cannot log in") == warns, "{}", answer.text);
    }
    let dump = server.get("/dumpdata?output-data=1").await.json();
    assert_eq!(other.send(Method::POST, "/loaddata", &dump).await.status, 200);
}
