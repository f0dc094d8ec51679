//! Tests that no user has more rights after an import than at the source.

use serde_json::json;

use super::servers::{Database, Kind};
use super::{HASH, Operator, PASSWORD, with_verdict};

const PLAN: &str = "import csv old.csv --skip-refused --no-password-for-unknown";

impl Operator {
    fn table(&self, lines: &str) {
        self.write("old.csv", lines.replace('#', HASH).replace(' ', "\n"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unused_column_that_looks_like_a_restriction_stops_the_plan() {
    let operator = Operator::of(1).await;
    for (column, one, other) in [
        ("acctState", "A", "A"),
        ("VALID_TO", "", "2001-01-01"),
        ("uploadrate", "0", "9"),
        ("max_file_count", "5", "5"),
        ("frei", "J", "N"),
        ("zu", "", "1"),
        ("frist", "", "31.12.2099"),
        ("platz", "5GB", ""),
        ("shell", "/bin/sh", "/bin/false"),
        ("two_factor_secret", "", "x1"),
    ] {
        operator.table(&format!("login,{column} ann,{one} bob,{other}"));
        let (_, question) = operator.run(4, PLAN).await;
        assert!(question.contains(&format!("column \"{column}\" looks like")), "{question}");
        // The first answer is typed as it is printed. It may have all rows refused, but the question is settled.
        let answer = question.split('`').nth(1).unwrap();
        let said = operator.command(1, &format!("{PLAN} {answer}")).output().await.unwrap();
        assert!(String::from_utf8_lossy(&said.stdout).contains("2 rows read"), "{answer}: {said:?}");
        operator.run(0, &format!("{PLAN} --without {}", column.to_lowercase())).await;
    }
    operator.table("id,login,count,used_quota,since,shell,max_x,zip 0,ann,0,7,2020-01-01,/bin/false,0,1 1,bob,1,8,,/bin/false,-1,20991");
    let (_, stop) = operator.run(4, PLAN).await;
    assert!(stop.contains("--harmless=") && !stop.contains("looks like"), "{stop}");
    let plan = operator.json(&format!("{PLAN} --harmless count,used_quota,since,max_x,zip")).await;
    assert_eq!(plan["assumed"][0], "everybody is enabled");

    operator.table("login,frei,expires,writepermission,maxloginnumber ann,y,,0,2 bob,n,,1,0 cid,y,2001-01-01,1,0");
    let plan = operator.json(&format!("{PLAN} --field status=frei --apply")).await;
    assert_eq!(plan["users"], json!({"enabled": 1, "disabled": 1, "expired": 1, "limited": 1, "read_only": 1}));
    assert_eq!(operator.get("users/ann").await["permissions"], json!({"/": ["list", "download"]}));

    operator.write(
        "passwd",
        "a:x:1000:0:::/bin/sh\nb:x:1001:0:::/sbin/nologin\nc:x:1002:0:::/bin/sh\nd:x:1003:0:::/bin/sh",
    );
    operator.write("shadow", "a:*:9:0:99999::::\nb:*:9::::::\nc:*:9:0:90:::40000:\nd:*:0::::::");
    let plan = operator.json("import passwd passwd --shadow shadow").await;
    assert_eq!(["enabled", "disabled"].map(|state| &plan["users"][state]), [2, 2]);
    let reason =
        |name: &str| plan["rows"].as_array().unwrap().iter().find(|row| row["username"] == name).unwrap().to_string();
    assert!(reason("b").contains("/sbin/nologin") && reason("c").contains("aged out"), "{plan}");
    let passwd = "import passwd passwd --shadow shadow --field shell=shell";
    let users = &operator.json(&format!("{passwd} --field password_expires=password_expires")).await["users"];
    assert_eq!(["enabled", "disabled", "expired"].map(|state| &users[state]), [1, 1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disabling_wins_over_a_conflict_and_a_refusal() {
    let operator = Operator::of(1).await;
    let sync = async |rows: &str| {
        operator.table(&format!("login,password,active,home,uid stays,#,1,, {rows}"));
        operator.json(&format!("{PLAN} --apply")).await
    };
    let open = "edited,#,1,, gone,,1,, locked,#,1,, moved,#,1,, odd,#,1,,";
    sync(open).await;
    operator.write("password", PASSWORD);
    operator.run(0, "user passwd gone --password-file password").await;
    operator.run(0, "user update edited --max-sessions 3").await;
    sync("edited,#,0,, locked,*#,1,,x moved,#,0,/archive/m, odd,#,perhaps,,").await;
    for name in ["edited", "gone", "locked", "moved", "odd"] {
        assert_eq!(operator.get(&format!("users/{name}")).await["status"], 0, "broken promise P3: {name}");
    }
    let plan = sync(open).await;
    assert_eq!(
        ["conflict", "change"].map(|verdict| with_verdict(&plan, verdict).join(" ")),
        ["", "edited gone locked moved odd"]
    );
    operator.table("login,active stays,A locked,A moved,A odd,A");
    operator.hears(4, PLAN, "no readable status").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_tries_homes_and_a_password_and_doubts_a_whole_column() {
    let operator = Operator::of(1).await;
    std::os::unix::fs::symlink("/", operator.0.files().join("link")).unwrap();
    operator.table("login,password,home,quota big,,,204800 small,,,500 ann,#,/h/a, bob,,/h/a/, cid,,/h/link,1GB");
    let words = format!("{PLAN} --home /h=$FILES --try-password ann=password");
    operator.write("password", "another");
    operator.hears(4, &words, "does not match").await;
    operator.write("password", PASSWORD);
    let plan = operator.json(&words).await;
    assert_eq!(with_verdict(&plan, "refused"), ["big", "small"]);
    for said in ["the password of ann fits", "1 are not there yet, 1 cannot be used", "symbolic link", "/a with row 5"]
    {
        assert!(plan.to_string().contains(said), "{said}: {plan}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_huge_cell_is_refused_without_being_read() {
    let operator = Operator::of(1).await;
    for (kind, huge) in [(Kind::Sqlite, "zeroblob(200000000)"), (Kind::Postgres, "repeat('x', 200000000)")] {
        let database = Database::start(kind).await;
        database
            .sql(&format!("CREATE TABLE t (login text, notes text); INSERT INTO t VALUES ('ann', {huge}), ('bob', '')"))
            .await;
        operator.write("url", database.url());
        let plan = operator
            .json("import sql --url-file url --table t --skip-refused $(prlimit --pid $$ --data=150000000)")
            .await;
        assert_eq!(with_verdict(&plan, "refused"), ["ann"]);
    }
    operator.write("dump.json", json!({"users": [{"description": "x".repeat(17 << 20)}]}).to_string());
    operator.hears(1, "import sftpgo dump.json", "longer than 16 MiB").await;
}
