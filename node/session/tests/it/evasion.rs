//! Tests the ways around a quota that no other test covers. `TESTING.md` lists all of them.

use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::task::Poll;

use flotilla_cluster::Cluster;
use flotilla_model::command::DeleteUser;
use flotilla_model::{Amount, Command, UserPatch};
use flotilla_session::*;

use crate::house::*;

const QUOTA: u64 = 1000;

async fn limited() -> (House, AdmittedSession) {
    let house = House::build().await;
    house.create("demo", |user| user.quota_size = QUOTA);
    let admitted = house.session("demo").await;
    (house, admitted)
}

fn exceeded<T>(result: Result<T, FileError>) -> bool {
    matches!(result, Err(FileError::QuotaExceeded(_)))
}

#[tokio::test]
async fn appends_through_two_handles_are_counted_byte_for_byte_and_stop_at_the_quota() {
    let (house, admitted) = limited().await;
    let session = admitted.session();
    put(session, "/log", b"").await.unwrap();
    let append = OpenFlags { write: true, append: true, ..OpenFlags::default() };
    let first = session.open(b"/log", append, SetStat::default()).await.unwrap();
    let second = session.open(b"/log", append, SetStat::default()).await.unwrap();
    for turn in 0..5 {
        first.write(0, vec![b'1'; 100].into()).await.unwrap_or_else(|error| panic!("turn {turn}: {error}"));
        second.write(0, vec![b'2'; 100].into()).await.unwrap_or_else(|error| panic!("turn {turn}: {error}"));
    }
    assert!(exceeded(first.write(0, b"1".to_vec().into()).await));
    second.close().await.unwrap();
    assert!(first.close().await.is_err());
    assert_eq!(house.read("demo/log").len() as u64, QUOTA);
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(QUOTA as i64, 1));
}

#[tokio::test]
async fn under_a_limit_lowered_below_what_is_used_nothing_grows_and_removing_works() {
    let (house, admitted) = limited().await;
    put(admitted.session(), "/a", &[b'a'; 600]).await.unwrap();
    put(admitted.session(), "/b", &[b'b'; 300]).await.unwrap();
    house.leave(admitted).await;
    house.update("demo", UserPatch { quota_size: Some(500), ..UserPatch::default() });
    let admitted = house.session("demo").await;
    let session = admitted.session();
    assert!(exceeded(put(session, "/c", b"x").await));
    session.remove(b"/b").await.unwrap();
    assert!(exceeded(put(session, "/c", b"x").await), "600 of 500 are used still");
    session.remove(b"/a").await.unwrap();
    put(session, "/c", &[b'c'; 500]).await.unwrap();
    assert!(exceeded(put(session, "/d", b"x").await));
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(500, 1));
}

#[tokio::test]
async fn a_user_made_anew_over_the_same_folder_begins_with_what_lies_there() {
    let (house, admitted) = limited().await;
    put(admitted.session(), "/kept", &[b'k'; 700]).await.unwrap();
    house.leave(admitted).await;
    let delete = DeleteUser { username: name("demo"), expected_revision: None };
    house.cluster.apply(Command::DeleteUser(delete)).reply.unwrap();
    house.create("demo", |user| user.quota_size = QUOTA);
    let admitted = house.session("demo").await;
    let session = admitted.session();
    assert!(exceeded(put(session, "/more", &[b'm'; 301]).await));
    put(session, "/more", &[b'm'; 300]).await.unwrap();
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(QUOTA as i64, 2));
}

/// One request sets a file's size and owner, and the storage refuses only the owner. The new size must still count
/// towards the quota.
#[tokio::test]
async fn a_size_that_was_set_is_charged_although_the_owner_beside_it_was_refused() {
    let (house, troubles) = House::troubled().await;
    house.create("demo", |user| user.quota_size = QUOTA);
    troubles.keep_owners.store(true, Ordering::Relaxed);
    let admitted = house.session("demo").await;
    let session = admitted.session();
    let wanted = SetStat { size: Some(700), owner: Some((4242, 4242)), ..SetStat::default() };
    let (by_handle, by_path) = (b"/by-handle", b"/by-path");
    let file = session.open(by_handle, WRITE, SetStat::default()).await.unwrap();
    assert!(matches!(file.set_stat(wanted).await, Err(FileError::Denied)));
    assert!(exceeded(put(session, "/more", &[b'm'; 301]).await), "it takes its room while it is staged");
    file.close().await.unwrap();
    assert_eq!(house.read("demo/by-handle").len(), 700);
    put(session, "/by-path", b"").await.unwrap();
    let file = session.open(by_path, WRITE_IN_PLACE, SetStat::default()).await.unwrap();
    let wanted = SetStat { size: Some(200), ..wanted };
    assert!(matches!(file.set_stat(wanted).await, Err(FileError::Denied)));
    file.close().await.unwrap();
    let wanted = SetStat { size: Some(300), ..wanted };
    let _ = session.set_stat(by_path, wanted).await;
    assert!(exceeded(put(session, "/more", b"m").await));
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(QUOTA as i64, 2));
}

