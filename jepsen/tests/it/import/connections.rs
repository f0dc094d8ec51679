//! Tests database connections: TLS, column types, read-only access and errors.

use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};

use super::servers::{Database, Kind};
use super::{KEY, Operator, with_verdict};

const PLAN: &str = "import sql --url-file old.url";

/// Checks that an import cannot write to the database, and that it reads the columns with the mapping from `--suggest`.
/// The database must have a table `people` with one user, whose password is `secret`.
async fn reads_any_type_and_writes_nothing(operator: &Operator, database: &Database) {
    operator.write("old.url", database.url());
    operator.hears(1, &format!("{PLAN} --table nobody"), "people").await;
    operator.hears(1, &format!("{PLAN} --query 'DELETE FROM people RETURNING login'"), "read").await;
    operator.run(1, &format!("{PLAN} --query 'SELECT login FROM people; COMMIT; DELETE FROM people'")).await;
    database.sql("CREATE VIEW seen AS SELECT * FROM people").await;
    let (mapping, _) = operator.run(0, &format!("{PLAN} --table seen --suggest")).await;
    assert!(mapping.contains("say --password-format md5") && mapping.contains("not used: other"), "{mapping}");
    operator.write("map.toml", mapping.replace("password_formats = []", "password_formats = ['md5']"));
    operator.run(0, &format!("{PLAN} --map map.toml --harmless other,more --apply")).await;
    let ann = operator.get("users/ann").await;
    let fields = ["quota_size", "expiration_date", "public_keys"].map(|field| &ann[field]);
    assert_eq!(json!(fields), json!([3 << 19, 4_102_444_800_000u64, [KEY]]));
    operator.login(1, "ann", "secret").await.leave().await;
}

/// Checks the import's database connection in each TLS mode.
///
/// `modes` holds the database's names for off, preferred, required, verify CA and verify host name. `is_encrypted` is
/// an SQL query that returns "yes" if its connection uses TLS, and "no" otherwise.
async fn speaks_tls(operator: &Operator, database: &Database, modes: [&str; 5], is_encrypted: &str) {
    let plan = format!("{PLAN} --source tls --query \"{is_encrypted}\"");
    let authority = format!("&ssl-ca={}", database.file("ca.pem").display());
    let cases = [
        (0, "127.0.0.1", "", Ok("no")),
        (1, "127.0.0.1", "", Ok("yes")),
        (2, "127.0.0.1", "", Ok("yes")),
        (3, "127.0.0.1", "", Err("UnknownIssuer")),
        (3, "127.0.0.1", &authority, Ok("yes")),
        (4, "127.0.0.1", &authority, Err("not valid for name")),
        (4, "localhost", &authority, Ok("yes")),
        (0, "localhost", "&ssl_mode=x", Err("parameter")),
    ];
    for (mode, host, more, expected) in cases {
        operator
            .write("old.url", format!("{}?sslmode={}{more}", database.url().replace("127.0.0.1", host), modes[mode]));
        match expected {
            Ok(name) => assert_eq!(with_verdict(&operator.json(&plan).await, "create"), [name], "{}", modes[mode]),
            Err(why) => operator.hears(1, &plan, why).await,
        }
    }
}

