//! Tests presets and the dry runs over gRPC and REST.

use axum::http::Method;
use flotilla_cluster::Cluster;
use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;
use serde_json::json;

use crate::fixture::{Server, user};

#[tokio::test]
async fn a_preview_changes_nothing_and_names_the_sessions_that_the_change_then_ends() {
    let server = Server::start().await;
    server.add("acme").await;
    let sessions = [server.log_in("acme"), server.log_in("acme")];
    let before = server.cluster.state();
    let request = v1::UpdateUserRequest {
        user: Some(v1::User { max_sessions: 1, ..user("acme") }),
        update_mask: Some(FieldMask { paths: vec!["max_sessions".into()] }),
        ..Default::default()
    };
    let preview = server.users().preview_update(request.clone()).await.unwrap().into_inner();
    assert_eq!((preview.open_sessions, preview.session_ids), (2, vec![sessions[1].to_string()]));
    for (permission, ending) in [("*", 0), ("list", 2)] {
        let body = json!({"status": 1, "username": "acme", "permissions": {"/": [permission]}});
        assert_eq!(server.send(Method::POST, "/users/acme/preview", &body).await.json()["ending_sessions"], ending);
    }
    let outdated = v1::UpdateUserRequest { expected_revision: Some(1), ..request.clone() };
    assert_eq!(server.users().preview_update(outdated).await.unwrap_err().code(), tonic::Code::Aborted);
    assert_eq!(server.cluster.state().last_event_number(), before.last_event_number());

    server.users().update_user(request).await.unwrap();
    let state = server.cluster.state();
    assert_eq!(sessions.map(|id| state.session_cut(state.session(id).unwrap()).is_some()), [false, true]);
}

#[tokio::test]
async fn an_access_check_of_a_preset_names_the_rule_that_refuses() {
    let server = Server::start().await;
    let body = json!({
        "username": "acme", "password": "correct horse", "max_sessions": 1, "permissions": {"/in/old*": []},
        "filters": {"allowed_ip": ["192.0.2.0/24"], "denied_ip": ["192.0.2.9"], "denied_protocols": ["FTP"]},
    });
    assert_eq!(server.send(Method::POST, "/users?preset=other", &body).await.json()["field"], "preset");
    let created = server.send(Method::POST, "/users?preset=drop-box", &body).await;
    assert!(created.header("flotilla-warning").starts_with("folders: not all were made"), "this server has no files");
    let refusals = async |query: &str| {
        let answer = server.get(&format!("/users/acme/access?address={query}")).await.json();
        let refusing = answer["findings"].as_array().unwrap().iter().filter(|one| one["allowed"] == false);
        let rules = String::from_iter(refusing.map(|one| one["rule"].as_str().unwrap()));
        assert_eq!(answer["allowed"], rules.is_empty());
        rules
    };
    for (query, rule) in [
        ("192.0.2.1&permission=upload&folder=/in/new", ""),
        ("192.0.2.1&permission=upload&folder=/in/..", "the entry for / does not allow upload"),
        ("192.0.2.1&folder=/in/older", "the entry for /in/old* does not allow list"),
        ("192.0.2.1&method=publickey", "user has no public key"),
        ("192.0.2.1&protocol=ftp", "user may not use FTP"),
        ("192.0.2.9", "user may not come from 192.0.2.9: 192.0.2.9 is denied"),
        ("203.0.113.1", "user may not come from 203.0.113.1: the allowed addresses are 192.0.2.0/24"),
    ] {
        assert_eq!(refusals(query).await, rule, "{query}");
    }
    for (query, field) in [("DAV", "protocol"), ("FTP&method=publickey", "method")] {
        let answer = server.get(&format!("/users/acme/access?address=192.0.2.1&protocol={query}")).await;
        assert_eq!(answer.json()["field"], field);
    }
    server.log_in("acme");
    assert_eq!(refusals("192.0.2.1").await, "1 of 1 sessions are in use");
    assert_eq!(server.get("/users/acme/access").await.json()["field"], "address");
}
