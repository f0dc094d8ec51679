//! Tests logins on three nodes with password hashes and names from other servers.

use flotilla_jepsen::client::{Sftp, Upload, openssh_sftp_by_password};
use serde_json::json;

use super::{HASH, Operator, PASSWORD, with_verdict};

/// Returns the sample password hashes. Each row holds a username, the kind of hash, the password and the hash.
fn hashes() -> impl Iterator<Item = Vec<&'static str>> {
    include_str!("../../../../node/auth/tests/it/hashes.tsv").lines().skip(1).map(|line| line.split('\t').collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_known_hash_logs_in_on_three_nodes_and_becomes_argon2id_under_a_living_session() {
    let operator = Operator::of(3).await;
    operator
        .write("old.csv", hashes().fold("login;hash\n".to_owned(), |rows, row| rows + row[0] + ";" + row[3] + "\n"));
    let plan = operator.json("import csv old.csv --password-format clear --skip-refused --apply").await;
    let refused = with_verdict(&plan, "refused");
    assert_eq!(
        refused.join(" "),
        "dovecot-unknown fairly-new gost-yescrypt ldap-crypt-des postgres-md5 postgres-scram sun-md5"
    );
    for (node, row) in (1..=3).cycle().zip(hashes().filter(|row| !refused.contains(&row[0]))) {
        let session = operator.login(node, row[0], row[2]).await;
        let user = operator.until_upgraded(row[0]).await;
        assert_eq!(user["revision"], user["id"], "as it was created");
        session.raw.stat("/").await.expect("not cut");
        session.leave().await;
        operator.login(node % 3 + 1, row[0], row[2]).await.leave().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_as_they_are_log_in_with_openssh_and_are_administered_everywhere() {
    let operator = Operator::of(1).await;
    let (rest, port) = (operator.0.rest(1).unwrap(), operator.0.sftp_port(1));
    let add = async |name: &str| {
        rest.post("/api/v2/users", &json!({"username": name, "password": HASH, "permissions": {"/": ["*"]}}))
            .await
            .unwrap()
            .0
    };
    let names = [
        ("a+b@example.org", "a+b@example.org"),
        ("anna schmidt", "anna%20schmidt"),
        ("zoë", "zoe%CC%88"),
        ("DOMAIN\\al", "DOMAIN%5Cal"),
        ("%role%", "%25role%25"),
    ];
    for (name, in_path) in names {
        assert_eq!(add(name).await, 201);
        let (is_in, _, said) = openssh_sftp_by_password(port, name, PASSWORD, "mkdir own\n").await.unwrap();
        assert!(is_in && operator.0.files().join(name).join("own").is_dir(), "{name}: {said}");
        operator.run(0, &format!("user update '{name}' --max-sessions 7")).await;
        assert_eq!(operator.get(&format!("users/{in_path}")).await["max_sessions"], 7, "{name}");
    }
    operator.login(1, "ZOE\u{308}", PASSWORD).await.leave().await;
    assert_eq!(add("zoe\u{308}").await, 409);
    for name in ["..", "a/b", "a:b", " a", "a\u{a0}", "a\u{202e}b", "de\u{200d}mo", "a\nb", &"a".repeat(256)] {
        assert_eq!(add(name).await, 400, "{name:?}");
    }
    for (_, in_path) in names {
        assert_eq!(rest.delete(&format!("/api/v2/users/{in_path}")).await.unwrap().0, 200);
    }
}

/// Imports an SFTPGo 2.1 dump, and checks that its user `nicola` can log in. The user comes from SFTPGo's tutorial on
/// running as an OpenSSH subsystem.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_tutorial_s_dump_loads_both_ways_and_nicola_logs_in() {
    let operator = Operator::of(1).await;
    let bcrypt = hashes().find(|row| row[0] == "bcrypt-2a").unwrap();
    let nicola = json!({
        "id": 1, "status": 1, "username": "nicola", "expiration_date": 0, "password": bcrypt[3], "home_dir": "/home/nicola/sftpdir",
        "uid": 0, "gid": 0, "max_sessions": 0, "quota_size": 0, "quota_files": 5, "permissions": {"/": ["*"], "/test": ["list", "upload"]},
        "used_quota_size": 0, "used_quota_files": 0, "last_quota_update": 0, "upload_bandwidth": 128, "download_bandwidth": 0, "last_login": 0,
        "filters": {"tls_username": "None", "hooks": {"external_auth_disabled": false, "pre_login_disabled": false}},
        "filesystem": {"provider": 0, "s3config": {"access_secret": {}}, "cryptconfig": {"passphrase": {}}},
    });
    let admin =
        json!({"id": 1, "status": 1, "username": "admin", "password": bcrypt[3], "permissions": ["*"], "filters": {}});
    let dump = json!({"users": [nicola], "folders": [], "admins": [admin], "version": 8});
    std::fs::create_dir_all(operator.0.files().join("nicola/sftpdir/test")).unwrap();
    let works = async |file: &str| {
        let session = operator.login(1, "nicola", bcrypt[2]).await;
        assert!(matches!(session.upload(file, 10, 10).await, Upload::Stored) && session.download(file).await.is_err());
        assert!(
            Sftp::login_with(operator.0.sftp_port(1), "nicola", bcrypt[3]).await.unwrap().is_err(),
            "broken promise: a hash works as a password"
        );
    };
    operator.write("backup.json", dump.to_string());
    operator.run(0, "import sftpgo backup.json --home /home=$FILES --apply").await;
    works("/test/one").await;
    operator.run(0, "import undo backup").await;
    let load = format!("/api/v2/loaddata?home=/home={}", operator.0.files().display());
    assert_eq!(operator.0.rest(1).unwrap().post(&load, &dump).await.unwrap().0, 200);
    works("/test/two").await;
}
