//! Tests user imports with real databases, the command line and real nodes.

mod connections;
mod dirty;
mod host_keys;
mod in_step;
mod kills;
mod logins;
mod presets;
mod restrictions;
mod revocations;
mod servers;

use std::process::Stdio;
use std::time::Duration;

use flotilla_jepsen::client::Sftp;
use flotilla_jepsen::lab::{Lab, binary};
use serde_json::Value;
use tokio::process::Command;

/// md5-crypt of `PASSWORD`.
const HASH: &str = "$1$NgSPkLGY$gZ252iwevZ5HctmL5GVPi.";
const PASSWORD: &str = "clear-md5crypt-1";
const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIATvjuDuhhc5AiZMPRsxZ6L0M05YrfSQArop2dLyub2Q";

/// A test cluster, with helpers that run `flotilla` commands in its folder as an operator would.
struct Operator(Lab);

impl Operator {
    async fn of(nodes: usize) -> Operator {
        Operator(Lab::start(nodes).await.unwrap())
    }

    fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        std::fs::write(self.0.folder().join(name), text).unwrap();
    }

    /// Builds a `flotilla` command whose arguments `words` are parsed by a shell. The command contacts node `first`,
    /// and falls back to the other nodes.
    fn command(&self, first: usize, words: &str) -> Command {
        let nodes =
            (first..=self.0.size()).chain(1..first).map(|node| format!("127.0.0.1:{}", self.0.admin_port(node)));
        let mut command = Command::new("sh");
        command.args(["-c", &format!("exec \"$0\" {words}")]).arg(binary().unwrap()).current_dir(self.0.folder());
        command
            .env("FLOTILLA_ENDPOINT", Vec::from_iter(nodes).join(","))
            .env("FLOTILLA_TOKEN", self.0.admin_token().unwrap());
        command
            .env("FILES", self.0.files())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    /// Runs a `flotilla` command, asserts that it exits with `code`, and returns its stdout and stderr.
    async fn run(&self, code: i32, words: &str) -> (String, String) {
        let done =
            tokio::time::timeout(Duration::from_secs(180), self.command(1, words).output()).await.unwrap().unwrap();
        let [out, said] = [done.stdout, done.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(done.status.code(), Some(code), "{words}: {said}\n{out:.3000}");
        (out, said)
    }

    async fn json(&self, words: &str) -> Value {
        serde_json::from_str(&self.run(0, &format!("{words} -o json")).await.0).unwrap()
    }

    async fn hears(&self, code: i32, words: &str, expected: &str) {
        let (_, said) = self.run(code, words).await;
        assert!(said.contains(expected), "{words}: {said}");
    }

    async fn get(&self, path: &str) -> Value {
        self.0.rest(1).unwrap().get(&format!("/api/v2/{path}")).await.unwrap().1
    }

    /// Returns all users with their password hashes.
    async fn users(&self) -> Vec<Value> {
        serde_json::from_value(self.get("dumpdata?output-data=1").await["users"].take()).unwrap()
    }

    async fn login(&self, node: usize, username: &str, password: &str) -> Sftp {
        let login = Sftp::login_with(self.0.sftp_port(node), username, password).await.unwrap();
        login.unwrap_or_else(|why| panic!("{username}: {why:?}\n{}", self.0.log_tails()))
    }

    async fn until_upgraded(&self, username: &str) -> Value {
        let row = async || self.users().await.into_iter().find(|user| user["username"] == username).unwrap();
        let is_upgraded = async || Ok(row().await["password"].as_str().unwrap().starts_with("$argon2id$"));
        self.0.until(Duration::from_secs(30), username, is_upgraded).await.unwrap();
        row().await
    }
}

/// Returns the sorted usernames to which an import plan gives this verdict, such as `create` or `refused`.
fn with_verdict<'a>(plan: &'a Value, verdict: &str) -> Vec<&'a str> {
    let rows = plan["rows"].as_array().unwrap().iter().filter(|row| row["verdict"] == verdict);
    let mut names: Vec<&str> = rows.map(|row| row["username"].as_str().unwrap()).collect();
    names.sort_unstable();
    names
}
