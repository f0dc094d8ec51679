//! Tests that a thread which was frozen until after its node lost the lease cannot undo an acknowledged change.

use flotilla_vfs::{Durability, NoGuard, StagedUpload};

use super::*;

impl Town {
    /// Returns a staged upload, as held by a thread of this node that froze after its last lease check.
    async fn frozen_upload(&self, node: usize) -> Arc<dyn StagedUpload> {
        let storage = LocalStorage::open("files", self.folder.path(), LocalOptions::default()).await.unwrap();
        let root = storage.open_root("demo", self.account().id.0).await.unwrap();
        let epoch = self.fleet.nodes[node].lease().unwrap().epoch().0;
        let upload = root.stage(b"f", 0o600, epoch, &NoGuard::shared()).await.unwrap();
        upload.write(0, b"late".to_vec().into(), &NoGuard::shared()).await.unwrap();
        upload
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_is_not_replaced_by_one_whose_epoch_ended_while_its_close_synced() {
    let troubles = Arc::default();
    let town = Town::troubled(73, 2, &troubles).await;
    let [first, second] = [town.session(0).await, town.session(1).await];
    let late = town.frozen_upload(1).await;
    let upload = OpenFlags { create: true, truncate: true, ..IN_PLACE };
    let file = first.session().open(b"/f", upload, SetStat::default()).await.unwrap();
    file.write(0, b"acknowledged".to_vec().into()).await.unwrap();
    let hold = troubles.hold_publications();
    let closing = tokio::spawn(async move { file.close().await });
    troubles.publishing().await;
    let [here, lost] = [0, 1].map(|at| Arc::clone(&town.fleet.nodes[at]));
    let epoch = lost.lease().unwrap().epoch();
    town.fleet.expire(&lost);
    eventually("the first node knows", || !here.state().epoch_alive(lost.id, epoch)).await;
    hold.add_permits(1);
    closing.await.unwrap().unwrap();
    assert!(late.publish(Durability::Close, &NoGuard::shared()).await.is_err());
    assert_eq!(std::fs::read_to_string(town.folder.path().join("demo/f")).unwrap(), "acknowledged");
    drop((first, second));
}
