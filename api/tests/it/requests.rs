//! Tests deduplication by request id, and changes that are conditional on a revision.

use axum::http::{Method, StatusCode};
use flotilla_cluster::Cluster;
use flotilla_model::command::{DeleteUser, Put, WriteCondition};
use flotilla_model::{Command, CommandId, GroupSettings, GroupSpec, Name, Refusal, RequestId, Username};
use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;
use serde_json::json;
use tonic::Code;

use crate::fixture::{Server, user};
use crate::http::Answer;

#[tokio::test]
async fn a_repeated_request_answers_the_same_and_does_nothing_twice() {
    let server = Server::start().await;
    let request = v1::CreateUserRequest {
        user: Some(user("alice")),
        request_id: uuid::Uuid::now_v7().to_string(),
        ..Default::default()
    };
    let first = server.users().create_user(request.clone()).await.expect("created").into_inner();
    let second = server.users().create_user(request.clone()).await.expect("the same answer").into_inner();
    assert_eq!(first.user, second.user, "nothing changed in between");
    assert_eq!(second.result.expect("a result").request_id, request.request_id);
    let again = v1::CreateUserRequest { request_id: String::new(), ..request };
    assert_eq!(server.users().create_user(again).await.expect_err("taken").code(), Code::AlreadyExists);
}

#[tokio::test]
async fn a_repeated_change_names_the_index_at_which_it_was_made() {
    let server = Server::start().await;
    let body = |text: &str| {
        json!({"status": 1, "username": "eve", "permissions": {"/": ["*"]}, "description": text}).to_string()
    };
    server.call(Method::POST, "/users", &[], body("made")).await;
    let id = uuid::Uuid::now_v7().to_string();
    let once = [("flotilla-request-id", id.as_str())];
    let first = server.call(Method::PUT, "/users/eve", &once, body("changed")).await;
    let revision = server.call(Method::GET, "/users/eve", &[], "").await.header("etag").to_owned();
    assert_eq!(format!("\"{}\"", first.header("flotilla-log-index")), revision);
    server.call(Method::PUT, "/users/eve", &[], body("changed since")).await;
    let again = server.call(Method::PUT, "/users/eve", &once, body("changed")).await;
    assert_eq!(again.header("flotilla-log-index"), first.header("flotilla-log-index"));
    assert_eq!(server.call(Method::GET, "/users/eve", &[], "").await.json()["description"], "changed since");
}

/// A partial update races with another write, and the record is changed again afterwards. Retrying the update with the
/// same request id must not undo that last change.
#[tokio::test]
async fn a_repeated_partial_change_undoes_nothing_that_was_changed_behind_it() {
    let server = Server::start().await;
    let update = async |name: &str, description: &str, request_id: &str| {
        let request = v1::UpdateGroupRequest {
            group: Some(v1::Group { name: name.into(), description: description.into(), ..Default::default() }),
            update_mask: Some(FieldMask { paths: vec!["description".into()] }),
            request_id: request_id.into(),
            ..Default::default()
        };
        server.groups().update_group(request).await.expect("changed").into_inner().result.expect("a result")
    };
    let mut tried_again = 0;
    for look in 0.. {
        let name = format!("g{look}");
        assert_eq!(server.send(Method::POST, "/groups", &json!({"name": name})).await.status, StatusCode::CREATED);
        let settings = GroupSettings { max_sessions: 7, ..GroupSettings::default() };
        let spec = GroupSpec { settings, ..GroupSpec::default() };
        let between = Put { name: Name::parse(&name).expect("a name"), expected: WriteCondition::Present, spec };
        *server.cluster.behind_look.lock().expect("no panic while held") = Some((look, Command::PutGroup(between)));
        let id = uuid::Uuid::now_v7();
        let first = update(&name, "first", &id.to_string()).await;
        if server.cluster.behind_look.lock().expect("no panic while held").take().is_some() {
            break;
        }
        let refused = server.cluster.state().answer_of(RequestId(id.as_u128())).cloned();
        tried_again += u32::from(matches!(refused, Some(Err(Refusal::RevisionMismatch { .. }))));
        update(&name, "since", "").await;
        assert_eq!(update(&name, "first", &id.to_string()).await, first, "behind look {look}");
        let shown = server.get(&format!("/groups/{name}")).await.json();
        assert_eq!(shown["description"], "since", "behind look {look}");
    }
    assert!(tried_again > 0, "nobody came between");
}

