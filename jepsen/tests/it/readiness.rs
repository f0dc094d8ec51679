//! Tests that `/readyz` reports each cause of unreadiness while it lasts, and what nodes report to their peers.
//!
//! `storages.rs` covers storages, and `data_disk.rs` a full data folder, which ends the process.

use std::time::{Duration, Instant};

use flotilla_jepsen::client::{Sftp, openssh_sftp_by_password};
use flotilla_jepsen::lab::{Lab, password_of};
use russh_sftp::protocol::SftpHandle;
use rustix::process::Signal;
use serde_json::{Value, json};

const SOON: Duration = Duration::from_secs(30);

async fn says(lab: &Lab, node: usize, why: &str) {
    let what = format!("/readyz of node {node} says {why:?}");
    // Nothing answers while a process starts.
    lab.until(SOON, &what, async || Ok(lab.unready(node).await.is_ok_and(|reasons| reasons.contains(why))))
        .await
        .unwrap();
}

async fn get(lab: &Lab, node: usize, path: &str) -> Value {
    lab.rest(node).unwrap().get(&format!("/api/v2{path}")).await.unwrap().1
}

/// Checks that node 3 shows the figures of node 2, on which `busy` uploads to `handle`.
async fn a_peer_shows_rates_and_health(lab: &Lab, busy: &Sftp, handle: &SftpHandle) {
    let questions = async || lab.rest(3).unwrap().metric("flotilla_report_requests_total", "").await.unwrap();
    let began = Instant::now();
    assert_eq!(questions().await, 0.0, "nobody has looked yet");
    let is_shown = async || {
        busy.raw.write(handle, 0, vec![1; 1000]).await?;
        let report = get(lab, 3, "/cluster/activity").await["nodes"][1]["report"].take();
        let transfer = get(lab, 3, "/connections").await[0]["active_transfers"][0].take();
        let sizes = [&report["data_free_size"], &report["storages"][0]["total_size"]];
        let others = [&transfer["rate"], &report["upload_rate"], &report["certificates"][0]["expires_at"]];
        Ok(sizes.iter().chain(&others).all(|figure| figure.as_u64() > Some(0))
            && report["download_rate"] == 0
            && lab.cli(3, &["session", "list"]).await?.1.contains("/s)")
            && lab.cli(3, &["cluster", "activity"]).await?.1.matches("/s").count() >= 6)
    };
    lab.until(SOON, "the figures of node 2", is_shown).await.unwrap();
    futures::future::join_all((0..10).map(|_| get(lab, 3, "/cluster/activity"))).await;
    let (asked, seconds) = (questions().await as u64, began.elapsed().as_secs() + 1);
    assert!((3..=3 * seconds).contains(&asked), "{asked} questions to three nodes in {seconds} s");
}

/// Checks that node 3 still serves stale reads and the cluster status, but immediately refuses a consistent read. The
/// other nodes must be down, and node 3's lease must have expired.
async fn tells_what_it_knows_and_refuses_the_rest_at_once(lab: &Lab) {
    let mut said = Vec::new();
    for path in ["/users/ready?consistency=stale", "/users/ready", "/cluster"] {
        said.push(lab.rest(3).unwrap().get(&format!("/api/v2{path}")).await.unwrap());
    }
    assert_eq!((said[0].0, &said[0].1["username"]), (200, &"ready".into()), "{said:?}");
    assert_eq!((said[1].0, &said[1].1["definite"]), (503, &true.into()), "broken promise P8: {said:?}");
    let why = said[1].1["message"].as_str().unwrap();
    assert!(why.contains("this node has no lease"), "it waited for the request's deadline: {why}");
    assert_eq!((said[2].0, &said[2].1["has_quorum"]), (200, &false.into()), "{said:?}");
    let (ok, shown) = lab.cli(3, &["cluster", "status"]).await.unwrap();
    assert!(ok && shown.contains("may be old"), "{shown}");
    assert!(shown.contains("node 1 (node1) does not answer this node"), "who is recorded as alive: {shown}");
    assert_eq!(shown.matches(" down ").count(), 2, "{shown}");
    let nodes = said[2].1["nodes"].as_array().unwrap().iter().map(|node| json!([node["state"], node["answers"]]));
    assert_eq!(Value::from_iter(nodes), json!([["down", false], ["down", false], ["alive", true]]));
    let nodes = get(lab, 3, "/cluster/activity").await["nodes"].take();
    assert!(
        nodes[0]["report"].is_null() && nodes[2]["report"]["unready"].to_string().contains("no quorum?"),
        "{nodes}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readyz_names_a_drain_a_lost_quorum_a_lost_lease_and_a_node_that_has_not_caught_up() {
    let mut lab = Lab::start(3).await.unwrap();
    lab.user("ready", 0, 0, 0).await.unwrap();
    lab.until_ready(SOON).await.unwrap();
    let busy = Sftp::login(lab.sftp_port(2), "ready").await.unwrap().expect("login");
    let handle = busy.create("/slow").await.unwrap();
    a_peer_shows_rates_and_health(&lab, &busy, &handle).await;
    busy.raw.write(&handle, 0, vec![1; 1000]).await.unwrap();
    lab.signal(2, Signal::TERM).unwrap();
    says(&lab, 2, "draining").await;
    let alive = lab.rest(2).unwrap().get("/livez").await.unwrap();
    assert_eq!(alive.0, 200, "a node that drains lives: {alive:?}");
    busy.raw.close(handle).await.expect("the transfer ends well");
    lab.gone(2).await.unwrap();
    lab.restart(2).await.unwrap();
    lab.until_ready(SOON).await.unwrap();

    let follows = async || Ok(lab.cli(3, &["cluster", "transfer", "1"]).await?.0);
    lab.until(SOON, "node 3 is a follower", follows).await.unwrap();

    // The lease runs down while no quorum renews it, and is over.
    let held = Sftp::login(lab.sftp_port(3), "ready").await.unwrap().expect("login");
    lab.kill(1).unwrap();
    lab.kill(2).unwrap();
    says(&lab, 3, "no quorum?").await;
    says(&lab, 3, "lease has 0 ms left").await;
    assert_eq!(lab.rest(3).unwrap().get("/livez").await.unwrap().0, 200, "it lives");
    tells_what_it_knows_and_refuses_the_rest_at_once(&lab).await;
    assert!(held.valve.reset(SOON).await.unwrap(), "broken promise P1: no lease, no session");
    let password = password_of("ready");
    let (ok, out, errors) = openssh_sftp_by_password(lab.sftp_port(3), "ready", &password, "pwd\n").await.unwrap();
    assert!(!ok && errors.contains("no quorum") && !errors.contains("denied"), "{out}{errors}");
    let Err(refused) = Sftp::login(lab.sftp_port(3), "ready").await.unwrap() else {
        panic!("broken promise P8: let in without a quorum")
    };
    assert!(format!("{refused:?}").contains("no quorum"), "asked with the password at once: {refused:?}");

    // Alone from its start.
    lab.kill(3).unwrap();
    lab.restart(1).await.unwrap();
    says(&lab, 1, "has not caught up").await;
    says(&lab, 1, "has no lease yet").await;
    lab.restart(2).await.unwrap();
    lab.restart(3).await.unwrap();
    lab.until_ready(SOON).await.unwrap();
    for node in 1..=3 {
        let login = Sftp::login(lab.sftp_port(node), "ready").await.unwrap();
        assert!(login.is_ok(), "node {node}: {:?}\n{}", login.err(), lab.log_tails());
    }
}
