//! Tests the search of users and the watchlist, over REST and gRPC.

use std::time::UNIX_EPOCH;

use axum::http::Method;
use flotilla_cluster::Cluster;
use flotilla_model::command::{AccountCommand, Grant, RootInspection};
use flotilla_model::{Amount, Command, Username};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::fixture::Server;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK2OYVpIxoLECvCAHJNwTJ2qluH/68RivyRZIcCfbdIa";

/// Starts a server with three users. `full` has logged in, stores 50 of 100 bytes, and is granted 45 more.
async fn server() -> Server {
    let server = Server::start().await;
    server.send(Method::POST, "/roles", &json!({"name": "east"})).await;
    let tomorrow = (UNIX_EPOCH.elapsed().expect("after 1970").as_secs() + 86_400) * 1_000;
    for mut user in [
        json!({"username": "east", "role": "east", "expiration_date": tomorrow, "email": "Ops@example.com"}),
        json!({"username": "full", "quota_size": 100, "quota_files": 10}),
        json!({"username": "keyed", "public_keys": [KEY], "expiration_date": tomorrow - 1}),
    ] {
        user["permissions"] = json!({"/": ["*"]});
        assert_eq!(server.send(Method::POST, "/users", &user).await.status, 201);
    }
    server.log_in("full");
    let username = Username::parse("full").expect("a name");
    let user = server.cluster.state().user(&username).cloned().expect("the user");
    let (account, incarnation, need, none) = (user.account, user.incarnation, Amount::new(45, 1), Amount::ZERO);
    for command in [
        AccountCommand::Inspected(RootInspection { account, found: Amount::new(50, 1), uncounted: false }),
        AccountCommand::Grant(Grant { account, username, incarnation, need, ahead: none, holds: none, order: None }),
    ] {
        let id = server.cluster.lease().expect("a lease").number();
        server.cluster.local.apply_as(id, "node 1", Command::Account(command)).reply.expect("applied");
    }
    server
}

fn names(rows: &Value) -> Vec<&str> {
    rows.as_array().expect("a list").iter().filter_map(|row| row["user"]["username"].as_str()).collect()
}

#[tokio::test]
async fn users_are_found_by_email_key_quota_and_login() {
    let server = server().await;
    for (filter, sort, expected) in [
        ("ops@", "", "east"),
        ("name:ops@", "", ""),
        ("email:e", "", "east"),
        ("SHA256:AGAwlPxZdp+2F+5L/5NEDnzWzOZbbFwZi+Paq7B2IJU", "", "keyed"),
        ("key:AGAx", "", ""),
        (KEY, "", "keyed"),
        ("quota>=95 login<1d", "", "full"),
        ("login>1d login:never", "expires", "keyed east"),
        ("", "-login", "full east keyed"),
    ] {
        let request = v1::FindUsersRequest { filter: filter.into(), sort: sort.into(), ..Default::default() };
        let page = server.users().find_users(request).await.expect("a page").into_inner();
        let found: Vec<_> = page.users.into_iter().filter_map(|row| Some(row.user?.username)).collect();
        assert_eq!((&*found.join(" "), page.matched, page.total), (expected, Some(found.len() as u64), 3), "{filter}");
    }
    let first = server.get("/search/users?sort=-quota&limit=1").await.json();
    assert_eq!(first["users"][0]["quota_percent"], 95.0);
    let token = format!("page_token={}", first["next_page_token"].as_str().expect("a token"));
    let rest = server.get(&format!("/search/users?sort=-quota&{token}")).await.json();
    assert_eq!(names(&rest["users"]), ["east", "keyed"]);
    for query in [token.as_str(), "page_token=x", "sort=size", "limit=0", "limit=1001", "filter=role:"] {
        assert_eq!(server.get(&format!("/search/users?{query}")).await.status, 400, "{query}");
    }
}

#[tokio::test]
async fn a_tenant_finds_and_watches_only_the_users_that_it_has_now() {
    let server = server().await;
    let all = server.get("/watchlist").await.json();
    assert_eq!((names(&all["near_quota"]), names(&all["near_expiry"])), (vec!["full"], vec!["keyed", "east"]));
    server.add_admin("tenant", json!({"role": "east", "permissions": ["view_users"]})).await;
    let token = server.admin_token("tenant").await;
    let get = async |path| server.as_bearer(&token, Method::GET, path, Value::Null).await.json();
    let (page, own) = (get("/search/users?filter=e").await, get("/watchlist").await);
    assert_eq!(json!([names(&page["users"]), page["total"], page["searched"]]), json!([["east"], 1, 1]));
    assert_eq!(json!([names(&own["near_expiry"]), own["near_quota_count"]]), json!([["east"], 0]));

    let mut user = server.get("/users/east").await.json();
    user["role"] = "".into();
    assert_eq!(server.send(Method::PUT, "/users/east", &user).await.status, 200);
    let own = get("/watchlist").await;
    assert_eq!(json!([own["near_expiry"], own["near_expiry_count"]]), json!([[], 0]));
}
