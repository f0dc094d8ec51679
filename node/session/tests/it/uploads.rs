//! Tests how files appear during and after an upload (protocol rules 8.2 to 8.4, promise P5).

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::task::Poll;

use flotilla_session::*;
use flotilla_vfs::FileKind;

use crate::house::*;
use crate::troubled::Troubles;

/// The flags for writing into an existing file.
const WRITE_ON: OpenFlags = OpenFlags { create: false, truncate: false, ..WRITE };

#[tokio::test]
async fn a_user_logs_in_uploads_lists_downloads_renames_and_removes() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/hello.txt", b"hello").await.unwrap();
    assert_eq!(house.read("demo/hello.txt"), "hello");
    assert_eq!(get(session, "hello.txt").await.unwrap(), b"hello");
    session.make_dir(b"/sub", SetStat::default()).await.unwrap();
    session.rename(b"/hello.txt", b"/sub/there.txt").await.unwrap();
    assert_eq!(list(session, "/").await.unwrap(), ["sub"]);
    assert_eq!(list(session, "/sub").await.unwrap(), ["there.txt"]);
    session.remove(b"/sub/there.txt").await.unwrap();
    session.remove_dir(b"/sub").await.unwrap();
    assert!(list(session, "/").await.unwrap().is_empty());
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), flotilla_model::Amount::ZERO);
    assert_eq!(house.staged("demo"), 0);
}

#[tokio::test]
async fn an_upload_cut_before_its_close_leaves_the_old_file_whole_and_nothing_else() {
    let house = House::build().await;
    house.create("demo", |user| user.quota_size = 1 << 20);
    let admitted = house.session("demo").await;
    put(admitted.session(), "/file", b"good old content").await.unwrap();
    let file = admitted.session().open(b"/file", WRITE, SetStat::default()).await.unwrap();
    file.write(0, b"half of the new".to_vec().into()).await.unwrap();
    assert_eq!(house.read("demo/file"), "good old content", "it stays visible meanwhile");
    house.leave(admitted).await;
    assert_eq!(house.read("demo/file"), "good old content");
    assert_eq!(house.staged("demo"), 0);
    assert_eq!(house.used("demo"), flotilla_model::Amount::new(16, 1));
}

#[tokio::test]
async fn a_posix_rename_that_is_refused_leaves_the_upload_at_its_target_alone() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/f", b"old").await.unwrap();
    session.make_dir(b"/folder", SetStat::default()).await.unwrap();
    let file = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    file.write(0, b"new".to_vec().into()).await.unwrap();
    assert!(matches!(session.posix_rename(b"/missing", b"/f").await, Err(FileError::NotFound)));
    assert!(session.posix_rename(b"/folder", b"/f").await.is_err());
    file.close().await.unwrap();
    assert_eq!(house.read("demo/f"), "new");
    house.leave(admitted).await;
}

#[tokio::test]
async fn an_upload_is_not_listed_before_it_is_closed_but_its_own_session_finds_it() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let other = house.session("demo").await;
    let session = admitted.session();
    let file = session.open(b"/new", WRITE, SetStat::default()).await.unwrap();
    file.write(0, b"12345".to_vec().into()).await.unwrap();
    assert!(list(session, "/").await.unwrap().is_empty());
    assert_eq!(session.stat(b"/new").await.unwrap().size, 5);
    assert_eq!(session.lstat(b"/new").await.unwrap().kind, FileKind::File);
    assert!(matches!(other.session().stat(b"/new").await, Err(FileError::NotFound)));
    let times = SetStat { times: Some((1000, 2000)), ..SetStat::default() };
    session.set_stat(b"/new", times).await.unwrap();
    session.rename(b"/new", b"/renamed").await.unwrap();
    assert!(matches!(session.stat(b"/new").await, Err(FileError::NotFound)));
    file.close().await.unwrap();
    assert_eq!(house.read("demo/renamed"), "12345");
    assert_eq!(session.stat(b"/renamed").await.unwrap().mtime.0, 2000);
    assert_eq!(list(session, "/").await.unwrap(), ["renamed"]);
}

