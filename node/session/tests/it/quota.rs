//! Tests that the ways around a quota are closed (see `TESTING.md` and promise P2).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_cluster::Cluster;
use flotilla_model::command::{AccountCommand, UpdateUser};
use flotilla_model::{Amount, Command, UserPatch};
use flotilla_session::*;

use crate::between::Between;
use crate::house::*;

const QUOTA: u64 = 1000;

async fn limited(bytes: u64, files: u64) -> (House, AdmittedSession) {
    let house = House::build().await;
    house.create("demo", |user| (user.quota_size, user.quota_files) = (bytes, files));
    let admitted = house.session("demo").await;
    (house, admitted)
}

fn exceeded<T>(result: Result<T, FileError>) -> bool {
    matches!(result, Err(FileError::QuotaExceeded(_)))
}

fn in_place() -> OpenFlags {
    OpenFlags { write: true, ..OpenFlags::default() }
}

#[tokio::test]
async fn exactly_the_quota_fits_and_the_next_byte_does_not() {
    let (house, admitted) = limited(QUOTA, 0).await;
    let session = admitted.session();
    put(session, "/full", &[b'x'; QUOTA as usize]).await.unwrap();
    assert!(exceeded(put(session, "/more", b"y").await));
    assert!(!house.path("demo/more").exists());
    let file = session.open(b"/full", in_place(), SetStat::default()).await.unwrap();
    assert!(exceeded(file.write(QUOTA, b"y".to_vec().into()).await));
    assert!(file.close().await.is_err());
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(QUOTA as i64, 1));
    assert_eq!(house.staged("demo"), 0);
}

#[tokio::test]
async fn an_upload_over_the_quota_leaves_the_old_file_and_its_room_is_free_at_once() {
    let (house, admitted) = limited(QUOTA, 0).await;
    let session = admitted.session();
    put(session, "/f", &[b'o'; 600]).await.unwrap();
    let file = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
    file.write(0, vec![b'n'; 300].into()).await.unwrap();
    assert!(exceeded(file.write(300, vec![b'n'; 701].into()).await));
    assert_eq!(house.staged("demo"), 0, "the staged file is gone before the CLOSE");
    put(session, "/g", &[b'g'; 400]).await.unwrap();
    assert!(matches!(file.close().await, Err(FileError::UploadFailed(_))));
    assert_eq!(house.read("demo/f"), "o".repeat(600));
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(1000, 2));
}

#[tokio::test]
async fn sizes_are_charged_as_they_look_not_as_they_are_stored() {
    let (house, admitted) = limited(QUOTA, 0).await;
    let session = admitted.session();
    let file = session.open(b"/sparse", WRITE, SetStat::default()).await.unwrap();
    assert!(exceeded(file.write(1 << 40, b"x".to_vec().into()).await));
    assert!(file.close().await.is_err());
    let file = session.open(b"/absurd", WRITE, SetStat::default()).await.unwrap();
    assert!(file.write(u64::MAX, b"x".to_vec().into()).await.is_err());
    assert!(file.close().await.is_err());
    put(session, "/f", b"x").await.unwrap();
    let grown = SetStat { size: Some(4 * QUOTA), ..SetStat::default() };
    assert!(exceeded(session.set_stat(b"/f", grown).await), "setstat by path");
    let file = session.open(b"/f", in_place(), SetStat::default()).await.unwrap();
    assert!(exceeded(file.set_stat(grown).await), "setstat by handle");
    file.set_stat(SetStat { size: Some(QUOTA), ..SetStat::default() }).await.unwrap();
    file.close().await.unwrap();
    let announced = session.open(b"/big", WRITE, grown).await;
    assert!(exceeded(announced), "known at open");
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(QUOTA as i64, 1));
}

#[tokio::test]
async fn a_second_handle_does_not_pay_twice_nor_pass_the_quota() {
    let (house, admitted) = limited(QUOTA, 0).await;
    let session = admitted.session();
    put(session, "/f", b"").await.unwrap();
    let first = session.open(b"/f", in_place(), SetStat::default()).await.unwrap();
    let second = session.open(b"/f", in_place(), SetStat::default()).await.unwrap();
    first.write(0, vec![b'1'; 600].into()).await.unwrap();
    second.write(0, vec![b'2'; 900].into()).await.unwrap();
    assert!(exceeded(first.write(600, vec![b'1'; 401].into()).await));
    second.close().await.unwrap();
    assert!(first.close().await.is_err(), "CLOSE after a failed WRITE fails");
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(900, 1));
}

