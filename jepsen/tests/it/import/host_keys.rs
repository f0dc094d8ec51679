//! Tests that a client that knows only one imported host key connects without a warning.

use std::time::Duration;

use tokio::process::Command;

use super::Operator;
use crate::sftpgo_client::run;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_knows_an_imported_host_key_sees_no_warning_on_any_node() {
    let operator = Operator::of(3).await;
    let shell = async |script: &str| {
        run(script, Command::new("sh").args(["-ec", script]).current_dir(operator.0.folder())).await
    };
    let make = "ssh-keygen -qN '' -t ed25519 -f ed25519; ssh-keygen -qN '' -t ecdsa -m PEM -f ecdsa; ssh-keygen -qN '' -t rsa -b 2048 -f rsa
        cp rsa pem; ssh-keygen -pN '' -m PEM -f pem; ssh-keygen -qN secret -t ed25519 -f locked; sed 's/$/\\r/' ed25519 >crlf";
    shell(make).await.unwrap();
    let connects = async |node: usize, key: &str| {
        let options = "-o StrictHostKeyChecking=yes -o HostKeyAlias=old -o UserKnownHostsFile=known -o BatchMode=no -o PubkeyAuthentication=no";
        let port = operator.0.sftp_port(node);
        shell(&format!("echo old $(cat {key}.pub) >known; sshpass -f demo.password sftp {options} -b /dev/null -P {port} demo@127.0.0.1")).await.is_ok()
    };
    assert!(!connects(1, "ed25519").await);
    for (files, why) in [
        ("ed25519 rsa", "RUSTSEC"),
        ("ed25519.pub", "without .pub"),
        ("locked", "passphrase"),
        ("ed25519 crlf", "one key of each type"),
    ] {
        operator.hears(2, &format!("host-key import {files}"), why).await;
    }
    operator.hears(0, "host-key import rsa --allow-rsa --only", "may leak").await;
    assert_eq!(operator.json("host-key list").await.as_array().unwrap().len(), 1);
    operator.run(0, "host-key import pem --allow-rsa").await;
    operator.run(0, "host-key import crlf ecdsa").await;
    for (node, key) in (1..).zip(["ed25519", "ecdsa", "rsa"]) {
        operator.0.until(Duration::from_secs(60), key, async || Ok(connects(node, key).await)).await.unwrap();
    }
}
