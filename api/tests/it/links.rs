//! Tests the portal's rule, and listing and revoking a user's links.

use axum::http::Method;
use flotilla_cluster::{Cluster, new_request_id};
use flotilla_model::command::{PortalStep, UpdateUser};
use flotilla_model::{Command, CommandId, LinkKind, LinkSpec, Rule, Ticket, UserPatch, Username, WallTime};
use serde_json::{Value, json};

use crate::fixture::Server;

/// The id of the link that [`make`] creates.
pub const ID: &str = "070707070707";

/// Lets the user have links, and creates one as the portal does.
pub fn make(server: &Server, name: &str) {
    let (username, expires) = (Username::parse(name).expect("a name"), WallTime(4_000_000_000_000));
    let run = |command| {
        server.cluster.local.apply_as(CommandId::Request(new_request_id()), "test", command).reply.expect("applied")
    };
    let rules = vec![Rule::Portal(vec!["links".into(), "password".into()])];
    let patch = UserPatch { rules, password_hash: Some(Some(crate::admins::HASH.into())), ..UserPatch::default() };
    run(Command::UpdateUser(UpdateUser { username: username.clone(), expected_revision: None, patch }));
    let user = server.cluster.state().user(&username).cloned().expect("the user");
    run(PortalStep::IssueTicket(Ticket { digest: [1; 16], enrolment: None, expires }).of(&user));
    let (kind, path, name, message) = (LinkKind::Folder, b"/out".into(), "n".into(), String::new());
    let spec = LinkSpec {
        digest: [7; 16],
        kind,
        path,
        name,
        message,
        expires,
        max_uses: 2,
        max_size: 0,
        password_hash: None,
        options: Default::default(),
    };
    run(PortalStep::CreateLink { spec, ticket: [1; 16] }.of(&user));
}

#[tokio::test]
async fn a_new_password_names_the_links_that_stay_and_a_tenant_reaches_none_of_them() {
    let server = Server::start().await;
    server.add("w").await;
    make(&server, "w");
    let mut user = server.get("/users/w").await.json();
    user["password"] = "another long password".into();
    let changed = server.send(Method::PUT, "/users/w", &user).await.json();
    assert!(changed.to_string().contains("the user's links stay open (1)"), "{changed}");

    server.send(Method::POST, "/roles", &json!({"name": "east"})).await;
    server.add_admin("tenant", json!({"role": "east", "permissions": ["view_users", "add_users", "edit_users"]})).await;
    let token = server.admin_token("tenant").await;
    for (method, path) in [(Method::GET, "/links/w".to_owned()), (Method::DELETE, format!("/links/w/{ID}"))] {
        assert_eq!(server.as_bearer(&token, method, &path, Value::Null).await.status, 404);
    }
    assert_eq!(server.as_bearer(&token, Method::GET, "/links", Value::Null).await.json(), json!([]));
    assert_eq!(server.get("/links").await.json()[0]["username"], "w");
    let own = json!({"username": "e", "permissions": {"/": ["*"]}, "filters": {"portal": ["files"]}});
    let refused = server.as_bearer(&token, Method::POST, "/users", own).await.json();
    assert!(refused.to_string().contains("only an admin without a role"), "{refused}");

    assert_eq!(server.get("/links/w").await.json()[0]["id"], ID);
    assert_eq!(server.send(Method::DELETE, &format!("/links/w/{ID}"), &Value::Null).await.status, 200);
    assert_eq!(server.get("/links/w").await.json(), json!([]));
}