async fn says_what_went_wrong(operator: &Operator, database: &Database, many_rows: &str) {
    let plan = format!("{PLAN} --source broken --query '{many_rows}'");
    operator.write("old.url", database.url().replace("secret", "hunter2"));
    let (_, said) = operator.run(1, &plan).await;
    assert!(said.contains("check the URL") && !said.contains("hunter2"), "{said}");
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    operator.write(
        "old.url",
        database.url().replace(&database.port.to_string(), &relay.local_addr().unwrap().port().to_string()),
    );
    let breaks = async {
        let (mut asks, mut hears) = relay.accept().await.unwrap().0.into_split();
        let (answers, mut server) = TcpStream::connect(("127.0.0.1", database.port)).await.unwrap().into_split();
        let mut some = answers.take(50_000);
        tokio::select! { _ = tokio::io::copy(&mut asks, &mut server) => {}, _ = tokio::io::copy(&mut some, &mut hears) => {} }
    };
    tokio::join!(breaks, operator.hears(1, &plan, "so nothing is planned"));
    assert!(!operator.0.folder().join("broken.plan").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgresql_is_read_in_any_type_and_tls_mode_and_never_written() {
    let (operator, database) = (Operator::of(1).await, Database::start(Kind::Postgres).await);
    let table = format!(
        "CREATE TYPE state AS ENUM ('active', 'locked');
        CREATE TABLE people (login char(20), pw bytea, status state, quota_mb numeric(9, 3), expires timestamptz, ssh_keys text[], allowed_ip inet[], other point, id uuid, more jsonb);
        INSERT INTO people VALUES ('ann', decode(md5('secret'), 'hex'), 'active', 1.5, '2100-01-01 02:00+02', ARRAY['{KEY}'], '{{127.0.0.1,::1}}', '(1,2)', gen_random_uuid(), '[]')"
    );
    database.sql(&table).await;
    reads_any_type_and_writes_nothing(&operator, &database).await;
    let is_encrypted =
        "SELECT CASE WHEN ssl THEN 'yes' ELSE 'no' END AS login FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    speaks_tls(&operator, &database, ["disable", "prefer", "require", "verify-ca", "verify-full"], is_encrypted).await;
    operator.write("old.url", format!("{}?sslmode=allow", database.url()));
    let plan = operator.json(&format!("{PLAN} --source tls --query \"{is_encrypted}\"")).await;
    assert_eq!(with_verdict(&plan, "create"), ["no"]);
    says_what_went_wrong(&operator, &database, "SELECT generate_series(1, 100000) AS login").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mariadb_is_read_in_any_type_and_tls_mode_and_never_written() {
    let (operator, database) = (Operator::of(1).await, Database::start(Kind::MariaDb).await);
    let table = format!(
        "CREATE TABLE people (login char(20) CHARACTER SET latin1, pw binary(16), active bit(1), quota_mb decimal(9, 3), expires datetime, ssh_keys blob, deleted_at datetime, other point, more json);
        INSERT INTO people VALUES ('ann', UNHEX(MD5('secret')), 1, 1.5, '2100-01-01', '{KEY}', '0000-00-00', POINT(1, 2), '[]')"
    );
    database.sql(&table).await;
    reads_any_type_and_writes_nothing(&operator, &database).await;
    database
        .sql("CREATE TABLE padded (login text, pw binary(20)); INSERT INTO padded VALUES ('bob', 'my secret')")
        .await;
    operator.run(0, &format!("{PLAN} --table padded --source padded --password-format clear --apply")).await;
    operator.login(1, "bob", "my secret").await.leave().await;
    let is_encrypted = "SELECT IF(variable_value = '', 'no', 'yes') AS login FROM information_schema.session_status WHERE variable_name = 'ssl_cipher'";
    speaks_tls(
        &operator,
        &database,
        ["DISABLED", "PREFERRED", "REQUIRED", "VERIFY_CA", "VERIFY_IDENTITY"],
        is_encrypted,
    )
    .await;
    database.sql("CREATE USER certified IDENTIFIED BY 'secret' REQUIRE X509; GRANT SELECT ON old.* TO certified").await;
    let (url, plan) = (
        database.url().replace("old:", "certified:"),
        format!("{PLAN} --table people --source tls --without password --harmless other,more"),
    );
    operator.write("old.url", format!("{url}?ssl-mode=REQUIRED"));
    operator.hears(1, &plan, "Access denied").await;
    let [certificate, key] = ["server.pem", "server.key"].map(|name| database.file(name).display().to_string());
    operator.write("old.url", format!("{url}?ssl-mode=REQUIRED&ssl-cert={certificate}&ssl-key={key}"));
    operator.run(0, &plan).await;
    says_what_went_wrong(&operator, &database, "SELECT seq AS login FROM seq_1_to_100000").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sqlite_is_read_in_any_type_and_never_written() {
    let (operator, database) = (Operator::of(1).await, Database::start(Kind::Sqlite).await);
    let table = format!(
        "CREATE TABLE people (login, pw blob, active boolean, quota_mb real, expires datetime, ssh_keys, other geometry);
        INSERT INTO people VALUES ('ann', x'5ebe2294ecd0e0f08eab7690d2a6ee69', true, 1.5, 4102444800, '{KEY}', NULL)"
    );
    database.sql(&table).await;
    reads_any_type_and_writes_nothing(&operator, &database).await;
}
