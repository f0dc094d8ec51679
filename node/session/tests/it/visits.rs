//! Tests that the ledger leaves each folder that it has entered, and scans accounts that only a folder has.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_model::command::*;
use flotilla_model::*;
use flotilla_session::ledger::{AccountHandle, EnterRequest, LedgerConfig};
use flotilla_vfs::NoGuard;

use crate::fleet::{Fleet, name, spec};
use crate::ledger::eventually;

/// Starts two nodes, with a folder and a session on the first node whose user has mounted it.
async fn mounted(seed: u64, quota_size: u64) -> (Arc<Fleet>, EnterRequest) {
    let fleet = Fleet::start_with(seed, 2, LedgerConfig::default());
    let (folder, root, mut guest) = (Name::parse("shared").unwrap(), spec("shared", 0, 0).home, spec("guest", 0, 0));
    guest.rules.mounts.push(Mount::new(folder.clone(), "/shared"));
    let spec = FolderSpec { root: Some(root.clone()), quota_size, ..FolderSpec::default() };
    fleet.admin(Command::PutFolder(Put { name: folder, expected: WriteCondition::Absent, spec })).unwrap();
    fleet.admin(Command::CreateUser(CreateUser { username: name("guest"), spec: guest })).unwrap();
    let (account, incarnation) = (fleet.state().account_by_root(&root).unwrap().id, fleet.state().applied_index());
    let session = fleet.nodes[0].open_only("guest").await;
    (fleet, EnterRequest { session, account, username: name("guest"), incarnation, progress: Arc::default() })
}

async fn enter(fleet: &Fleet, request: &EnterRequest) -> AccountHandle {
    let node = &fleet.nodes[0];
    node.ledger.get().unwrap().enter_folder(request.clone(), node.lease().unwrap()).await.unwrap()
}

async fn store(handle: &AccountHandle, bytes: u64) {
    let charge = handle.charge();
    charge.raise(bytes, 1, &NoGuard::shared()).await.unwrap();
    charge.publish();
    charge.give_back();
}

#[tokio::test(start_paused = true)]
async fn a_visit_is_settled_and_left_whether_it_is_ended_dropped_or_given_up() {
    for seed in 0..40 {
        let (fleet, request) = mounted(seed, seed % 2 * 100).await;
        let row = || Arc::clone(fleet.state().account(request.account).unwrap());
        let handle = enter(&fleet, &request).await;
        store(&handle, 3).await;
        handle.leave().await;
        assert_eq!((row().taken(), fleet.state().visits().count()), (Amount::new(3, 1), 0), "seed {seed}");

        let _ = tokio::time::timeout(Duration::from_millis(seed % 5), enter(&fleet, &request)).await;
        store(&enter(&fleet, &request).await, 4).await;
        eventually("all visits have ended", || row().holders.is_empty()).await;
        assert_eq!((row().used, row().marked), (Amount::new(7, 2), false), "seed {seed}");
        fleet.nodes.iter().for_each(|node| node.ledger.get().unwrap().stop());
    }
}

#[tokio::test(start_paused = true)]
async fn the_grant_of_a_dead_visitor_returns_after_a_fence_and_a_scan() {
    let (fleet, request) = mounted(1, 100).await;
    let handle = enter(&fleet, &request).await;
    let charge = handle.charge();
    charge.raise(60, 1, &NoGuard::shared()).await.unwrap();
    fleet.nodes[0].ledger.get().unwrap().stop();
    fleet.register(&fleet.nodes[0], 2);
    let taken = || fleet.state().account(request.account).unwrap().taken();
    assert!(taken().bytes >= 60);
    eventually("the account is scanned", || taken().is_zero()).await;
    assert!(fleet.disk.fenced.lock().unwrap().contains(&(request.account.0, request.session.epoch.0)));
}
