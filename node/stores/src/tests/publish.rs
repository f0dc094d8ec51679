//! Tests that an upload reports success only if it is known to be stored, and frees only the quota of the file that it
//! really replaced (protocol rules 13.2 to 13.4).

use super::*;

#[tokio::test]
async fn a_replacement_stays_hidden_until_it_is_published_and_credits_the_old_file() {
    let home = Fixture::new().await;
    home.store.put("home/f", b"old");
    let upload = home.stage("f", &[1; 3 * PART_SIZE]).await;
    assert_eq!(home.store.content("home/f"), b"old");
    assert_eq!(home.publish(&upload).await.unwrap(), Credit::Bytes(3));
    assert_eq!(home.store.content("home/f"), [1; 3 * PART_SIZE]);
    home.store.assert_only(&["home/f"]);
}

#[tokio::test]
async fn an_upload_that_loses_a_race_replaces_and_credits_the_winner() {
    for request in [Request::Create, Request::Commit] {
        let home = Fixture::new().await;
        home.store.put("home/f", b"old");
        home.store.inject(request, Fault::WriteBefore(b"winner"));
        assert_eq!(home.publish(&home.stage("f", b"ours").await).await.unwrap(), Credit::Bytes(6));
        assert_eq!(home.store.content("home/f"), b"ours");
        home.store.assert_only(&["home/f"]);
    }
}

#[tokio::test]
async fn without_a_second_charge_an_unanswered_create_succeeds_only_if_the_file_is_there() {
    let home = Fixture::new().await;
    home.store.inject(Request::Create, Fault::LostReply);
    assert_eq!(home.publish(&home.stage("stored", b"data").await).await.unwrap(), Credit::None);

    home.store.inject(Request::Create, Fault::LostRequest);
    let upload = home.stage("lost", b"data").await;
    assert!(matches!(home.publish(&upload).await, Err(VfsError::Io(_))));
    assert!(upload.is_published(), "it stays charged, because the request may still arrive");
    home.store.assert_only(&["home/stored"]);
}

#[tokio::test]
async fn an_unanswered_commit_is_completed_and_earns_no_credit() {
    for fault in [Fault::LostRequest, Fault::LostReply] {
        let home = Fixture::new().await;
        home.store.put("home/f", b"old");
        home.store.inject(Request::Commit, fault);
        assert_eq!(home.publish(&home.stage("f", b"new").await).await.unwrap(), Credit::Unknown);
        assert_eq!(home.store.content("home/f"), b"new");
        home.store.assert_only(&["home/f"]);
    }
}

#[tokio::test]
async fn a_failed_part_fails_the_upload_and_leaves_nothing() {
    let home = Fixture::new().await;
    home.store.inject(Request::SendPart, Fault::LostRequest);
    let upload = home.stage("f", &[1; PART_SIZE + 1]).await;
    assert!(matches!(home.publish(&upload).await, Err(VfsError::Io(_))));
    upload.discard().await.unwrap();
    home.store.assert_only(&[]);
}

#[tokio::test]
async fn an_exclusive_upload_never_replaces_a_file() {
    let home = Fixture::new().await;
    let upload = home.root.stage_as(b"f", UploadStart::Exclusive, EPOCH, &home.guard).await.unwrap();
    home.store.inject(Request::Create, Fault::WriteBefore(b"winner"));
    assert!(matches!(home.publish(&upload).await, Err(VfsError::Exists)));
    assert_eq!(home.store.content("home/f"), b"winner");
}

#[tokio::test]
async fn an_edit_fails_if_its_base_was_replaced() {
    let home = Fixture::new().await;
    home.store.put("home/f", b"base");
    let edit = home.stage_version("f").await;
    edit.write(4, "+tail".into(), &home.guard).await.unwrap();
    home.store.inject(Request::Commit, Fault::WriteBefore(b"newer"));
    assert!(matches!(home.publish(&edit).await, Err(VfsError::Invalid(_))));
    assert_eq!(home.store.content("home/f"), b"newer");
}

#[tokio::test(start_paused = true)]
async fn a_commit_is_repeated_for_the_retry_time_and_no_longer() {
    // The pauses reach 2 to 4.4 s, so a minute has room for 19 to 38 attempts.
    for (faults, is_stored) in [(15, true), (45, false)] {
        let home = Fixture::new().await;
        for _ in 0..faults {
            home.store.inject(Request::Commit, Fault::LostRequest);
        }

        let upload = home.stage("f", &[1; 2 * PART_SIZE]).await;

        assert_eq!(home.publish(&upload).await.is_ok(), is_stored);
    }
}
