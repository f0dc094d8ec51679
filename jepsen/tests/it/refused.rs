//! Tests that any node can show why logins were refused on all nodes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use flotilla_jepsen::client::{Sftp, SshLoginError};
use flotilla_jepsen::lab::Lab;
use tokio::process::Command;

use crate::sftpgo_client::run;

/// Bans an address after two wrong passwords, even on loopback, for longer than a test lasts.
const STRICT: &str = "[sftp.penalties]\nauth_failed_seconds = 300\nmin_seconds = 500\nmax_seconds = 900\nexempt = []\n";

async fn wrong(lab: &Lab, node: usize, user: &str) {
    let denied = Sftp::login_with(lab.sftp_port(node), user, "wrong").await.unwrap();
    assert!(matches!(denied, Err(SshLoginError::Denied)), "{user} at node {node}");
}

async fn cli(lab: &Lab, node: usize, arguments: &[&str]) -> String {
    let (ok, text) = lab.cli(node, arguments).await.unwrap();
    assert!(ok, "{arguments:?}: {text}");
    text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_command_shows_refused_logins_and_held_addresses_of_all_nodes_and_another_lifts_them() {
    let mut lab = Lab::plan(3).configure_all(STRICT).start().await.unwrap();
    lab.user("partner", 0, 0, 0).await.unwrap();
    for (node, user) in [(1, "partner"), (2, "partner"), (2, "nobody")] {
        wrong(&lab, node, user).await;
    }
    let told = cli(&lab, 3, &["login", "refused", "--user", "partner"]).await;
    assert_eq!(told.matches("credential is wrong").count(), 2, "{told}");
    assert!(told.contains("SSH-2.0-") && !told.contains("nobody"), "{told}");
    assert!(told.contains("node1") && told.contains("node2"), "by the names that people gave the machines: {told}");
    assert!(cli(&lab, 1, &["login", "refused", "--since", "1h"]).await.contains("user does not exist"));

    lab.until(Duration::from_secs(20), "node 2 holds the address off", async || {
        Ok(lab.cli(3, &["login", "held"]).await?.1.contains("2 after wrong credentials"))
    })
    .await
    .unwrap();
    assert!(Sftp::login(lab.sftp_port(2), "partner").await.map_or(true, |login| login.is_err()), "the right password");
    cli(&lab, 3, &["login", "release", "127.0.0.1"]).await;
    assert!(!cli(&lab, 1, &["login", "held"]).await.contains("127.0.0.1"));
    Sftp::login(lab.sftp_port(2), "partner").await.unwrap().expect("let in again").leave().await;
    assert!(cli(&lab, 1, &["events", "--changes"]).await.contains("address_released"));

    lab.kill(3).unwrap();
    let told = cli(&lab, 1, &["login", "refused"]).await;
    assert!(told.contains("node 3 does not answer") && told.contains("partner"), "{told}");
    guesses_are_counted(&lab).await.unwrap();
}

/// Runs the manual's fail2ban filter on the nodes' logs.
async fn guesses_are_counted(lab: &Lab) -> Result<()> {
    let manual = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/administer.md"))?;
    let (_, behind) = manual.split_once("```ini\n# /etc/fail2ban/filter.d/flotilla.conf\n").context("the filter")?;
    let filter = lab.folder().join("flotilla.conf");
    std::fs::write(&filter, behind.split("```").next().unwrap_or_default())?;
    let tool = fail2ban().await?;
    // This package of Debian runs only on Debian's Python.
    let mut guesses = Command::new("/usr/bin/python3");
    guesses.env("PYTHONPATH", tool.join("usr/lib/python3/dist-packages")).arg(tool.join("usr/bin/fail2ban-regex"));
    guesses.arg("-c").arg(tool.join("etc/fail2ban")).args(["--raw", "--out", "ip"]);
    guesses.arg(lab.folder().join("node2/node.log")).arg(&filter);
    let found = run("fail2ban-regex", &mut guesses).await?;
    assert_eq!(found.split_whitespace().collect::<Vec<_>>(), ["127.0.0.1"; 2], "{found}");
    Ok(())
}

/// Downloads and unpacks Debian's fail2ban package, and returns its folder. The package is not installed, because that
/// would start a service.
async fn fail2ban() -> Result<PathBuf> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("fail2ban");
    if folder.join("usr/bin/fail2ban-regex").exists() {
        return Ok(folder);
    }
    std::fs::create_dir_all(&folder)?;
    let script =
        "apt-get download fail2ban || { apt-get update && apt-get download fail2ban; } && dpkg -x fail2ban_*.deb .";
    let mut get = Command::new("sh");
    run("apt-get download fail2ban", get.args(["-c", script]).current_dir(&folder)).await?;
    Ok(folder)
}