#[tokio::test]
async fn a_second_open_of_an_own_upload_writes_into_the_same_file_and_the_first_close_publishes() {
    let house = House::build().await;
    house.create("demo", |user| user.quota_size = 1 << 20);
    let admitted = house.session("demo").await;
    let session = admitted.session();
    let first = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    first.write(0, b"aaaa".to_vec().into()).await.unwrap();
    let flags = OpenFlags { read: true, write: true, ..OpenFlags::default() };
    let second = session.open(b"/f", flags, SetStat::default()).await.unwrap();
    assert_eq!(&second.read(0, 10).await.unwrap()[..], b"aaaa");
    second.write(2, b"bb".to_vec().into()).await.unwrap();
    first.close().await.unwrap();
    assert_eq!(house.read("demo/f"), "aabb");
    second.write(4, b"cc".to_vec().into()).await.unwrap();
    second.close().await.unwrap();
    assert_eq!(house.read("demo/f"), "aabbcc");
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), flotilla_model::Amount::new(6, 1));
}

#[tokio::test]
async fn exclusive_makes_the_file_at_its_name_at_once_and_only_once() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    let flags = OpenFlags { exclusive: true, truncate: false, ..WRITE };
    let lock = session.open(b"/lock", flags, SetStat::default()).await.unwrap();
    assert_eq!(list(session, "/").await.unwrap(), ["lock"]);
    assert!(matches!(session.open(b"/lock", flags, SetStat::default()).await, Err(FileError::Exists)));
    lock.write(0, b"me".to_vec().into()).await.unwrap();
    house.leave(admitted).await;
    assert_eq!(house.read("demo/lock"), "", "cut, it leaves none of its bytes");
    assert_eq!(house.used("demo"), flotilla_model::Amount::new(0, 1));
}

#[tokio::test]
async fn an_append_or_an_overlay_without_a_draft_changes_nothing() {
    let (house, troubles) = House::troubled().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    put(admitted.session(), "/f", b"old").await.unwrap();
    troubles.deny_drafts.store(true, Ordering::Relaxed);

    for append in [true, false] {
        let flags = OpenFlags { append, truncate: false, ..WRITE };
        let file = admitted.session().open(b"/f", flags, SetStat::default()).await.unwrap();

        file.write(0, b"new"[..].into()).await.unwrap_err();
        file.close().await.unwrap_err();
        assert_eq!(house.read("demo/f"), "old", "append: {append}");
    }
}

#[tokio::test]
async fn an_overlay_leaves_a_file_alone_that_a_collector_has_moved() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let partner = house.session("demo").await;
    let collector = house.session("demo").await;
    put(partner.session(), "/f", b"old").await.unwrap();
    let file = partner.session().open(b"/f", OpenFlags { truncate: false, ..WRITE }, SetStat::default()).await.unwrap();

    collector.session().rename(b"/f", b"/done").await.unwrap();

    file.write(0, b"new"[..].into()).await.unwrap_err();
    file.close().await.unwrap_err();
    assert_eq!(house.read("demo/done"), "old");
}

#[tokio::test]
async fn an_exclusive_creation_overwrites_no_record_that_another_session_has_added() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let sessions = [house.session("demo").await, house.session("demo").await];
    let open = async |number: usize, flags| sessions[number].session().open(b"/f", flags, SetStat::default()).await;
    let creation = open(0, OpenFlags { exclusive: true, truncate: false, ..WRITE }).await.unwrap();
    creation.write(0, b"first".to_vec().into()).await.unwrap();

    let append = open(1, OpenFlags { append: true, ..WRITE_ON }).await.unwrap();
    append.write(0, b"two".to_vec().into()).await.unwrap();
    append.close().await.unwrap();

    assert!(creation.close().await.is_err());
    assert_eq!(house.read("demo/f"), "two");
}

