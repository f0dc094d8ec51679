//! Tests listing, resending and dismissing hook calls.

use axum::http::Method;
use flotilla_cluster::Cluster;
use flotilla_model::command::{FileReport, FilesCommand, MAX_BATCH, Note};
use flotilla_model::{ActionSet, BatchId, Command, FileEvent, FileStatus, FileVerb, SessionId, WallTime};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::fixture::Server;

/// Records an upload that owes a hook call, and returns the action's id.
pub fn owe(server: &Server, session: SessionId) -> u64 {
    let state = server.cluster.state();
    let user = state.user(&state.session(session).expect("the session").username).expect("its user");
    let event = FileEvent {
        verb: FileVerb::Upload,
        status: FileStatus::Ok,
        session,
        username: user.username.clone(),
        role: user.role.clone(),
        address: "192.0.2.7".into(),
        protocol: "SFTP".into(),
        home: user.home.clone(),
        path: b"/in/\xff".into(),
        target: Vec::new(),
        command: String::new(),
        size: 1,
        elapsed_ms: 1,
        at_ms: 5,
        mounts: Vec::new(),
    };
    let batch = BatchId { node: session.node, epoch: session.epoch, sequence: state.applied_index() };
    let reports = vec![FileReport { event, details: Vec::new(), owes_action: true }];
    server.cluster.local.apply(Command::Files(FilesCommand::Record { batch, reports })).reply.expect("recorded");
    server.cluster.state().last_event_number()
}

/// Records an upload whose hook call is given up, and returns the action's id.
pub fn give_up(server: &Server, session: SessionId) -> u64 {
    let id = owe(server, session);
    let command = FilesCommand::GiveUp { actions: vec![id], reason: "no answer".into() };
    server.cluster.local.apply(Command::Files(command)).reply.expect("given up");
    id
}

#[tokio::test]
async fn actions_of_all_states_are_listed_in_pages_and_only_given_up_ones_can_be_changed() {
    let server = Server::start().await;
    server.add("demo").await;
    let session = server.log_in("demo");
    let [resent, pending, dismissed, left] = [give_up, owe, give_up, give_up].map(|make| make(&server, session));
    for (path, body, status) in [
        ("/actions/resend", json!({}), 400),
        ("/actions/dismiss", json!({"ids": [left], "all": true}), 400),
        ("/actions/dismiss", json!({"ids": [left, pending]}), 404),
        ("/actions/resend", json!({"ids": [0, u64::MAX]}), 404),
        ("/actions/resend", json!({"ids": [resent, resent]}), 202),
        ("/actions/resend", json!({"ids": [resent]}), 404),
        ("/actions/dismiss", json!({"ids": [dismissed]}), 200),
    ] {
        assert_eq!(server.send(Method::POST, path, &body).await.status, status, "{path} {body}");
    }

    let row = |id: u64, state: &str| -> Value {
        json!({"id": id, "state": state, "action": "upload", "username": "demo", "path": r"/in/\xff", "timestamp": 5})
    };
    let first = json!({"actions": [row(resent, "backlog"), row(pending, "pending")], "next_after": pending});
    let last = json!({"actions": [row(left, "given_up")], "next_after": 0});
    assert_eq!(server.get("/actions?limit=2").await.json(), first);
    assert_eq!(server.get(&format!("/actions?limit=1&after={pending}")).await.json(), last);
    assert_eq!(server.get("/actions?given_up=true").await.json(), last);
    let mut page_token = String::new();
    for id in [resent, pending, left] {
        let request = v1::ListActionsRequest { page_size: 1, page_token, given_up: false };
        let page = server.actions().list_actions(request).await.expect("a page").into_inner();
        assert_eq!((page.actions[0].id, page.next_page_token.is_empty()), (id, id == left));
        page_token = page.next_page_token;
    }
}

#[tokio::test]
async fn all_actions_are_resent_in_batches_and_a_retry_takes_no_later_ones() {
    let server = Server::start().await;
    server.add("demo").await;
    let session = server.log_in("demo");
    let give_up_many = || Vec::from_iter((0..=MAX_BATCH).map(|_| give_up(&server, session)));
    let request = v1::ChangeActionsRequest { ids: Vec::new(), all: true, request_id: uuid::Uuid::now_v7().to_string() };
    let earlier = give_up_many();
    server.actions().resend_actions(request.clone()).await.expect("resent");
    let later = give_up_many();
    server.actions().resend_actions(request).await.expect("answered again");
    let members = |set| Vec::from_iter(server.cluster.state().actions_in(set, 0));
    assert_eq!((members(ActionSet::Backlog), members(ActionSet::GivenUp)), (earlier, later));
}

#[tokio::test]
async fn after_a_recovery_actions_go_by_the_ids_that_their_receiver_sees() {
    let server = Server::start().await;
    server.add("demo").await;
    let session = server.log_in("demo");
    let before = give_up(&server, session);
    server.cluster.local.apply(Command::Note(Note::Recovered { since: WallTime(1) })).reply.expect("noted");
    let number = give_up(&server, session);
    let after = server.cluster.state().hook_id(number);
    for (cursor, id, next) in [(0, before, before), (before, after, 0), (number + 9, after, 0)] {
        let page = server.get(&format!("/actions?limit=1&after={cursor}")).await.json();
        assert_eq!((&page["actions"][0]["id"], &page["next_after"]), (&json!(id), &json!(next)));
    }
    for (ids, status) in [(vec![number], 404), (vec![before, after], 202)] {
        assert_eq!(server.send(Method::POST, "/actions/resend", &json!({"ids": ids})).await.status, status);
    }
}
