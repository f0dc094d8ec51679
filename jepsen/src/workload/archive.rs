//! Records the upload events and the state of each node's archive at the end of a run.

use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::events::page;
use super::{AFTER_RECOVERY, World};
use crate::check::archive::{UPLOADS, VERIFIED, is_complete};

/// How long an archive may take to heal. A node's upkeep pauses for a minute after a disk fault.
const HEAL_TIMEOUT: Duration = Duration::from_secs(100);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Verifies each archive against the newest event. Call it after the last upload.
pub async fn settle(world: &World, is_strict: bool) -> Result<()> {
    let (last, head) = retry(AFTER_RECOVERY, || head(world), |_| true).await?;
    if is_strict {
        world.recorder.observe(UPLOADS, retry(AFTER_RECOVERY, || uploads(world), |_| true).await?);
    }
    join_all(world.fleet.places().map(|node| verify(world, node, last, &head))).await;
    Ok(())
}

/// Returns the newest event's number, and its `NUMBER:HASH`.
async fn head(world: &World) -> Result<(u64, String)> {
    let last = page(world, 1, 0, 1).await?["last"].as_u64().context("no last event")?;
    let newest = page(world, 1, last - 1, 1).await?;
    Ok((last, format!("{last}:{}", newest["events"][0]["hash"].as_str().context("no hash")?)))
}

async fn uploads(world: &World) -> Result<Value> {
    let rows = world.fleet.command(1, &["events", "--kind", "upload", "--status", "ok", "-o", "json"]).await?;
    let upload = |row: &Value| {
        let size = row["details"]["size"].as_str().and_then(|size| size.parse::<u64>().ok());
        json!([row["details"]["username"].as_str().map(super::quota::folder::user_of), row["object_name"], size])
    };
    Ok(serde_json::from_str::<Vec<Value>>(&rows)?.iter().map(upload).collect())
}

async fn verify(world: &World, node: usize, last: u64, head: &str) {
    let data = world.fleet.folder.join(format!("node{node}/data")).display().to_string();
    let arguments = ["events", "verify", &data, "--head", head, "-o", "json"];
    let attempt = || async { Ok(serde_json::from_str::<Value>(&world.fleet.command(node, &arguments).await?)?) };
    let found = retry(HEAL_TIMEOUT, attempt, |found| is_complete(found, last)).await;
    let found = found.unwrap_or_else(|error| json!(format!("{error:#}")));
    world.recorder.observe(VERIFIED, json!({"node": node, "through": last, "found": found}));
}

/// Repeats `attempt` until its result is good or `limit` has passed, and returns the last result.
async fn retry<T, F>(limit: Duration, attempt: impl Fn() -> F, is_good: impl Fn(&T) -> bool) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let end = Instant::now() + limit;
    loop {
        let result = attempt().await;
        if result.as_ref().is_ok_and(&is_good) || Instant::now() > end {
            return result;
        }
        sleep(RETRY_DELAY).await;
    }
}
