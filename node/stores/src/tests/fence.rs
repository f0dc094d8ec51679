//! Tests of fencing, the cleanup after a node's lease ends. It must abort that node's unfinished uploads and complete
//! its half-done renames (protocol rules 13.1 and 13.5).

use super::*;

#[tokio::test]
async fn a_fenced_upload_cannot_be_published() {
    let home = Fixture::new().await;
    let upload = home.stage("f", &[1; 2 * PART_SIZE]).await;
    assert_eq!(home.storage.sweep("home", ACCOUNT, Box::new(|_| true), &home.guard).await.unwrap(), [EPOCH]);
    home.fence(EPOCH).await;
    assert!(matches!(home.publish(&upload).await, Err(VfsError::Fenced)));
    home.store.assert_only(&[]);
}

#[tokio::test]
async fn a_fence_spares_other_epochs() {
    let home = Fixture::new().await;
    let upload = home.stage("f", &[1; 2 * PART_SIZE]).await;
    home.fence(EPOCH + 1).await;
    home.publish(&upload).await.unwrap();
    home.store.assert_only(&["home/f"]);
}

#[tokio::test]
async fn a_fence_removes_the_source_of_a_rename_only_if_the_copy_is_published() {
    let home = Fixture::new().await;
    home.store.put("home/a", b"data");
    home.store.inject(Request::SendPart, Fault::LostRequest);
    home.publish(&home.stage_rename("a", "b").await).await.unwrap_err();
    home.fence(EPOCH).await;
    home.store.assert_only(&["home/a"]);

    home.publish(&home.stage_rename("a", "b").await).await.unwrap();
    home.fence(EPOCH).await;
    home.store.assert_only(&["home/b"]);
}
