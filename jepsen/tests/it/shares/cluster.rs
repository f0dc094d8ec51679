//! Tests three nodes that mount one network share with different caching and features. They also have a second, local
//! storage.

use std::time::Duration;

use flotilla_jepsen::client::{Sftp, Upload, pattern};
use flotilla_jepsen::disk::share::Client;
use flotilla_jepsen::lab::{Lab, password_of};
use flotilla_jepsen::rest::Rest;
use russh_sftp::protocol::{FileAttributes, OpenFlags, SftpHandle};

use super::{MIB, Share, remembering};

const SOON: Duration = Duration::from_secs(20);
/// The longest time for which a test freezes the share. Any operation that does not wait for the share finishes sooner.
const HANGS: Duration = Duration::from_secs(40);
const READERS: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_on_one_share_count_what_is_stored_and_hang_only_for_those_who_need_it() {
    let share = Share::new(vec![Client::default(), remembering(false), remembering(true)]);
    let beside = tempfile::tempdir().unwrap();
    let mut plan = Lab::plan(3);
    for node in 1..=3 {
        let storages = [("files", share.path(node)), ("beside", beside.path().to_owned())];
        let sections = storages.map(|(name, path)| format!("[[storage]]\nname = \"{name}\"\npath = {path:?}\n"));
        plan = plan.configure(node, &sections.concat());
    }
    plan = plan.configure(1, "[sftp]\ndurability = \"none\"\n");
    let mut lab = plan.start().await.unwrap();
    lab.until_ready(SOON).await.unwrap();
    is_counted_exactly(&lab, &share).await;
    if !share.lines.is_empty() {
        what_was_lost_is_said(&lab, &share).await;
        hangs_alone(&lab, &share, beside.path()).await;
        starts_without_it(&mut lab, &share).await;
    }
}

/// Checks that quota usage stays exact when a node replaces or removes a file whose outdated size its mount has cached.
async fn is_counted_exactly(lab: &Lab, share: &Share) {
    lab.user("counted", 0, 4 * MIB, 0).await.unwrap();
    let mut sessions = Vec::new();
    for node in 1..=3 {
        sessions.push(Sftp::login(lab.sftp_port(node), "counted").await.unwrap().expect("login"));
    }
    for round in 0..3 {
        let [one, next, last] = [0, 1, 2].map(|further| &sessions[(round + further) % 3]);
        assert!(matches!(one.upload("/file", 3 * MIB, 32768).await, Upload::Stored));
        // Make every node cache the large size.
        for session in &sessions {
            assert_eq!(session.raw.stat("/file").await.unwrap().attrs.size, Some(3 * MIB), "broken promise P5");
        }
        used(lab, 3 * MIB).await;
        assert!(matches!(next.upload("/file", 1000, 1000).await, Upload::Stored));
        assert_eq!(last.download("/file").await.unwrap().len(), 1000, "broken promise P5");
        used(lab, 1000).await;
        last.raw.remove("/file").await.unwrap();
        used(lab, 0).await;
    }
    // Grown in place by one, removed by another.
    assert!(matches!(sessions[0].upload("/file", MIB, 32768).await, Upload::Stored));
    assert_eq!(sessions[2].raw.stat("/file").await.unwrap().attrs.size, Some(MIB), "broken promise P5");
    let grows = sessions[1].raw.open("/file", OpenFlags::WRITE, FileAttributes::empty()).await.unwrap().handle;
    for offset in (MIB..3 * MIB).step_by(32768) {
        sessions[1].raw.write(&grows, offset, pattern(offset, 32768)).await.unwrap();
    }
    sessions[1].raw.close(grows).await.unwrap();
    used(lab, 3 * MIB).await;
    sessions[2].raw.remove("/file").await.unwrap();
    used(lab, 0).await;

    assert!(matches!(sessions[1].upload("/all", 4 * MIB, 32768).await, Upload::Stored));
    assert!(matches!(sessions[2].upload("/more", 1, 1).await, Upload::Refused(_)), "broken promise P2");
    let stored = std::fs::read_dir(share.path(1).join("counted")).unwrap();
    assert_eq!(stored.map(|file| file.unwrap().metadata().unwrap().len()).sum::<u64>(), 4 * MIB, "broken promise P2");
    let (is_done, told) = lab.cli(3, &["quota", "scan", "counted", "--wait"]).await.unwrap();
    assert!(is_done && told.contains(&format!("scanned: {} bytes in 1 files", 4 * MIB)), "{told}");
}

