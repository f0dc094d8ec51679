//! Tests that reusing a request id for a different change is refused and has no effect.

use axum::body::Body;
use axum::http::{Method, StatusCode};
use base64::Engine as _;
use flotilla_cluster::Cluster as _;
use flotilla_model::command::DeleteToken;
use flotilla_model::{Command, CommandId, Name, RequestId, RoleSpec, Username};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use tonic::Code;
use tonic_types::StatusExt;

use crate::fixture::{Server, user};
use crate::http::Answer;

/// Sends a REST request with `id` as its `Idempotency-Key`.
async fn under(server: &Server, id: &str, method: &str, path: &str, body: Option<Value>) -> Answer {
    let once = [("idempotency-key", id)];
    let body = body.map_or_else(Body::empty, |body| body.to_string().into());
    server.call(method.parse().expect("a method"), path, &once, body).await
}

fn is_reused(answer: &Answer, what: &str) {
    let error = answer.json();
    assert_eq!((answer.status, &error["code"]), (StatusCode::CONFLICT, &json!("request_id_reused")), "{what}: {error}");
    assert_eq!((&error["definite"], &error["retryable"]), (&json!(true), &json!(false)), "{what}");
}

#[tokio::test]
async fn another_change_under_a_used_id_is_refused_and_does_nothing() {
    let server = Server::start().await;
    for name in ["ann", "bob"] {
        server.add(name).await;
    }
    let session = server.log_in("ann");
    let id = uuid::Uuid::now_v7().to_string();
    let made = json!({"username": "cem", "permissions": {"/": ["*"]}});
    assert_eq!(under(&server, &id, "POST", "/users", Some(made.clone())).await.status, StatusCode::CREATED);
    let disabled = json!({"status": 0, "permissions": {"/": ["*"]}});
    let others = [
        ("DELETE", "/users/cem".to_owned(), None),
        ("PUT", "/users/cem".into(), Some(disabled.clone())),
        ("POST", "/users".into(), Some(json!({"username": "dan", "permissions": {"/": ["*"]}}))),
        ("POST", "/roles".into(), Some(json!({"name": "r"}))),
        ("POST", "/admins".into(), Some(json!({"username": "a", "permissions": ["*"]}))),
        ("PUT", "/groups/g".into(), Some(json!({"name": "g"}))),
        ("DELETE", "/groups/g".into(), None),
        ("POST", "/apikeys".into(), Some(json!({"name": "k", "scope": 1}))),
        ("DELETE", format!("/connections/{session}"), None),
        ("DELETE", "/connections/1-1-1".into(), None),
        ("POST", "/quotas/users/ann/scan".into(), None),
    ];
    for (method, path, body) in others {
        is_reused(&under(&server, &id, method, &path, body).await, &format!("{method} {path}"));
    }
    let state = server.cluster.state();
    let user = |name: &str| state.user(&Username::parse(name).expect("a name")).cloned();
    assert!(user("cem").is_some_and(|row| row.status == flotilla_model::Status::Enabled) && user("dan").is_none());
    assert!(state.session_cut(state.session(session).expect("it is there")).is_none());
    assert_eq!(under(&server, &id, "POST", "/users", Some(made)).await.status, StatusCode::CREATED, "the first again");

    let id = uuid::Uuid::now_v7().to_string();
    assert_eq!(under(&server, &id, "PUT", "/users/ann", Some(disabled.clone())).await.status, StatusCode::OK);
    is_reused(&under(&server, &id, "PUT", "/users/bob", Some(disabled.clone())).await, "another user");
    let enabled = json!({"status": 1, "permissions": {"/": ["*"]}});
    is_reused(&under(&server, &id, "PUT", "/users/ann", Some(enabled)).await, "another body");
    let read = server.get("/users/ann").await.json();
    let id = uuid::Uuid::now_v7().to_string();
    for _ in 0..2 {
        let read_anew = server.get("/users/ann").await.json();
        let sent = json!({"status": 0, "description": "d", "permissions": read["permissions"], "revision": read_anew["revision"]});
        assert_eq!(under(&server, &id, "PUT", "/users/ann", Some(sent)).await.status, StatusCode::OK, "the same again");
    }
}

#[tokio::test]
async fn another_call_under_a_used_id_is_refused_and_does_nothing() {
    let server = Server::start().await;
    let request_id = uuid::Uuid::now_v7().to_string();
    let create =
        v1::CreateUserRequest { user: Some(user("ann")), request_id: request_id.clone(), ..Default::default() };
    server.users().create_user(create.clone()).await.expect("created");
    let delete = v1::DeleteUserRequest { username: "ann".into(), request_id: request_id.clone(), ..Default::default() };
    let refused = server.users().delete_user(delete).await.expect_err("the id is that of the creation");
    assert_eq!(refused.code(), Code::FailedPrecondition);
    let info = refused.get_details_error_info().expect("typed details");
    assert_eq!((info.reason.as_str(), info.metadata["definite"].as_str()), ("REQUEST_ID_REUSED", "true"));
    server.users().create_user(create).await.expect("the first again");

    // The response carries the generated id, which a retry can use.
    let create = v1::CreateUserRequest { user: Some(user("bob")), ..Default::default() };
    let made = server.users().create_user(create.clone()).await.expect("created").into_inner();
    let request_id = made.result.expect("a result").request_id;
    let again = v1::CreateUserRequest { request_id: request_id.clone(), ..create };
    server.users().create_user(again).await.expect("the same answer");
    let delete = v1::DeleteUserRequest { username: "bob".into(), request_id, ..Default::default() };
    assert_eq!(server.users().delete_user(delete).await.expect_err("another").code(), Code::FailedPrecondition);
}