#[tokio::test]
async fn open_without_truncate_writes_an_existing_file_in_place_and_a_missing_one_is_not_found() {
    let house = House::build().await;
    house.create("demo", |user| user.quota_size = 1 << 20);
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/f", b"0123456789").await.unwrap();
    let flags = OpenFlags { write: true, ..OpenFlags::default() };
    let file = session.open(b"/f", flags, SetStat::default()).await.unwrap();
    file.write(3, b"xyz".to_vec().into()).await.unwrap();
    assert_eq!(house.read("demo/f"), "012xyz6789", "before its close");
    file.close().await.unwrap();
    let missing = [flags, OpenFlags { truncate: true, ..flags }];
    for flags in missing {
        assert!(matches!(session.open(b"/none", flags, SetStat::default()).await, Err(FileError::NotFound)));
    }
    assert!(matches!(session.open(b"/none", READ, SetStat::default()).await, Err(FileError::NotFound)));
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), flotilla_model::Amount::new(10, 1));
}

#[tokio::test]
async fn create_without_truncate_of_a_missing_name_is_an_upload() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let flags = OpenFlags { truncate: false, ..WRITE };
    let file = admitted.session().open(b"/f", flags, SetStat::default()).await.unwrap();
    file.write(0, b"x".to_vec().into()).await.unwrap();
    assert!(!house.path("demo/f").exists());
    file.close().await.unwrap();
    assert_eq!(house.read("demo/f"), "x");
}

#[tokio::test]
async fn appends_go_to_the_end_whatever_their_offset() {
    let house = House::build().await;
    house.create("demo", |user| user.quota_size = 1 << 20);
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/log", b"one,").await.unwrap();
    let flags = OpenFlags { write: true, append: true, ..OpenFlags::default() };
    let file = session.open(b"/log", flags, SetStat::default()).await.unwrap();
    file.write(0, b"two,".to_vec().into()).await.unwrap();
    file.write(0, b"three".to_vec().into()).await.unwrap();
    file.close().await.unwrap();
    assert_eq!(house.read("demo/log"), "one,two,three");
    let staged = session.open(b"/new", OpenFlags { append: true, ..WRITE }, SetStat::default()).await.unwrap();
    staged.write(0, b"a".to_vec().into()).await.unwrap();
    staged.write(0, b"b".to_vec().into()).await.unwrap();
    staged.close().await.unwrap();
    assert_eq!(house.read("demo/new"), "ab");
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), flotilla_model::Amount::new(15, 2));
}

#[tokio::test]
async fn close_after_a_failed_write_fails_and_nothing_is_stored() {
    let house = House::build().await;
    house.create("demo", |user| user.filters.max_upload_file_size = 10);
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/f", b"old").await.unwrap();
    let file = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    file.write(0, b"0123456789".to_vec().into()).await.unwrap();
    let refused = file.write(10, b"x".to_vec().into()).await;
    assert!(matches!(refused, Err(FileError::FileTooLarge { limit: 10 })));
    assert!(matches!(file.write(0, b"y".to_vec().into()).await, Err(FileError::UploadFailed(_))));
    assert!(matches!(file.close().await, Err(FileError::UploadFailed(_))));
    assert_eq!(house.read("demo/f"), "old");
    assert_eq!(house.staged("demo"), 0);
}

#[tokio::test]
async fn close_after_a_failed_sync_fails_through_every_handle_and_the_old_file_stays() {
    let (house, troubles) = House::troubled().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/f", b"old").await.unwrap();
    let file = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    let other = session.open(b"/f", WRITE_ON, SetStat::default()).await.unwrap();
    file.write(0, b"damaged".to_vec().into()).await.unwrap();
    troubles.lose_pages.store(true, Ordering::Relaxed);
    assert!(matches!(file.sync().await, Err(FileError::Storage(_))));
    assert!(matches!(file.sync().await, Err(FileError::UploadFailed(_))));
    assert!(matches!(other.close().await, Err(FileError::UploadFailed(_))));
    assert!(matches!(file.close().await, Err(FileError::UploadFailed(_))));
    assert_eq!(house.read("demo/f"), "old");
    assert_eq!(house.staged("demo"), 0);
}

