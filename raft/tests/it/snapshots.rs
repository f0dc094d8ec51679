//! Tests of snapshots: catching up a follower, and restarting a node.

use std::io::Read;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use flotilla_cluster::Cluster;
use flotilla_model::Command;
use flotilla_model::command::PutToken;
use flotilla_raft::Config;

use crate::cluster::{Held, LONG, Recorder, Running, Testbed, leader, put_token, request, soon};

fn often(config: &mut Config) {
    config.snapshot_entries = 50;
    config.keep_entries = 10;
}

/// Creates tokens, one per log entry.
async fn put_tokens(node: &Running, from: usize, to: usize) {
    for number in from..to {
        let name = format!("token-{number}");
        node.handle.submit(request(), "test", put_token(&name), LONG).await.expect("an answer").reply.expect("taken");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_was_away_for_long_catches_up_by_snapshot_and_reconciles_everything() {
    let bed = Testbed::tuned(3, often);
    let mut nodes = bed.start_all().await;
    let first = leader(&nodes).await;
    nodes[first].handle.wait_for_lease(LONG).await.expect("a lease");
    let away = (first + 1) % 3;
    nodes[away].handle.barrier(LONG).await.expect("it takes part");
    // The leader purges asynchronously. If the follower can still catch up from the log, try another round.
    for round in 1..=6 {
        let left_at = nodes[away].handle.state().applied_index();
        nodes[away].kill();
        put_tokens(&nodes[first], (round - 1) * 200, round * 200).await;
        nodes[away] = bed.start(away as u64 + 1).await;
        let recorder = Arc::new(Recorder::default());
        nodes[away].handle.set_callbacks(Arc::clone(&recorder) as _);
        nodes[away].handle.barrier(LONG).await.expect("it takes part again");
        assert_eq!(nodes[away].handle.state().tokens().count(), round * 200, "broken promise P4");
        let everything = recorder.everything.lock().expect("no panic").clone();
        if everything.last().is_some_and(|index| *index > left_at + 100) {
            put_tokens(&nodes[away], round * 200, round * 200 + 10).await;
            return;
        }
    }
    panic!("six times away, and never caught up by snapshot");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_has_caught_up_once_it_has_applied_what_it_missed_however_long_that_takes() {
    let (bed, links) = Testbed::linked(3, often).await;
    let mut nodes = bed.start_all().await;
    let first = leader(&nodes).await;
    let away = (first + 1) % 3;
    nodes[away].kill();
    put_tokens(&nodes[first], 0, 200).await;
    links.isolate(nodes[away].handle.node());
    nodes[away] = bed.start(away as u64 + 1).await;
    let (held, holds) = Held::at(|state| state.tokens().count() == 200);
    nodes[away].handle.set_callbacks(held);
    links.heal();
    let handle = &nodes[away].handle;
    soon(|| handle.state().tokens().count() == 200).await;
    assert!(handle.status().leader.is_some() && !handle.status().caught_up, "it is still at work on it");
    drop(holds);
    soon(|| handle.status().caught_up).await;
}

/// Waits until the node's folder holds exactly one snapshot, so recent that no other is due. Call it before a shutdown,
/// which does not wait for a snapshot that is being written.
async fn until_one_recent_snapshot_is_kept(bed: &Testbed, node: &Running) {
    let is_recent = |index: u64| index + 45 > node.handle.state().applied_index();
    let index_of = |name: &str| name.strip_suffix(".fls")?.parse().ok();
    soon(|| matches!(&snapshots_of(bed, 0)[..], [name] if index_of(name).is_some_and(is_recent))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_restarts_from_its_snapshot_and_the_log_behind_it() {
    let bed = Testbed::tuned(1, often);
    let node = bed.start(1).await;
    node.handle.wait_for_lease(LONG).await.expect("a lease");
    put_tokens(&node, 0, 120).await;
    let (index, hash) = (node.handle.state().applied_index(), node.handle.state().hash());
    until_one_recent_snapshot_is_kept(&bed, &node).await;
    node.shutdown().await;
    assert_eq!(snapshots_of(&bed, 0).iter().filter(|name| name.ends_with(".fls")).count(), 1, "one snapshot is kept");
    let node = bed.start(1).await;
    node.handle.barrier(LONG).await.expect("a read");
    assert_eq!(node.handle.state().tokens().count(), 120, "broken promise P4");
    assert!(node.handle.state().applied_index() > index);
    assert_ne!(node.handle.state().hash(), [0; 32], "{hash:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_snapshot_keeps_the_node_from_starting() {
    let bed = Testbed::tuned(1, often);
    let node = bed.start(1).await;
    node.handle.wait_for_lease(LONG).await.expect("a lease");
    put_tokens(&node, 0, 120).await;
    until_one_recent_snapshot_is_kept(&bed, &node).await;
    node.shutdown().await;
    let dir = bed.dir.path().join("node1/snapshots");
    for found in std::fs::read_dir(dir).expect("the folder") {
        let path = found.expect("an entry of the folder").path();
        let mut bytes = std::fs::read(&path).expect("the snapshot");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(path, bytes).expect("the damage");
    }
    let why = bed.start_error(1).await;
    assert!(why.contains("damaged"), "{why}");
}

/// Damages the running leader's newest snapshot. The leader does not validate it before sending it.
fn damage(bed: &Testbed, node: usize, how: impl Fn(&mut Vec<u8>)) {
    let open_newest = |_| {
        let name = snapshots_of(bed, node).into_iter().filter(|name| name.ends_with(".fls")).max()?;
        let path = bed.dir.path().join(format!("node{}/snapshots/{name}", node + 1));
        std::fs::File::options().read(true).write(true).open(path).ok()
    };
    // A newer one may just replace it.
    let mut file = (0..3).find_map(open_newest).expect("a snapshot");
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).expect("the snapshot");
    how(&mut bytes);
    file.set_len(0).and_then(|()| file.write_all_at(&bytes, 0)).expect("the damage");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_comes_damaged_or_in_part_is_refused_and_the_next_one_taken() {
    let bed = Testbed::tuned(3, often);
    let mut nodes = bed.start_all().await;
    let first = leader(&nodes).await;
    let away = (first + 1) % 3;
    nodes[away].handle.barrier(LONG).await.expect("it takes part");
    let cut: fn(&mut Vec<u8>) = |bytes| bytes.truncate(bytes.len() / 2);
    let nothing: fn(&mut Vec<u8>) = Vec::clear;
    let flip: fn(&mut Vec<u8>) = |bytes| *bytes.last_mut().expect("bytes") ^= 1;
    let (mut count, mut left) = (0, vec![flip, nothing, cut]);
    for _ in 0..12 {
        let Some(how) = left.last() else { return };
        nodes[away].kill();
        put_tokens(&nodes[first], count, count + 300).await;
        count += 300;
        damage(&bed, first, how);
        nodes[away] = bed.start(away as u64 + 1).await;
        // A second incoming snapshot proves that the first was refused. None is sent if the log suffices.
        let until = tokio::time::Instant::now() + LONG;
        let second = |name: &String| name.strip_prefix("receiving-").is_some_and(|number| number != "0");
        let mut refused = false;
        while !refused && nodes[away].handle.state().tokens().count() < count {
            refused = snapshots_of(&bed, away).iter().any(second);
            assert!(tokio::time::Instant::now() < until, "nothing is sent");
            tokio::task::yield_now().await;
        }
        if refused {
            left.pop();
        }
        put_tokens(&nodes[first], count, count + 100).await;
        count += 100;
        nodes[away].handle.barrier(LONG).await.expect("it takes part again");
        assert_eq!(nodes[away].handle.state().tokens().count(), count, "broken promise P4");
    }
    panic!("twelve times away, and {} kinds of damage never sent", left.len());
}

/// Returns a command that creates a token of the maximum size, to make snapshots slow to transfer.
fn large(number: usize) -> Command {
    let permissions = (0..64).map(|number| format!("{number:064}")).collect();
    let mut hash = [0; 32];
    hash[..8].copy_from_slice(&(number as u64).to_be_bytes());
    Command::PutToken(PutToken { name: format!("token-{number}"), hash, permissions, expires_at: 0, replace: true })
}

/// Lists a node's snapshot folder.
fn snapshots_of(bed: &Testbed, node: usize) -> Vec<String> {
    let found = std::fs::read_dir(bed.dir.path().join(format!("node{}/snapshots", node + 1)));
    let names = found.into_iter().flatten().filter_map(Result::ok).map(|found| found.file_name());
    names.map(|name| name.to_string_lossy().into_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_killed_while_it_receives_or_installs_a_snapshot_starts_again_and_catches_up() {
    let bed = Testbed::tuned(3, often);
    let mut nodes = bed.start_all().await;
    let first = leader(&nodes).await;
    let away = (first + 1) % 3;
    nodes[away].handle.barrier(LONG).await.expect("it takes part");
    let (mut count, mut receiving, mut installed) = (0, 0, 0);
    for round in 0..12 {
        nodes[away].kill();
        for _ in 0..if round == 0 { 300 } else { 70 } {
            count += 1;
            let command = large(count);
            let answer = nodes[first].handle.submit(request(), "test", command, LONG).await.expect("an answer");
            answer.reply.expect("taken");
        }
        let before = snapshots_of(&bed, away);
        nodes[away] = bed.start(away as u64 + 1).await;
        // Killed as soon as the file arrives, as soon as it has its name, or when all is done.
        let is_new = |name: &&String| name.ends_with(".fls") && !before.contains(name);
        let until = tokio::time::Instant::now() + std::time::Duration::from_secs(10);
        while tokio::time::Instant::now() < until && nodes[away].handle.state().tokens().count() < count {
            let now = snapshots_of(&bed, away);
            if round % 3 == 0 && now.iter().any(|name| name.starts_with("receiving")) {
                receiving += 1;
                break;
            }
            if round % 3 == 1 && now.iter().any(|name| is_new(&name)) {
                installed += 1;
                break;
            }
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    }
    println!("killed {receiving} times while receiving, {installed} times just after the file had its name");
    assert!(receiving > 0 && installed > 0, "never caught on the way: {receiving} and {installed}");
    nodes[away].kill();
    nodes[away] = bed.start(away as u64 + 1).await;
    nodes[away].handle.barrier(LONG).await.expect("it takes part again");
    assert_eq!(nodes[away].handle.state().tokens().count(), count, "broken promise P4");
    assert_eq!(*nodes[away].handle.peer_refusal().borrow(), None);
    let (index, hash) = (nodes[away].handle.state().applied_index(), nodes[away].handle.state().hash());
    let leader = nodes[first].handle.state();
    assert!(leader.applied_index() != index || leader.hash() == hash, "broken promise P6: one state");
    // A snapshot that is still in flight is aborted or installed. No temporary file stays.
    let left = || snapshots_of(&bed, away).into_iter().filter(|name| name.starts_with("receiving")).collect::<Vec<_>>();
    let until = tokio::time::Instant::now() + LONG;
    while !left().is_empty() && tokio::time::Instant::now() < until {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    assert!(left().is_empty(), "{:?}", left());
}