#[tokio::test]
async fn a_repetition_is_answered_as_before_when_what_it_changed_is_gone() {
    let server = Server::start().await;
    server.add("alice").await;
    for (path, body) in [
        ("/roles", json!({"name": "east"})),
        ("/groups", json!({"name": "g"})),
        ("/admins", json!({"username": "ann", "permissions": ["close_conns"], "role": "east"})),
        ("/users", json!({"username": "e", "permissions": {"/": ["*"]}, "role": "east"})),
    ] {
        assert_eq!(server.send(Method::POST, path, &body).await.status, StatusCode::CREATED, "{path}");
    }
    let make_key =
        async || server.send(Method::POST, "/apikeys", &json!({"name": "k", "scope": 1, "admin": "ann"})).await;
    let key = make_key().await.json()["key"].as_str().expect("a key").to_owned();
    let changed_key = make_key().await.header("x-object-id").to_owned();
    let session = server.log_in("e");
    let id = || uuid::Uuid::now_v7().to_string();
    let mask = |field: &str| Some(FieldMask { paths: vec![field.into()] });

    let group = v1::Group { name: "g".into(), description: "changed".into(), ..Default::default() };
    let group = v1::UpdateGroupRequest {
        group: Some(group),
        update_mask: mask("description"),
        request_id: id(),
        ..Default::default()
    };
    let api_key = v1::ApiKey { id: changed_key.clone(), name: "changed".into(), ..Default::default() };
    let api_key = v1::UpdateApiKeyRequest {
        api_key: Some(api_key),
        update_mask: mask("name"),
        request_id: id(),
        ..Default::default()
    };
    let (scan, kill) = (id(), id());
    let all = async || {
        let group = server.groups().update_group(group.clone()).await.expect("the group's").into_inner().result;
        let api_key = server.tokens().update_api_key(api_key.clone()).await.expect("the key's").into_inner().result;
        let once = [("flotilla-request-id", scan.as_str())];
        let scan = server.call(Method::POST, "/quotas/users/alice/scan", &once, "").await;
        let once = [("flotilla-request-id", kill.as_str()), ("x-sftpgo-api-key", key.as_str())];
        let kill = server.bare(Method::DELETE, &format!("/api/v2/connections/{session}"), &once, "").await;
        let told = |answer: Answer| (answer.status, answer.header("flotilla-log-index").to_owned(), answer.text);
        (group, api_key, told(scan), told(kill))
    };
    let first = all().await;
    assert_eq!((first.2.0, first.3.0), (StatusCode::ACCEPTED, StatusCode::OK), "{first:?}");
    server.close(session);
    for path in ["/users/alice", "/groups/g", &format!("/apikeys/{changed_key}")] {
        assert_eq!(server.call(Method::DELETE, path, &[], "").await.status, StatusCode::OK, "{path}");
    }
    assert_eq!(all().await, first);
}

#[tokio::test]
async fn a_repetition_whose_answer_was_pushed_out_is_never_told_that_nothing_happened() {
    let server = Server::start().await;
    server.add("alice").await;
    let long_ago = std::time::UNIX_EPOCH.elapsed().expect("a clock").as_secs() - 11 * 60;
    let id = uuid::Uuid::new_v7(uuid::Timestamp::from_unix(uuid::NoContext, long_ago, 0)).to_string();
    let scan =
        async || server.call(Method::POST, "/quotas/users/alice/scan", &[("flotilla-request-id", &id)], "").await;
    assert_eq!(scan().await.status, StatusCode::ACCEPTED);
    let username = Username::parse("alice").expect("a name");
    let delete = Command::DeleteUser(DeleteUser { username, expected_revision: None });
    let window = server.cluster.state().settings().expect("there are settings").request_window;
    for _ in 0..=window {
        let id = CommandId::Request(RequestId(uuid::Uuid::now_v7().as_u128()));
        let _ = server.cluster.local.apply_as(id, "test", delete.clone());
    }
    let again = scan().await;
    assert_eq!((again.status, &again.json()["definite"]), (StatusCode::CONFLICT, &json!(false)), "{}", again.text);
}

