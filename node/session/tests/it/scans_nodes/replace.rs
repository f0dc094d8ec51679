//! Tests that an upload borrows the quota of the file that it replaces, and that no other upload gets it (protocol
//! section 10).

use flotilla_model::UserPatch;

use super::*;
use crate::house::put;

const LARGE: usize = 300_000;
const FULL: usize = QUOTA as usize;

/// Opens a session on each node, and stores a file that takes more than half of the quota.
async fn with_a_large_file() -> (Town, AdmittedSession, AdmittedSession) {
    let town = Town::of_today().await;
    let (one, two) = (town.session(0).await, town.session(1).await);
    put(one.session(), "/f", &[1; LARGE]).await.unwrap();

    // A refusal may probe the borrower's client, and would end a session that does not answer.
    let client = Arc::downgrade(one.session().connection());
    one.session().connection().set_probe(Box::new(move || client.upgrade().iter().for_each(|it| it.note_answer())));

    (town, one, two)
}

fn assert_no_room<T: std::fmt::Debug>(outcome: Result<T, FileError>) {
    assert!(matches!(outcome, Err(FileError::QuotaExceeded(_))), "{outcome:?}");
}

#[tokio::test]
async fn a_file_is_replaced_at_a_full_quota_through_any_node_and_one_byte_more_is_refused() {
    let (town, one, two) = with_a_large_file().await;
    town.update(UserPatch { quota_files: Some(1), ..UserPatch::default() });
    for (turn, by) in [&one, &two, &two, &one, &two].into_iter().enumerate() {
        put(by.session(), "/f", &[turn as u8; FULL]).await.unwrap();
    }
    assert_no_room(put(one.session(), "/f", &[9; FULL + 1]).await);
    assert!(town.on_disk("f").unwrap() == [4; FULL]);
    put(one.session(), "/f", b"small").await.unwrap();
    town.assert_counts(5, 1).await;
    assert_eq!(town.fleet.state().loans(town.account().id), []);
}

#[tokio::test]
async fn lent_room_goes_to_no_other_upload_also_when_the_borrower_shrinks_or_fails() {
    let (town, one, two) = with_a_large_file().await;
    let borrower = begin(one.session(), "/f", &[2; LARGE]).await;
    let _lives = one.session().connection().job();
    borrower.set_stat(SetStat { size: Some(1), ..SetStat::default() }).await.unwrap();
    for (by, path) in [(&one, "/new"), (&two, "/new"), (&two, "/f")] {
        assert_no_room(put(by.session(), path, &[3; FULL - LARGE + 1]).await);
    }
    borrower.abandon().await;
    assert_no_room(put(one.session(), "/new", &[3; FULL - LARGE + 1]).await);
    put(two.session(), "/new", &[3; FULL - LARGE]).await.unwrap();
    town.assert_counts(FULL, 2).await;
}

#[tokio::test]
async fn neither_the_lent_file_nor_its_borrower_gets_another_name() {
    let (town, one, two) = with_a_large_file().await;
    let borrower = begin(one.session(), "/f", &[2; LARGE]).await;

    for by in [one.session(), two.session()] {
        for refused in [by.rename(b"/f", b"/g").await, by.posix_rename(b"/f", b"/g").await] {
            assert!(refused.unwrap_err().to_string().contains("no room for both"));
        }
    }
    borrower.close().await.unwrap();
    two.session().rename(b"/f", b"/g").await.unwrap();
    town.assert_counts(LARGE, 1).await;
}

#[tokio::test]
async fn a_lent_file_that_is_removed_or_shortened_frees_its_room_once() {
    for is_removed in [true, false] {
        let (town, one, two) = with_a_large_file().await;
        let borrower = begin(one.session(), "/f", &[2; LARGE]).await;
        match is_removed {
            true => two.session().remove(b"/f").await.unwrap(),
            false => {
                two.session().set_stat(b"/f", SetStat { size: Some(0), ..SetStat::default() }).await.unwrap();
                town.want_scan();
                eventually("scanned", || town.account().scan_committed > 0).await;
            }
        }
        assert_no_room(put(two.session(), "/new", &[3; FULL - LARGE + 1]).await);
        borrower.close().await.unwrap();
        town.assert_scanned_to_the_byte().await;
    }
}

#[tokio::test]
async fn a_file_with_a_second_name_lends_nothing() {
    let (town, one, _two) = with_a_large_file().await;
    std::fs::hard_link(town.folder.path().join("demo/f"), town.folder.path().join("demo/g")).unwrap();
    assert_no_room(put(one.session(), "/f", &[2; LARGE]).await);
}

#[tokio::test]
async fn after_the_borrowers_death_the_file_is_replaced_once_its_process_is_over() {
    let (town, one, two) = with_a_large_file().await;
    let _frozen = (begin(one.session(), "/f", &[2; LARGE]).await, one.session().connection().job());
    town.fleet.expire(&town.fleet.nodes[0]);
    assert_no_room(put(two.session(), "/f", &[3; LARGE]).await);
    town.fleet.register(&town.fleet.nodes[0], 2);
    put(two.session(), "/f", &[3; LARGE]).await.unwrap();
    town.assert_scanned_to_the_byte().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rename_that_races_with_a_loan_never_leaves_both_files() {
    let (town, one, two) = with_a_large_file().await;
    let (mut replaced, mut renamed) = (0, 0);
    for round in 0..40 {
        let rename = async {
            tokio::time::sleep(Duration::from_micros(200 * round * round)).await;
            two.session().rename(b"/f", b"/g").await
        };
        let (stored, moved) = tokio::join!(put(one.session(), "/f", &[2; LARGE]), rename);
        assert!(town.on_disk("f").is_some() != town.on_disk("g").is_some(), "round {round}: {stored:?}, {moved:?}");
        (replaced, renamed) = (replaced + u32::from(stored.is_ok()), renamed + u32::from(moved.is_ok()));
        if moved.is_ok() {
            one.session().rename(b"/g", b"/f").await.unwrap();
        }
    }
    assert!(replaced > 0 && renamed > 0, "{replaced} replaced, {renamed} renamed");
}

#[tokio::test]
async fn whatever_two_nodes_do_to_three_names_those_never_hold_more_than_the_quota() {
    let (town, one, two) = with_a_large_file().await;
    let _live = [&one, &two].map(|client| client.session().connection().job());
    let (dice, mut open, mut loans) = (Dice::new(7), [None::<Arc<dyn OpenFile>>, None], 0);
    for step in 0..300 {
        let at = dice.roll(2) as usize;
        let (session, [path, to]) =
            ([&one, &two][at].session(), [(); 2].map(|()| [b"/f", b"/g", b"/h"][dice.roll(3) as usize]));
        let size = dice.roll(QUOTA);
        match (dice.roll(10), open[at].take()) {
            (0, file) => (open[at], _) = (file, session.remove(path).await),
            (1, file) => (open[at], _) = (file, session.posix_rename(path, to).await),
            (2..5, Some(file)) => file.abandon().await,
            (_, Some(file)) => _ = file.close().await,
            (_, None) => {
                let Ok(file) = session.open(path, WRITE, SetStat::default()).await else { continue };
                let _ = open[at].insert(file).write(0, vec![1; size as usize].into()).await;
            }
        }
        loans += town.fleet.state().loans(town.account().id).len();
        let named: usize = ["f", "g", "h"].iter().filter_map(|name| Some(town.on_disk(name)?.len())).sum();
        assert!(named <= FULL, "step {step}: {named}");
    }
    assert!(loans > 5, "only {loans} steps had a loan");
}