#[tokio::test]
async fn close_after_a_failed_sync_in_place_fails() {
    let (house, troubles) = House::troubled().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/f", b"old").await.unwrap();
    let file = session.open(b"/f", WRITE_ON, SetStat::default()).await.unwrap();
    file.write(0, b"new".to_vec().into()).await.unwrap();
    troubles.lose_pages.store(true, Ordering::Relaxed);
    assert!(matches!(file.sync().await, Err(FileError::Storage(_))));
    assert!(matches!(file.close().await, Err(FileError::UploadFailed(_))));
    // Two handles that go on in a published file share its descriptor.
    let files = [WRITE, WRITE_ON, WRITE_ON].map(|flags| session.open(b"/g", flags, SetStat::default()));
    let [first, second, third] = files;
    let (first, second, third) = (first.await.unwrap(), second.await.unwrap(), third.await.unwrap());
    first.close().await.unwrap();
    third.write(0, b"lost".to_vec().into()).await.unwrap();
    troubles.lose_pages.store(true, Ordering::Relaxed);
    assert!(matches!(second.close().await, Err(FileError::Storage(_))));
    assert!(matches!(third.close().await, Err(FileError::UploadFailed(_))));
}

/// Runs a test with one blocking thread, so that blocking tasks run in the order in which they are queued.
fn in_steps(test: impl Future<Output = ()>) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().max_blocking_threads(1).build().unwrap().block_on(test);
}

/// Uploads `/f`, and runs `other` while the upload's CLOSE is in progress. Asserts that `other` waits for the CLOSE,
/// and returns its result.
async fn meanwhile<T>(
    session: &Session,
    troubles: &Troubles,
    other: impl Future<Output = Result<T, FileError>>,
) -> Result<T, FileError> {
    let file = session.open(b"/f", WRITE, SetStat::default()).await?;
    file.write(0, b"whole".to_vec().into()).await?;
    let hold = troubles.hold_publications();
    let behind = async {
        troubles.publishing().await;
        let mut other = pin!(other);
        // Poll it as far as it gets without the CLOSE. It makes fewer storage calls than this.
        for _ in 0..20 {
            if let Poll::Ready(done) = poll_fn(|cx| Poll::Ready(other.as_mut().poll(cx))).await {
                panic!("it did not wait for the CLOSE: {:?}", done.err());
            }
            tokio::task::spawn_blocking(|| ()).await.unwrap();
        }
        hold.add_permits(1);
        other.await
    };
    let (closed, done) = tokio::join!(file.close(), behind);
    closed?;
    done
}

#[test]
fn an_upload_begun_during_a_close_touches_nothing_of_what_was_published() {
    in_steps(async {
        let (house, troubles) = House::troubled().await;
        house.create("demo", |user| user.quota_size = 1 << 20);
        let admitted = house.session("demo").await;
        let session = admitted.session();
        let again = meanwhile(session, &troubles, session.open(b"/f", WRITE, SetStat::default())).await.unwrap();
        assert_eq!(house.read("demo/f"), "whole");
        again.write(0, b"ha".to_vec().into()).await.unwrap();
        again.abandon().await;
        assert_eq!(house.read("demo/f"), "whole");
        house.leave(admitted).await;
        assert_eq!(house.used("demo"), flotilla_model::Amount::new(5, 1));
    });
}

#[test]
fn what_is_removed_or_renamed_during_its_close_is_removed_or_renamed() {
    in_steps(async {
        let (house, troubles) = House::troubled().await;
        house.create("demo", |user| user.quota_size = 1 << 20);
        let admitted = house.session("demo").await;
        let session = admitted.session();
        meanwhile(session, &troubles, session.remove(b"/f")).await.unwrap();
        assert!(!house.path("demo/f").exists());
        meanwhile(session, &troubles, session.rename(b"/f", b"/g")).await.unwrap();
        assert_eq!(house.read("demo/g"), "whole");
        meanwhile(session, &troubles, session.posix_rename(b"/f", b"/g")).await.unwrap();
        assert_eq!(list(session, "/").await.unwrap(), ["g"]);
        house.leave(admitted).await;
        assert_eq!(house.used("demo"), flotilla_model::Amount::new(5, 1));
    });
}

#[tokio::test]
async fn a_reader_that_goes_without_a_close_leaves_the_upload_to_its_writer() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    let file = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    file.write(0, b"one,".to_vec().into()).await.unwrap();
    let reader = session.open(b"/f", READ, SetStat::default()).await.unwrap();
    reader.abandon().await;
    file.write(4, b"two".to_vec().into()).await.unwrap();
    file.close().await.unwrap();
    assert_eq!(house.read("demo/f"), "one,two");
}

