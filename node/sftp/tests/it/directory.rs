//! Tests that directories of any size are listed in replies of bounded size.

use std::{collections::HashSet, sync::atomic::Ordering, time::Duration};

use flotilla_sftp::Config;

use crate::fixtures::{
    packet::{self, NAME},
    rig::Rig,
};

#[tokio::test]
async fn a_hundred_thousand_long_names_come_in_small_replies_each_once() {
    let mut rig = Rig::new().await;
    rig.gates.entries.store(100_000, Ordering::Relaxed);
    rig.feed(&packet::open_dir(1, "d")).await;
    let handle = rig.reply_to(1).await.handle();
    let mut names = HashSet::new();
    let mut first = Vec::new();
    loop {
        rig.feed(&packet::read_dir(2, &handle)).await;
        let reply = rig.reply_to(2).await;
        if reply.kind != NAME {
            assert_eq!(reply.code(), 1);
            break;
        }
        assert!(reply.body.len() <= 32_000, "{}", reply.body.len());
        let told = reply.names();
        assert!(!told.is_empty() && told.len() <= 100);
        first.extend(told.iter().take(2 - first.len().min(2)).cloned());
        names.extend(told);
    }
    assert_eq!(first, [b".".to_vec(), b"..".to_vec()]);
    assert_eq!(names.len(), 100_002);
    assert!(rig.gates.largest_batch.load(Ordering::Relaxed) <= 100);
    rig.feed(&packet::close(3, &handle)).await;
    assert_eq!(rig.reply_to(3).await.code(), 0);
}

#[tokio::test]
async fn pipelined_readdirs_of_one_handle_are_answered_in_turn() {
    let mut rig = Rig::new().await;
    rig.gates.entries.store(120, Ordering::Relaxed);
    rig.feed(&packet::open_dir(1, "d")).await;
    let handle = rig.reply_to(1).await.handle();
    let requests: Vec<u8> = (10..14).flat_map(|id| packet::read_dir(id, &handle)).collect();
    rig.feed(&requests).await;
    let counts = [rig.reply_to(10).await, rig.reply_to(11).await, rig.reply_to(12).await].map(|reply| reply.number());
    assert_eq!(counts, [54, 52, 16]);
    assert_eq!(rig.reply_to(13).await.code(), 1);
}

#[tokio::test]
async fn a_reply_is_filled_to_the_size_that_its_client_takes() {
    for (banner, sizes) in [("SSH-2.0-Ganymed", 31_000..32_000), ("SSH-2.0-OpenSSH_9.2", 59_000..60_000)] {
        let mut rig = Rig::with(Config { banner: banner.into(), ..Config::default() }).await;
        rig.gates.entries.store(1000, Ordering::Relaxed);
        rig.feed(&packet::open_dir(1, "d")).await;
        let handle = rig.reply_to(1).await.handle();

        for id in 2..6 {
            rig.feed(&packet::read_dir(id, &handle)).await;
            let size = rig.reply_to(id).await.body.len();
            assert!(sizes.contains(&size), "{size}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_storage_gets_no_further_time_to_fill_a_reply() {
    let mut rig = Rig::new().await;
    rig.gates.entries.store(3, Ordering::Relaxed);
    rig.gates.hold("list from 0");
    rig.gates.hold("list from 3");
    rig.feed(&packet::open_dir(1, "d")).await;
    let handle = rig.reply_to(1).await.handle();

    rig.feed(&packet::read_dir(2, &handle)).await;
    rig.gates.wait_for("begin list from 0").await;
    tokio::time::advance(Duration::from_secs(1)).await;
    rig.gates.release("list from 0");

    assert_eq!(rig.reply_to(2).await.names().len(), 5);
}
