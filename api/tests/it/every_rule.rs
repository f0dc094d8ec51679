//! Tests that no interface drops a rule. The conversions would compile without a new one.

use axum::http::Method;
use flotilla_cluster::Cluster;
use flotilla_model::{Rule, Rules, Username};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::fixture::Server;

fn rules(server: &Server, name: &str) -> Rules {
    server.cluster.state().user(&Username::parse(name).expect("a name")).expect("the user").rules.clone()
}

async fn send(server: &Server, method: Method, path: &str, body: &Value) {
    let answer = server.send(method, path, body).await;
    assert!(answer.status.is_success(), "{path}: {}", answer.text);
}

#[tokio::test]
async fn every_rule_survives_rest_grpc_and_a_dump() {
    let server = Server::start().await;
    send(&server, Method::POST, "/folders", &json!({"name": "f", "mapped_path": "/srv/files/f"})).await;
    let user = json!({
        "username": "all", "permissions": {"/": ["*"]}, "upload_data_transfer": 1, "download_data_transfer": 2,
        "virtual_folders": [{"name": "f", "virtual_path": "/f", "subpath": "a", "read_only": true}],
        "filters": {
            "file_patterns": [{"path": "/", "allowed_patterns": ["a*"], "denied_patterns": ["b"], "deny_policy": 1}],
            "access_time": [{"day_of_week": 1, "from": "08:00", "to": "18:00"}],
            "retention": [{"path": "/in", "retention": 3, "delete_empty_dirs": true}],
            "start_directory": "/in", "data_transfer_monthly": true, "total_upload_bandwidth": 4,
            "total_download_bandwidth": 5, "two_factor_protocols": ["FTP"], "allow_certificates": true,
            "ftp_security": 1, "checked_by": "ldap", "external_auth_cache_time": 6, "ftp_upload_end": "any",
            "ftp_ascii": "on", "ftp_data_addresses": ["192.0.2.0/28"], "portal": ["files"],
                "web_client": ["mfa-disabled"], "upload_mode": "whole", "ftp_tls_reuse": "optional",
        },
    });
    send(&server, Method::POST, "/users", &user).await;
    let all = rules(&server, "all");
    assert!(all.all().iter().all(Rule::is_set), "a new rule needs a value here: {all:?}");

    let mut shown = server.get("/users/all").await.json();
    send(&server, Method::PUT, "/users/all", &shown).await;
    shown["username"] = "rest".into();
    send(&server, Method::POST, "/users", &shown).await;

    let request = v1::GetUserRequest { username: "all".into(), ..Default::default() };
    let shown = server.users().get_user(request).await.unwrap().into_inner().user.unwrap();
    let user = Some(v1::User { username: "grpc".into(), ..shown });
    server.users().create_user(v1::CreateUserRequest { user, ..Default::default() }).await.unwrap();

    let other = Server::start().await;
    send(&other, Method::POST, "/loaddata", &server.get("/dumpdata?output-data=1").await.json()).await;
    for name in ["all", "rest", "grpc"] {
        assert_eq!([rules(&server, name), rules(&other, name)], [all.clone(), all.clone()], "{name}");
    }
}
