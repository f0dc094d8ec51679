//! Tests that the storage layer is not misled by a network share. A mount may cache outdated sizes and "not found"
//! results, and may report an error for a call that took effect.

use bytes::Bytes;
use flotilla_jepsen::disk::share::Client;
use flotilla_vfs::{Durability, NoGuard, OpenHow, Usage, VfsError};

use super::{Share, remembering, upload};

const IN_PLACE: OpenHow = OpenHow { read: true, write: true, append: false, exclusive: false, mode: 0o644 };

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sizes_are_those_that_other_nodes_made() {
    for plain in [false, true] {
        let share = Share::new(vec![remembering(plain), remembering(plain)]);
        let (storages, guard) = (share.storages().await, NoGuard::shared());
        let one = storages[0].open_root("home", 7).await.unwrap();
        let other = storages[1].open_root("home", 7).await.unwrap();
        let size = async |path: &str| other.stat(path.as_bytes(), true, &guard).await.map(|stat| stat.size);

        // Grown in place.
        assert_eq!(upload(&one, "grown", 10, 1).await, None);
        assert_eq!(size("grown").await.unwrap(), 10);
        let open = other.open(b"grown", IN_PLACE, &guard).await.unwrap();
        let growing = one.open(b"grown", IN_PLACE, &guard).await.unwrap();
        growing.write(10, Bytes::from(vec![1; 990]), &guard).await.unwrap();
        assert_eq!((size("grown").await.unwrap(), open.stat(&guard).await.unwrap().size), (1000, 1000));
        assert_eq!(storages[1].scan("home", 7, &guard).await.unwrap().bytes, 1000);

        // After a replacement by a smaller file, the next credit is for the new size.
        assert_eq!(upload(&one, "replaced", 5000, 1).await, None);
        assert_eq!(size("replaced").await.unwrap(), 5000);
        assert_eq!(upload(&one, "replaced", 20, 1).await, Some(5000));
        assert_eq!(upload(&other, "replaced", 30, 2).await, Some(20));
        assert_eq!(upload(&one, "replaced", 40, 1).await, Some(30));
        let caught = other.remove(b"replaced", 2, Durability::Close, &guard).await.unwrap();
        assert_eq!(caught.measure_and_unlink(&guard).await.unwrap().unwrap().bytes, 40);
        assert_eq!(storages[0].scan_in_use("home", 7, &guard).await.unwrap().all.files, 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_that_other_nodes_made_or_took_are_seen_at_once() {
    for plain in [false, true] {
        let share = Share::new(vec![remembering(plain), remembering(plain)]);
        let (storages, guard) = (share.storages().await, NoGuard::shared());
        // Look the name up first, so that the client caches its absence.
        assert!(!storages[1].is_root_used("home").await.unwrap());
        assert_eq!(storages[1].scan("home", 7, &guard).await.unwrap().files, 0);
        storages[1].fence("", 7, 1, &guard).await.unwrap();
        let one = storages[0].open_root("home", 7).await.unwrap();
        upload(&one, "first", 10, 1).await;
        let left = one.stage(b"never-published", 0o644, 1, &guard).await.unwrap();
        assert_eq!(storages[1].scan("home", 7, &guard).await.unwrap().files, 2);
        storages[1].fence("", 7, 1, &guard).await.unwrap();
        assert_eq!(storages[0].scan("home", 7, &guard).await.unwrap().files, 1, "the upload was fenced");
        drop(left);

        let other = storages[1].open_root("home", 7).await.unwrap();
        for missing in [&b"folder"[..], b"folder/below", b"folder/below/file"] {
            assert!(matches!(other.stat(missing, true, &guard).await, Err(VfsError::NotFound)));
        }
        one.make_dir(b"folder", 0o755, Durability::Close, &guard).await.unwrap();
        one.make_dir(b"folder/below", 0o755, Durability::Close, &guard).await.unwrap();
        upload(&one, "folder/below/file", 10, 2).await;
        assert_eq!(other.stat(b"folder/below/file", true, &guard).await.unwrap().size, 10);
        let mut names = other.open_dir(b"folder/below", &guard).await.unwrap();
        assert_eq!(names.next(10, &guard).await.unwrap().len(), 1);

        let caught = one.remove(b"folder/below/file", 2, Durability::Close, &guard).await.unwrap();
        caught.measure_and_unlink(&guard).await.unwrap();
        assert!(matches!(other.stat(b"folder/below/file", true, &guard).await, Err(VfsError::NotFound)));
        assert!(matches!(other.open(b"folder/below/file", IN_PLACE, &guard).await, Err(VfsError::NotFound)));
        let replaced = upload(&other, "folder/below/file", 20, 2).await;
        assert_eq!((replaced, one.stat(b"folder/below/file", true, &guard).await.unwrap().size), (None, 20));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_done_is_not_reported_as_failed_when_its_answer_is_lost() {
    for plain in [false, true] {
        let share = Share::new(vec![Client { plain, ..Client::default() }]);
        let (storages, guard) = (share.storages().await, NoGuard::shared());
        let root = storages[0].open_root("home", 7).await.unwrap();
        let line = &share.lines[0];
        let lost = async || line.lose_answers(1);

        lost().await;
        upload(&root, "a", 10, 1).await;
        assert_eq!(lost().await, 0, "the publication was answered after all");
        assert_eq!(upload(&root, "a", 15, 1).await, Some(10));
        assert_eq!(lost().await, 0);
        assert_eq!(root.stat(b"a", true, &guard).await.unwrap().size, 15);
        root.rename(b"a", b"b", 1, Durability::Close, &guard).await.unwrap();
        assert_eq!(lost().await, 0);
        root.hard_link(b"b", b"c", Durability::Close, &guard).await.unwrap();
        upload(&root, "d", 20, 1).await;
        assert_eq!(lost().await, 0);
        let replaced = root.rename_over(b"d", b"b", 1, Durability::Close, &guard).await.unwrap();
        assert!(replaced.unwrap().measure_and_unlink(&guard).await.unwrap().is_none(), "it has another link");
        assert_eq!(lost().await, 0);
        let caught = root.remove(b"b", 1, Durability::Close, &guard).await.unwrap();
        assert_eq!(caught.measure_and_unlink(&guard).await.unwrap().unwrap().bytes, 20);
        assert_eq!(line.lose_answers(0), 0);

        // Real failures are still reported.
        upload(&root, "e", 10, 1).await;
        assert!(matches!(root.rename(b"e", b"c", 1, Durability::Close, &guard).await, Err(VfsError::Exists)));
        assert!(matches!(root.rename(b"b", b"f", 1, Durability::Close, &guard).await, Err(VfsError::NotFound)));
        assert_eq!(storages[0].scan("home", 7, &guard).await.unwrap().files, 2);
    }
}

/// Two nodes append to one file in turn, and no append may overwrite another. `O_APPEND` alone does not ensure that on
/// a network share, where it writes at the mount's cached end of the file.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appends_from_two_nodes_come_one_behind_the_other() {
    let share = Share::new(vec![remembering(true), remembering(true), remembering(true)]);
    let (storages, guard) = (share.storages().await, NoGuard::shared());
    let one = storages[0].open_root("home", 7).await.unwrap();
    let other = storages[1].open_root("home", 7).await.unwrap();
    let third = storages[2].open_root("home", 7).await.unwrap();
    upload(&one, "log", 0, 1).await;
    let how = OpenHow { append: true, ..IN_PLACE };
    let files = [one.open(b"log", how, &guard).await.unwrap(), other.open(b"log", how, &guard).await.unwrap()];
    for round in 0..10 {
        files[round % 2].write(0, Bytes::from(vec![b'0' + round as u8; 100]), &guard).await.unwrap();
    }
    let expected: String = (0..10).flat_map(|round| vec![char::from(b'0' + round); 100]).collect();
    // An NFS client that has the file open for writing sees other clients' writes late.
    let read = third.open(b"log", OpenHow { write: false, ..IN_PLACE }, &guard).await.unwrap();
    let found = read.read(0, 2000, &guard).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&found), expected);
}

/// Uses a mount that reports every link count as 1, as sshfs does. Renames must work, and hard links must be refused.
/// Replacing a file must free no quota, because the old file may have another link.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn where_links_cannot_be_told_files_are_moved_and_none_is_credited_that_may_have_another_name() {
    let share = Share::new(vec![Client { plain: true, hides_links: true, ..Client::default() }]);
    let (storages, guard) = (share.storages().await, NoGuard::shared());
    let root = storages[0].open_root("home", 7).await.unwrap();
    upload(&root, "a", 10, 1).await;
    upload(&root, "b", 10, 1).await;
    root.rename(b"a", b"c", 1, Durability::Close, &guard).await.unwrap();
    assert!(matches!(root.rename(b"b", b"c", 1, Durability::Close, &guard).await, Err(VfsError::Exists)));
    assert!(matches!(root.hard_link(b"b", b"d", Durability::Close, &guard).await, Err(VfsError::Unsupported(_))));
    assert_eq!(upload(&root, "c", 20, 1).await, None);
    assert_eq!(storages[0].scan("home", 7, &guard).await.unwrap(), Usage { bytes: 30, files: 2 });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deep_path_that_is_missing_costs_few_requests() {
    let share = Share::new(vec![Client::default()]);
    let (storages, guard) = (share.storages().await, NoGuard::shared());
    let root = storages[0].open_root("home", 7).await.unwrap();
    let deep = vec!["d"; 2048].join("/");
    let before = share.lines[0].asked();
    assert!(matches!(root.stat(deep.as_bytes(), true, &guard).await, Err(VfsError::NotFound)));
    assert!(share.lines[0].asked() - before < 100);
    assert_eq!(root.real_path(deep.as_bytes(), &guard).await.unwrap(), deep.as_bytes());
    assert!(share.lines[0].asked() - before < 10_000);
}
