//! Imports a table of 1,000 users with many invalid values. Each row must be either imported or refused, never partly
//! imported.

use serde_json::json;

use super::servers::{Database, Kind};
use super::{HASH, KEY, Operator, PASSWORD};

/// SQL assignments that each put an odd or invalid value into every twentieth row. Each comes with a fragment of the
/// expected error, or `None` if the user is still imported.
const DIRT: [(&str, Option<&str>); 20] = [
    ("quota_mb = 5", None),
    ("quota_mb = -1", None),
    ("quota_mb = NULL", None),
    ("expires = '0000-00-00 00:00:00'", None),
    ("ssh_keys = 'ssh-rsa broken' || chr(10) || ssh_keys", None),
    ("home = home || '//./in'", None),
    ("pw = left(pw, 25)", Some("md5-crypt hash is damaged")),
    ("pw = md5(pw)", Some("--password-format md5")),
    ("pw = 'tIPfkZoSFpA/w'", Some("DES")),
    ("pw = '$future$v=1$emfRax7hrhnupbD$rFractnzVJU'", Some("not known: $future$")),
    ("login = login", Some("differs only by case")),
    ("login = 'U' || (n - 1)", Some("differs only by case")),
    ("home = 'relative/' || n", Some("is relative")),
    ("home = '/elsewhere/' || n", Some("none of the storages")),
    ("home = home", Some("contains the home of row")),
    ("home = '/srv/' || (n - 1) || '/inside', quota_mb = 5", None),
    ("home = '/srv/../etc'", Some("contains ..")),
    ("login = '../' || n", Some("username: it contains /")),
    ("expires = '01/02/2031'", Some("--date-order")),
    ("quota_mb = -5", Some("quota_size")),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_row_of_a_dirty_table_has_its_verdict_and_none_is_half_made() {
    let (operator, database) = (Operator::of(1).await, Database::start(Kind::Postgres).await);
    let mut table = format!(
        "CREATE TABLE t (n int, login char(32), pw char(80), home char(80), quota_mb int, expires text, ssh_keys text);
        INSERT INTO t SELECT n, 'u' || n, '{HASH}', '/srv/' || n, 0, NULL, '{KEY}' FROM generate_series(0, 999) n;"
    );
    table.extend(DIRT.iter().enumerate().map(|(at, (dirt, _))| format!("UPDATE t SET {dirt} WHERE n % 20 = {at};")));
    database.sql(&table).await;
    operator.write("old.url", database.url());
    let events = operator.get("events").await;
    let plan = "import sql --url-file old.url --query 'SELECT * FROM t ORDER BY n' --home /srv=$FILES --harmless n";
    let (shown, _) = operator.run(4, plan).await;
    assert!(
        shown.contains("1000 rows read; 650 refused") && shown.contains("--home /elsewhere=") && !shown.contains(HASH),
        "{shown}"
    );
    let rows = operator.json("import show old.plan").await;
    for (n, (_, refused)) in (0..1000).zip(DIRT.iter().cycle()) {
        let (verdict, reason) =
            refused.map_or(("create", if n % 20 == 4 { "key 1 left behind" } else { "" }), |why| ("refused", why));
        assert!(rows[n]["verdict"] == verdict && rows[n]["reason"].as_str().unwrap().contains(reason), "{}", rows[n]);
    }
    operator.hears(4, "import apply old.plan", "--skip-refused").await;
    assert_eq!(operator.get("events").await["events"], events["events"], "nothing has happened so far");
    operator.hears(0, "import apply old.plan --skip-refused", "350 users created").await;
    let users = operator.users().await;
    assert_eq!(users.len(), 351, "broken promise: the import differs from its plan");
    for user in &users[1..] {
        let n: usize = user["username"].as_str().unwrap()[1..].parse().unwrap();
        let (quota, home) = match n % 20 {
            0 => (5 << 20, n.to_string()),
            15 => (5 << 20, format!("{}/inside", n - 1)),
            _ => (0, n.to_string()),
        };
        let fields = ["password", "public_keys", "quota_size", "expiration_date", "home_dir"].map(|field| &user[field]);
        assert_eq!(json!(fields), json!([HASH, [KEY], quota, 0, operator.0.files().join(home)]));
    }
    operator.login(1, "u983", PASSWORD).await.leave().await;
}
