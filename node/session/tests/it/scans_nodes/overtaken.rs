//! Tests that short sessions cannot keep an urgent scan from ending (protocol rule 7.2).

use super::*;

impl Town {
    /// Logs in and out, and waits until the account is idle again.
    async fn visit(&self) {
        let admitted = self.session(0).await;
        let session = Arc::clone(admitted.session());
        drop(admitted);

        session.closed().await;
        eventually("the account is idle", || self.account().holders.is_empty()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_urgent_scan_that_a_session_has_overtaken_needs_no_second_idle_period() {
    let troubles = Arc::new(Troubles::default());
    let town = Town::troubled(1, 1, &troubles).await;
    town.visit().await;
    std::fs::write(town.folder.path().join("demo/by-hand"), [0; 300]).unwrap();

    let idle_scans = troubles.hold_idle_scans();
    town.want_scan();
    eventually("an idle scan has begun", || town.account().scan.is_some()).await;
    town.visit().await;

    // A further idle scan would get no permit, just as the next login would overtake it.
    idle_scans.add_permits(1);

    eventually("the file is counted", || town.account().used == Amount::new(300, 1)).await;
    assert!(!town.account().marked);
}
