//! Tests that a file uploaded in several parts reads back exactly as written.

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::*;

#[tokio::test]
async fn writes_in_any_order_and_a_later_edit_read_back_exactly() {
    for seed in 0..50 {
        let (home, mut rng) = (Fixture::new().await, StdRng::seed_from_u64(seed));
        let mut content = vec![0; rng.random_range(1..40 * PART_SIZE)];
        rng.fill(&mut content[..]);
        let write_size = rng.random_range(100..3 * PART_SIZE);
        let mut writes: Vec<_> = content.chunks(write_size).enumerate().collect();
        writes.shuffle(&mut rng);
        let upload = home.stage("f", b"").await;
        for (index, data) in writes {
            upload.write((index * write_size) as u64, data.to_vec().into(), &home.guard).await.unwrap();
        }
        home.publish(&upload).await.unwrap();
        assert!(home.store.content("home/f") == content, "seed {seed}");

        // The edit may begin past the end, which leaves a hole.
        let (edit, offset) = (home.stage_version("f").await, rng.random_range(0..content.len() + 5 * PART_SIZE));
        edit.write(offset as u64, vec![7; write_size].into(), &home.guard).await.unwrap();
        assert_eq!(home.publish(&edit).await.unwrap(), Credit::Bytes(content.len() as u64));
        content.resize(content.len().max(offset + write_size), 0);
        content[offset..][..write_size].fill(7);
        let file = home.root.open(b"f", OpenHow { read: true, ..OpenHow::default() }, &home.guard).await.unwrap();
        assert!(file.read(0, content.len() + 1, &home.guard).await.unwrap() == content, "seed {seed}");
    }
}

#[tokio::test]
async fn a_write_into_a_sent_part_or_past_the_last_part_fails_the_upload() {
    for offset in [0, 1 << 20] {
        let home = Fixture::new().await;
        let upload = home.stage("f", &[1; 2 * PART_SIZE]).await;
        assert!(matches!(upload.write(offset, "x".into(), &home.guard).await, Err(VfsError::Unsupported(_))));
        home.publish(&upload).await.unwrap_err();
        upload.discard().await.unwrap();
        home.store.assert_only(&[]);
    }
}

#[tokio::test]
async fn an_edit_that_begins_at_the_first_byte_keeps_all_that_it_does_not_write() {
    for seed in 0..200 {
        let home = Fixture::new().await;
        let mut rng = StdRng::seed_from_u64(seed);
        let mut content = vec![0; 4 * PART_SIZE];
        rng.fill(&mut content[..]);
        home.store.put("home/f", &content);

        let edit = home.stage_version("f").await;
        for round in 0..8 {
            let start = if round == 0 { 0 } else { rng.random_range(0..3 * PART_SIZE) };
            let data = vec![round; rng.random_range(1..PART_SIZE)];
            content[start..][..data.len()].copy_from_slice(&data);
            edit.write(start as u64, data.into(), &home.guard).await.unwrap();
        }
        for _ in 0..2 {
            content.resize(rng.random_range(0..5 * PART_SIZE), 0);
            let size = Some(content.len() as u64);
            edit.set_stat(SetStat { size, ..SetStat::default() }, &home.guard).await.unwrap();
        }
        home.publish(&edit).await.unwrap();

        assert!(home.store.content("home/f") == content, "seed {seed}");
    }
}