#[tokio::test]
async fn a_shrink_in_place_earns_no_credit_but_marks_and_regrowth_costs_nothing_meanwhile() {
    let (house, admitted) = limited(QUOTA, 0).await;
    let session = admitted.session();
    put(session, "/f", &[b'x'; QUOTA as usize]).await.unwrap();
    let file = session.open(b"/f", in_place(), SetStat::default()).await.unwrap();
    file.set_stat(SetStat { size: Some(10), ..SetStat::default() }).await.unwrap();
    assert!(exceeded(put(session, "/g", b"x").await));
    file.write(10, vec![b'y'; 990].into()).await.unwrap();
    file.close().await.unwrap();
    house.leave(admitted).await;
    assert!(house.used("demo").bytes >= QUOTA as i64, "never under-counted");
}

#[tokio::test]
async fn removing_at_a_full_quota_makes_room() {
    let (house, admitted) = limited(QUOTA, 1).await;
    let session = admitted.session();
    for turn in 0..5 {
        put(session, "/f", &[b'x'; QUOTA as usize]).await.unwrap_or_else(|error| panic!("turn {turn}: {error}"));
        session.remove(b"/f").await.unwrap();
    }
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::ZERO);
}

#[tokio::test]
async fn files_and_symlinks_count_and_directories_do_not() {
    let (house, admitted) = limited(0, 3).await;
    let session = admitted.session();
    for at in 0..10 {
        session.make_dir(format!("/d{at}").as_bytes(), SetStat::default()).await.unwrap();
    }
    put(session, "/a", b"").await.unwrap();
    session.symlink(b"a", b"/link").await.unwrap();
    let exclusive = OpenFlags { exclusive: true, truncate: false, ..WRITE };
    session.open(b"/lock", exclusive, SetStat::default()).await.unwrap().close().await.unwrap();
    assert!(exceeded(put(session, "/b", b"").await));
    assert!(exceeded(session.symlink(b"a", b"/link2").await));
    assert!(exceeded(session.open(b"/lock2", exclusive, SetStat::default()).await));
    assert!(session.open(b"/lock", exclusive, SetStat::default()).await.is_err());
    assert!(!house.path("demo/lock2").exists());
    session.remove(b"/link").await.unwrap();
    put(session, "/b", b"").await.unwrap();
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(0, 3));
}

#[tokio::test]
async fn of_twenty_four_uploads_at_once_exactly_as_many_as_fit_succeed() {
    let (house, admitted) = limited(10 * QUOTA, 0).await;
    let session = admitted.session();
    let content = vec![b'x'; QUOTA as usize];
    let puts = (0..24).map(|at| {
        let content = &content;
        async move { put(session, &format!("/f{at}"), content).await }
    });
    let outcomes = futures::future::join_all(puts).await;
    assert_eq!(outcomes.iter().filter(|outcome| outcome.is_ok()).count(), 10);
    assert_eq!(list(session, "/").await.unwrap().len(), 10);
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(10 * QUOTA as i64, 10));
}

#[tokio::test]
async fn the_shared_root_of_two_users_has_one_ledger() {
    let house = House::build().await;
    for user in ["one", "two"] {
        house.create(user, |spec| {
            spec.home = crate::house::spec("shared").home;
            spec.quota_size = QUOTA;
        });
    }
    let (one, two) = (house.session("one").await, house.session("two").await);
    put(one.session(), "/f", &[b'x'; 700]).await.unwrap();
    assert!(exceeded(put(two.session(), "/g", &[b'x'; 400]).await));
    put(two.session(), "/g", &[b'x'; 300]).await.unwrap();
    house.leave(one).await;
    house.leave(two).await;
    assert_eq!(house.used("one"), Amount::new(1000, 2));
}

#[tokio::test]
async fn statvfs_shows_what_the_quota_leaves() {
    let (_house, admitted) = limited(1 << 20, 10).await;
    let session = admitted.session();
    put(session, "/f", &[b'x'; 1 << 18]).await.unwrap();
    let shown = session.space(b"/").await.unwrap().space;
    assert_eq!((shown.total_bytes, shown.free_bytes), (1 << 20, 3 << 18));
    assert_eq!((shown.total_files, shown.free_files), (10, 9));
}

#[tokio::test]
async fn what_was_announced_at_open_and_not_written_is_not_counted() {
    let (house, admitted) = limited(QUOTA, 0).await;
    let session = admitted.session();
    let announced = SetStat { size: Some(800), ..SetStat::default() };
    let file = session.open(b"/f", WRITE, announced).await.unwrap();
    assert!(exceeded(put(session, "/g", &[b'x'; 300]).await), "its room is taken meanwhile");
    file.write(0, vec![b'x'; 100].into()).await.unwrap();
    file.close().await.unwrap();
    put(session, "/g", &[b'x'; 300]).await.unwrap();
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(400, 2));
}

