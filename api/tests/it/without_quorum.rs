//! Tests that a node without a quorum serves stale reads on request and promptly refuses other calls.

use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use axum::http::{Method, StatusCode};
use flotilla_cluster::Cluster as _;
use flotilla_model::Command;
use flotilla_model::command::DeleteToken;
use flotilla_proto::admin::v1;
use serde_json::json;
use tonic::Code;
use tonic_types::StatusExt;

use crate::fixture::{ROOT, Server};

const SECOND: u64 = 1_000_000_000;

#[tokio::test]
async fn stale_reads_answer_and_others_are_refused() {
    let server = Server::start().await;
    server.add("ann").await;
    server.cluster.no_quorum.store(true, Ordering::Release);
    for path in ["/users", "/users/ann", "/connections", "/groups", "/folders", "/roles", "/admins", "/apikeys"] {
        let stale = server.get(&format!("{path}?consistency=stale")).await;
        assert_eq!(stale.status, StatusCode::OK, "{path}: {}", stale.text);
        assert_eq!(server.get(path).await.status, StatusCode::SERVICE_UNAVAILABLE, "{path}");
    }
    assert_eq!(server.get("/version").await.status, StatusCode::OK);
    let get =
        |consistency: v1::Consistency| v1::GetUserRequest { username: "ann".into(), consistency: consistency.into() };
    server.users().get_user(get(v1::Consistency::Stale)).await.expect("what this node knows");
    let refused = server.users().get_user(get(v1::Consistency::Unspecified)).await.expect_err("no quorum");
    assert_eq!(refused.code(), Code::Unavailable);
    let reflection = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
    assert_ne!(crate::access::verb_of_call(&server, reflection, Some(ROOT)).await, Code::Unavailable);
    let removed = server.call(Method::DELETE, "/users/ann", &[], Body::empty()).await;
    assert_eq!(removed.status, StatusCode::SERVICE_UNAVAILABLE);
}

/// Revokes a token at each possible point during a stale read that uses it. The read must either fail or return data
/// from before the revocation.
#[tokio::test]
async fn no_answer_is_taken_from_a_state_in_which_the_token_is_revoked() {
    let server = Server::start().await;
    server.cluster.no_quorum.store(true, Ordering::Release);
    let mut refused = 0;
    for look in 0.. {
        let (text, name) = (format!("reader{look}"), format!("token reader{look}"));
        server.token(&text, &["*"]);
        let revoke = Command::DeleteToken(DeleteToken { name, expected_revision: None });
        *server.cluster.behind_look.lock().expect("no panic while held") = Some((look, revoke));
        let bearer = format!("Bearer {text}");
        let read = "/api/v2/users?consistency=stale";
        let answer = server.bare(Method::GET, read, &[("authorization", &bearer)], Body::empty()).await;
        if server.cluster.behind_look.lock().expect("no panic while held").take().is_some() {
            break;
        }
        let revoked = server.cluster.local.state().applied_index();
        let index = answer.header("flotilla-log-index").parse::<u64>().expect("an index");
        match answer.status {
            StatusCode::OK => assert!(
                index < revoked,
                "broken promise P3: after look {look}: answered at {index}, revoked at {revoked}"
            ),
            _ => refused += 1,
        }
    }
    assert!(refused > 0, "it was never revoked before the answer");
}

#[tokio::test]
async fn a_revoked_token_reads_for_an_hour_at_most_and_the_status_longer() {
    let server = Server::start().await;
    server.cluster.no_quorum.store(true, Ordering::Release);
    let stale = async || server.get("/users?consistency=stale").await;
    server.cluster.clock.0.store(59 * 60 * SECOND, Ordering::Release);
    assert_eq!(stale().await.status, StatusCode::OK);
    server.cluster.clock.0.store(61 * 60 * SECOND, Ordering::Release);
    let refused = stale().await;
    assert_eq!(refused.status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(refused.json()["message"].as_str().expect("a text").contains("local socket"), "{}", refused.text);
    assert_eq!(server.get("/cluster").await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_node_whose_lease_is_over_refuses_at_once() {
    let server = Server::start().await;
    server.cluster.silent.store(true, Ordering::Release);
    server.cluster.clock.0.store(10 * SECOND, Ordering::Release);
    let refused = server.get("/users").await;
    assert_eq!((refused.status, &refused.json()["definite"]), (StatusCode::SERVICE_UNAVAILABLE, &json!(true)));
    assert!(refused.text.contains("this node has no lease"), "it waited for the deadline: {}", refused.text);
}

#[tokio::test]
async fn a_call_is_answered_before_its_caller_gives_up() {
    let server = Server::start().await;
    server.cluster.silent.store(true, Ordering::Release);
    let mut request = tonic::Request::new(v1::DeleteUserRequest { username: "ann".into(), ..Default::default() });
    request.set_timeout(Duration::from_secs(2));
    let refused = server.users().delete_user(request).await.expect_err("no quorum");
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");
    let info = refused.get_details_error_info().expect("the server's answer, not the client's own");
    assert_eq!(info.metadata["definite"], "true");
}

#[tokio::test]
async fn the_cluster_and_the_status_tell_that_there_is_no_quorum() {
    let server = Server::start().await;
    let shown = async || (server.get("/cluster").await.json(), server.get("/status").await.json());
    let (cluster, status) = shown().await;
    assert_eq!((&cluster["has_quorum"], &cluster["notes"]), (&json!(true), &json!([])));
    assert_eq!(status["data_provider"], json!({"is_active": true, "driver": "raft", "error": ""}));
    // The node still considers itself the leader.
    server.cluster.silent.store(true, Ordering::Release);
    let (cluster, status) = shown().await;
    assert_eq!((&cluster["has_quorum"], &cluster["leader"]), (&json!(false), &json!(1)));
    let note = cluster["notes"][0].as_str().expect("a note");
    assert!(note.contains("no quorum"), "{note}");
    assert_eq!(status["data_provider"], json!({"is_active": false, "driver": "raft", "error": note}));
}

#[tokio::test]
async fn the_history_and_logins_are_read_stale_on_request_for_an_hour() {
    let server = Server::start().await;
    server.add("ann").await;
    server.cluster.no_quorum.store(true, Ordering::Release);
    for (consistency, expected) in
        [(v1::Consistency::Stale, None), (v1::Consistency::Unspecified, Some(Code::Unavailable))]
    {
        let consistency = consistency.into();
        let events = v1::ListEventsRequest { consistency, ..Default::default() };
        let refused = v1::ListRefusedLoginsRequest { consistency, ..Default::default() };
        let errors = [
            server.events().list_events(events).await.err(),
            server.logins().list_refused_logins(refused).await.err(),
            server.logins().list_held_addresses(v1::ListHeldAddressesRequest { consistency }).await.err(),
        ];
        assert_eq!(errors.map(|error| error.map(|status| status.code())), [expected; 3]);
    }
    assert!(server.get("/events?consistency=stale").await.text.contains("user_created"));
    let reports = ["/events/file?username=ann&path=/a&", "/events/totals?", "/events/users/ann?at=2999-01-01&"];
    for (minutes, expected) in [(0, StatusCode::OK), (61, StatusCode::SERVICE_UNAVAILABLE)] {
        server.cluster.clock.0.store(minutes * 60 * SECOND, Ordering::Release);
        for path in ["/events?", "/logins/refused?", "/logins/held?"].into_iter().chain(reports) {
            assert_eq!(server.get(&format!("{path}consistency=stale")).await.status, expected, "{path}");
            assert_eq!(server.get(path).await.status, StatusCode::SERVICE_UNAVAILABLE, "{path}");
        }
    }
}
