//! Tests that oversized or deeply nested requests are refused without being processed.

use axum::body::Body;
use axum::http::{Method, StatusCode};
use flotilla_cluster::Cluster as _;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use tonic::Code;
use tonic_types::StatusExt;

use crate::fixture::{ROOT, Server, user};

#[tokio::test]
async fn a_body_of_more_than_a_mebibyte_is_too_large() {
    let server = Server::start().await;
    let body = format!("{{\"description\":\"{}\"}}", "x".repeat(1 << 20));
    let answer = server.call(Method::POST, "/users", &[], Body::from(body)).await;
    assert_eq!(answer.status, StatusCode::PAYLOAD_TOO_LARGE);
    assert_eq!(answer.json()["code"], "too_large");
}

#[tokio::test]
async fn a_deeply_nested_body_is_refused() {
    let server = Server::start().await;
    let depth = 100_000;
    let body = format!("{{\"filters\":{}{}}}", "[".repeat(depth), "]".repeat(depth));
    let answer = server.call(Method::POST, "/users", &[], Body::from(body)).await;
    assert_eq!(answer.status, StatusCode::BAD_REQUEST);
    assert!(answer.json()["message"].as_str().expect("a text").contains("recursion"), "{}", answer.text);
}

#[tokio::test]
async fn a_message_of_more_than_a_mebibyte_is_refused() {
    let server = Server::start().await;
    let big = v1::User { description: "x".repeat(1 << 20), ..user("alice") };
    let request = v1::CreateUserRequest { user: Some(big), ..Default::default() };
    let status = server.users().create_user(request).await.expect_err("refused");
    assert_eq!((status.code(), reason(&status).as_str()), (Code::ResourceExhausted, "TOO_LARGE"), "{status}");
}

fn reason(status: &tonic::Status) -> String {
    status.get_details_error_info().expect("typed details").reason
}

#[tokio::test]
async fn a_message_that_is_none_of_the_calls_is_invalid() {
    let server = Server::start().await;
    let mut client = tonic::client::Grpc::new(server.channel.clone());
    client.ready().await.expect("connected");
    // A number where a user is expected.
    let mut request = tonic::Request::new(v1::ListUsersRequest { page_size: 5, ..Default::default() });
    request.metadata_mut().insert("authorization", format!("Bearer {ROOT}").parse().expect("ASCII"));
    let path = "/flotilla.admin.v1.Users/CreateUser".parse().expect("a path");
    let codec = tonic_prost::ProstCodec::<v1::ListUsersRequest, v1::UserChange>::default();
    let status = client.unary(request, path, codec).await.expect_err("refused");
    assert_eq!((status.code(), reason(&status).as_str()), (Code::InvalidArgument, "INVALID"), "{status}");
}

#[tokio::test]
async fn a_field_that_is_too_long_is_refused_before_it_takes_room_in_the_log() {
    let server = Server::start().await;
    server.add("alice").await;
    let long = "x".repeat(5_000);
    let before = server.cluster.state().applied_index();
    let refused = async |method: Method, path: &str, mut body: Value, field: &str| {
        body[field] = json!(long);
        let answer = server.send(method, path, &body).await;
        let error = answer.json();
        assert_eq!((answer.status, &error["field"]), (StatusCode::BAD_REQUEST, &json!(field)), "{path}: {error}");
        assert_eq!(
            (&error["definite"], error["message"].as_str()),
            (&json!(true), Some(format!("{field}: it is longer than 4096 bytes").as_str()))
        );
    };
    let user = json!({"username": "bob", "permissions": {"/": ["*"]}});
    refused(Method::POST, "/users", user.clone(), "additional_info").await;
    refused(Method::PUT, "/users/alice", json!({"status": 1, "permissions": {"/": ["*"]}}), "description").await;
    refused(Method::POST, "/groups", json!({"name": "g"}), "description").await;
    refused(Method::POST, "/folders", json!({"name": "f"}), "description").await;
    refused(Method::POST, "/roles", json!({"name": "r"}), "description").await;
    refused(Method::POST, "/admins", json!({"username": "a", "permissions": ["*"]}), "additional_info").await;
    refused(Method::POST, "/apikeys", json!({"name": "k"}), "description").await;
    let request = v1::UpdateUserRequest {
        user: Some(v1::User { description: long.clone(), ..crate::fixture::user("alice") }),
        update_mask: Some(flotilla_proto::FieldMask { paths: vec!["description".into()] }),
        ..Default::default()
    };
    let status = server.users().update_user(request).await.expect_err("too long");
    let violations = status.get_details_bad_request().expect("typed details").field_violations;
    assert_eq!(
        (violations[0].field.as_str(), violations[0].description.as_str()),
        ("description", "it is longer than 4096 bytes")
    );
    assert_eq!(server.cluster.state().applied_index(), before);
}
