//! Tests that kill a process at varying moments while it uploads, removes and renames. Every remaining file must be
//! complete, and cleanup must leave no temporary files.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use flotilla_vfs::{Durability, LocalOptions};

use crate::fixtures::*;

const FOLDER: &str = "FLOTILLA_TEST_KILLED_FOLDER";
/// The line that the child process prints once it has stored a file that it never removes.
const UNDER_WAY: &str = "under way";
const CHUNK: usize = 40_000;

/// The endless workload of the child process. It does nothing when run as an ordinary test.
#[tokio::test]
async fn the_child_that_is_killed() {
    let Ok(folder) = std::env::var(FOLDER) else { return };
    let storage = storage_at(folder.as_ref(), LocalOptions::default()).await;
    let root = storage.open_root("home", ACCOUNT).await.unwrap();
    for round in 0..u64::MAX {
        let byte = (round % 251) as u8;
        let name = format!("f{}", round % 3);
        settle(publish(&*root, &name, byte).await).await.unwrap();
        settle(publish(&*root, "source", byte).await).await.unwrap();
        settle(root.rename_over(b"source", b"f0", EPOCH, Durability::Close, &free()).await.unwrap()).await.unwrap();
        remove(&*root, "f0").await.unwrap();
        if round == 1 {
            eprintln!("{UNDER_WAY}");
        }
    }
}

async fn publish(root: &dyn flotilla_vfs::Root, name: &str, byte: u8) -> Option<Box<dyn flotilla_vfs::CapturedFile>> {
    let staged = stage(root, name, &[byte; CHUNK]).await.unwrap();
    staged.write(CHUNK as u64, vec![byte; CHUNK].into(), &free()).await.unwrap();
    staged.publish(Durability::Close, &free()).await.unwrap()
}

#[tokio::test]
async fn a_killed_process_leaves_whole_files_and_nothing_after_its_fence() {
    let fixture = Fixture::new().await;
    let mut seen = 0;
    for round in 0..15 {
        let mut child = Command::new("/proc/self/exe")
            .args(["--exact", "kills::the_child_that_is_killed", "--nocapture"])
            .env(FOLDER, fixture.folder.path())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let said = BufReader::new(child.stderr.as_mut().unwrap()).lines().next();
        assert_eq!(said.unwrap().unwrap(), UNDER_WAY);
        // This sleep varies the moment of the kill.
        std::thread::sleep(Duration::from_millis(7 * round));
        child.kill().unwrap();
        child.wait().unwrap();
        fixture.storage.fence("", ACCOUNT, EPOCH, &free()).await.unwrap();
        assert!(!fixture.staging_folder(EPOCH).exists());
        for name in list(&*fixture.root, "").await.unwrap() {
            let content = get(&*fixture.root, &name).await.unwrap();
            assert_eq!(content.len(), 2 * CHUNK, "{name} is not whole");
            assert!(content.iter().all(|&byte| byte == content[0]), "{name} is mixed");
            seen += 1;
        }
    }
    assert!(seen > 10, "the children did something: {seen}");
}
