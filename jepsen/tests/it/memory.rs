//! Tests that no library fills a node's memory with tables at its start.

use flotilla_jepsen::lab::Lab;

/// The histograms of openraft would add 25 MiB, and those of sled 20 MiB. A test build needs more than a release.
const MAX_KIB: u64 = 30 << 10;

#[tokio::test]
async fn a_fresh_node_holds_no_tables_of_histograms() {
    let lab = Lab::start(1).await.unwrap();

    let status = std::fs::read_to_string(format!("/proc/{}/status", lab.pids()[0])).unwrap();
    let value = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    let kib: u64 = value.trim_end_matches("kB").trim().parse().unwrap();

    assert!(kib <= MAX_KIB, "the node has {kib} KiB of anonymous memory");
}
