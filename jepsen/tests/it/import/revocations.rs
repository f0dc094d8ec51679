//! Tests that a source's revocations arrive whatever else is wrong, and that a failed round shows.

use flotilla_jepsen::client::Sftp;
use serde_json::json;

use super::{HASH, KEY, Operator, PASSWORD};

const ROUND: &str = "import csv old.csv --password-format clear --apply";

impl Operator {
    /// Writes the table. `#` stands for a hash, `K` for a key, and a space for a new line.
    fn lists(&self, lines: &str) {
        self.write("old.csv", lines.replace(' ', "\n").replace('K', KEY).replace('#', HASH));
    }

    async fn lets_in(&self, username: &str, password: &str) -> bool {
        Sftp::login_with(self.0.sftp_port(1), username, password).await.unwrap().is_ok()
    }

    async fn has_keys(&self, username: &str) -> bool {
        self.get(&format!("users/{username}")).await["public_keys"][0].is_string()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edited_users_and_refused_rows_lose_their_revoked_credentials() {
    let operator = Operator::of(1).await;
    operator.lists("login,password,keys,home,uid edited,#,K,, homeless,#,K,, odd,#,K,, same,#,K,,");
    operator.run(0, ROUND).await;
    operator.run(0, "user update edited --max-sessions 9").await;
    operator
        .lists("login,password,keys,home,uid edited,new-secret,,, homeless,new-secret,,/away, odd,,,,x same,#,K,,x");
    operator.hears(4, ROUND, "revocations were applied").await;
    for name in ["edited", "homeless", "odd"] {
        assert!(!operator.has_keys(name).await && !operator.lets_in(name, PASSWORD).await, "broken promise P3: {name}");
    }
    assert!(operator.has_keys("same").await && operator.lets_in("same", PASSWORD).await);
    assert!(operator.lets_in("edited", "new-secret").await);
    assert_eq!(operator.get("users/edited").await["max_sessions"], 9);

    operator.lists("login,password,keys,home,uid edited,new-secret,,, homeless,new-secret,,, odd,,,, same,#,K,,");
    operator.run(0, ROUND).await;
    assert!(operator.lets_in("homeless", "new-secret").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_question_holds_back_all_but_revocations_and_fails_the_round() {
    let operator = Operator::of(1).await;
    operator.lists("login,password,disabled,shell ann,#,0,/bin/false bob,#,1,/bin/false cid,#,0,/bin/false");
    operator.run(0, ROUND).await;
    operator.lists("login,password,disabled,shell ann,#,1,/bin/false bob,#,0,/bin/false new,#,0,/bin/sh");
    operator.hears(4, ROUND, "column \"shell\" looks like").await;
    let users = operator.users().await;
    let enabled = Vec::from_iter(users.iter().filter(|user| user["status"] == 1).map(|user| &user["username"]));
    assert_eq!(json!(enabled), json!(["demo"]), "broken promise P3");
    let source = operator.json("import list").await[0].take();
    assert!(source["phase"] == "failed" && source["failure"].as_str().unwrap().contains("shell"), "{source}");

    operator.run(0, &format!("{ROUND} --without shell")).await;
    assert_eq!(operator.json("import list").await[0]["phase"], "done");
    assert!(operator.lets_in("new", PASSWORD).await && operator.lets_in("bob", PASSWORD).await);
}
