//! Tests that replies follow request order across all handles and paths of a channel, regardless of completion order.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use flotilla_sftp::{Budget, CloseReason, Config};

use crate::fixtures::{
    packet::{self, DATA, NAME, STATUS},
    rig::Rig,
};

const READ: u32 = 1;
const WRITE: u32 = 2;

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }
}

/// Returns a random request packet, the name of the mock storage call that it causes (if any), and the packet type of
/// its reply.
fn request(random: &mut Random, id: u32, handles: &[Bytes; 2]) -> (Vec<u8>, Option<String>, u8) {
    let file = random.below(2);
    let (handle, name) = (&handles[file], ["a", "b"][file]);
    // Some overlap, and wait for each other.
    let at = u64::from(id / 3) * 500;
    match random.below(7) {
        0 | 1 => (packet::read(id, handle, at, 900), Some(format!("read {name} {at}")), DATA),
        2 | 3 => (packet::write(id, handle, at, &[1; 900]), Some(format!("write {name} {at}")), STATUS),
        4 => (packet::make_dir(id, &format!("d{id}")), Some(format!("make_dir d{id}")), STATUS),
        5 => {
            let path = format!("/r{id}");
            (packet::packet(16, id, &[&packet::string(path.as_bytes())]), Some(format!("real_path {path}")), NAME)
        }
        _ => (packet::close(id, b"none"), None, STATUS),
    }
}

/// Sends 60 random requests, lets their storage calls finish in random order, and asserts that the replies arrive in
/// request order. Replies that finish early hold memory that other requests wait for.
async fn all_are_answered_in_order(seed: u64, config: Config) {
    const REQUESTS: u32 = 60;
    let mut random = Random(seed);
    let mut rig = Rig::with(config).await;
    let handles = [rig.open("a", READ | WRITE).await, rig.open("b", READ | WRITE).await];
    let mut wanted = Vec::new();
    for id in 0..REQUESTS {
        let (request, call, kind) = request(&mut random, id, &handles);
        let fails = random.below(5) == 0;
        if let Some(call) = &call {
            rig.gates.hold(call);
            if fails {
                rig.gates.fail(call);
            }
        }
        wanted.push((request, call, kind));
    }
    let all: Vec<u8> = wanted.iter().flat_map(|(request, _, _)| request.clone()).collect();
    rig.feed(&all).await;
    loop {
        rig.settle().await;
        let standing = rig.gates.standing();
        if standing.is_empty() {
            break;
        }
        rig.gates.release(&standing[random.below(standing.len())]);
    }
    assert_eq!(rig.replies_there(), REQUESTS as usize, "seed {seed}: {:?}", rig.gates.log());
    for (id, (_, call, kind)) in wanted.iter().enumerate() {
        let reply = rig.reply_to(id as u32).await;
        let failed = call.as_ref().is_none_or(|call| rig.gates.fails(call));
        assert_eq!(reply.kind, if failed { STATUS } else { *kind }, "seed {seed}: {reply:?}");
        if reply.kind == STATUS {
            assert_eq!(reply.code() != 0, failed, "seed {seed}: {}", reply.text());
        }
    }
}

#[tokio::test]
async fn answers_keep_the_order_of_the_requests_whatever_is_done_first() {
    for seed in 0..100 {
        all_are_answered_in_order(seed, Config::default()).await;
    }
}

#[tokio::test]
async fn they_do_with_hardly_any_room_too() {
    for seed in 0..100 {
        let node = if seed % 2 == 0 { Budget::new(0) } else { Budget::new(1 << 20) };
        let tight = Config {
            running_jobs: 3,
            reply_bytes: 2_000,
            unsent_bytes: 1_000,
            node_replies: node,
            ..Config::default()
        };
        all_are_answered_in_order(seed, tight).await;
    }
}

#[tokio::test]
async fn replies_that_wait_their_turn_do_not_keep_the_room_that_an_earlier_one_needs() {
    let mut rig = Rig::with(Config { reply_bytes: 1_000, ..Config::default() }).await;
    let (slow, fast) = (rig.open("slow", READ | WRITE).await, rig.open("fast", READ).await);
    rig.gates.hold("write slow 0");
    rig.feed(&packet::write(1, &slow, 0, b"x")).await;
    // This read waits for the write. Meanwhile the next read takes all the reply memory.
    rig.feed(&packet::read(2, &slow, 0, 900)).await;
    rig.feed(&packet::read(3, &fast, 0, 900)).await;
    rig.gates.wait_for("end read fast 0").await;
    rig.gates.release("write slow 0");
    rig.reply_to(1).await;
    assert_eq!(rig.reply_to(2).await.data().len(), 900);
    assert_eq!(rig.reply_to(3).await.data().len(), 900);
}

#[tokio::test]
async fn what_is_done_behind_a_slow_request_is_bounded() {
    const MOST: u32 = 261_120;
    let mut rig = Rig::new().await;
    let (slow, fast) = (rig.open("slow", WRITE).await, rig.open("fast", READ).await);
    rig.gates.hold("write slow 0");
    rig.feed(&packet::write(1, &slow, 0, b"x")).await;
    let reads = (0..1_000).flat_map(|n| packet::read(100 + n, &fast, u64::from(n) * u64::from(MOST), MOST));
    rig.feed(&reads.collect::<Vec<u8>>()).await;
    rig.gates.wait_for("end read fast 0").await;
    for _ in 0..10 {
        rig.settle().await;
    }
    let ahead = rig.gates.bytes_read.load(Ordering::Relaxed);
    // This is more than a slow client gets, for which reading ahead gains nothing.
    assert!((8 << 20..=16 << 20).contains(&ahead), "{ahead} bytes wait behind a slow request");
    rig.gates.release("write slow 0");
    rig.reply_to(1).await;
    for n in 0..1_000 {
        assert_eq!(rig.reply_to(100 + n).await.data().len(), MOST as usize);
    }
}

#[tokio::test]
async fn a_cut_leaves_no_gap_in_what_was_answered() {
    let mut rig = Rig::new().await;
    rig.gates.hold("write a 0");
    let handle = rig.open("a", READ | WRITE).await;
    rig.feed(&[packet::write(1, &handle, 0, b"x"), packet::read(2, &handle, 60, 1)].concat()).await;
    rig.gates.wait_for("end read a 60").await;
    rig.feed(&packet::stat(3, "kicked")).await;
    assert_eq!(rig.closed().await, CloseReason::SessionOver("kicked".to_owned()));
    rig.gates.release("write a 0");
    rig.gates.wait_for("end abandon a").await;
    assert_eq!(rig.replies_there(), 0);
}
