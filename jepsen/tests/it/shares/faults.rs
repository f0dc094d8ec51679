//! Tests the storage against the habits of NFS and SMB: open files, forbidden links, delegations and failing calls.

use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use flotilla_jepsen::disk::share::{Client, Protocol};
use flotilla_vfs::{Durability, File, NoGuard, OpenHow, Root, Storage, VfsError, VfsResult};

use super::{Share, upload};

const CLOSE: Durability = Durability::Close;
const SOON: Duration = Duration::from_secs(30);

/// Two mounts of one share, and a home on the first.
struct Home {
    root: Arc<dyn Root>,
    storages: Vec<Arc<dyn Storage>>,
    share: Share,
}

impl Home {
    async fn on(protocol: Protocol) -> Home {
        Home::through(Client::like(protocol)).await
    }

    async fn through(client: Client) -> Home {
        let share = Share::new(vec![client; 2]);
        let storages = share.storages().await;
        let root = storages[0].open_root("home", 7).await.unwrap();
        Home { root, storages, share }
    }

    /// Returns a path of the home on the second mount.
    fn path(&self, name: &str) -> std::path::PathBuf {
        self.share.path(2).join("home").join(name)
    }

    fn content(&self, name: &str) -> Option<String> {
        std::fs::read_to_string(self.path(name)).ok()
    }

    async fn open(&self, path: &[u8]) -> VfsResult<Arc<dyn File>> {
        self.root.open(path, OpenHow { read: true, ..OpenHow::default() }, &NoGuard::shared()).await
    }

    /// Runs the health check until `holds`.
    async fn check_until(&self, what: &str, holds: impl Fn() -> bool) {
        let checks = async { while self.storages[0].read_marker().await.unwrap().is_none() || !holds() {} };
        tokio::time::timeout(SOON, checks).await.expect(what);
    }
}

fn names_in(folder: &Path) -> Vec<String> {
    std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn the_simulated_share_never_takes_a_closed_file_for_open() {
    let share = Share::new(vec![Client::like(Protocol::Nfs)]);
    let folder = share.path(1).join("folder");

    for _ in 0..1000 {
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join("file"), "").unwrap();
        std::fs::remove_file(folder.join("file")).unwrap();
        std::fs::remove_dir(&folder).unwrap();
    }
}

/// Fails each request of a replacement in turn: alone, and with all that follow it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_failed_replacement_of_an_open_file_costs_the_target_or_the_source() {
    for protocol in [Protocol::Nfs, Protocol::Smb] {
        for (is_upload, failures) in [(true, 1), (false, 1), (true, 1000), (false, 1000)] {
            let mut first = 0;
            while replace_while_failing(&Home::on(protocol).await, is_upload, first..first + failures).await {
                first += 1;
            }
            assert!(first >= 2);
        }
    }
}