/// Another node removes a file just before SETSTAT extends it, and so frees no quota for the growth. A scan must bring
/// the usage back to zero.
#[tokio::test]
async fn a_size_set_by_path_on_a_file_that_another_node_removes_meanwhile_is_not_charged_for_good() {
    let (house, troubles) = House::troubled().await;
    house.create("demo", |user| user.quota_size = QUOTA);
    let admitted = house.session("demo").await;
    put(admitted.session(), "/f", &[b'f'; 100]).await.unwrap();
    let path = house.path("demo/f");
    troubles.before_the_next_size(move || std::fs::remove_file(path).unwrap());
    let wanted = SetStat { size: Some(400), ..SetStat::default() };
    admitted.session().set_stat(b"/f", wanted).await.unwrap();
    assert!(!house.path("demo/f").exists());
    house.leave(admitted).await;
    eventually("a scan has found nothing", || house.used("demo") == Amount::ZERO).await;
}

const WRITE_IN_PLACE: OpenFlags = OpenFlags { create: false, truncate: false, ..WRITE };

/// Returns whether an upload of 700 bytes is refused because a removed file is still open.
async fn is_held(session: &Session) -> bool {
    match put(session, "/next", &[b'n'; 700]).await {
        Err(FileError::QuotaExceeded(text)) => {
            assert!(text.contains("bytes of removed files are still open here"), "{text}");
            true
        }
        other => {
            other.unwrap();
            false
        }
    }
}

#[tokio::test]
async fn a_file_removed_while_it_is_open_is_never_counted_short() {
    for (flags, by_other) in [(READ, false), (WRITE_IN_PLACE, false), (READ, true)] {
        let (house, admitted) = limited().await;
        let session = admitted.session();
        let other = house.session("demo").await;
        put(session, "/f", &[b'f'; 400]).await.unwrap();
        let opener = if by_other { other.session() } else { session };
        let open = opener.open(b"/f", flags, SetStat::default()).await.unwrap();
        let again = opener.open(b"/f", READ, SetStat::default()).await.unwrap();
        session.remove(b"/f").await.unwrap();
        if flags.write {
            // Growth after the removal is charged, and later credited too.
            open.write(400, vec![b'g'; 300].into()).await.unwrap();
        } else {
            put(session, "/g", &[b'g'; 300]).await.unwrap();
        }
        assert!(is_held(session).await, "{flags:?} {by_other}");
        open.close().await.unwrap();
        assert!(is_held(session).await, "the other handle is open still: {flags:?} {by_other}");
        again.close().await.unwrap();
        assert!(!is_held(session).await, "{flags:?} {by_other}");
        house.leave(other).await;
        house.leave(admitted).await;
        assert_eq!(
            house.used("demo"),
            Amount::new(if flags.write { 700 } else { 1000 }, if flags.write { 1 } else { 2 })
        );
    }
}

#[tokio::test]
async fn a_refused_write_to_a_file_that_another_session_has_removed_leaves_no_charge() {
    let (house, remover) = limited().await;
    let writer = house.session("demo").await;
    put(remover.session(), "/f", &[b'f'; 400]).await.unwrap();
    let open = writer.session().open(b"/f", WRITE_IN_PLACE, SetStat::default()).await.unwrap();
    remover.session().remove(b"/f").await.unwrap();

    assert!(open.write(400, vec![b'g'; 300].into()).await.is_err());
    assert!(is_held(remover.session()).await);
    assert!(open.close().await.is_err());
    assert!(!is_held(remover.session()).await);

    house.leave(writer).await;
    house.leave(remover).await;
    assert_eq!(house.used("demo"), Amount::new(700, 1));
}

