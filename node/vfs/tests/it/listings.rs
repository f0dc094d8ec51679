//! Tests that a listing is complete and in order, also where its lookups overlap.

use std::time::Duration;

use flotilla_vfs::{Dir, GuardRef, VfsResult};

use crate::fixtures::{Fixture, free, is_on_share};
use crate::guards::{Interrupt, StopAfter, as_guard};

/// Makes files with names of many lengths. Returns their names and sizes in the folder's own order.
fn fill(fixture: &Fixture, count: usize) -> Vec<(String, u64)> {
    for number in 0..count {
        std::fs::write(fixture.inside(&format!("{number:0>number$}")), vec![0; number]).unwrap();
    }

    let entries = std::fs::read_dir(fixture.inside("")).unwrap().map(Result::unwrap);
    entries.map(|entry| (entry.file_name().into_string().unwrap(), entry.metadata().unwrap().len())).collect()
}

async fn rest_of(folder: &mut dyn Dir, max: usize, guard: &GuardRef) -> VfsResult<Vec<(String, u64)>> {
    let mut listed = Vec::new();
    loop {
        let batch = folder.next(max, guard).await?;
        assert!(batch.len() <= max);
        if batch.is_empty() {
            return Ok(listed);
        }

        listed.extend(batch.into_iter().map(|entry| (String::from_utf8(entry.name).unwrap(), entry.stat.size)));
    }
}

#[tokio::test]
async fn each_name_comes_in_order_and_with_its_own_size() {
    let fixture = Fixture::new().await;
    let stored = fill(&fixture, 200);

    for max in [1, 7, 100, 1000] {
        let mut folder = fixture.root.open_dir(b"", &free()).await.unwrap();
        assert_eq!(rest_of(&mut *folder, max, &free()).await.unwrap(), stored, "{max}");
    }
}

#[tokio::test]
async fn a_batch_whose_files_are_gone_does_not_end_the_listing() {
    let fixture = Fixture::new().await;
    let stored = fill(&fixture, 20);
    let mut folder = fixture.root.open_dir(b"", &free()).await.unwrap();
    folder.next(1, &free()).await.unwrap();

    for (name, _) in &stored[..15] {
        std::fs::remove_file(fixture.inside(name)).unwrap();
    }

    assert_eq!(rest_of(&mut *folder, 3, &free()).await.unwrap(), stored[15..]);
}

#[tokio::test]
async fn a_slow_batch_leaves_its_other_names_to_the_next() {
    let fixture = Fixture::new().await;
    let stored = fill(&fixture, 40);
    let mut folder = fixture.root.open_dir(b"", &free()).await.unwrap();

    // The guard is asked before each lookup, so it stands for one that takes long.
    let slow = Interrupt::meanwhile(10, || std::thread::sleep(Duration::from_secs(1)));
    let first = folder.next(100, &as_guard(&slow)).await.unwrap().len();

    // On a share the other threads go on meanwhile.
    assert!(first < 10 || is_on_share().await, "{first}");
    assert_eq!(rest_of(&mut *folder, 100, &free()).await.unwrap(), stored[first..]);
}

#[tokio::test]
async fn a_listing_that_goes_on_after_a_failure_skips_no_name() {
    let fixture = Fixture::new().await;
    let stored = fill(&fixture, 20);

    for allowed in 0..20 {
        let mut folder = fixture.root.open_dir(b"", &free()).await.unwrap();
        assert!(rest_of(&mut *folder, 100, &as_guard(&StopAfter::new(allowed))).await.is_err());

        assert_eq!(rest_of(&mut *folder, 100, &free()).await.unwrap(), stored);
    }
}
