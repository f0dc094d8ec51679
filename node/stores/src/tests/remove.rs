//! Tests that a removal frees quota only for a file that it is known to have removed, and that a retry never deletes a
//! newer file.

use super::*;

#[tokio::test]
async fn a_removal_that_loses_a_race_credits_the_file_that_it_removed() {
    let home = Fixture::new().await;
    home.store.put("home/f", b"a long file");
    home.store.inject(Request::Delete, Fault::WriteBefore(b"short"));
    assert_eq!(home.remove("f").await.unwrap(), Credit::Bytes(5));
    assert!(matches!(home.remove("f").await, Err(VfsError::NotFound)));
}

#[tokio::test]
async fn an_unanswered_removal_is_completed_and_earns_no_credit() {
    for fault in [Fault::LostRequest, Fault::LostReply] {
        let home = Fixture::new().await;
        home.store.put("home/f", b"old");
        home.store.inject(Request::Delete, fault);
        assert_eq!(home.remove("f").await.unwrap(), Credit::Unknown);
        home.store.assert_only(&[]);
    }
}

#[tokio::test]
async fn an_unanswered_removal_spares_a_newer_file() {
    let home = Fixture::new().await;
    home.store.put("home/f", b"old");
    home.store.inject(Request::Delete, Fault::LostReplyThenWrite(b"newer"));
    assert_eq!(home.remove("f").await.unwrap(), Credit::Unknown);
    assert_eq!(home.store.content("home/f"), b"newer");
}

#[tokio::test]
async fn a_rename_spares_a_newer_file_at_its_source() {
    let home = Fixture::new().await;
    home.store.put("home/a", b"old");
    let copy = home.stage_rename("a", "b").await;
    home.publish(&copy).await.unwrap();
    home.store.inject(Request::Delete, Fault::WriteBefore(b"newer"));
    assert!(copy.remove_source(&home.guard).await.unwrap().is_none());
    assert_eq!(home.store.content("home/a"), b"newer");
    assert_eq!(home.store.content("home/b"), b"old");
    home.store.assert_only(&["home/a", "home/b"]);
}
