//! Tests that a node with a full data disk exits with the reason, and loses no acknowledged change.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_jepsen::lab::Lab;
use futures::future::join_all;

const SOON: Duration = Duration::from_secs(30);
const AT_ONCE: usize = 16;
/// The maximum number of batches of users to create. They total about 50 MiB, which is more than fits on a node's disk
/// in this test.
const MAX_BATCHES: usize = 400;

/// Fills the data disk of a follower, and then of the leader. Each time the node must exit and log the reason, while
/// the others keep accepting changes and nothing acknowledged is lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_room_for_its_log_ends_with_the_reason_and_the_cluster_goes_on() {
    let plan = Lab::plan(3).mount("node1/data", 32).mount("node2/data", 32).mount("node3/data", 32);
    let mut lab = plan.start().await.unwrap();
    for round in 0..2 {
        // The round before may have moved it.
        let leader = lab.leader().await.unwrap();
        let victim = if round == 0 { leader % 3 + 1 } else { leader };
        let other = (1..=3).find(|node| *node != victim).unwrap();
        let filling = lab.mounted(&format!("node{victim}/data")).unwrap().fill().unwrap();
        // Changes that are acknowledged while the disk fills up must survive.
        let mut acknowledged = Vec::new();
        for batch in 0..MAX_BATCHES {
            // The log's preallocated space must be used up first.
            let names: Vec<_> = (0..AT_ONCE).map(|n| format!("r{round}n{}", batch * AT_ONCE + n)).collect();
            let made = join_all(names.iter().map(|name| make(&lab, other, name))).await;
            let taken = names.into_iter().zip(made).filter(|(_, status)| matches!(status, Ok(201)));
            acknowledged.extend(taken.map(|(name, _)| name));
            if lab.is_gone(victim) {
                break;
            }
        }
        lab.gone(victim).await.unwrap();
        assert!(!acknowledged.is_empty(), "something was acknowledged while the disk filled up");
        let log = lab.log(victim);
        // The Raft engine's tasks may also log their exit.
        let last: Vec<&str> = log.lines().rev().take(5).collect();
        let says_why = |line: &&str| line.contains("consensus has stopped") && line.contains("No space left");
        assert!(last.iter().any(says_why), "{last:?}");
        lab.until(SOON, "the others take changes", async || {
            Ok(matches!(make(&lab, other, &format!("r{round}-meanwhile")).await, Ok(201 | 409)))
        })
        .await
        .unwrap();
        acknowledged.push(format!("r{round}-meanwhile"));

        // A restart on the full disk fails with the same reason.
        let said = lab.refuses_to_start(victim).await.unwrap();
        assert!(said.contains("No space left"), "{said}");
        drop(filling);
        lab.restart(victim).await.unwrap();
        lab.until_ready(SOON).await.unwrap();
        let there = users(&lab, victim).await;
        for name in &acknowledged {
            assert!(there.contains(name), "broken promise P4: {name} was acknowledged and is not on node {victim}");
        }
    }
}

/// Returns the names of all users in the node's local state, which may be stale.
async fn users(lab: &Lab, node: usize) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    loop {
        let page = format!("/api/v2/users?limit=500&offset={}&consistency=stale", found.len());
        let (status, list) = lab.rest(node).unwrap().get(&page).await.unwrap();
        assert_eq!(status, 200, "{list}");
        let names = list.as_array().unwrap().iter().map(|user| user["username"].as_str().unwrap().to_owned());
        let before = found.len();
        found.extend(names);
        if found.len() == before {
            return found;
        }
    }
}

/// Creates a large user through a node, and returns the HTTP status.
async fn make(lab: &Lab, node: usize, name: &str) -> anyhow::Result<u16> {
    let text = "x".repeat(4_000);
    let body = serde_json::json!({"username": name, "status": 1, "permissions": {"/": ["*"]},
        "description": text, "additional_info": text});
    Ok(lab.rest(node)?.post("/api/v2/users", &body).await?.0)
}
