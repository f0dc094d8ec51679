//! Tests that no interface mistakes a hash for a plain password.

use axum::body::Body;
use axum::http::{Method, StatusCode};
use base64::Engine;
use flotilla_auth::stored::{PasswordForm, canonical, read};
use flotilla_cluster::Cluster as _;
use flotilla_model::command::UpdateUser;
use flotilla_model::{AdminSpec, Command, Name, Refusal, UserPatch, Username};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::fixture::{Server, user};

/// A table with a sample of each password hash format. The tab-separated columns are name, format, password and hash.
const HASHES: &str = include_str!("../../../node/auth/tests/it/hashes.tsv");

/// Returns a `(password, hash)` pair for each sample hash format.
fn hashes() -> impl Iterator<Item = (&'static str, &'static str)> {
    HASHES.lines().skip(1).map(|line| {
        let columns: Vec<_> = line.split('\t').collect();
        (columns[2], columns[3])
    })
}

impl Server {
    /// Returns the stored password hashes of the user `ann` and of the admin `ann`.
    fn stored(&self) -> [Option<String>; 2] {
        let state = self.cluster.state();
        let user = state.user(&Username::parse("ann").expect("a name")).and_then(|user| user.password_hash.clone());
        let admin = state.record::<AdminSpec>(&Name::parse("ann").expect("a name"));
        [user, admin.and_then(|admin| admin.spec.password_hash.clone())]
    }

    /// Sends a password through every call that takes one, and returns which calls accepted it.
    async fn by_each_way(&self, password: &str) -> Vec<bool> {
        let permissions = json!({"/": ["*"]});
        let user_body = json!({"status": 1, "username": "ann", "password": password, "permissions": permissions});
        let admin_body = json!({"status": 1, "username": "ann", "password": password, "permissions": ["view_users"]});
        let rest = [
            (Method::POST, "/users", user_body.clone()),
            (Method::PUT, "/users/ann", user_body.clone()),
            (Method::POST, "/loaddata", json!({"users": [user_body]})),
            (Method::POST, "/admins", admin_body.clone()),
            (Method::PUT, "/admins/ann", admin_body.clone()),
            (Method::POST, "/loaddata", json!({"admins": [admin_body]})),
        ];
        let mut taken = Vec::new();
        for (method, path, body) in rest {
            let answer = self.send(method, path, &body).await;
            let is_there = answer.status == StatusCode::CONFLICT;
            let named = answer.status.is_success() || is_there || names_the_password(&answer.json());
            assert!(named, "{path}: {}", answer.text);
            taken.push(answer.status.is_success());
        }
        let update_mask = Some(flotilla_proto::FieldMask { paths: vec!["password".into()] });
        let password = Some(password.to_owned());
        let change = v1::UpdateUserRequest {
            user: Some(user("ann")),
            update_mask: update_mask.clone(),
            password: password.clone(),
            ..Default::default()
        };
        taken.push(self.users().update_user(change).await.is_ok());
        let admin = Some(v1::Admin { username: "ann".into(), ..Default::default() });
        let change = v1::UpdateAdminRequest { admin, update_mask, password, ..Default::default() };
        taken.push(self.admins().update_admin(change).await.is_ok());
        taken
    }
}

fn names_the_password(error: &Value) -> bool {
    error["code"] == "invalid" && error["message"].as_str().is_some_and(|text| text.contains("password: "))
}

#[tokio::test]
async fn the_text_of_a_hash_is_no_password_by_any_way() {
    let server = Server::start().await;
    server.add("ann").await;
    let admin = json!({"username": "ann", "permissions": ["view_users"]});
    assert_eq!(server.send(Method::POST, "/admins", &admin).await.status, StatusCode::CREATED);
    let mut kept = 0;
    for (_, hash) in hashes() {
        for text in [hash.to_owned(), format!("{hash}\n")] {
            let before = server.stored();
            let taken = server.by_each_way(&text).await;
            // Both are there already.
            assert!(!taken[0] && !taken[3], "{hash}");
            let verified = matches!(read(hash), PasswordForm::Known(kind) if kind.is_verified());
            assert_eq!(taken.iter().filter(|taken| **taken).count(), if verified { 6 } else { 0 }, "{hash}: {taken:?}");
            if !verified {
                assert_eq!(server.stored(), before, "{hash}");
                continue;
            }
            for stored in server.stored() {
                assert_eq!(stored.expect("a hash"), canonical(hash));
                kept += 1;
            }
        }
    }
    assert_eq!(kept, 43 * 4, "as they are and with a line end, of a user and an admin");
}

