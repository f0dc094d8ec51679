//! Tests that clients cannot get around a quota, and that an interrupted upload does not destroy the file it would
//! replace.

use flotilla_jepsen::client::{Sftp, Upload};
use flotilla_jepsen::lab::Lab;
use futures::future::join_all;
use russh_sftp::protocol::{FileAttributes, OpenFlags};

const MIB: u64 = 1 << 20;

fn sized(size: u64) -> FileAttributes {
    FileAttributes { size: Some(size), ..FileAttributes::empty() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn growing_by_other_means_does_not_pass_the_quota() {
    let lab = Lab::start(3).await.unwrap();
    lab.user("grow", 0, 4 * MIB, 0).await.unwrap();
    let sftp = Sftp::login(lab.sftp_port(1), "grow").await.unwrap().expect("login");
    assert!(matches!(sftp.upload("/f", MIB, 32768).await, Upload::Stored));
    assert!(sftp.raw.setstat("/f", sized(16 * MIB)).await.is_err(), "setstat by path");
    let handle = sftp.raw.open("/f", OpenFlags::WRITE, FileAttributes::empty()).await.unwrap().handle;
    assert!(sftp.raw.fsetstat(&handle, sized(16 * MIB)).await.is_err(), "fsetstat");
    assert!(sftp.raw.write(&handle, 16 * MIB, vec![1]).await.is_err(), "a byte far out");
    let second = sftp.raw.open("/f", OpenFlags::WRITE, FileAttributes::empty()).await.unwrap().handle;
    assert!(sftp.raw.write(&second, 5 * MIB, vec![1]).await.is_err(), "a byte through a second handle");
    let _ = sftp.raw.close(&handle).await;
    let _ = sftp.raw.close(&second).await;
    let grown = sftp.raw.setstat("/f", sized(4 * MIB)).await;
    assert!(grown.is_ok(), "growth to exactly the quota passes: {grown:?}");
    assert!(sftp.raw.setstat("/f", sized(4 * MIB + 1)).await.is_err(), "the next byte does not");
    assert!(lab.stored("grow").unwrap().0 <= 4 * MIB);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn remove_then_put_works_at_a_full_quota() {
    let lab = Lab::start(3).await.unwrap();
    lab.user("full", 0, 4 * MIB, 0).await.unwrap();
    for round in 0..10 {
        let sftp = Sftp::login(lab.sftp_port(round % 3 + 1), "full").await.unwrap().expect("login");
        let outcome = sftp.upload("/f", 4 * MIB, 32768).await;
        assert!(matches!(outcome, Upload::Stored), "round {round}: {outcome:?}\n{}", lab.log_tails());
        assert!(matches!(sftp.upload("/g", MIB, 32768).await, Upload::Refused(_)), "round {round}");
        sftp.raw.remove("/f").await.unwrap();
        sftp.leave().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_on_one_name_never_leave_less_counted_than_stored() {
    let lab = Lab::start(3).await.unwrap();
    lab.user("races", 0, 64 * MIB, 0).await.unwrap();
    let work = |node: usize| {
        let port = lab.sftp_port(node);
        async move {
            let sftp = Sftp::login(port, "races").await.unwrap().expect("login");
            for round in 0..15u64 {
                let size = (round * 37 + node as u64 * 101) % 200 * 1024;
                let _ = sftp.upload("/same", size, 32768).await;
                if round % 3 == node as u64 % 3 {
                    let _ = sftp.raw.setstat("/same", sized(size / 2)).await;
                }
                if round % 4 == 0 {
                    let _ = sftp.raw.remove("/same").await;
                }
            }
            sftp.leave().await;
        }
    };
    join_all([work(1), work(2)]).await;
    // A session's close follows its settlement in the log. Until then, its usage is part of the node's grant.
    lab.sessions_left(0).await.unwrap();
    let stored = lab.stored("races").unwrap();
    let used = || async {
        let (_, user) = lab.rest(1)?.get("/api/v2/users/races").await?;
        anyhow::Ok((user["used_quota_size"].as_u64().unwrap_or(0), user["used_quota_files"].as_u64().unwrap_or(0)))
    };
    let counted = used().await.unwrap();
    assert!(counted.0 >= stored.0 && counted.1 >= stored.1, "counted {counted:?}, stored {stored:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cut_upload_leaves_the_good_file_whole_and_visible() {
    let lab = Lab::start(3).await.unwrap();
    lab.user("cut", 0, 10 * MIB, 0).await.unwrap();
    let sftp = Sftp::login(lab.sftp_port(1), "cut").await.unwrap().expect("login");
    assert!(matches!(sftp.upload("/good", 2 * MIB, 32768).await, Upload::Stored));
    let good = sftp.download("/good").await.unwrap();
    let reader = Sftp::login(lab.sftp_port(2), "cut").await.unwrap().expect("login");
    let handle = sftp.create("/good").await.unwrap();
    sftp.raw.write(&handle, 0, vec![9; 100_000]).await.unwrap();
    assert_eq!(reader.download("/good").await.unwrap(), good, "while the upload runs");
    drop(sftp);
    let files = lab.files().join("cut");
    lab.sessions_left(1).await.unwrap();
    assert_eq!(std::fs::read(files.join("good")).unwrap(), good, "after the cut");
    assert_eq!(lab.stored("cut").unwrap(), (2 * MIB, 1));
}
