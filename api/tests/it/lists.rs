//! Tests list filters, and that pagination misses no row while the list changes.

use axum::body::Body;
use axum::http::{Method, StatusCode};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use tonic::Code;

use crate::fixture::Server;

async fn names(server: &Server, path: &str) -> Vec<String> {
    let answer = server.get(path).await;
    assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
    let key = if path.starts_with("/users") { "username" } else { "name" };
    let name = |row: &Value| row[key].as_str().expect("a name").to_owned();
    answer.json().as_array().expect("a list").iter().map(name).collect()
}

#[tokio::test]
async fn users_are_listed_by_role_and_by_name() {
    let server = Server::start().await;
    assert_eq!(server.send(Method::POST, "/roles", &json!({"name": "east"})).await.status, StatusCode::CREATED);
    for (name, role) in [("a", ""), ("b", "east"), ("c", ""), ("d", "east")] {
        let body = json!({"username": name, "permissions": {"/": ["*"]}, "role": role});
        assert_eq!(server.send(Method::POST, "/users", &body).await.status, StatusCode::CREATED);
    }
    for (query, expected) in [
        ("role=east", vec!["b", "d"]),
        ("role=east&order=DESC", vec!["d", "b"]),
        ("role=west", vec![]),
        ("username=c", vec!["c"]),
        ("username=c&order=DESC", vec!["c"]),
        ("username=b&role=east", vec!["b"]),
        ("username=c&role=east", vec![]),
        ("username=c&after=c", vec![]),
        ("username=nobody", vec![]),
    ] {
        assert_eq!(names(&server, &format!("/users?{query}")).await, expected, "{query}");
    }
    // An empty filter is probably an unset variable.
    for query in ["role=", "username=", "after=a/b"] {
        assert_eq!(server.get(&format!("/users?{query}")).await.status, StatusCode::BAD_REQUEST, "{query}");
    }
}

#[tokio::test]
async fn pages_behind_a_name_miss_nothing_when_rows_before_it_go() {
    let server = Server::start().await;
    for name in ["a", "b", "c", "d", "e"] {
        server.add(name).await;
        assert_eq!(server.send(Method::POST, "/groups", &json!({"name": name})).await.status, StatusCode::CREATED);
    }
    for list in ["/users", "/groups"] {
        let page = async |query: &str| names(&server, &format!("{list}?limit=2{query}")).await.concat();
        assert_eq!(page("").await, "ab");
        assert_eq!(server.call(Method::DELETE, &format!("{list}/a"), &[], Body::empty()).await.status, StatusCode::OK);
        assert_eq!([page("&offset=2").await, page("&after=b").await], ["de", "cd"], "{list}");
        assert_eq!([page("&after=d").await, page("&after=d&order=DESC").await], ["e", "cb"], "{list}");
    }
}

#[tokio::test]
async fn a_page_token_says_of_which_list_it_is() {
    let server = Server::start().await;
    for name in ["a", "b", "c"] {
        server.add(name).await;
        assert_eq!(server.send(Method::POST, "/groups", &json!({"name": name})).await.status, StatusCode::CREATED);
    }
    let groups = v1::ListGroupsRequest { page: Some(v1::Page { size: 1, ..Default::default() }) };
    let token = server.groups().list_groups(groups).await.expect("a page").into_inner().next_page_token;
    let users = async |page_token: &str| {
        let request = v1::ListUsersRequest { page_size: 1, page_token: page_token.into(), ..Default::default() };
        server.users().list_users(request).await.map(tonic::Response::into_inner)
    };
    let refused = users(&token).await.expect_err("of another list");
    assert_eq!(
        (refused.code(), refused.message()),
        (Code::InvalidArgument, "page_token: it belongs to a list of groups, not of users")
    );
    let first = users("").await.expect("a page");
    assert_eq!(users(&first.next_page_token).await.expect("a page").users[0].username, "b");
    assert_eq!(users("a").await.expect_err("of no list").code(), Code::InvalidArgument);
}