#[tokio::test]
async fn an_admin_s_hash_becomes_argon2id_at_a_login_and_the_token_lives() {
    let server = Server::start().await;
    let (password, hash) = hashes().find(|(_, hash)| hash.starts_with("$2a$")).expect("a bcrypt hash");
    let made =
        server.send(Method::POST, "/admins", &json!({"username": "ann", "password": hash, "permissions": ["*"]})).await;
    let basic = format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("ann:{password}")));
    let login = server.bare(Method::GET, "/api/v2/token", &[("authorization", &basic)], Body::empty()).await.json();
    let stored = server.stored()[1].clone().expect("a hash");
    assert!(
        stored.starts_with("$argon2id$") && flotilla_auth::verify_password(&stored, password.as_bytes()) == Ok(true)
    );
    let bearer = format!("Bearer {}", login["access_token"].as_str().expect("a token"));
    let read = server.bare(Method::GET, "/api/v2/admins/ann", &[("authorization", &bearer)], Body::empty()).await;
    assert_eq!(read.header("etag"), made.header("etag"));
}

#[tokio::test]
async fn a_dump_names_the_users_whose_hash_sftpgo_does_not_know_and_loads_again() {
    let server = Server::start().await;
    let names = ["bcrypt-2a", "bcrypt-2y", "ldap-md5", "passlib-pbkdf2-sha256", "sftpgo-md5", "sftpgo-pbkdf2-sha256"];
    for row in HASHES.lines().map(|line| Vec::from_iter(line.split('\t'))).filter(|row| names.contains(&row[0])) {
        let body = json!({"username": row[0], "password": row[3], "permissions": {"/": ["*"]}});
        assert_eq!(server.send(Method::POST, "/users", &body).await.status, StatusCode::CREATED);
    }
    let dump = server.get("/dumpdata?output-data=1").await.json();
    assert_eq!(dump["hash_unknown_to_sftpgo"], json!(names[1..4]));
    assert_eq!(server.send(Method::POST, "/loaddata", &dump).await.status, StatusCode::OK);
}

#[tokio::test]
async fn who_says_what_the_text_is_is_believed() {
    let server = Server::start().await;
    let (_, unverified) = hashes().find(|(_, hash)| hash.starts_with("$gy$")).expect("a gost-yescrypt hash");
    let body = |name: &str, password: &str, kind: &str| json!({"username": name, "password": password, "password_kind": kind, "permissions": {"/": ["*"]}});
    let made = server.send(Method::POST, "/users", &body("ann", unverified, "clear")).await;
    assert_eq!(made.status, StatusCode::CREATED, "{}", made.text);
    let [stored, _] = server.stored();
    assert_eq!(flotilla_auth::verify_password(&stored.expect("a hash"), unverified.as_bytes()), Ok(true));
    for (password, kind) in [("correct horse", "hash"), (unverified, "hash"), (unverified, "auto"), ("!!", "auto")] {
        let refused = server.send(Method::POST, "/users", &body("bob", password, kind)).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{password} {kind}: {}", refused.text);
        assert!(names_the_password(&refused.json()), "{}", refused.text);
    }
    // Over gRPC.
    let request = |kind: v1::PasswordKind| v1::CreateUserRequest {
        user: Some(v1::User { password_kind: kind.into(), ..user("cid") }),
        password: Some(unverified.into()),
        ..Default::default()
    };
    let refused = server.users().create_user(request(v1::PasswordKind::Unspecified)).await.expect_err("a hash");
    assert!(refused.message().contains("gost-yescrypt"), "{refused}");
    server.users().create_user(request(v1::PasswordKind::Clear)).await.expect("said to be clear");
    let permissions = vec!["view_users".to_owned()];
    let request = |kind: v1::PasswordKind| v1::CreateAdminRequest {
        admin: Some(v1::Admin {
            username: "ann".into(),
            permissions: permissions.clone(),
            password_kind: kind.into(),
            ..Default::default()
        }),
        password: Some(unverified.into()),
        ..Default::default()
    };
    let refused = server.admins().create_admin(request(v1::PasswordKind::Unspecified)).await.expect_err("a hash");
    assert!(refused.message().contains("gost-yescrypt"), "{refused}");
    server.admins().create_admin(request(v1::PasswordKind::Clear)).await.expect("said to be clear");
    let [_, stored] = server.stored();
    assert_eq!(flotilla_auth::verify_password(&stored.expect("a hash"), unverified.as_bytes()), Ok(true));
}

