//! Tests that uploads and downloads with OpenSSH's client preserve every byte.

use russh::{ChannelMsg, Disconnect};

use crate::world::{PASSWORD, World, content, eventually};
use crate::{client, openssh};

static CONTENT: std::sync::LazyLock<Vec<u8>> = std::sync::LazyLock::new(|| content(64 << 20));

async fn round_trip(extra: &[&str]) {
    let world = World::build().await;
    let (source, target) = (world.scratch("source"), world.scratch("target"));
    std::fs::write(&source, &*CONTENT).unwrap();
    let commands = format!("put {} file\nget file {}\n", source.display(), target.display());
    openssh::run(openssh::sftp(&world, PASSWORD, extra), &commands).await.success();
    assert!(std::fs::read(world.home("file")).unwrap() == *CONTENT, "broken promise P5: stored bytes differ");
    assert!(std::fs::read(target).unwrap() == *CONTENT, "broken promise P5: downloaded bytes differ");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sixty_four_mebibytes_pass_with_the_clients_own_choices() {
    round_trip(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sixty_four_mebibytes_pass_with_every_cipher() {
    for cipher in ["aes128-gcm@openssh.com", "aes256-gcm@openssh.com", "chacha20-poly1305@openssh.com", "aes256-ctr"] {
        round_trip(&["-c", cipher]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_small_requests_at_once_do_not_stall() {
    round_trip(&["-R", "256", "-B", "32768"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_are_exchanged_again_and_again_without_a_stall() {
    round_trip(&["-o", "RekeyLimit=1M"]).await;
}

/// Adds the length prefix of an SFTP string or packet.
fn string(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}

fn packet(kind: u8, fields: &[&[u8]]) -> Vec<u8> {
    string(&[&[kind][..], &7_u32.to_be_bytes(), &fields.concat()].concat())
}

/// A client sends WRITE and CLOSE for 16 files, and disconnects without reading the replies. All 16 files must be
/// stored.
///
/// Scripts behave like this when the garbage collector closes their files.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_client_asks_for_last_is_done_although_it_does_not_wait_for_an_answer() {
    const FILES: usize = 16;
    let world = World::build().await;
    let client = client::logged_in(&world).await;
    let mut channel = client.channel_open_session().await.unwrap();
    channel.request_subsystem(false, "sftp").await.unwrap();
    let mut last = Vec::new();
    channel.data(&packet(1, &[])[..]).await.unwrap();
    for number in 0..=FILES {
        let answer = loop {
            if let ChannelMsg::Data { data } = channel.wait().await.expect("it is open") {
                break data;
            }
        };
        // The first answer is the version, each other one a handle.
        if number > 0 {
            let handle = string(&answer[13..]);
            last.extend(packet(6, &[&handle, &0_u64.to_be_bytes(), &string(&content(1_000))]));
            last.extend(packet(4, &[&handle]));
        }
        // Write, create, truncate.
        let name = string(format!("file{number}").as_bytes());
        channel.data(&packet(3, &[&name, &0x1a_u32.to_be_bytes(), &0_u32.to_be_bytes()])[..]).await.unwrap();
    }
    channel.data(&last[..]).await.unwrap();
    client.disconnect(Disconnect::ByApplication, "", "").await.unwrap();
    let is_stored = |number| std::fs::read(world.home(&format!("file{number}"))).is_ok_and(|at| at == content(1_000));
    eventually("all are stored", || (0..FILES).all(is_stored)).await;
    eventually("the session is over", || world.sessions() == 0).await;
    assert_eq!(std::fs::read_dir(world.home("")).unwrap().count(), FILES, "the last one was never closed");
}

#[tokio::test]
async fn the_verbs_of_a_session_work() {
    let world = World::build().await;
    let source = world.scratch("source");
    std::fs::write(&source, "content").unwrap();
    let commands = format!(
        "mkdir folder\nput {} folder/a\nrename folder/a folder/b\nln -s folder/b link\nchmod 600 folder/b\nls -la folder\nrm link\nrm folder/b\nrmdir folder\ndf\n",
        source.display()
    );
    openssh::batch(&world, &commands).await.success();
    assert_eq!(std::fs::read_dir(world.home("")).unwrap().count(), 0);
}