#[tokio::test]
async fn the_end_of_the_remover_waits_for_no_handle_and_that_of_the_holder_credits() {
    let (house, remover) = limited().await;
    put(remover.session(), "/f", &[b'f'; 700]).await.unwrap();
    let holder = house.session("demo").await;
    let _open = holder.session().open(b"/f", READ, SetStat::default()).await.unwrap();
    remover.session().remove(b"/f").await.unwrap();
    house.leave(remover).await;
    assert_eq!(house.used("demo"), Amount::new(700, 1));
    let third = house.session("demo").await;
    assert!(is_held(third.session()).await);
    // Cut with its handle open.
    house.leave(holder).await;
    assert_eq!(house.used("demo"), Amount::ZERO);
    assert!(!is_held(third.session()).await);
    house.leave(third).await;
    assert_eq!(house.used("demo"), Amount::new(700, 1));
}

#[tokio::test]
async fn a_replaced_file_is_held_by_a_reader_and_a_published_one_by_its_other_handle() {
    let (house, admitted) = limited().await;
    let session = admitted.session();
    put(session, "/f", &[b'o'; 300]).await.unwrap();
    let reader = session.open(b"/f", READ, SetStat::default()).await.unwrap();
    let upload = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    upload.write(0, vec![b'n'; 400].into()).await.unwrap();
    let more = session.open(b"/f", OpenFlags { create: true, ..WRITE_IN_PLACE }, SetStat::default()).await.unwrap();
    upload.close().await.unwrap();
    assert!(is_held(session).await, "the old file is being read");
    reader.close().await.unwrap();
    session.remove(b"/f").await.unwrap();
    assert!(is_held(session).await, "the new one is open through its second handle");
    more.write(400, vec![b'm'; 100].into()).await.unwrap();
    more.close().await.unwrap();
    assert!(!is_held(session).await);
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(700, 1));
}

#[tokio::test]
async fn overwriting_at_the_edge_counts_the_larger_file_and_credits_the_old_one_once() {
    let (house, admitted) = limited().await;
    let session = admitted.session();
    put(session, "/f", &[b'o'; 600]).await.unwrap();
    assert!(exceeded(put(session, "/f", &[b'n'; 1_001]).await), "the quota + 1");
    assert_eq!(house.read("demo/f"), "o".repeat(600), "and the old file is whole");
    for turn in 0..5 {
        put(session, "/f", &[b'n'; 400]).await.unwrap_or_else(|error| panic!("turn {turn}: {error}"));
    }
    put(session, "/rest", &[b'r'; 600]).await.unwrap();
    assert!(exceeded(put(session, "/one", b"1").await));
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(QUOTA as i64, 2));
}

#[tokio::test]
async fn a_held_credit_keeps_no_names_in_the_log_and_comes_all_the_same() {
    let house = House::build().await;
    house.create("demo", |user| user.quota_size = 10_000);
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/f", &[b'f'; 700]).await.unwrap();
    let open = session.open(b"/f", READ, SetStat::default()).await.unwrap();
    session.remove(b"/f").await.unwrap();
    let names = || {
        let state = house.cluster.state();
        state.account(state.user(&name("demo")).unwrap().account).unwrap().credited.len()
    };
    for _ in 0..1000 {
        put(session, "/g", b"g").await.unwrap();
        session.remove(b"/g").await.unwrap();
    }
    eventually("the others are credited", || house.used("demo") == Amount::new(700, 1)).await;
    eventually("names are forgotten while the file is open", || names() < 300).await;
    open.close().await.unwrap();
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::ZERO);
}

#[test]
fn what_was_removed_and_credited_between_an_open_and_its_first_look_is_not_opened() {
    // With one blocking thread, tasks run in the order in which they are queued.
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().max_blocking_threads(1).build().unwrap().block_on(async {
        let (house, admitted) = limited().await;
        let session = admitted.session();
        put(session, "/f", &[b'f'; 700]).await.unwrap();
        for flags in [READ, WRITE_IN_PLACE] {
            let mut opening = session.open(b"/f", flags, SetStat::default());
            // Poll until the storage's open is done but its result is unread. An open for writing stats the name first.
            for _ in 0..if flags.write { 2 } else { 1 } {
                let (free, wait) = std::sync::mpsc::channel::<()>();
                let taken = tokio::task::spawn_blocking(move || wait.recv());
                assert!(poll_fn(|cx| Poll::Ready(opening.as_mut().poll(cx))).await.is_pending());
                free.send(()).unwrap();
                taken.await.unwrap().unwrap();
                tokio::task::spawn_blocking(|| ()).await.unwrap();
            }
            session.remove(b"/f").await.unwrap();
            put(session, "/f", &[b'g'; 700]).await.unwrap();
            assert!(matches!(opening.await, Err(FileError::NotFound)), "{flags:?}");
        }
        house.leave(admitted).await;
        assert_eq!(house.used("demo"), Amount::new(700, 1));
    });
}