#[tokio::test]
async fn an_idempotency_key_that_is_a_uuid_7_is_the_request_id_and_another_is_not_ours() {
    let server = Server::start().await;
    let body = json!({"username": "bob", "permissions": {"/": ["*"]}}).to_string();
    let id = uuid::Uuid::now_v7().to_string();
    let ours = [("idempotency-key", id.as_str())];
    let first = server.call(Method::POST, "/users", &ours, body.clone()).await;
    assert_eq!((first.status, first.header("flotilla-request-id")), (StatusCode::CREATED, id.as_str()));
    assert_eq!(server.call(Method::POST, "/users", &ours, body.clone()).await.status, StatusCode::CREATED);
    let other = [("idempotency-key", "order-17")];
    assert_eq!(server.call(Method::POST, "/users", &other, body.clone()).await.status, StatusCode::CONFLICT);
    let bad = [("flotilla-request-id", "order-17")];
    assert_eq!(server.call(Method::POST, "/users", &bad, body).await.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn an_update_on_an_old_revision_changes_nothing() {
    let server = Server::start().await;
    server.add("carol").await;
    let read = server.get("/users/carol").await;
    let etag = read.header("etag").to_owned();
    assert_eq!(etag, format!("\"{}\"", read.json()["revision"]));
    let body = json!({"status": 1, "permissions": {"/": ["*"]}, "max_sessions": 1}).to_string();
    let matched = [("if-match", etag.as_str())];
    assert_eq!(server.call(Method::PUT, "/users/carol", &matched, body.clone()).await.status, StatusCode::OK);
    let late = server
        .call(Method::PUT, "/users/carol", &matched, body.replace(r#""max_sessions":1"#, r#""max_sessions":2"#))
        .await;
    assert_eq!((late.status, &late.json()["code"]), (StatusCode::PRECONDITION_FAILED, &json!("revision_mismatch")));
    assert_eq!(server.get("/users/carol").await.json()["max_sessions"], 1);

    let request = v1::UpdateUserRequest {
        user: Some(v1::User { max_sessions: 9, ..user("carol") }),
        update_mask: Some(FieldMask { paths: vec!["max_sessions".into()] }),
        expected_revision: Some(1),
        ..Default::default()
    };
    assert_eq!(server.users().update_user(request).await.expect_err("old").code(), Code::Aborted);
    let request = v1::DeleteUserRequest { username: "carol".into(), expected_revision: Some(1), ..Default::default() };
    assert_eq!(server.users().delete_user(request).await.expect_err("old").code(), Code::Aborted);
    assert_eq!(server.get("/users/carol").await.json()["max_sessions"], 1);
    let bad = [("if-match", "\"abc\"")];
    assert_eq!(server.call(Method::PUT, "/users/carol", &bad, body).await.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn a_user_that_is_changed_while_its_sessions_cannot_be_ended_is_no_definite_failure() {
    let server = Server::start().await;
    server.add("alice").await;
    server.log_in("alice");
    let id = uuid::Uuid::now_v7().to_string();
    let body = json!({"status": 1, "permissions": {"/": ["*"]}, "description": "changed"}).to_string();
    let change = async || {
        let once = [("flotilla-request-id", id.as_str())];
        server.call(Method::PUT, "/users/alice?disconnect=1", &once, body.clone()).await
    };
    for (changes, definite) in [(0, true), (1, false)] {
        server.changes_left(Some(changes));
        let error = change().await.json();
        assert_eq!((&error["code"], &error["definite"]), (&json!("no_quorum"), &json!(definite)), "{error}");
        assert_eq!(error["request_id"], id, "under which it goes on");
    }
    server.changes_left(None);
    assert_eq!(server.get("/users/alice").await.json()["description"], "changed");
    assert_eq!(change().await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_mask_that_names_nothing_or_what_nobody_may_change_is_refused() {
    let server = Server::start().await;
    server.add("dave").await;
    for paths in [vec![], vec!["revision".to_owned()], vec!["username".to_owned()]] {
        let request = v1::UpdateUserRequest {
            user: Some(user("dave")),
            update_mask: Some(FieldMask { paths }),
            ..Default::default()
        };
        assert_eq!(server.users().update_user(request).await.expect_err("refused").code(), Code::InvalidArgument);
    }
}

#[tokio::test]
async fn a_stale_read_says_so_and_answers() {
    let server = Server::start().await;
    server.add("erin").await;
    assert_eq!(server.get("/users?consistency=stale").await.status, StatusCode::OK);
    assert_eq!(server.get("/users?consistency=fresh").await.status, StatusCode::BAD_REQUEST);
    let request = v1::ListUsersRequest { consistency: v1::Consistency::Stale.into(), ..Default::default() };
    let page = server.users().list_users(request).await.expect("a page").into_inner();
    assert!(page.log_index > 0);
    let request = v1::ListUsersRequest { consistency: 9, ..Default::default() };
    assert_eq!(server.users().list_users(request).await.expect_err("unknown").code(), Code::InvalidArgument);
}