#[tokio::test]
async fn an_open_upload_renamed_onto_its_own_name_goes_on() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    let file = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    session.posix_rename(b"/f", b"/f").await.unwrap();
    // As for any file: the target exists.
    assert!(matches!(session.rename(b"/f", b"/f").await, Err(FileError::Exists)));
    file.write(0, b"new".to_vec().into()).await.unwrap();
    file.close().await.unwrap();
    assert_eq!(house.read("demo/f"), "new");
}

#[tokio::test]
async fn a_removed_upload_keeps_its_handle_and_stores_nothing() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    let file = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    session.remove(b"/f").await.unwrap();
    assert!(matches!(session.stat(b"/f").await, Err(FileError::NotFound)));
    file.write(0, b"scratch".to_vec().into()).await.unwrap();
    assert_eq!(file.stat().await.unwrap().size, 7);
    file.close().await.unwrap();
    assert!(!house.path("demo/f").exists());
    assert_eq!(house.staged("demo"), 0);
}

#[tokio::test]
async fn an_upload_through_a_symlink_replaces_the_file_that_it_leads_to() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/target", b"old").await.unwrap();
    session.symlink(b"target", b"/link").await.unwrap();
    put(session, "/link", b"new").await.unwrap();
    assert_eq!(house.read("demo/target"), "new");
    assert_eq!(session.read_link(b"/link").await.unwrap(), b"target");
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), flotilla_model::Amount::new(3, 2), "a symlink counts as a file");
}

#[tokio::test]
async fn a_handle_is_closed_once_and_there_are_only_so_many() {
    let house = House::build().await;
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/f", b"x").await.unwrap();
    let file = session.open(b"/f", READ, SetStat::default()).await.unwrap();
    file.close().await.unwrap();
    assert!(file.close().await.is_err());
    drop(file);
    let mut files = Vec::new();
    for _ in 0..256 {
        files.push(session.open(b"/f", READ, SetStat::default()).await.unwrap());
    }
    assert!(matches!(session.open(b"/f", READ, SetStat::default()).await, Err(FileError::TooManyHandles)));
    assert!(matches!(session.open_dir(b"/").await, Err(FileError::TooManyHandles)));
    files.pop().unwrap().close().await.unwrap();
    assert!(session.open_dir(b"/").await.is_ok());
}

#[tokio::test]
async fn rename_does_not_replace_and_posix_rename_does() {
    let house = House::build().await;
    house.create("demo", |user| user.quota_size = 1 << 20);
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/a", b"aaa").await.unwrap();
    put(session, "/b", b"bb").await.unwrap();
    assert!(matches!(session.rename(b"/a", b"/b").await, Err(FileError::Exists)));
    session.posix_rename(b"/a", b"/b").await.unwrap();
    assert_eq!(house.read("demo/b"), "aaa");
    assert!(!house.path("demo/a").exists());
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), flotilla_model::Amount::new(3, 1), "what was replaced is credited");
}

/// New files and folders get the user's uid and gid if the process runs as root. Otherwise they are still stored, and
/// belong to the process's own user.
#[tokio::test]
async fn what_a_session_makes_belongs_to_its_users_uid_and_gid() {
    use std::os::unix::fs::MetadataExt;
    let house = House::build().await;
    house.create("demo", |user| (user.uid, user.gid) = (4242, 4343));
    let admitted = house.session("demo").await;
    let session = admitted.session();
    session.make_dir(b"/folder", SetStat::default()).await.unwrap();
    put(session, "/folder/file", b"x").await.unwrap();
    let own = std::fs::metadata(house.path("")).unwrap();
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        println!("skipped: files are given away by root only");
    }
    let expected = if is_root { (4242, 4343) } else { (own.uid(), own.gid()) };
    for name in ["demo", "demo/folder", "demo/folder/file"] {
        let made = std::fs::metadata(house.path(name)).unwrap();
        assert_eq!((made.uid(), made.gid()), expected, "{name}");
    }
}
