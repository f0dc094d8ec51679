//! Tests collecting refused logins and banned addresses from all nodes.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use axum::http::{Method, StatusCode};
use flotilla_cluster::login_monitor::{BannedAddress, LoginQuery, LoginReport, RefusedLogin};
use flotilla_model::command::PutNode;
use flotilla_model::{Command, NodeId};
use serde_json::{Value, json};

use crate::fixture::Server;

fn login(at: u64, username: &str, address: &str, cause: &str) -> RefusedLogin {
    RefusedLogin {
        at,
        times: 1,
        username: username.into(),
        address: address.parse::<IpAddr>().expect("an address"),
        method: "password".into(),
        client: "SSH-2.0-\u{1b}[2J".into(),
        cause: cause.into(),
        reason: format!("because of {cause}"),
    }
}

/// Starts a server with three simulated nodes, of which the third does not respond. Also returns a list that collects
/// the address ranges that the other two are asked to unban.
async fn cluster() -> (Server, Arc<Mutex<Vec<String>>>) {
    let server = Server::start().await;
    for node in [2, 3] {
        let node = PutNode {
            public_key: Vec::new(),
            node: NodeId(node),
            name: format!("node{node}"),
            peer_address: "192.0.2.2:8082".into(),
            admin_address: String::new(),
            sftp_address: String::new(),
        };
        server.cluster.local.apply(Command::PutNode(node)).reply.expect("a node");
    }
    let released = Arc::<Mutex<Vec<String>>>::default();
    let refused = [
        vec![login(30, "ann", "192.0.2.1", "disabled"), login(10, "bob", "192.0.2.2", "wrong_credential")],
        vec![login(20, "nobody", "2001:db8::7", "unknown_user"), login(5, "", "192.0.2.3", "no_common_algorithm")],
    ];
    for (node, refused) in (1..).map(NodeId).zip(refused) {
        let released = Arc::clone(&released);
        let answer = move |question| {
            Some(match question {
                LoginQuery::Refused => LoginReport::Refused(refused.clone()),
                LoginQuery::Held => LoginReport::Held(vec![BannedAddress {
                    source: "192.0.2.1".into(),
                    door: "sftp".into(),
                    until: 100 * node.0,
                    reason: "connections without a login".into(),
                }]),
                LoginQuery::Release { range } => {
                    released.lock().expect("no panic").push(range);
                    LoginReport::Released
                }
            })
        };
        server.cluster.doors.lock().expect("no panic").insert(node, Box::new(answer));
    }
    (server, released)
}

#[tokio::test]
async fn refused_logins_of_all_nodes_come_newest_first_and_a_silent_node_is_named() {
    let (server, _) = cluster().await;
    let all = server.get("/logins/refused").await.json();
    let shown = |told: &Value| {
        let rows = told["logins"].as_array().expect("rows").iter();
        rows.map(|row| (row["node"].as_u64().unwrap_or(0), row["username"].as_str().unwrap_or("?").to_owned()))
            .collect()
    };
    let rows: Vec<(u64, String)> = shown(&all);
    assert_eq!(rows, [(1, "ann".into()), (2, "nobody".into()), (1, "bob".into()), (2, String::new())]);
    assert_eq!((&all["total"], &all["unanswered_nodes"]), (&json!(4), &json!([3])));
    assert_eq!(all["logins"][0]["client"], "SSH-2.0-\u{1b}[2J", "text stays text");
    assert_eq!(all["logins"][0]["protocol"], "SFTP");
    let wanted = [
        ("username=ann", 1, 1),
        ("address=192.0.2.0/24", 3, 3),
        ("address=2001:db8::", 1, 1),
        ("since=20", 2, 2),
        ("limit=1", 1, 4),
    ];
    for (query, rows, total) in wanted {
        let told = server.get(&format!("/logins/refused?{query}")).await.json();
        let shown: Vec<(u64, String)> = shown(&told);
        assert_eq!((shown.len(), &told["total"]), (rows, &json!(total)), "{query}");
    }
    for query in ["address=home", "limit=0", "limit=1001", "since=yesterday"] {
        assert_eq!(server.get(&format!("/logins/refused?{query}")).await.status, StatusCode::BAD_REQUEST, "{query}");
    }
}

#[tokio::test]
async fn an_admin_with_a_role_sees_what_happened_to_the_roles_users_and_no_addresses() {
    let (server, _) = cluster().await;
    assert_eq!(server.send(Method::POST, "/roles", &json!({"name": "east"})).await.status, StatusCode::CREATED);
    server.add_admin("tenant", json!({"role": "east", "permissions": ["view_conns", "view_defender"]})).await;
    server.add("ann").await;
    let bob = json!({"username": "bob", "permissions": {"/": ["*"]}, "role": "east"});
    assert_eq!(server.send(Method::POST, "/users", &bob).await.status, StatusCode::CREATED);
    let token = server.admin_token("tenant").await;
    let ask = async |path: &str| server.as_bearer(&token, Method::GET, path, Value::Null).await;
    let told = ask("/logins/refused").await.json();
    let names: Vec<_> = told["logins"].as_array().expect("rows").iter().map(|row| row["username"].clone()).collect();
    assert_eq!((names, &told["total"]), (vec![json!("bob")], &json!(1)));
    assert_eq!(ask("/logins/held").await.status, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn an_address_is_let_in_again_at_all_nodes_and_the_history_says_by_whom() {
    let (server, released) = cluster().await;
    let held = server.get("/logins/held").await.json();
    let ends: Vec<_> = held["addresses"].as_array().expect("rows").iter().map(|row| row["ends_at"].clone()).collect();
    assert_eq!((ends, &held["unanswered_nodes"]), (vec![json!(200), json!(100)], &json!([3])));
    let release = async |address: &str| server.call(Method::DELETE, &format!("/logins/held/{address}"), &[], "").await;
    let answer = release("192.0.2.1").await;
    assert_eq!((answer.status, &answer.json()["unconfirmed_nodes"]), (StatusCode::OK, &json!([3])));
    release("2001:db8::7").await;
    release("2001:db8::%2F48").await;
    let asked = released.lock().expect("no panic").clone();
    assert_eq!(asked[..2], ["192.0.2.1", "192.0.2.1"], "both nodes that answer");
    assert_eq!([&asked[2], &asked[4]], ["2001:db8::7/64", "2001:db8::/48"]);
    assert_eq!(release("home").await.status, StatusCode::BAD_REQUEST);
    let events = server.get("/events").await.json();
    let told = events["events"].as_array().expect("events").iter().find(|event| event["kind"] == "address_released");
    let told = told.expect("it is in the history");
    assert_eq!((&told["object_name"], &told["actor"]), (&json!("192.0.2.1"), &json!("admin token root")));
}
