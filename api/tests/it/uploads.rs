//! Tests listing and removing interrupted uploads.

use axum::http::Method;
use flotilla_cluster::Cluster;
use flotilla_model::command::{AccountCommand, NoteStep, UploadCommand};
use flotilla_model::{Command, CreditedInode, SessionId, UploadTarget};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::fixture::Server;
use crate::http::Answer;

/// Records an upload of 7 bytes with the id and name `file`. It is interrupted if `is_over`, and else still running.
pub fn keep(server: &Server, session: SessionId, file: &str, is_over: bool) {
    let target = UploadTarget { folder: CreditedInode { inode: 1, birth_ns: 1 }, name: file.into() };
    for step in [NoteStep::Begin(target), NoteStep::Synced { length: 7, keep_ms: 3_600_000, is_over }] {
        let command = UploadCommand::Note { file: file.into(), step };
        let command = Command::Account(AccountCommand::Upload { session: session.number, command });
        let id = server.cluster.lease().expect("a lease").number();
        server.cluster.local.apply_as(id, "node 1", command).reply.expect("noted");
    }
}

fn ids(answer: Answer) -> Vec<Value> {
    answer.json().as_array().expect("a list").iter().map(|row| row["id"].clone()).collect()
}

#[tokio::test]
async fn uploads_are_listed_in_pages_and_a_tenant_removes_only_its_own_idle_ones() {
    let server = Server::start().await;
    server.add("w").await;
    server.send(Method::POST, "/roles", &json!({"name": "east"})).await;
    server.send(Method::POST, "/users", &json!({"username": "e", "role": "east", "permissions": {"/": ["*"]}})).await;
    for (user, file, is_over) in [("w", "foreign", true), ("e", "running", false), ("e", "idle", true)] {
        keep(&server, server.log_in(user), file, is_over);
    }
    assert_eq!(ids(server.get("/uploads?after=e/idle").await), ["running", "foreign"]);
    assert_eq!(ids(server.get("/uploads?username=w").await), ["foreign"]);
    let mut page_token = String::new();
    for id in ["idle", "running", "foreign"] {
        let request = v1::ListUploadsRequest { page_size: 1, page_token, username: None };
        let page = server.uploads().list_uploads(request).await.expect("a page").into_inner();
        let upload = &page.uploads[0];
        assert_eq!((&*upload.id, upload.kept_size, upload.in_use), (id, 7, id == "running"));
        page_token = page.next_page_token;
        assert_eq!(page_token.is_empty(), id == "foreign");
    }

    server
        .add_admin("tenant", json!({"role": "east", "permissions": ["view_users", "edit_users", "view_events"]}))
        .await;
    let token = server.admin_token("tenant").await;
    for (method, path, status) in [
        (Method::GET, "/actions", 403),
        (Method::GET, "/uploads?after=idle", 400),
        (Method::GET, "/uploads?username=w", 404),
        (Method::DELETE, "/uploads/w/foreign", 404),
        (Method::DELETE, "/uploads/e/foreign", 404),
        (Method::DELETE, "/uploads/e/running", 409),
        (Method::DELETE, "/uploads/e/idle", 200),
    ] {
        assert_eq!(server.as_bearer(&token, method, path, Value::Null).await.status, status, "{path}");
    }
    assert_eq!(ids(server.as_bearer(&token, Method::GET, "/uploads", Value::Null).await), ["running"]);
    assert_eq!(ids(server.get("/uploads").await), ["running", "foreign"]);
}
