//! Tests running transfers on real nodes while their share stalls or fails (protocol rules 8.1 and 11.3).

use std::time::Duration;

use flotilla_jepsen::client::{Sftp, Upload, pattern};
use flotilla_jepsen::disk::share::{Client, Protocol};
use flotilla_jepsen::lab::Lab;
use russh_sftp::protocol::{FileAttributes, OpenFlags, SftpHandle};

use super::{FOR_LONG, MIB, Share};

const SOON: Duration = Duration::from_secs(30);
const CHUNK: u64 = 1000;

async fn start(share: &Share) -> Lab {
    let mut plan = Lab::plan(share.paths.len());
    for node in 1..=share.paths.len() {
        plan = plan.configure(node, &format!("[[storage]]\nname = \"files\"\npath = {:?}\n", share.path(node)));
    }

    let lab = plan.start().await.unwrap();
    lab.until_ready(SOON).await.unwrap();
    lab.user("ann", 0, MIB, 0).await.unwrap();
    lab
}

async fn login(lab: &Lab, node: usize, user: &str) -> Sftp {
    let session = Sftp::login(lab.sftp_port(node), user).await.unwrap().expect("login");
    session.raw.set_timeout(2 * SOON.as_secs());
    session
}

async fn write(session: &Sftp, handle: &SftpHandle, offset: u64) -> bool {
    session.raw.write(handle, offset, pattern(offset, CHUNK as usize)).await.is_ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfers_outlast_a_stall_but_not_a_revocation() {
    let share = Share::new(vec![Client::like(Protocol::Nfs)]);
    let lab = start(&share).await;
    lab.user("bob", 0, 0, 0).await.unwrap();
    let ann = login(&lab, 1, "ann").await;
    let bob = login(&lab, 1, "bob").await;
    let idle = login(&lab, 1, "ann").await;
    assert!(matches!(ann.upload("/stored", CHUNK, 1000).await, Upload::Stored));
    let download = ann.raw.open("/stored", OpenFlags::READ, FileAttributes::empty()).await.unwrap().handle;
    let upload = ann.create("/new").await.unwrap();
    let revoked = bob.create("/new").await.unwrap();

    share.lines[0].freeze(FOR_LONG);
    lab.until(SOON, "the stall is seen", async || Ok(lab.unready(1).await?.contains("does not answer"))).await.unwrap();
    let stall = async {
        let disable = lab.cli(1, &["user", "update", "bob", "--disable"]);
        let (is_written, disabled) = tokio::join!(write(&bob, &revoked, 0), disable);
        assert!(disabled.unwrap().0 && !is_written, "broken promise P3");

        assert!(!matches!(Sftp::login(lab.sftp_port(1), "ann").await, Ok(Ok(_))), "a new login is refused");
        assert!(share.lines[0].thaw());
    };
    let (is_written, read, first, ()) = tokio::join!(
        write(&ann, &upload, 0),
        ann.raw.read(download, 0, 1000),
        idle.upload("/first", CHUNK, 1000),
        stall
    );

    assert!(is_written && matches!(first, Upload::Stored));
    assert_eq!(read.unwrap().data, pattern(0, 1000));
    ann.raw.close(upload).await.unwrap();
    assert_eq!(ann.download("/new").await.unwrap(), pattern(0, 1000));
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    FullShare,
    LostPages,
    /// Only the request that gives the file its name fails.
    AtPublishing,
    /// The node's mount fails until the upload is resumed through another node.
    BrokenMount,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fault_of_the_storage_keeps_the_synced_part() {
    let share = Share::new(vec![Client::like(Protocol::Nfs); 3]);
    let lab = start(&share).await;
    lab.shell("flotilla user update ann --upload-mode resumable").await.unwrap();

    for fault in [Fault::FullShare, Fault::LostPages, Fault::AtPublishing, Fault::BrokenMount] {
        for replaces in [false, true] {
            let path = format!("/{fault:?}-{replaces}");
            let stored = share.path(3).join(format!("ann{path}"));
            let first = login(&lab, 1, "ann").await;
            if replaces {
                assert!(matches!(first.upload(&path, 10, 10).await, Upload::Stored));
            }

            fail_an_upload(&lab, &share, &first, &path, fault).await;
            assert_eq!(std::fs::read(&stored).ok(), replaces.then(|| pattern(0, 10)), "broken promise P5");

            let second = login(&lab, 2, "ann").await;
            let kept = second.raw.stat(&path).await.expect(&path).attrs.size.expect(&path);
            assert_eq!(kept, CHUNK - 1, "{path}");
            let handle = second.raw.open(&path, OpenFlags::WRITE, FileAttributes::empty()).await.unwrap().handle;
            assert!(write(&second, &handle, kept).await);
            second.raw.close(handle).await.unwrap();

            assert_eq!(std::fs::read(&stored).unwrap(), pattern(0, (kept + CHUNK) as usize), "broken promise P5");
            share.lines[0].fail_changes(0..0);
        }
    }
}

/// Writes one chunk, waits until it is synced, and then lets the upload fail.
async fn fail_an_upload(lab: &Lab, share: &Share, session: &Sftp, path: &str, fault: Fault) {
    let handle = session.create(path).await.unwrap();
    assert!(write(session, &handle, 0).await);
    let is_noted = async || Ok(lab.cli(1, &["upload", "list"]).await?.1.contains(&path[1..]));
    lab.until(SOON, "the length is noted", is_noted).await.unwrap();

    let line = &share.lines[0];
    match fault {
        Fault::FullShare => line.disk().be_full(true),
        Fault::LostPages => line.disk().fail_sync_of(2 * CHUNK as usize),
        Fault::AtPublishing => _ = line.fail_changes(0..1),
        Fault::BrokenMount => _ = line.fail_changes(0..u32::MAX),
    }
    if !matches!(fault, Fault::AtPublishing) {
        write(session, &handle, CHUNK).await;
    }

    assert!(session.raw.close(handle).await.is_err(), "broken promise P5: {path}");
    line.disk().be_full(false);
}