#[tokio::test]
async fn another_password_is_another_change_and_its_mark_gives_nothing_away() {
    let server = Server::start().await;
    server.add("ann").await;
    let id = uuid::Uuid::now_v7();
    let put = async |password: &str| {
        let body = json!({"status": 1, "permissions": {"/": ["*"]}, "password": password});
        under(&server, &id.to_string(), "PUT", "/users/ann", Some(body)).await
    };
    assert_eq!(put("correct horse").await.status, StatusCode::OK);
    assert_eq!(put("correct horse").await.status, StatusCode::OK);
    is_reused(&put("battery staple").await, "another password");
    let mark = |id: uuid::Uuid| server.cluster.state().digest_of(RequestId(id.as_u128())).expect("marked");
    let other = uuid::Uuid::now_v7();
    let body = json!({"status": 1, "permissions": {"/": ["*"]}, "password": "correct horse"});
    under(&server, &other.to_string(), "PUT", "/users/ann", Some(body)).await;
    assert_ne!(mark(id), mark(other), "salted by the id");

    let admin = json!({"username": "eve", "permissions": ["*"], "password": "correct horse"});
    let id = uuid::Uuid::now_v7().to_string();
    for _ in 0..2 {
        assert_eq!(under(&server, &id, "POST", "/admins", Some(admin.clone())).await.status, StatusCode::CREATED);
    }
    let admin = json!({"username": "eve", "permissions": ["*"], "password": "battery staple"});
    is_reused(&under(&server, &id, "POST", "/admins", Some(admin)).await, "an admin's");
}

/// Two tokens log out with the same request id. The second logout is refused as a reuse of the id, although the
/// requests differ only in their credentials.
#[tokio::test]
async fn the_logout_of_another_token_is_another_change() {
    let server = Server::start().await;
    let admin = json!({"username": "eve", "permissions": ["*"], "password": "correct horse"});
    assert_eq!(server.send(Method::POST, "/admins", &admin).await.status, StatusCode::CREATED);
    let basic = format!("Basic {}", base64::engine::general_purpose::STANDARD.encode("eve:correct horse"));
    let log_in = async || {
        let answer = server.bare(Method::GET, "/api/v2/token", &[("authorization", &basic)], Body::empty()).await;
        format!("Bearer {}", answer.json()["access_token"].as_str().expect("a token"))
    };
    let (first, second) = (log_in().await, log_in().await);
    let id = uuid::Uuid::now_v7().to_string();
    let log_out = async |token: &str| {
        let headers = [("authorization", token), ("flotilla-request-id", &id)];
        server.bare(Method::GET, "/api/v2/logout", &headers, Body::empty()).await
    };
    assert_eq!(log_out(&first).await.status, StatusCode::OK);
    is_reused(&log_out(&second).await, "the second token");
    let version = server.bare(Method::GET, "/api/v2/version", &[("authorization", &second)], Body::empty()).await;
    assert_eq!(version.status, StatusCode::OK, "it is still good, as was said");
}

#[tokio::test]
async fn another_dump_under_the_id_of_a_load_is_refused() {
    let server = Server::start().await;
    let dump =
        |name: &str| json!({"users": [{"username": name, "permissions": {"/": ["*"]}, "password": "correct horse"}]});
    let id = uuid::Uuid::now_v7().to_string();
    for _ in 0..2 {
        assert_eq!(under(&server, &id, "POST", "/loaddata", Some(dump("ann"))).await.status, StatusCode::OK);
    }
    is_reused(&under(&server, &id, "POST", "/loaddata", Some(dump("bob"))).await, "another dump");
    assert!(server.cluster.state().user(&Username::parse("bob").expect("a name")).is_none());
}

#[tokio::test]
async fn an_id_older_than_those_remembered_says_so_and_asks_for_no_repeat() {
    let server = Server::start().await;
    let now = std::time::UNIX_EPOCH.elapsed().expect("a clock").as_secs();
    let minutes_ago =
        |minutes: u64| uuid::Uuid::new_v7(uuid::Timestamp::from_unix(uuid::NoContext, now - 60 * minutes, 0));
    // When the reply table overflows, it drops its oldest id and treats all earlier ids as expired.
    let window = server.cluster.state().settings().expect("there are settings").request_window;
    let nobody = Command::DeleteToken(DeleteToken { name: "nobody".into(), expected_revision: None });
    for _ in 0..=window {
        let id = CommandId::Request(RequestId(minutes_ago(11).as_u128()));
        let _ = server.cluster.local.apply_as(id, "test", nobody.clone());
    }
    let old = minutes_ago(12).to_string();
    let answer = under(&server, &old, "POST", "/roles", Some(json!({"name": "r"}))).await;
    let error = answer.json();
    assert_eq!((answer.status, &error["code"]), (StatusCode::CONFLICT, &json!("request_expired")), "{error}");
    assert_eq!((&error["definite"], &error["retryable"]), (&json!(false), &json!(false)));
    let text = error["message"].as_str().expect("a text");
    assert!(text.contains("look what is there") && text.contains("clock"), "{text}");
    assert!(server.cluster.state().record::<RoleSpec>(&Name::parse("r").expect("a name")).is_none());
}