/// Returns whether a request has failed.
async fn replace_while_failing(home: &Home, is_upload: bool, failing: std::ops::Range<u32>) -> bool {
    let guard = NoGuard::shared();
    std::fs::write(home.path("target"), "old").unwrap();
    std::fs::write(home.path("source"), "new").unwrap();
    let staged = home.root.stage(b"target", 0o644, 1, &guard).await.unwrap();
    staged.write(0, "new".into(), &guard).await.unwrap();
    let download = home.open(b"target").await.unwrap();

    home.share.lines[0].fail_changes(failing.clone());
    let replaced = match is_upload {
        true => staged.publish(CLOSE, &guard).await,
        false => home.root.rename_over(b"source", b"target", 1, CLOSE, &guard).await,
    };
    let has_failed = home.share.lines[0].fail_changes(0..0).len() < failing.len();
    drop(download);

    let context = format!("broken promise P5: upload {is_upload}, failing {failing:?}: {replaced:?}");
    assert!(has_failed || replaced.is_ok(), "{context}");
    let target = if replaced.is_ok() { "new" } else { "old" };
    let has_source = is_upload || replaced.is_err();
    home.check_until(&context, || {
        home.content("target").as_deref() == Some(target) && home.content("source").is_some() == has_source
    })
    .await;
    has_failed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_name_that_nfs_gives_a_replaced_file_is_neither_listed_nor_served() {
    let home = Home::on(Protocol::Nfs).await;
    let guard = NoGuard::shared();
    std::fs::write(home.path("pay"), "hidden").unwrap();
    let _download = home.open(b"pay").await.unwrap();

    upload(&home.root, "pay", 10, 1).await;

    let hidden = names_in(&home.path("")).into_iter().find(|name| name.starts_with(".nfs")).unwrap();
    let listed = home.root.open_dir(b"", &guard).await.unwrap().next(10, &guard).await.unwrap();
    assert_eq!(Vec::from_iter(listed.into_iter().map(|entry| entry.name)), [b"pay"]);

    home.root.symlink(b"link", hidden.as_bytes(), CLOSE, &guard).await.unwrap();
    for path in [hidden.as_bytes(), b"link"] {
        assert!(matches!(home.open(path).await, Err(VfsError::Denied)));
    }
    assert!(matches!(home.root.hard_link(hidden.as_bytes(), b"mine", CLOSE, &guard).await, Err(VfsError::Denied)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_temporary_name_of_a_lost_machine_keeps_no_folder_from_being_removed() {
    let home = Home::on(Protocol::Nfs).await;
    std::fs::create_dir(home.path("folder")).unwrap();
    for name in ["folder/.nfs00000001", "folder/file"] {
        std::fs::write(home.path(name), "x").unwrap();
    }
    let remove = async || home.root.remove_dir(b"folder", CLOSE, &NoGuard::shared()).await;

    assert!(matches!(remove().await, Err(VfsError::NotEmpty)));
    assert_eq!(names_in(&home.path("folder")).len(), 2);

    std::fs::remove_file(home.path("folder/file")).unwrap();
    remove().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_file_that_another_node_replaces_is_stale_and_not_missing() {
    let home = Home::on(Protocol::Nfs).await;
    let guard = NoGuard::shared();
    std::fs::write(home.path("file"), "old").unwrap();
    let file =
        home.root.open(b"file", OpenHow { read: true, write: true, ..OpenHow::default() }, &guard).await.unwrap();

    upload(&home.storages[1].open_root("home", 7).await.unwrap(), "file", 10, 2).await;

    assert!(matches!(file.read(0, 3, &guard).await, Err(VfsError::Stale)));
    assert!(matches!(file.write(0, "x".into(), &guard).await, Err(VfsError::Stale)));
    assert!(matches!(file.stat(&guard).await, Err(VfsError::Stale)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_share_renames_and_a_file_that_may_not_be_linked_needs_posix_rename() {
    for (owner, is_full) in [(1500, false), (1500, true), (0, true)] {
        let home = Home::on(Protocol::Nfs).await;
        let guard = NoGuard::shared();
        for name in ["report", "taken"] {
            std::fs::write(home.path(name), name).unwrap();
        }
        chown(home.path("report"), Some(owner), None).unwrap();
        home.share.lines[0].disk().be_full(is_full);

        assert!(matches!(home.root.rename(b"report", b"taken", 1, CLOSE, &guard).await, Err(VfsError::Exists)));
        let renamed = home.root.rename(b"report", b"first", 1, CLOSE, &guard).await;
        if owner == 0 {
            renamed.unwrap();
        } else {
            assert!(renamed.unwrap_err().to_string().contains("use posix-rename"), "{is_full}");
            home.root.rename_over(b"report", b"first", 1, CLOSE, &guard).await.unwrap();
        }
        home.root.rename_over(b"first", b"second", 1, CLOSE, &guard).await.unwrap();

        assert_eq!(names_in(&home.path("")), ["second", "taken"]);
        assert_eq!(home.content("second").unwrap(), "report");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_health_check_does_not_wait_for_a_lost_machines_delegation_on_the_marker() {
    // The request that waits for the delegation must not hold up the others.
    let home = Home::through(Client { keeps_order: false, ..Client::like(Protocol::Nfs) }).await;
    let line = &home.share.lines[0];
    let marker = std::fs::File::open(home.share.path(2).join(".flotilla/marker")).unwrap();
    let long_ago = SystemTime::now() - Duration::from_secs(3_600);
    marker.set_modified(long_ago).unwrap();

    line.delegate(Some(marker.metadata().unwrap().ino()));
    home.check_until("the renewal begins", || line.waits_for_delegation()).await;
    home.check_until("the check answers meanwhile", || true).await;

    line.delegate(None);
    home.check_until("the marker is renewed", || marker.metadata().unwrap().modified().unwrap() > long_ago).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_was_taken_from_its_new_name_does_not_come_back_when_the_share_works_again() {
    for first in 0..8 {
        let home = Home::on(Protocol::Nfs).await;
        std::fs::write(home.path("order"), "x").unwrap();

        home.share.lines[0].fail_changes(first..u32::MAX);
        let renamed = home.root.rename(b"order", b"taken", 1, CLOSE, &NoGuard::shared()).await;
        let has_arrived = std::fs::rename(home.path("taken"), home.path("done")).is_ok();
        let source = home.root.stat(b"order", false, &NoGuard::shared()).await;
        home.share.lines[0].fail_changes(0..0);

        assert_eq!(renamed.is_ok(), has_arrived);
        assert_eq!(matches!(source, Err(VfsError::NotFound)), has_arrived, "a file that will come back is not missing");

        let name = if has_arrived { "done" } else { "order" };
        let has_one_link = || home.path(name).metadata().is_ok_and(|file| file.nlink() == 1);
        home.check_until("the file has one name", has_one_link).await;
    }
}
