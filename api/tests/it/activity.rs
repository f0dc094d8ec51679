//! Tests the times of a user's last login and upload, and of each key's last use.

use axum::http::Method;
use flotilla_cluster::Cluster;
use flotilla_model::command::OpenSession;
use flotilla_model::{Amount, Command, Username, method_of_key};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::fixture::Server;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK2OYVpIxoLECvCAHJNwTJ2qluH/68RivyRZIcCfbdIa";
/// The fingerprint of [`KEY`], from `ssh-keygen -l`.
const FINGERPRINT: &str = "SHA256:AGAwlPxZdp+2F+5L/5NEDnzWzOZbbFwZi+Paq7B2IJU";

fn log_in_with_key(server: &Server) {
    let user = server.cluster.state().user(&Username::parse("demo").expect("a name")).cloned().expect("the user");
    let open = OpenSession {
        username: user.username.clone(),
        incarnation: user.incarnation,
        credential_revision: user.credential_revision,
        remote: "192.0.2.7:50000".into(),
        protocol: "SFTP".into(),
        method: method_of_key(KEY),
        ahead: Amount::ZERO,
        handshake: None,
    };
    let id = server.cluster.lease().expect("a lease").number();
    server.cluster.local.apply_as(id, "node 1", Command::OpenSession(open)).reply.expect("opened");
}

#[tokio::test]
async fn activity_is_shown_cannot_be_written_and_stays_out_of_dumps() {
    let server = Server::start().await;
    let body = json!({"username": "demo", "public_keys": [KEY], "permissions": {"/": ["*"]}});
    let activity = |user: &Value| json!([user["last_login"], user["last_upload"], user["keys_last_used"]]);
    assert_eq!(activity(&server.send(Method::POST, "/users", &body).await.json()), json!([null, null, null]));
    let dumped = async || server.get("/dumpdata?output-data=1").await.json()["users"].take();
    let before = dumped().await;
    crate::actions::owe(&server, server.log_in("demo"));
    log_in_with_key(&server);
    assert_eq!(dumped().await, before);

    let request = v1::GetUserRequest { username: "demo".into(), consistency: 0 };
    let user = server.users().get_user(request).await.expect("read").into_inner().user.expect("the user");
    assert!(user.last_login > 0 && user.last_upload > 0, "{user:?}");
    assert_eq!(json!(user.keys_last_used), json!({FINGERPRINT: user.last_login}));
    let mut read = server.get("/users/demo").await.json();
    read["last_upload"] = 1.into();
    assert_eq!(server.send(Method::PUT, "/users/demo", &read).await.status, 200);
    let listed = server.get("/users").await.json();
    assert_eq!(activity(&listed[0]), json!([user.last_login, user.last_upload, user.keys_last_used]));
}