/// The state machine accepts known password hash formats and refuses plain passwords. It must accept every format that
/// the API stores, including those that only a later version can verify.
#[tokio::test]
async fn apply_takes_hashes_of_known_kinds_and_nothing_else() {
    let server = Server::start().await;
    server.add("ann").await;
    let put = |text: &str| {
        let patch = UserPatch { password_hash: Some(Some(text.into())), ..UserPatch::default() };
        let username = Username::parse("ann").expect("a name");
        server.cluster.local.apply(Command::UpdateUser(UpdateUser { username, expected_revision: None, patch })).reply
    };
    for (password, hash) in hashes() {
        let known = matches!(flotilla_auth::stored::read(hash), flotilla_auth::stored::PasswordForm::Known(_));
        let unverifiable = hash.starts_with("$gy$") || hash.starts_with("{sha1}");
        assert_eq!(put(hash).is_ok(), known && !unverifiable, "{hash}");
        assert!(matches!(put(password), Err(Refusal::Invalid(_))), "{password}");
    }
}

/// When a dump is loaded, a locked-account placeholder leaves the user without a password. A value that could be either
/// a hash or a password is refused. Both occur in password columns copied from other systems.
#[tokio::test]
async fn a_dump_leaves_locked_users_without_a_password_and_guesses_at_nothing() {
    let server = Server::start().await;
    let row = |password: &str, kind: &str| json!({"username": "ann", "password": password, "password_kind": kind, "permissions": {"/": ["*"]}});
    let load = async |section: &str, row: Value| server.send(Method::POST, "/loaddata", &json!({section: [row]})).await;
    let digest = "5f4dcc3b5aa765d61d8327deb882cf99";
    for section in ["users", "admins"] {
        let mut row = row(digest, "auto");
        if section == "admins" {
            row["permissions"] = json!(["view_users"]);
        }
        let refused = load(section, row).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{section}: {}", refused.text);
        assert!(
            refused.text.contains(&format!("{section}[0]: ")) && refused.text.contains("digest"),
            "{}",
            refused.text
        );
    }
    for status in [json!(1), Value::Null] {
        assert_eq!(load("users", row(digest, "clear")).await.status, StatusCode::OK);
        let [stored, _] = server.stored();
        assert_eq!(flotilla_auth::verify_password(&stored.expect("a hash"), digest.as_bytes()), Ok(true));
        let mut locked = row("!!", "auto");
        locked["status"] = status;
        assert_eq!(load("users", locked).await.status, StatusCode::OK);
        assert_eq!(server.stored()[0], None, "locked where it comes from");
    }
}

/// A dump from an older version still loads, and its passwords still work. `dump.json` predates the detection of
/// password hashes by their format.
#[tokio::test]
async fn an_old_dump_loads_and_its_passwords_log_in() {
    let server = Server::start().await;
    let loaded = server.call(Method::POST, "/loaddata", &[], include_str!("dump.json")).await;
    assert_eq!(loaded.status, StatusCode::OK, "{}", loaded.text);
    let [user, _] = server.stored();
    assert_eq!(flotilla_auth::verify_password(&user.expect("a hash"), b"correct horse"), Ok(true));
    let ann = server.get("/users/ann").await.json();
    assert_eq!(
        (&ann["role"], &ann["groups"][0]["name"], &ann["max_sessions"]),
        (&json!("east"), &json!("staff"), &json!(3))
    );
    let pair = base64::engine::general_purpose::STANDARD.encode("boss:correct horse");
    let headers = [("authorization", &*format!("Basic {pair}"))];
    assert_eq!(server.bare(Method::GET, "/api/v2/token", &headers, Body::empty()).await.status, StatusCode::OK);
}