/// Checks that an upload fails if the share accepts its writes but then fails the sync. This must hold even on node 1,
/// which runs with `durability = "none"`.
async fn what_was_lost_is_said(lab: &Lab, share: &Share) {
    lab.user("told", 0, 0, 0).await.unwrap();
    let session = Sftp::login(lab.sftp_port(1), "told").await.unwrap().expect("login");
    let disk = share.lines[0].disk();
    disk.fail_sync_of(1000);
    assert!(matches!(session.upload("/file", 1000, 1000).await, Upload::Refused(_)), "broken promise P5");
    assert!(session.raw.stat("/file").await.is_err(), "broken promise P5: it got no name");
    assert!(matches!(session.upload("/file", 1000, 1000).await, Upload::Stored));
    let in_place = session.raw.open("/file", OpenFlags::WRITE, FileAttributes::empty()).await.unwrap().handle;
    session.raw.write(&in_place, 0, pattern(0, 1000)).await.unwrap();
    disk.fail_sync_of(1000);
    assert!(session.raw.close(in_place).await.is_err(), "broken promise P5");
    assert_eq!(disk.fail_syncs(0), 0);
}

/// Waits until the user `counted` has a quota usage of `bytes`. The figure lags, because nodes report usage changes in
/// batches.
async fn used(lab: &Lab, bytes: u64) {
    lab.until(SOON, &format!("{bytes} bytes are counted"), async || {
        let (_, user) = lab.rest(1)?.get("/api/v2/users/counted").await?;
        Ok(user["used_quota_size"].as_u64() == Some(bytes))
    })
    .await
    .unwrap();
}

async fn hangs_alone(lab: &Lab, share: &Share, beside: &std::path::Path) {
    lab.user("shared", 0, 0, 0).await.unwrap();
    let home = beside.join("apart");
    let apart = serde_json::json!({"username": "apart", "password": password_of("apart"), "status": 1,
        "permissions": {"/": ["*"]}, "home_dir": home});
    assert_eq!(lab.rest(1).unwrap().post("/api/v2/users", &apart).await.unwrap().0, 201);
    let login = async |node: usize, user: &str| Sftp::login(lab.sftp_port(node), user).await.unwrap().expect("login");
    assert!(matches!(login(2, "shared").await.upload("/file", MIB, 32768).await, Upload::Stored));
    let mut readers = Vec::new();
    for _ in 0..READERS {
        let reader = login(1, "shared").await;
        let handle = reader.raw.open("/file", OpenFlags::READ, FileAttributes::empty()).await.unwrap().handle;
        readers.push((reader, handle));
    }

    share.lines[0].freeze(HANGS);
    let read = |(reader, handle): (Sftp, SftpHandle)| async move {
        let data = reader.raw.read(handle, 0, 1000).await;
        (reader, data)
    };
    let reading: Vec<_> = readers.into_iter().map(|reader| tokio::spawn(read(reader))).collect();
    for round in 0..5 {
        assert_eq!(Rest::new(lab.admin_port(1), None).get("/livez").await.unwrap().0, 200);
        let apart = login(1, "apart").await;
        assert!(matches!(apart.upload(&format!("/file{round}"), 1000, 1000).await, Upload::Stored));
        assert_eq!(apart.download(&format!("/file{round}")).await.unwrap().len(), 1000);
    }
    assert_eq!(login(2, "shared").await.download("/file").await.unwrap().len() as u64, MIB);
    lab.until(SOON, "the node says which storage hangs", async || {
        Ok(lab.unready(1).await?.contains("does not answer"))
    })
    .await
    .unwrap();
    assert!(share.lines[0].thaw(), "somebody waited for the share");
    // The pending reads complete, and the sessions continue.
    let mut readers = Vec::new();
    for read in reading {
        let (reader, data) = read.await.unwrap();
        assert_eq!(data.unwrap().data.len(), 1000);
        readers.push(reader);
    }
    lab.until_ready(SOON).await.unwrap();
    for reader in readers {
        assert_eq!(reader.download("/file").await.unwrap().len() as u64, MIB);
    }
}

/// Checks that a node which starts while the share hangs still serves its other storage. It must serve the share too,
/// once that responds again.
async fn starts_without_it(lab: &mut Lab, share: &Share) {
    lab.kill(2).unwrap();
    lab.gone(2).await.unwrap();
    share.lines[1].freeze(HANGS);
    lab.restart(2).await.unwrap();
    let login =
        async |lab: &Lab, user: &str| Sftp::login(lab.sftp_port(2), user).await.is_ok_and(|login| login.is_ok());
    lab.until(SOON, "the other storage is served", async || Ok(login(lab, "apart").await)).await.unwrap();
    assert!(share.lines[1].thaw(), "the node waited for the share");
    lab.until_ready(SOON).await.unwrap();
    assert!(login(lab, "shared").await);
}
