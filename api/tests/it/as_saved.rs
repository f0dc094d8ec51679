//! Tests bodies, keys and addresses in the encodings and formats that common tools produce.

use axum::http::{Method, StatusCode};
use serde_json::json;

use crate::fixture::Server;

/// Returns `text` with a byte-order mark, in UTF-8 and in both forms of UTF-16.
fn saved(text: &str) -> Vec<Vec<u8>> {
    let marked = format!("\u{feff}{text}");
    let in_utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    vec![marked.clone().into_bytes(), in_utf16(&marked, u16::to_le_bytes), in_utf16(&marked, u16::to_be_bytes)]
}

#[tokio::test]
async fn bodies_and_dumps_are_read_with_a_mark_and_in_utf_16() {
    let server = Server::start().await;
    let user = json!({"username": "ann", "permissions": {"/": ["*"]}, "description": "Zoë, 東京 🦀"});
    for (at, (body, dump)) in
        saved(&user.to_string()).into_iter().zip(saved(&json!({"users": [user]}).to_string())).enumerate()
    {
        for (path, body) in [("/users", body), ("/loaddata", dump)] {
            let made = server.call(Method::POST, path, &[], body).await;
            assert!(made.status.is_success(), "{at} {path}: {}", made.text);
            assert_eq!(server.get("/users/ann").await.json()["description"], "Zoë, 東京 🦀", "{at} {path}");
            assert_eq!(server.call(Method::DELETE, "/users/ann", &[], "").await.status, StatusCode::OK);
        }
    }
    let latin_1 = b"{\"username\": \"ann\",\n\"description\": \"Zo\xeb\", \"permissions\": {\"/\": [\"*\"]}}".to_vec();
    let refused = server.call(Method::POST, "/users", &[], latin_1).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST, "a guess may be wrong");
    assert!(refused.text.contains("line 2 is not UTF-8"), "{}", refused.text);
}

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK2OYVpIxoLECvCAHJNwTJ2qluH/68RivyRZIcCfbdIa demo@example";

#[tokio::test]
async fn a_public_key_may_be_sent_as_its_file_holds_it() {
    let server = Server::start().await;
    let rfc_4716 = "---- BEGIN SSH2 PUBLIC KEY ----\r\nComment: \"demo@example\"\r\n\
        AAAAC3NzaC1lZDI1NTE5AAAAIK2OYVpIxoLECvCAHJNwTJ2qluH/68RivyRZIcCfbdIa\r\n---- END SSH2 PUBLIC KEY ----\r\n";
    let with = |key: &str| json!({"username": "ann", "permissions": {"/": ["*"]}, "public_keys": [key]});
    for key in
        [format!("{KEY}\n"), format!("{KEY}\r\n"), format!("\u{feff}{KEY}\r"), format!(" {KEY}"), rfc_4716.into()]
    {
        let made = server.send(Method::POST, "/users", &with(&key)).await;
        assert_eq!(made.status, StatusCode::CREATED, "{key:?}: {}", made.text);
        assert_eq!(made.json()["public_keys"], json!([KEY]), "{key:?}");
        assert_eq!(server.call(Method::DELETE, "/users/ann", &[], "").await.status, StatusCode::OK);
    }
    for (bad, why) in
        [(format!("{KEY}\n{KEY}\n"), "one key per entry"), (String::new(), "no key"), ("ssh-rsa".into(), "key 1")]
    {
        let refused = server.send(Method::POST, "/users", &with(&bad)).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{bad:?}");
        assert!(refused.text.contains(why), "{bad:?}: {}", refused.text);
    }
}

#[tokio::test]
async fn addresses_that_are_ipv4_in_disguise_are_stored_as_ipv4() {
    let server = Server::start().await;
    let given = ["::ffff:192.0.2.1", "::ffff:10.0.0.0/104", "::ffff:c000:202/128", "2001:db8::/32", "192.0.2.0/24"];
    let stored = json!(["192.0.2.1", "10.0.0.0/8", "192.0.2.2", "2001:db8::/32", "192.0.2.0/24"]);
    let filters = json!({"denied_ip": given, "allowed_ip": given});
    let user = json!({"username": "ann", "permissions": {"/": ["*"]}, "filters": filters});
    let made = server.send(Method::POST, "/users", &user).await.json();
    assert_eq!((&made["filters"]["denied_ip"], &made["filters"]["allowed_ip"]), (&stored, &stored), "{made}");
    let admin = json!({"username": "ann", "permissions": ["view_users"], "filters": {"allow_list": given}});
    let made = server.send(Method::POST, "/admins", &admin).await.json();
    assert_eq!(made["filters"]["allow_list"], stored, "{made}");
}

#[tokio::test]
async fn a_name_of_an_api_key_shows_all_that_it_holds() {
    let server = Server::start().await;
    for (name, status) in [
        ("nightly b\u{fc}ild \u{1f980}", StatusCode::CREATED),
        ("a\u{202e}b", StatusCode::BAD_REQUEST),
        ("a\u{200b}b", StatusCode::BAD_REQUEST),
        ("a\nb", StatusCode::BAD_REQUEST),
        ("\u{1b}[2J", StatusCode::BAD_REQUEST),
    ] {
        let made = server.send(Method::POST, "/apikeys", &json!({"name": name, "scope": 1})).await;
        assert_eq!(made.status, status, "{name:?}: {}", made.text);
    }
}

#[tokio::test]
async fn what_sftpgo_denies_is_taken_in_its_own_words() {
    let server = Server::start().await;
    let filters = json!({"denied_login_methods": ["keyboard-interactive", "password-over-SSH"], "denied_protocols": ["DAV", "FTP"]});
    let user = json!({"username": "ann", "permissions": {"/": ["*"]}, "filters": filters});
    server.call(axum::http::Method::POST, "/loaddata", &[], json!({"users": [user]}).to_string()).await;
    let stored = server.get("/users/ann").await.json()["filters"].take();
    assert_eq!(
        json!([stored["denied_login_methods"], stored["denied_protocols"]]),
        json!([["keyboard-interactive", "password-over-SSH"], ["DAV", "FTP"]])
    );
}
