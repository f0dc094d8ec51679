//! Tests a gradual migration: repeated imports, manual edits, stale plans and undo.

use std::os::unix::fs::PermissionsExt;

use super::{HASH, Operator, PASSWORD, with_verdict};

const PLAN: &str = "import csv old.csv --password-format clear";

impl Operator {
    fn source_has(&self, rows: &str) {
        self.write("old.csv", format!("login,password,comment\n{}", rows.replace('#', HASH).replace(' ', "\n")));
    }

    /// Returns the users without their revisions and update times.
    async fn settings(&self) -> Vec<serde_json::Value> {
        let mut users = self.users().await;
        users
            .iter_mut()
            .for_each(|user| ["revision", "updated_at"].into_iter().for_each(|field| _ = user[field].take()));
        users
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_same_command_again_changes_what_changed_and_cuts_nobody_for_nothing() {
    let operator = Operator::of(3).await;
    let sync = async |more: &str| operator.json(&format!("{PLAN} --apply {more}")).await;
    operator.source_has("ann,#, bob,first-secret, cid,first-secret, dan,#, eve,#, fay,#,");
    sync("").await;
    let plan = operator.0.folder().join("old.plan");
    assert!(
        !std::fs::read_to_string(&plan).unwrap().contains("first-secret"),
        "broken promise: the plan holds a password"
    );
    assert_eq!(
        plan.metadata().unwrap().permissions().mode() & 0o777,
        0o600,
        "broken promise: others can read the plan"
    );
    let staying = [operator.login(2, "ann", PASSWORD).await, operator.login(3, "bob", "first-secret").await];
    let cid = operator.login(2, "cid", "first-secret").await;
    operator.until_upgraded("ann").await;
    let users = operator.users().await;
    assert_eq!((sync("").await["counts"]["unchanged"].as_u64(), operator.users().await), (Some(6), users));

    operator.run(0, "user update dan --max-sessions 3").await;
    operator.run(0, "user remove eve").await;
    let before = operator.settings().await;
    operator.source_has("ann,#,new bob,first-secret,new cid,second-secret, dan,#, eve,#, gus,#, demo,#,");
    let plan = sync("").await;
    let verdicts = ["change", "conflict", "disable", "create"].map(|verdict| with_verdict(&plan, verdict).join(" "));
    assert_eq!(verdicts, ["ann bob cid", "demo eve", "fay", "gus"]);
    assert!(cid.raw.stat("/").await.is_err(), "broken promise P3: its password was taken away");
    operator.login(3, "cid", "second-secret").await.leave().await;
    assert_eq!(operator.get("users/fay").await["status"], 0, "broken promise P3");
    assert_eq!(sync("").await["counts"]["unchanged"], 5);
    operator.hears(0, "import undo old", "5 users deleted or put back").await;
    assert_eq!(operator.settings().await, before);
    for session in staying {
        session.raw.stat("/").await.expect("never cut");
    }

    sync("--overwrite dan --overwrite eve").await;
    assert_eq!(with_verdict(&sync("").await, "conflict"), ["demo"]);
    let before = operator.users().await;
    operator.source_has("");
    operator.hears(4, &format!("{PLAN} --apply"), "Is it the right table?").await;
    assert_eq!(operator.users().await, before);
    operator.run(0, "import undo old --all").await;
    let left = Vec::from_iter(operator.users().await.into_iter().map(|mut user| user["username"].take()));
    assert_eq!(left, ["dan", "demo"], "only the user with an admin's value stays");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_that_no_longer_fits_is_refused_and_leaves_nothing() {
    let operator = Operator::of(1).await;
    operator.source_has("ann,#,");
    operator.run(0, &format!("{PLAN} --plan early.plan")).await;
    operator.run(0, &format!("{PLAN} --apply")).await;
    operator.hears(0, "import apply old.plan", "applied before").await;
    operator.hears(4, "import apply early.plan", "since this plan was made").await;
    operator.hears(1, &format!("{PLAN} --plan old.csv"), "is not a plan").await;
    operator.source_has("ann,#,new bob,#, cid,#,");
    operator.write("password", PASSWORD);
    for by_hand in [
        "user add cid --password-file password",
        "user add BoB --password-file password",
        "user update ann --max-sessions 1",
    ] {
        operator.run(0, PLAN).await;
        operator.run(0, by_hand).await;
        let before = operator.users().await;
        operator.hears(4, "import apply old.plan", "Nothing is imported: make a new plan").await;
        assert_eq!(
            (operator.users().await, operator.json("import list").await[0]["open"].as_bool()),
            (before, Some(false))
        );
    }
    let plan = std::fs::read_to_string(operator.0.folder().join("old.plan")).unwrap();
    drop(operator);
    let elsewhere = Operator::of(1).await;
    for (text, code, why) in [
        (&*plan, 4, "was made for cluster"),
        (&plan.replace("bob", "rob"), 1, "edited"),
        (&plan[..plan.len() / 2], 1, "cut off"),
    ] {
        elsewhere.write("old.plan", text);
        elsewhere.hears(code, "import apply old.plan", why).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_that_has_changed_its_shape_takes_nothing_away() {
    let operator = Operator::of(1).await;
    operator.write("password", PASSWORD);
    operator.run(0, "user add Zoë --password-file password").await;
    operator.source_has("ann,#, zOË,#, bob,first-secret,");
    let plan = operator.json(&format!("{PLAN} --apply")).await;
    assert_eq!(with_verdict(&plan, "conflict"), ["zOË"]);
    let (hashes, homes) = (&plan["passwords"]["md5-crypt"], &plan["homes"][operator.0.files().to_str().unwrap()]);
    assert!(hashes["users"] == 1 && hashes["first_logins_seconds"].as_f64() > Some(0.0), "{plan}");
    assert!(homes["users"] == 3 && homes["storage"] == "files" && homes["exists"] == true, "{plan}");
    let before = operator.users().await;
    operator.write("old.csv", format!("login,geheim\nann,{HASH}\nbob,first-secret"));
    operator.hears(4, &format!("{PLAN} --apply"), "no longer writes description, password").await;
    operator.hears(4, PLAN, "--field password=COLUMN").await;
    // A missing option is no change of a password.
    operator.source_has("bob,first-secret,");
    operator.hears(4, "import csv old.csv --skip-refused --missing keep --apply", "all 1 rows are refused").await;
    assert_eq!(operator.users().await, before);

    operator.write("old.csv", "kundennr,kennung,platz\n7,cid,5");
    let (mapping, _) = operator.run(0, "import csv old.csv --suggest").await;
    assert!(mapping.contains("#1, #2, #3") && !mapping.contains("kennung"), "{mapping}");
    let (mapping, _) =
        operator.run(0, "import csv old.csv --suggest --field username=kennung --harmless kundennr,platz").await;
    assert!(mapping.contains("not used: platz"), "{mapping}");
    operator.write("map.toml", mapping);
    assert_eq!(
        with_verdict(&operator.json("import csv old.csv --map map.toml --source other").await, "create"),
        ["cid"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_that_takes_long_is_drawn_on_a_terminal() {
    let operator = Operator::of(1).await;
    // The source is a pipe that stays open until the progress bar appears.
    let program = flotilla_jepsen::lab::binary().unwrap();
    let script = format!(
        "mkfifo slow.csv; {{ echo login; for n in $(seq 600); do seq -f u$n-%g 30; grep -qs reading drawn && break; sleep 0.1; done; }} >slow.csv &
        script --quiet --return --flush --command '{} import csv slow.csv' drawn; wait",
        program.display()
    );
    let mut shell = tokio::process::Command::new("bash");
    shell.args(["-ec", &script]).current_dir(operator.0.folder()).stdin(std::process::Stdio::null());
    shell.env("FLOTILLA_ENDPOINT", format!("127.0.0.1:{}", operator.0.admin_port(1)));
    let shown = shell.env("FLOTILLA_TOKEN", operator.0.admin_token().unwrap()).output().await.unwrap().stdout;
    let shown = String::from_utf8_lossy(&shown);
    assert!(
        shown.contains("\rplan of slow: reading ") && shown.contains(" rows\x1b[K") && shown.contains("0 refused"),
        "{shown:?}"
    );
}
