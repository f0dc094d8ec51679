//! Tests that admins change their own password with the current one.

use axum::http::Method;
use serde_json::{Value, json};

use crate::fixture::Server;

async fn change(server: &Server, token: &str, current: &str, new: &str) -> (u16, String) {
    let body = json!({"current_password": current, "new_password": new});
    let answer = server.as_bearer(token, Method::PUT, "/admin/changepwd", body).await;
    (answer.status.as_u16(), answer.json()["message"].as_str().expect("a text").to_owned())
}

#[tokio::test]
async fn a_new_password_needs_the_current_one_ends_logins_and_can_be_retried() {
    let server = Server::start().await;
    server.add_admin("ann", json!({"permissions": ["view_users"]})).await;
    let token = server.admin_token("ann").await;
    assert_eq!(change(&server, &token, "guess", "other words").await, (400, "current_password: it is wrong".into()));
    for new in ["", "secret words"] {
        assert!(change(&server, &token, "secret words", new).await.1.starts_with("new_password: "));
    }
    assert_eq!(change(&server, &token, "secret words", "other words").await.0, 200);
    assert_eq!(server.as_bearer(&token, Method::GET, "/users", Value::Null).await.status, 401);

    let key = server.send(Method::POST, "/apikeys", &json!({"name": "ci", "admin": "ann"})).await.json();
    let id = uuid::Uuid::now_v7().to_string();
    let headers = [("x-sftpgo-api-key", key["key"].as_str().expect("a key")), ("flotilla-request-id", &id)];
    let body = json!({"current_password": "other words", "new_password": "secret words"});
    for _ in 0..2 {
        let answer = server.bare(Method::PUT, "/api/v2/admin/changepwd", &headers, body.to_string()).await;
        assert_eq!(answer.status, 200, "{}", answer.text);
    }
    assert_eq!(server.get("/admins/ann").await.json()["permissions"], json!(["view_users"]));
}

#[tokio::test]
async fn guesses_of_the_current_password_are_throttled() {
    let server = Server::start().await;
    server.add_admin("ann", json!({})).await;
    let token = server.admin_token("ann").await;
    let answers = futures::future::join_all((0..14).map(|_| change(&server, &token, "guess", "other words"))).await;
    assert!(answers.iter().any(|(status, text)| *status == 429 && text.contains("failed logins")), "{answers:?}");
}
