//! Requests quota scans while the users are active, and polls until the results are committed.

use std::time::Duration;

use rand::RngExt;
use serde_json::json;

use super::World;

/// How long to wait for a scan before requesting another.
const SCAN_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ADMIN: Duration = Duration::from_secs(2);

/// Keeps requesting quota scans for the user, from the start of the faults until the run stops. Scans must complete in
/// the final, fault-free phase.
pub(super) async fn scan(world: &World, user: &'static str) {
    let (mut random, process) = (world.random(4_800), world.recorder.process());
    while !world.stopping() {
        world.pause(Duration::from_millis(random.random_range(300..2_000))).await;
        if world.before_faults() {
            continue;
        }
        let node = world.any_node(&mut random);
        let open = world.recorder.invoke(process, "W4.scan", json!({"user": user, "node": node}));
        let asked_ns = open.invoked_ns;
        let path = format!("/api/v2/quotas/users/{user}/scan");
        match world.fleet.admin(node).post(&path, &json!({}), ADMIN).await {
            Ok(answer) if answer.status == 202 => {
                open.ok(json!({"index": answer.index}));
                follow(world, user, answer.index.unwrap_or(0), asked_ns).await;
            }
            // The outcome does not matter, because another request follows.
            Ok(answer) => _ = open.fail(format!("{} {}", answer.status, answer.body)),
            Err(error) => _ = open.info(error.text),
        }
    }
}

/// Polls until a quota scan's result is committed. Records the earliest and latest possible time of that commit in the
/// run's history.
///
/// `asked` is the Raft log index of the request for the scan. `from_ns` is the earliest possible time of the commit.
async fn follow(world: &World, user: &'static str, asked: u64, mut from_ns: u64) {
    let end = tokio::time::Instant::now() + SCAN_TIMEOUT;
    let mut nodes = world.fleet.places().cycle();
    while !world.stopping() && tokio::time::Instant::now() < end {
        let looked_ns = world.recorder.now_ns();
        let node = nodes.next().unwrap_or(1);
        let Ok(quota) = world.fleet.admin(node).quota(user, ADMIN).await else { continue };
        if quota.last_scan_index > asked {
            let to_ns = world.recorder.now_ns();
            let said = json!({"user": user, "asked": asked, "committed": quota.last_scan_index});
            world
                .recorder
                .observe("W4.scanned", json!({"from_ns": from_ns, "to_ns": to_ns, "scan": said, "user": user}));
            return;
        }
        if !quota.scan_wanted && !quota.scanning {
            // The scan was abandoned. The log has the reason.
            return;
        }
        from_ns = looked_ns;
        world.pause(POLL_INTERVAL).await;
    }
}
