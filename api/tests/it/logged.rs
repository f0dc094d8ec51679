//! Tests the access log.

use axum::body::Body;
use axum::http::{Method, StatusCode};
use flotilla_proto::admin::v1;

use crate::fixture::{ROOT, Server};
use crate::lines::Lines;

/// Waits until the server logs a line that contains `text`. Then returns the newest line of the access log.
async fn line(lines: &mut Lines, text: &str) -> String {
    lines.reach(text).await;
    lines.of("request").last().copied().expect("a line of a request").to_owned()
}

#[tokio::test]
async fn a_request_is_told_with_who_route_status_and_id_and_without_what_was_sent() {
    let server = Server::start().await;
    let mut lines = Lines::from_now();
    let bearer = format!("Bearer {ROOT}");
    let headers = [("authorization", bearer.as_str()), ("content-type", "application/json")];
    let body = r#"{"username":"told","password":"a secret","status":1,"permissions":{"/":["*"]}}"#;
    let made = server.bare(Method::POST, "/api/v2/users", &headers, Body::from(body)).await;
    assert_eq!(made.status, StatusCode::CREATED);
    let id = made.headers["flotilla-request-id"].to_str().expect("text").to_owned();
    let told = line(&mut lines, "route=\"/api/v2/users\"").await;
    for part in ["method=\"POST\"", "caller=\"admin token root\"", "remote_addr=\"127.0.0.1:", "status=201", "ms=", &id]
    {
        assert!(told.contains(part), "{part}: {told}");
    }
    assert!(!["told", "secret", ROOT].iter().any(|sent| told.contains(sent)), "{told}");

    server.bare(Method::GET, "/api/v2/users/told", &[("authorization", "Bearer wrong\t")], Body::empty()).await;
    let told = line(&mut lines, "route=\"/api/v2/users/{username}\"").await;
    assert!(told.contains("caller=\"\"") && told.contains("status=401"), "{told}");

    let absent = v1::GetUserRequest { username: "absent".into(), ..Default::default() };
    server.users().get_user(absent).await.expect_err("there is no such user");
    let told = line(&mut lines, "route=\"/flotilla.admin.v1.Users/GetUser\"").await;
    assert!(told.contains("grpc_status=\"NotFound\"") && told.contains("admin token root"), "{told}");

    let removed = v1::DeleteUserRequest { username: "told".into(), ..Default::default() };
    let result = server.users().delete_user(removed).await.expect("deleted").into_inner();
    let id = result.result.expect("a result").request_id;
    let told = line(&mut lines, "route=\"/flotilla.admin.v1.Users/DeleteUser\"").await;
    assert!(told.contains("grpc_status=\"Ok\"") && told.contains(&id), "{told}");
}

#[tokio::test]
async fn the_httpd_line_has_the_user_agent_and_the_size_of_the_response() {
    let server = Server::start().await;
    let mut lines = Lines::from_now();
    let answer = server.call(Method::GET, "/users/absent", &[("user-agent", "script/1")], "").await;
    lines.reach(&format!("user_agent=\"script/1\" resp_status=404 resp_size={} ", answer.text.len())).await;
}
