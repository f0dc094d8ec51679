//! Kills the import command and the leader during an import.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Child;

use super::{HASH, Operator, PASSWORD};

const USERS: u64 = 6_000;

fn signal(tool: &Child, signal: Signal) {
    kill_process(Pid::from_raw(tool.id().unwrap() as i32).unwrap(), signal).unwrap();
}

impl Operator {
    /// Starts an import command, and returns it suspended with SIGSTOP partway through. The command runs in short
    /// bursts until the field `count` of `import list` has grown.
    async fn stopped_within(&self, node: usize, words: &str, count: &str) -> Child {
        let counted = async || {
            let run = self.json("import list").await[0].clone();
            run[count].as_u64().filter(|_| run["open"] == true).unwrap_or(0)
        };
        let (before, tool) = (counted().await, self.command(node, words).spawn().unwrap());
        let has_grown = async || {
            signal(&tool, Signal::CONT);
            tokio::time::sleep(Duration::from_millis(30)).await;
            signal(&tool, Signal::STOP);
            Ok(counted().await > before)
        };
        self.0.until(Duration::from_secs(120), words, has_grown).await.unwrap();
        tool
    }

    async fn assert_nobody_is_seen(&self) {
        assert_eq!(
            self.json("user list").await.as_array().unwrap().len(),
            1,
            "broken promise: half an import is visible"
        );
        self.run(3, "user show u0").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_whose_tool_or_leader_is_killed_goes_on_or_leaves_nothing() {
    let mut operator = Operator::of(3).await;
    operator.write("old.csv", (0..USERS).fold("login,pw\n".to_owned(), |rows, n| rows + &format!("u{n},{HASH}\n")));
    operator.run(0, "import csv old.csv").await;

    operator.stopped_within(1, "import apply old.plan", "created").await.kill().await.unwrap();
    operator.assert_nobody_is_seen().await;
    operator.hears(4, "import csv old.csv", "a run of old is open").await;
    assert_eq!(operator.json("import undo old").await["users"], 0);

    operator.stopped_within(2, "import apply old.plan", "created").await.kill().await.unwrap();
    let leader = operator.0.leader().await.unwrap();
    let timer = operator.stopped_within(leader, "import csv old.csv --apply", "created").await;
    operator.assert_nobody_is_seen().await;
    signal(&timer, Signal::CONT);
    operator.0.kill(leader).unwrap();
    let done = timer.wait_with_output().await.unwrap();
    assert!(
        done.status.success() && String::from_utf8_lossy(&done.stdout).contains(&format!("{USERS} unchanged")),
        "{done:?}"
    );
    operator.0.restart(leader).await.unwrap();
    operator.0.until_ready(Duration::from_secs(60)).await.unwrap();
    operator.login(leader, &format!("u{}", USERS - 1), PASSWORD).await.leave().await;

    operator.stopped_within(3, "import undo old", "undone").await.kill().await.unwrap();
    assert_eq!(operator.json("import undo old").await["undone"], USERS);
    operator.assert_nobody_is_seen().await;
}
