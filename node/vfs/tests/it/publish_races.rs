//! Tests in which two nodes concurrently upload to, remove and rename one path. No acknowledged upload may be lost, and
//! only files that are really gone may free quota.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_vfs::{
    CapturedFile, CreditClaim, Durability, InodeName, LocalOptions, NoGuard, Root, VfsError, VfsResult,
    local::DisabledFeatures,
};
use tempfile::TempDir;

use crate::fixtures::{ACCOUNT, free, get, is_on_share, list, other_node, storage_at};

const ROUNDS: u64 = 60;

/// A tally of the quota that test sessions have used and freed, and of their successful uploads.
#[derive(Default)]
struct Ledger {
    charged: u64,
    files: u64,
    claims: Vec<CreditClaim>,
    uploads: Vec<InodeName>,
}

impl Ledger {
    async fn settle(&mut self, caught: Option<Box<dyn CapturedFile>>) {
        if let Some(caught) = caught {
            self.claims.extend(caught.measure_and_unlink(&free()).await.unwrap());
        }
    }

    async fn upload(&mut self, root: &dyn Root, name: &str, epoch: u64, size: u64) -> VfsResult<()> {
        let guard = NoGuard::shared();
        let staged = root.stage(name.as_bytes(), 0o644, epoch, &guard).await?;
        staged.write(0, Bytes::from(vec![b'x'; size as usize]), &guard).await?;
        (self.charged, self.files) = (self.charged + size, self.files + 1);
        let inode = staged.stat(&guard).await?.inode;
        let caught = staged.publish(Durability::None, &guard).await?;
        self.uploads.push(inode);
        self.settle(caught).await;
        Ok(())
    }

    async fn remove(&mut self, root: &dyn Root, name: &str, epoch: u64) {
        match root.remove(name.as_bytes(), epoch, Durability::None, &free()).await {
            Ok(caught) => self.settle(Some(caught)).await,
            Err(VfsError::NotFound) => {}
            Err(error) => panic!("{error:?}"),
        }
    }

    async fn rename_over(&mut self, root: &dyn Root, from: &str, to: &str, epoch: u64) {
        match root.rename_over(from.as_bytes(), to.as_bytes(), epoch, Durability::None, &free()).await {
            Ok(caught) => self.settle(caught).await,
            Err(VfsError::NotFound) => {}
            Err(error) => panic!("{error:?}"),
        }
    }
}

#[derive(Clone, Copy)]
struct Mix {
    removes: bool,
    renames: bool,
}

/// Simulates one client that repeatedly uploads, removes or renames over the file `f`. Each upload has a unique size,
/// so that counting the wrong file changes the quota totals.
async fn session(root: Arc<dyn Root>, epoch: u64, number: u64, mix: Mix) -> Ledger {
    let mut ledger = Ledger::default();
    for round in 0..ROUNDS {
        let size = 1 + number * ROUNDS + round;
        match round % 4 {
            1 if mix.removes => ledger.remove(&*root, "f", epoch).await,
            2 if mix.renames => {
                ledger.upload(&*root, "g", epoch, size).await.unwrap();
                ledger.rename_over(&*root, "g", "f", epoch).await;
            }
            _ => ledger.upload(&*root, "f", epoch, size).await.unwrap(),
        }
    }
    ledger
}

struct Outcome {
    ledger: Ledger,
    stored: u64,
    files: u64,
    left: HashSet<InodeName>,
}

/// Runs four concurrent sessions on two nodes that share a folder. Returns their combined quota tally and the usage
/// really stored.
async fn race(without: DisabledFeatures, mix: Mix) -> Outcome {
    let folder = TempDir::new().unwrap();
    let mut sessions = Vec::new();
    let options = LocalOptions { without, ..LocalOptions::default() };
    for (node, storage) in
        [(0, storage_at(folder.path(), options).await), (1, other_node(folder.path(), options).await)]
    {
        let root = storage.open_root("home", ACCOUNT).await.unwrap();
        for number in 0..2 {
            sessions.push(tokio::spawn(session(root.clone(), 10 + node, node * 2 + number, mix)));
        }
    }
    let mut all = Ledger::default();
    for done in sessions {
        let ledger = done.await.unwrap();
        all.charged += ledger.charged;
        all.files += ledger.files;
        all.claims.extend(ledger.claims);
        all.uploads.extend(ledger.uploads);
    }
    let storage = storage_at(folder.path(), LocalOptions { without, ..LocalOptions::default() }).await;
    let root = storage.open_root("home", ACCOUNT).await.unwrap();
    let usage = storage.scan("home", ACCOUNT, &free()).await.unwrap();
    let mut left = HashSet::new();
    for name in list(&*root, "").await.unwrap() {
        left.insert(root.stat(name.as_bytes(), false, &free()).await.unwrap().inode);
        assert!(get(&*root, &name).await.unwrap().iter().all(|&byte| byte == b'x'), "whole");
    }
    Outcome { ledger: all, stored: usage.bytes, files: usage.files, left }
}

impl Outcome {
    fn used(&self) -> (u64, u64) {
        let credited: u64 = self.ledger.claims.iter().map(|claim| claim.bytes).sum();
        let files: u64 = self.ledger.claims.iter().map(|claim| claim.files).sum();
        (self.ledger.charged - credited, self.ledger.files - files)
    }

    /// On a share, two nodes can claim one file. Apply then credits it once (protocol rule 6.2).
    async fn assert_nothing_is_counted_short(mut self) {
        if !is_on_share().await {
            self.assert_each_claim_is_of_another_file();
        }

        let mut credited = HashSet::new();
        self.ledger.claims.retain(|claim| credited.insert((claim.inode, claim.handle)));

        let (bytes, files) = self.used();
        assert!(bytes >= self.stored && files >= self.files, "{bytes} {files} < stored");
    }

    fn assert_each_claim_is_of_another_file(&self) {
        let distinct: HashSet<_> = self.ledger.claims.iter().map(|claim| (claim.inode, claim.handle)).collect();
        assert_eq!(distinct.len(), self.ledger.claims.len(), "a file was credited twice");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn uploads_and_removes_of_one_name_on_two_nodes_are_counted_exactly() {
    for removes in [false, true] {
        let outcome = race(DisabledFeatures::default(), Mix { removes, renames: false }).await;
        if is_on_share().await {
            outcome.assert_nothing_is_counted_short().await;
            continue;
        }
        outcome.assert_each_claim_is_of_another_file();
        assert_eq!(outcome.used(), (outcome.stored, outcome.files));
        let credited: HashSet<_> = outcome.ledger.claims.iter().map(|claim| claim.inode).collect();
        for upload in &outcome.ledger.uploads {
            assert!(credited.contains(upload) || outcome.left.contains(upload), "an acknowledged upload was lost");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn with_posix_renames_in_between_nothing_is_counted_short() {
    let outcome = race(DisabledFeatures::default(), Mix { removes: true, renames: true }).await;
    outcome.assert_nothing_is_counted_short().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn without_rename_flags_nothing_is_counted_short() {
    let without = DisabledFeatures { exchange: true, no_replace: true, hard_links: false };
    let outcome = race(without, Mix { removes: true, renames: true }).await;
    outcome.assert_nothing_is_counted_short().await;
}
