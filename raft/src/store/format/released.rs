//! Tests that the data folders of earlier releases still open, and that records still encode to the same bytes.
//! `raft/tests/released/make.sh` generated the folders.

use std::path::Path;
use std::sync::Arc;

use flotilla_cluster::SystemClock;
use flotilla_model::{Amount, NodeId, Username};
use openraft::storage::RaftStateMachine;
use tempfile::TempDir;

use super::*;
use crate::config::StoreChoice;
use crate::folder::{DataFolder, read_value};
use crate::machine::StateMachine;
use crate::roster::{Roster, RosterStore};
use crate::shared::Shared;
use crate::store::backend::LogReads;
use crate::store::checksum::add_checksum;
use crate::store::{LogStore, redb_backend};

const FIRST_RELEASE: &str = "format-1.tar.gz";

/// Unpacks three data folders. Nodes 1 (sled) and 3 (redb) have a snapshot and a purged log. Node 2 (redb) has its
/// whole log.
fn unpacked(archive: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(archive);
    let tar = std::process::Command::new("tar").arg("xzf").arg(archive).current_dir(&dir).status();
    assert!(tar.expect("tar runs").success());
    dir
}

#[tokio::test]
async fn the_data_folders_of_the_first_release_open_with_their_users_usage_and_members() -> anyhow::Result<()> {
    opens_whole(unpacked(FIRST_RELEASE)).await
}

#[tokio::test]
async fn the_data_folders_of_the_second_release_open() -> anyhow::Result<()> {
    opens_whole(unpacked("level-7.tar.gz")).await
}

#[tokio::test]
async fn the_data_folders_of_the_third_release_open() -> anyhow::Result<()> {
    opens_whole(unpacked("level-10.tar.gz")).await
}

#[tokio::test]
async fn the_data_folders_of_version_0_2_0_open() -> anyhow::Result<()> {
    opens_whole(unpacked("level-13.tar.gz")).await
}

#[tokio::test]
async fn the_data_folders_of_version_0_3_0_open() -> anyhow::Result<()> {
    opens_whole(unpacked("level-14.tar.gz")).await
}

#[tokio::test]
async fn the_data_folders_of_version_0_4_0_open() -> anyhow::Result<()> {
    opens_whole(unpacked("level-15.tar.gz")).await
}

#[tokio::test]
async fn the_data_folders_of_version_0_5_0_open() -> anyhow::Result<()> {
    opens_whole(unpacked("level-16.tar.gz")).await
}

async fn opens_whole(dir: TempDir) -> anyhow::Result<()> {
    for (node, store) in [(1, StoreChoice::Sled), (2, StoreChoice::Redb), (3, StoreChoice::Redb)] {
        let path = dir.path().join(node.to_string());
        let (cluster, _): (String, u64) = read_value(&path.join("CLUSTER"))?.expect("the folder has an owner");
        let folder = DataFolder::open(&path, &cluster, NodeId(node))?;
        assert_eq!(folder.start().counter, 2);
        assert!(folder.lineage().earlier.contains_key(&1));
        let rosters = RosterStore::open(&cluster, &folder.roster_file(), Roster::default())?;
        assert_eq!(rosters.current().members.len(), 3);

        let mut log = LogStore::open_chosen(store, &folder.log_dir(), ())?;
        let shared = Shared::new(NodeId(node), 2, Arc::new(SystemClock), rosters);
        let mut machine = StateMachine::open(&folder.snapshot_dir(), shared)?;
        assert_eq!(machine.snapshot_log_id()?.is_some(), node != 2, "which nodes have a snapshot");
        machine.replay(&mut log).await?;
        assert_eq!(machine.applied_state().await?.1.voter_ids().collect::<Vec<_>>(), [1, 2, 3]);

        let state = machine.state();
        let user = |number: u32| state.user(&Username::parse(&format!("user{number}")).expect("a name"));
        for number in 1..=29 {
            assert_eq!(user(number).map(|user| user.max_sessions), Some(number), "node {node}");
        }
        assert!(user(30).is_none(), "it was deleted");
        let account = user(1).and_then(|user| state.account(user.account));
        assert_eq!(account.map(|account| account.used), Some(Amount { bytes: 1234, files: 1 }));
    }
    Ok(())
}

#[test]
fn entries_of_every_kind_are_written_as_the_first_release_wrote_them() -> io::Result<()> {
    let dir = unpacked(FIRST_RELEASE);
    let (_writer, reader, _) = redb_backend::open(&dir.path().join("2/log"))?;
    let mut kinds = std::collections::HashSet::new();
    for (index, bytes) in reader.entries(0..=u64::MAX, usize::MAX)? {
        let entry: types::RaftEntry = decode(&bytes)?;
        assert_eq!(entry.log_id.index, index);
        assert_eq!(encode(&entry), bytes);
        kinds.insert(std::mem::discriminant(&entry.payload));
    }
    assert_eq!(kinds.len(), 3);
    Ok(())
}

#[test]
fn votes_log_ids_and_snapshot_heads_are_written_as_the_first_release_wrote_them() -> io::Result<()> {
    let dir = unpacked(FIRST_RELEASE);
    let log = dir.path().join("3/log");
    let file = std::fs::read(log.join(redb_backend::FILE))?;
    let (_writer, _, found) = redb_backend::open(&log)?;
    for record in [found.vote.as_ref().map(encode), found.purged.as_ref().map(encode)] {
        let value = add_checksum(&record.expect("it is stored"));
        assert!(file.windows(value.len()).any(|stored| stored == value));
    }
    assert_eq!(encode(&types::Vote::new_committed(7, 2)), [1, 7, 1, 2, 1]);

    let snapshot = std::fs::read_dir(dir.path().join("3/snapshots"))?.next().expect("a snapshot")?;
    let snapshot = std::fs::read(snapshot.path())?;
    // Skip the magic number, the frame's length and its CRC.
    let head = &snapshot[16..][..usize::from(snapshot[8])];
    assert_eq!(encode(&decode::<types::SnapshotMeta>(head)?), head);
    Ok(())
}
