//! Tests the results that differ in form between REST and gRPC: generated secrets, backup files and session activity.

use axum::http::{Method, StatusCode};
use flotilla_api::backup::file::Reader;
use flotilla_api::backup::seal::BackupKey;
use flotilla_api::join_token::JoinToken;
use flotilla_cluster::{ActiveTransfer, Cluster, LastRequest};
use flotilla_model::snapshot::Restore;
use flotilla_proto::admin::v1;
use serde_json::json;

use crate::access::route;
use crate::fixture::Server;

#[tokio::test]
async fn a_token_made_over_rest_has_its_permissions_until_it_is_deleted() {
    let server = Server::start().await;
    let made = server.send(Method::POST, "/tokens", &json!({"name": "ci", "permissions": ["view_users"]})).await.json();
    let token = made["token"].as_str().expect("a token");
    assert_eq!(route(&server, "GET", "/users", Some(token)).await, StatusCode::OK);
    assert_eq!(route(&server, "GET", "/backup", Some(token)).await, StatusCode::FORBIDDEN);
    assert!(!server.get("/tokens").await.text.contains(token));
    let outdated = server.call(Method::DELETE, "/tokens/ci", &[("if-match", "1")], "").await;
    assert_eq!(outdated.status, StatusCode::PRECONDITION_FAILED);
    assert_eq!(server.call(Method::DELETE, "/tokens/ci", &[], "").await.status, StatusCode::OK);
    assert_eq!(route(&server, "GET", "/users", Some(token)).await, StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn a_join_token_made_over_rest_names_the_cluster_and_is_registered() {
    let server = Server::start().await;
    let made = server.send(Method::POST, "/cluster/join-tokens", &json!({})).await.json();
    let token = JoinToken::parse(made["token"].as_str().expect("a text")).expect("a join token");
    assert_eq!((token.cluster_id.as_str(), token.ca_fingerprint), ("local", [7; 32]));
    assert_eq!(token.addresses, ["127.0.0.1:7982"]);
    assert_eq!(server.cluster.state().settings().expect("settings").join_tokens[0].hash, token.hash());
}

#[tokio::test]
async fn a_backup_over_rest_restores_to_the_same_state() {
    let server = Server::start().await;
    server.add("erin").await;
    let answer = server.get("/backup").await;
    assert_eq!(answer.header("cache-control"), "no-store");
    let mut reader = Reader::new(&answer.bytes[..], None).expect("a backup");
    let mut restore = Restore::default();
    while let Some(chunk) = reader.chunk().expect("an intact file") {
        restore.chunk(&chunk).expect("a chunk");
    }
    let state = restore.finish().expect("a state");
    assert_eq!((state.user_count(), hex::encode(state.hash())), (1, reader.manifest.state_hash));
    assert_eq!(answer.header("flotilla-log-index"), state.applied_index().to_string());
}

#[tokio::test]
async fn a_backup_over_rest_is_sealed_with_the_given_key_or_refused() {
    let server = Server::start().await;
    let sealed = server.send(Method::POST, "/backup", &json!({"key": "07".repeat(32)})).await.bytes;
    let opens = |byte| Reader::new(&sealed[..], Some(&BackupKey::new([byte; 32]))).expect("a backup").chunk().is_ok();
    assert_eq!((opens(7), opens(8)), (true, false));
    for key in [String::new(), "07".repeat(31), "zz".repeat(32)] {
        let refused = server.send(Method::POST, "/backup", &json!({"key": key})).await;
        assert_eq!((refused.status, &refused.json()["field"]), (StatusCode::BAD_REQUEST, &json!("key")));
    }
}

#[tokio::test]
async fn a_password_is_removed_over_rest_and_other_fields_stay() {
    let server = Server::start().await;
    let user = json!({"username": "erin", "password": "correct horse", "permissions": {"/": ["*"]}, "max_sessions": 3});
    assert_eq!(server.send(Method::POST, "/users", &user).await.json()["has_password"], true);
    assert_eq!(server.call(Method::DELETE, "/users/erin/password", &[], "").await.status, StatusCode::OK);
    let user = server.get("/users/erin").await.json();
    assert!(user["has_password"] != true && user["max_sessions"] == 3, "{user}");
}

#[tokio::test]
async fn bad_input_is_refused_by_field_and_a_private_key_is_not_quoted() {
    let server = Server::start().await;
    for (path, body, field) in [
        ("/hostkeys/import", json!({"private_keys": "PRIVATE KEY"}), "private_keys"),
        ("/cluster/nodes/second/drain", json!({}), "id"),
        ("/cluster/leader", json!({"node": "second"}), "node"),
        ("/cluster/join-tokens", json!({"life_seconds": -1}), "life_seconds"),
    ] {
        let answer = server.send(Method::POST, path, &body).await;
        assert_eq!((answer.status, &answer.json()["field"]), (StatusCode::BAD_REQUEST, &json!(field)), "{path}");
        assert!(!answer.text.contains("PRIVATE KEY"));
    }
}

#[tokio::test]
async fn grpc_lists_running_transfers_on_request_if_the_node_reports_them() {
    let server = Server::start().await;
    server.add("erin").await;
    let (session, _idle) = (server.log_in("erin"), server.log_in("erin"));
    let upload = ActiveTransfer { session, upload: true, started_at: 7, size: 4096, path: "/a".into() };
    *server.cluster.transfers.lock().expect("no panic") = Some(vec![upload]);
    *server.cluster.last_requests.lock().expect("no panic") = Some(vec![LastRequest { session, at: 9 }]);
    let list = async |with_activity| {
        let request = v1::ListSessionsRequest { with_activity, ..Default::default() };
        let page = server.sessions().list_sessions(request).await.expect("listed").into_inner();
        Vec::from_iter(page.sessions.into_iter().map(|session| session.activity))
    };
    let upload =
        v1::ActiveTransfer { operation: "upload".into(), path: "/a".into(), size: 4096, started_at: 7, rate: None };
    let busy = v1::SessionActivity { transfers: vec![upload], last_request_at: 9 };
    assert_eq!(list(true).await, [Some(busy), Some(v1::SessionActivity::default())]);
    assert_eq!(list(false).await, [None, None]);
    *server.cluster.transfers.lock().expect("no panic") = None;
    assert_eq!(list(true).await, [None, None]);
}
