//! Tests of limits that need real time or a real socket: bandwidth, large folders and clients that vanish.

use std::time::{Duration, Instant};

use flotilla_model::UserPatch;
use flotilla_session::EndReason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::machine::Cable;
use crate::world::{PASSWORD, USER, World, content, eventually};
use crate::{client, openssh};

/// A transfer of 1.5 MB at a limit of 500 KB/s takes at least 2.6 seconds, in either direction. A KB is 1000 bytes, and
/// a quarter of a second's worth may pass at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bytes_over_time_keep_to_the_users_bandwidth() {
    let world = World::build().await;
    let (source, target) = (world.scratch("source"), world.scratch("target"));
    const BYTES: usize = 1_500_000;
    std::fs::write(&source, content(BYTES)).unwrap();
    std::fs::create_dir_all(world.home("")).unwrap();
    let upload = format!("put {} file\n", source.display());
    let download = format!("get file {}\n", target.display());
    let limited = |upload, download| UserPatch {
        upload_bandwidth: Some(upload),
        download_bandwidth: Some(download),
        ..UserPatch::default()
    };
    for (limits, commands, is_slow) in [
        (limited(500, 0), &upload, true),
        (limited(500, 0), &download, false),
        (limited(0, 500), &download, true),
        (limited(0, 500), &upload, false),
    ] {
        world.update(limits);
        let start = Instant::now();
        openssh::batch(&world, commands).await.success();
        let took = start.elapsed();
        // Three seconds' worth, minus the burst. The other direction has no limit, so its time depends on the machine.
        assert!(!is_slow || took >= Duration::from_millis(2_600), "{commands}: {took:?}");
    }
    assert_eq!(std::fs::read(target).unwrap(), content(BYTES), "broken promise P5");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_of_a_hundred_thousand_files_is_listed_whole() {
    let world = World::build().await;
    std::fs::create_dir_all(world.home("")).unwrap();
    for n in 0..100_000 {
        std::fs::File::create(world.home(&format!("{n:06}"))).unwrap();
    }
    let said = openssh::batch(&world, "ls -f -1\n").await.success();
    let mut names: Vec<&str> = said.out.lines().filter(|line| line.len() == 6).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!((names.len(), names.first(), names.last()), (100_000, Some(&"000000"), Some(&"099999")));
}

#[tokio::test]
async fn a_client_that_vanished_without_a_word_makes_way_for_the_next() {
    if crate::machine::lacks_socket_filters() {
        return;
    }

    let world = World::build().await;
    world.update(UserPatch { max_sessions: Some(1), ..UserPatch::default() });
    let (cable, stream) = Cable::of(TcpStream::connect(world.address()).await.unwrap());
    let mut ghost = client::over(stream).await;
    assert!(ghost.authenticate_password(USER, PASSWORD).await.unwrap().success());
    let sftp = client::sftp(&ghost).await;
    sftp.create("proof").await.unwrap().shutdown().await.unwrap();
    cable.pull();
    // A client is probed only after two seconds of silence.
    tokio::time::sleep(Duration::from_millis(2_100)).await;
    openssh::batch(&world, "ls\n").await.success();
    assert_eq!(world.close_reasons()[0], EndReason::Silent.to_string());
    eventually("its slots are back", || world.sessions() == 0).await;
}

#[tokio::test]
async fn a_silent_client_that_lives_keeps_its_slot() {
    let world = World::build().await;
    world.update(UserPatch { max_sessions: Some(1), ..UserPatch::default() });
    let first = client::logged_in(&world).await;
    let sftp = client::sftp(&first).await;
    // Stay silent for long enough to be probed.
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    let said = openssh::batch(&world, "pwd\n").await;
    assert!(!said.ok && said.err.contains("1 of 1 sessions"), "{}", said.err);
    sftp.create("still-here").await.unwrap();
}

/// A client closes a channel that is waiting because the user is at `max_sessions`. When another session ends, a new
/// login must succeed.
///
/// If the closed channel kept waiting, it would take the free place and hold it for as long as its connection lives.
#[tokio::test]
async fn a_channel_that_is_closed_while_it_waits_takes_no_slot() {
    if crate::machine::lacks_socket_filters() {
        return;
    }

    let world = World::build().await;
    world.update(UserPatch { max_sessions: Some(2), ..UserPatch::default() });
    let (cable, stream) = Cable::of(TcpStream::connect(world.address()).await.unwrap());
    let mut ghost = client::over(stream).await;
    assert!(ghost.authenticate_password(USER, PASSWORD).await.unwrap().success());
    let living = client::logged_in(&world).await;
    let sftp = client::sftp(&living).await;
    cable.pull();
    // A channel waits only for a client that has been silent for two seconds.
    tokio::time::sleep(Duration::from_millis(2_100)).await;
    let second = living.channel_open_session().await.unwrap();
    second.request_subsystem(false, "sftp").await.unwrap();
    second.close().await.unwrap();
    // This reply proves that the server has seen the earlier messages.
    sftp.canonicalize("x").await.unwrap();
    drop(ghost);
    eventually("the ghost's session is over", || world.sessions() == 1).await;
    // A channel that was still waiting would get the slot within two seconds.
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    openssh::batch(&world, "ls\n").await.success();
}

/// Starts a relay that, on a signal, stops forwarding from the server to the client. The other direction continues.
async fn muffler(world: &World) -> (std::net::SocketAddr, watch::Sender<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, target) = (listener.local_addr().unwrap(), world.address());
    let (hand, muffled) = watch::channel(false);
    tokio::spawn(async move {
        let (mut near_read, mut near_write) = listener.accept().await.unwrap().0.into_split();
        let (mut far_read, mut far_write) = TcpStream::connect(target).await.unwrap().into_split();
        tokio::spawn(async move { tokio::io::copy(&mut near_read, &mut far_write).await });
        let mut buffer = vec![0; 64 << 10];
        while let Ok(read @ 1..) = far_read.read(&mut buffer).await {
            if !*muffled.borrow() {
                near_write.write_all(&buffer[..read]).await.unwrap();
            }
        }
    });
    (address, hand)
}

#[tokio::test]
async fn who_asks_for_channels_without_end_while_keys_are_to_be_exchanged_is_cut_off() {
    let world = World::with(|config| config.limits.rekey_bytes = 64 << 10).await;
    let (address, muffle) = muffler(&world).await;
    let mut client = client::over(TcpStream::connect(address).await.unwrap()).await;
    assert!(client.authenticate_password(USER, PASSWORD).await.unwrap().success());
    muffle.send_replace(true);
    // At some 100 bytes each, the server starts a key exchange after the first thousand. The client never sees it.
    let asks = futures::future::join_all((0..5_000).map(|_| client.channel_open_session()));
    tokio::select! {
        _ = asks => {}
        () = eventually("the connection is cut", || world.handle.connections() == 0) => {}
    }
}

/// A client that stalls a key exchange and keeps sending keepalive requests is disconnected. russh would otherwise
/// queue their answers without limit until the exchange completes.
#[tokio::test]
async fn who_leaves_a_key_exchange_open_cannot_ask_for_answers_without_end() {
    let world = World::with(|config| config.limits.rekey_bytes = 64 << 10).await;
    let (address, muffle) = muffler(&world).await;
    let mut client = client::over(TcpStream::connect(address).await.unwrap()).await;
    assert!(client.authenticate_password(USER, PASSWORD).await.unwrap().success());
    muffle.send_replace(true);
    let mut asked = 0;
    while client.send_keepalive(true).await.is_ok() {
        asked += 1;
        assert!(asked < 100_000, "nobody ends it");
    }
}