#[tokio::test]
async fn what_was_replaced_or_shrunk_while_staged_is_counted_once() {
    let (house, admitted) = limited(QUOTA, 0).await;
    let session = admitted.session();
    for size in [400, 10, 500] {
        put(session, "/f", &vec![b'x'; size]).await.unwrap();
    }
    let file = session.open(b"/g", WRITE, SetStat::default()).await.unwrap();
    file.write(0, vec![b'x'; 300].into()).await.unwrap();
    file.set_stat(SetStat { size: Some(50), ..SetStat::default() }).await.unwrap();
    file.close().await.unwrap();
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(550, 2));

    // NFS keeps a name in staging while the file is open.
    drop(file);
    crate::support::eventually("nothing is staged", || house.staged("demo") == 0).await;
}

#[tokio::test]
async fn an_upload_of_a_dead_epoch_is_fenced_before_the_next_change_and_cannot_be_published() {
    let (house, frozen) = limited(0, 0).await;
    let late = frozen.session().open(b"/f", WRITE, SetStat::default()).await.unwrap();
    late.write(0, b"late".to_vec().into()).await.unwrap();
    assert_eq!(house.staged("demo"), 1);
    house.cluster.register();
    let next = house.session("demo").await;
    put(next.session(), "/f", b"acknowledged since").await.unwrap();
    assert!(late.close().await.is_err());
    house.leave(frozen).await;
    assert_eq!(house.read("demo/f"), "acknowledged since");
    assert_eq!(house.staged("demo"), 0);
}

#[tokio::test]
async fn a_lowered_quota_binds_from_the_next_write_on_whatever_was_granted_before() {
    let (house, admitted) = limited(100 * QUOTA, 0).await;
    let file = admitted.session().open(b"/f", WRITE, SetStat::default()).await.unwrap();
    file.write(0, vec![b'x'; 10].into()).await.unwrap();
    house.update("demo", UserPatch { quota_size: Some(QUOTA), ..UserPatch::default() });
    assert!(exceeded(file.write(10, vec![b'x'; QUOTA as usize].into()).await));
    assert!(file.close().await.is_err());
    house.leave(admitted).await;
}

#[tokio::test]
async fn a_lowered_quota_binds_an_upload_that_had_announced_its_size() {
    let announced = SetStat { size: Some(50 * QUOTA), ..SetStat::default() };
    for (before, is_resized) in [(100 * QUOTA, false), (0, false), (100 * QUOTA, true)] {
        let (house, admitted) = limited(before, 0).await;
        let file = admitted.session().open(b"/f", WRITE, announced).await.unwrap();
        file.write(0, vec![b'x'; 10].into()).await.unwrap();
        house.update("demo", UserPatch { quota_size: Some(QUOTA), ..UserPatch::default() });
        if is_resized {
            assert!(exceeded(file.set_stat(announced).await));
        } else {
            file.write(10, vec![b'x'; 10].into()).await.unwrap();
            assert!(exceeded(file.write(20, vec![b'x'; QUOTA as usize].into()).await), "{before}");
        }
        assert!(file.close().await.is_err());
        house.leave(admitted).await;
    }
}

#[tokio::test]
async fn an_upload_asks_for_room_again_where_its_number_was_too_far_ahead() {
    let mut between = None;
    let house = House::build_with(|cluster| Arc::clone(between.insert(Between::new(cluster)))).await;
    let between = between.unwrap();
    house.create("demo", |user| user.quota_size = 100 << 20);
    let admitted = house.session("demo").await;
    between.far_grants.store(3, Ordering::SeqCst);
    put(admitted.session(), "/f", &vec![b'x'; 20 << 20]).await.unwrap();
    assert_eq!(between.far_grants.load(Ordering::SeqCst), 0);
    house.leave(admitted).await;
    assert_eq!(house.used("demo"), Amount::new(20 << 20, 1));
}

