//! Measures what groups and mounts add to a login.

use std::time::Instant;

use anyhow::{Result, ensure};
use flotilla_jepsen::client::SshClient;
use flotilla_jepsen::lab::Lab;
use serde_json::{Value, json};

use crate::{Size, median, rates};

/// Compares the logins of a plain user with those of a user with eight groups and 64 mounts. The two take turns.
pub async fn logins(lab: &Lab, size: &Size) -> Result<()> {
    let key = lab.folder().join("demo.key");
    let public_keys = lab.rest(1)?.get("/api/v2/users/demo").await?.1["public_keys"].take();
    let users = [("plain", Vec::new()), ("member", create_groups(lab).await?)];
    for (name, groups) in &users {
        create(
            lab,
            "users",
            json!({"username": name, "public_keys": public_keys, "permissions": {"/": ["*"]}, "groups": groups}),
        )
        .await?;
    }
    let mut times = [Vec::new(), Vec::new()];
    for turn in 0..2 * size.logins {
        let started = Instant::now();
        let login = SshClient::login_with_key(lab.sftp_port(turn % 3 + 1), users[turn % 2].0, &key).await;
        ensure!(rates::leave(login).await, "a login failed");
        times[turn % 2].push(started.elapsed().as_secs_f64() * 1e3);
    }
    let [plain, member] = times.map(median);
    println!("login with 8 groups and 64 mounts: {member:.2} ms, plain {plain:.2} ms, ratio {:.3}", member / plain);
    Ok(())
}

/// Creates eight groups with eight folders each, and returns the memberships.
async fn create_groups(lab: &Lab) -> Result<Vec<Value>> {
    let mut memberships = Vec::new();
    for group in (0..8).map(|number| format!("group{number}")) {
        let mut mounts = Vec::new();
        for name in (0..8).map(|number| format!("{group}-{number}")) {
            let path = lab.folder().join("files/shared").join(&name);
            create(lab, "folders", json!({"name": name, "mapped_path": path, "quota_size": 1 << 20})).await?;
            mounts.push(json!({"name": name, "virtual_path": format!("/{name}")}));
        }
        create(lab, "groups", json!({"name": group, "virtual_folders": mounts})).await?;
        memberships.push(json!({"name": group, "type": if memberships.is_empty() { 1 } else { 2 }}));
    }
    Ok(memberships)
}

async fn create(lab: &Lab, kind: &str, record: Value) -> Result<()> {
    let (status, answer) = lab.rest(1)?.post(&format!("/api/v2/{kind}"), &record).await?;
    ensure!(status == 201, "{answer}");
    Ok(())
}
