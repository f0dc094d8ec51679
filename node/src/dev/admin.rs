//! The admin with which one logs in to the console of `flotilla dev`.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use flotilla_auth::secret::random_text;
use http::{Method, StatusCode};
use serde_json::json;

use super::START_TIMEOUT;
use super::client::AdminClient;
use crate::secrets::write_secret;

const PASSWORD_FILE: &str = "admin.password";

/// Creates the admin `admin` through the node at `port`. An existing admin of that name is left as it is.
pub(super) async fn ensure_exists(port: u16, dir: &Path) -> Result<()> {
    let node = AdminClient::new(port, dir)?;
    let end = tokio::time::Instant::now() + START_TIMEOUT;

    loop {
        let created = create_if_missing(&node, dir).await;
        if created.is_ok() || tokio::time::Instant::now() >= end {
            return created.context("the console's admin cannot be created");
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn create_if_missing(node: &AdminClient, dir: &Path) -> Result<()> {
    let mut response = node.get("/api/v2/admins/admin").await?;
    if response.0 == StatusCode::NOT_FOUND {
        response = node.send(Method::POST, "/api/v2/admins", record(dir)?).await?;
    }

    let (status, body) = response;
    ensure!(status.is_success(), "{status}: {body}");
    Ok(())
}

/// Returns the admin as JSON, and writes its password file if there is none.
fn record(dir: &Path) -> Result<String> {
    let file = dir.join(PASSWORD_FILE);
    if !file.exists() {
        write_secret(&file, random_text(20).as_bytes())?;
    }
    let hash = flotilla_auth::hash_password(std::fs::read_to_string(file)?.trim().as_bytes())?;
    Ok(json!({"username": "admin", "password": hash, "permissions": ["*"]}).to_string())
}

pub(super) fn how_to_log_in(dir: &Path) -> String {
    match dir.join(PASSWORD_FILE) {
        file if file.exists() => format!("log in as admin, with the password in {}", file.display()),
        _ => "log in as admin, with the password that you gave it".to_owned(),
    }
}
