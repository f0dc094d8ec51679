//! Tests the import presets for other products, such as SFTPGo and ProFTPD. Each preset reads its product's tables in
//! every database that the product supports.

use serde_json::{Value, json};

use super::servers::{Database, Kind};
use super::{HASH, KEY, Operator, with_verdict};

fn tables(name: &str) -> String {
    std::fs::read_to_string(format!("{}/tests/it/import/tables/{name}.sql", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

impl Operator {
    /// Imports users from the database, checks that exactly `refused` are rejected, logs in as `u-{kind}`, and undoes
    /// the import. Returns the users from before the undo, by name.
    async fn tries(&self, options: &str, refused: &[&str], kind: &str) -> Value {
        let plan = self
            .json(&format!(
                "import sql --url-file url --source old --home /srv=$FILES --skip-refused --apply {options}"
            ))
            .await;
        assert_eq!(with_verdict(&plan, "refused"), refused, "{options}: {plan:#}");
        let users: serde_json::Map<_, _> =
            self.users().await.into_iter().map(|user| (user["username"].as_str().unwrap().to_owned(), user)).collect();
        assert_eq!(plan["counts"]["create"], users.len() - 1);
        let name = users.keys().find(|name| name.starts_with(&format!("u-{kind}"))).unwrap();
        self.login(1, name, &format!("clear-{kind}-1")).await.leave().await;
        self.run(0, "import undo old").await;
        users.into()
    }

    async fn tries_sftpgo(&self, version: &str, table: &str) {
        let refused: &[&str] = match version {
            "09" => &["u-bad-json", "u-filters", "u-gcs", "u-key-only", "u-s3"],
            _ => &["u-bad-json", "u-filters", "u-gcs", "u-s3"],
        };
        self.run(0, "role add role1").await;
        let users = self.tries(&format!("--preset sftpgo {table}"), refused, "sftpgo-pbkdf2-sha256").await;
        let limits = ["uid", "max_sessions", "quota_size", "quota_files", "upload_bandwidth"]
            .map(|field| &users["u-quota"][field]);
        assert_eq!(json!(limits), json!([1001, 2, 1_048_576, 100, 128]));
        assert_eq!(users["u-perms-list"]["permissions"], json!({"/": ["list", "download"]}));
        assert_eq!(users["u-key-and-password"]["public_keys"], json!([format!("{KEY} fixture")]));
        assert_eq!(
            json!([users["u-disabled"]["status"], users["u-expired"]["expiration_date"]]),
            json!([0, 1_577_836_800_000u64])
        );
        assert!(users["u-soft-deleted"].is_null() && users["ünï code"].is_object());
        assert_eq!(users["u-role"]["role"] == "role1", version == "35");
        let without =
            "--without groups,virtual_folders,upload_data_transfer,total_data_transfer,filters.file_extensions";
        let users = self
            .tries(&format!("--preset sftpgo {table} {without}"), &["u-bad-json", "u-gcs", "u-s3"], "argon2id")
            .await;
        assert_eq!(users["u-filters"]["filters"]["denied_ip"], json!(["192.0.2.66/32"]));
        self.run(0, "role remove role1").await;
    }

    /// Tests the ProFTPD preset on tables with the column names and types from ProFTPD's manual.
    async fn tries_proftpd(&self, database: &Database) {
        let tables = format!(
            "DROP TABLE IF EXISTS users; CREATE TABLE users (userid text, passwd text, uid int, gid int, homedir text, shell text);
            CREATE TABLE sftpuserkeys (name text, user_key text);
            CREATE TABLE quotalimits (name text, quota_type text, per_session boolean, bytes_in_avail float, bytes_out_avail float,
                bytes_xfer_avail float, files_in_avail int, files_out_avail int, files_xfer_avail int);
            INSERT INTO users VALUES ('u-md5crypt', '{HASH}', 1, 1, '/srv/a', ''), ('metered', '{HASH}', 1, 1, '/srv/b', '');
            INSERT INTO sftpuserkeys VALUES ('u-md5crypt', '{KEY} b'), ('u-md5crypt', '{KEY} a');
            INSERT INTO quotalimits VALUES ('u-md5crypt', 'user', false, 1e10, 0, 0, 7, 0, 0), ('metered', 'user', true, 1e6, 0, 0, 0, 0, 0);"
        );
        database.sql(&tables).await;
        let shared = "INSERT INTO users VALUES ('of-group', '', 1, 1, '/srv/c', '');
            INSERT INTO quotalimits VALUES ('staff', 'group', false, 1e9, 0, 0, 0, 0, 0);";
        database.sql(shared).await;
        let users = self.tries("--preset proftpd", &["metered", "of-group"], "md5crypt").await;
        let fields = ["quota_size", "quota_files", "public_keys"].map(|field| &users["u-md5crypt"][field]);
        assert_eq!(json!(fields), json!([10_000_000_000u64, 7, [format!("{KEY} a"), format!("{KEY} b")]]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn presets_read_their_products_tables_in_mariadb() {
    let (operator, database) = (Operator::of(1).await, Database::start(Kind::MariaDb).await);
    let load = async |name: &str| {
        database.sql(&tables(&format!("{name}.mysql"))).await;
        operator.write("url", format!("{}{name}\n", database.url().trim_end_matches("old")));
    };
    load("proftpd").await;
    let proftpd = "--preset proftpd --without shell";
    operator.tries(proftpd, &["u-des-crypt", "u-plain"], "proftpd-sha1").await;
    let users = operator.tries(&format!("{proftpd} --password-format clear"), &["u-des-crypt"], "plain").await;
    let fields = ["quota_size", "quota_files", "public_keys"].map(|field| &users["u-plain"][field]);
    assert_eq!(json!(fields), json!([15 << 20, 50, [format!("{KEY} 256-bit ED25519")]]));
    load("pureftpd").await;
    let users = operator.tries("--preset pure-ftpd --password-format md5,sha1", &["u-plain"], "raw-sha1").await;
    let user = &users["u-raw-sha1"];
    assert_eq!(
        json!([
            user["quota_size"],
            user["download_bandwidth"],
            user["filters"]["allowed_ip"],
            user["home_dir"],
            users["u-md5crypt"]["status"]
        ]),
        json!([10 << 20, 4, ["127.0.0.1"], operator.0.files().join("pure/u-raw-sha1"), 0])
    );
    load("panels").await;
    for preset in ["froxlor", "ispconfig"] {
        let users = operator.tries(&format!("--preset {preset}"), &[], "md5crypt").await;
        assert_eq!(
            json!([users["u-md5crypt"]["quota_size"], users["off"]["quota_size"], users["off"]["status"]]),
            json!([5 << 20, 0, 0])
        );
    }

    load("vsftpd").await;
    operator.tries("--preset vsftpd-pam --table accounts_crypt0 --password-format all-clear", &[], "plain").await;
    operator.tries("--preset vsftpd-pam --table accounts_crypt1 --no-password-for-unknown", &[], "yescrypt").await;
    operator.tries("--preset vsftpd-pam --table accounts_crypt2", &["u-mysql-old-password"], "mysql-password").await;
    operator.tries("--preset vsftpd-pam --table accounts_crypt3 --password-format md5", &[], "raw-md5").await;
    load("laravel").await;
    operator.hears(4, "import sql --url-file url --preset laravel", "`--harmless=email_verified_at`").await;
    operator.tries("--preset laravel --harmless email_verified_at", &[], "bcrypt-2y").await;
    for version in ["09", "35"] {
        load(&format!("sftpgo{version}")).await;
        operator.tries_sftpgo(version, "").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn presets_read_their_products_tables_in_postgresql() {
    let (operator, database) = (Operator::of(1).await, Database::start(Kind::Postgres).await);
    operator.write("url", database.url());
    for version in ["09", "35"] {
        database.sql(&tables(&format!("sftpgo{version}.pgsql"))).await;
        operator.tries_sftpgo(version, &format!("--table sftpgo{version}.users")).await;
    }
    database.sql(&tables("django.pgsql")).await;
    let users = operator.tries("--preset django --table django.auth_user", &[], "django-pbkdf2").await;
    assert_eq!(json!([users["u-django-md5"]["status"], users["u-django-unusable"]["password"]]), json!([0, ""]));
    operator.tries_proftpd(&database).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn presets_read_their_products_tables_in_sqlite() {
    let operator = Operator::of(1).await;
    for version in ["09", "35"] {
        let database = Database::start(Kind::Sqlite).await;
        operator.write("url", database.url());
        let tables = tables(&format!("sftpgo{version}.pgsql"))
            .replace("serial", "integer")
            .replace("GENERATED ALWAYS AS IDENTITY", "");
        database.sql(&tables[tables.find("CREATE TABLE").unwrap()..]).await;
        operator.tries_sftpgo(version, "").await;
        operator.tries_proftpd(&database).await;
    }
}