#[tokio::test]
async fn a_new_quota_is_not_forgotten_over_an_older_look_at_the_account() {
    let mut between = None;
    let house = House::build_with(|cluster| Arc::clone(between.insert(Between::new(cluster)))).await;
    let between = between.unwrap();
    house.create("demo", |_| {});
    let admitted = house.session("demo").await;
    // A settlement that gets no answer: until it has one the node cannot confirm a limit.
    between.no_settling.store(true, Ordering::SeqCst);
    put(admitted.session(), "/a", b"a").await.unwrap();
    eventually("it is settled", || between.turned_away.load(Ordering::SeqCst) > 0).await;
    let account = house.cluster.state().user(&name("demo")).unwrap().account;
    house.cluster.apply(Command::Account(AccountCommand::WantScan { account, force: false })).reply.unwrap();
    // The limit arrives while the account is being reconciled for that scan.
    let (cluster, patch) = (Arc::clone(&house.cluster), UserPatch { quota_size: Some(QUOTA), ..UserPatch::default() });
    let update = UpdateUser { username: name("demo"), expected_revision: None, patch };
    *between.ambush.lock().unwrap() = Some(Box::new(move || _ = cluster.apply(Command::UpdateUser(update))));
    eventually("limited", || house.cluster.state().account(account).unwrap().is_limited()).await;
    between.no_settling.store(false, Ordering::SeqCst);
    assert!(exceeded(put(admitted.session(), "/b", &[b'b'; QUOTA as usize]).await));
    house.leave(admitted).await;
}

/// A quota is first set during an upload, and the node's confirmation of the new limit is refused once. The bytes
/// already uploaded must still count towards the quota.
#[tokio::test]
async fn a_new_quota_counts_what_an_upload_holds_also_if_its_confirmation_was_refused_first() {
    for is_published_meanwhile in [false, true] {
        let mut between = None;
        let house = House::build_with(|cluster| Arc::clone(between.insert(Between::new(cluster)))).await;
        let between = between.unwrap();
        house.create("demo", |_| {});
        let admitted = house.session("demo").await;
        let session = admitted.session();
        let file = session.open(b"/f", WRITE, SetStat::default()).await.unwrap();
        file.write(0, vec![b'f'; 700].into()).await.unwrap();
        between.refused_confirmations.store(1, Ordering::SeqCst);
        house.update("demo", UserPatch { quota_size: Some(QUOTA), ..UserPatch::default() });
        let is_refused = || between.refused_confirmations.load(Ordering::SeqCst) == 0;
        eventually("a confirmation is refused", is_refused).await;
        if is_published_meanwhile {
            file.close().await.unwrap();
        }
        assert!(exceeded(put(session, "/g", &[b'g'; 301]).await), "{is_published_meanwhile}");
        if !is_published_meanwhile {
            file.close().await.unwrap();
        }
        assert!(exceeded(put(session, "/g", &[b'g'; 301]).await), "{is_published_meanwhile}");
        put(session, "/g", &[b'g'; 300]).await.unwrap();
        house.leave(admitted).await;
        assert_eq!(house.used("demo"), Amount::new(1000, 2));
    }
}

/// Ends the session before each system call, in turn, of a remove, a replacing rename and a replacing upload. Each
/// time, the recorded usage must end up equal to the stored files.
#[tokio::test]
async fn what_a_cut_remove_rename_or_upload_has_taken_away_is_not_counted_for_ever() {
    let house = House::build().await;
    house.create("demo", |user| user.quota_size = 100 * QUOTA);
    for taken_by in [Taker::Remove, Taker::Rename, Taker::Upload] {
        let mut calls = 0;
        while is_counted_when_cut_at(&house, taken_by, calls).await {
            calls += 1;
        }
        assert!(calls > 5, "{calls}");
    }
}

#[derive(Clone, Copy, Debug)]
enum Taker {
    Remove,
    Rename,
    Upload,
}

/// Runs an operation, ends its session after `calls` system calls, and asserts that the recorded usage comes to match
/// the disk. Returns `false` if the operation finished before that point.
async fn is_counted_when_cut_at(house: &House, taken_by: Taker, calls: u32) -> bool {
    let admitted = house.session("demo").await;
    let session = admitted.session();
    put(session, "/old", &[b'o'; 700]).await.unwrap();
    put(session, "/new", &[b'n'; 50]).await.unwrap();
    let gate = Arc::clone(session.connection().gate());
    house.clock.at_check(calls, move || gate.cut(EndReason::Other("cut".into())));
    let done = match taken_by {
        Taker::Remove => session.remove(b"/old").await,
        Taker::Rename => session.posix_rename(b"/new", b"/old").await,
        Taker::Upload => put(session, "/old", &[b'u'; 30]).await,
    };
    let was_cut = house.clock.has_rung();
    house.leave(admitted).await;
    let files = std::fs::read_dir(house.path("demo")).unwrap().map(|entry| entry.unwrap().metadata().unwrap().len());
    let stored = files.fold(Amount::ZERO, |sum, size| sum + Amount::of(size, 1));
    let what = format!("counted: {taken_by:?}, cut at check {calls}, {done:?}, {stored:?} is stored");
    eventually(&what, || house.used("demo") == stored).await;
    assert_eq!(house.staged("demo"), 0, "{what}");
    was_cut
}
