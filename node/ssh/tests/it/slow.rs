//! Tests of clients that are too slow, or use too many resources, before they log in.

use std::time::Duration;

use flotilla_ssh::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client;
use crate::world::{World, eventually};

const PATIENCE: Duration = Duration::from_secs(20);

/// Limits whose timers outlast any test. So only the limit that a test sets can end a connection.
fn without_timers() -> Limits {
    let hour = Duration::from_secs(3_600);
    Limits { first_bytes: hour, login_grace: hour, ..Limits::default() }
}

/// Reads until the server closes, and returns what it has sent.
async fn until_closed(stream: &mut TcpStream) -> Vec<u8> {
    let mut received = Vec::new();
    let _ = tokio::time::timeout(PATIENCE, stream.read_to_end(&mut received)).await.expect("it is closed");
    received
}

#[tokio::test]
async fn a_client_that_says_nothing_is_closed() {
    let world = World::with(|config| {
        config.limits = Limits { first_bytes: Duration::from_millis(300), ..without_timers() };
    })
    .await;
    let mut stream = TcpStream::connect(world.address()).await.unwrap();
    until_closed(&mut stream).await;
    eventually("its place is free", || world.handle.connections() == 0).await;
}

#[tokio::test]
async fn the_grace_time_is_absolute_however_busy_the_client_is() {
    let world = World::with(|config| {
        config.limits = Limits { login_grace: Duration::from_millis(800), ..without_timers() };
    })
    .await;
    let idle = client::connect(&world).await;
    let mut dripping = TcpStream::connect(world.address()).await.unwrap();
    dripping.write_all(b"SSH-2.0-slow\r\n").await.unwrap();
    // One byte of a packet at a time.
    let drip = async {
        while dripping.write_all(&[0]).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, drip).await.expect("it is closed");
    eventually("both are gone", || world.handle.connections() == 0).await;
    eventually("the idle client sees its end", || idle.is_closed()).await;
}

#[tokio::test]
async fn a_flood_before_the_login_is_cut_off() {
    let world = World::with(|config| config.limits = without_timers()).await;
    let mut stream = TcpStream::connect(world.address()).await.unwrap();
    stream.write_all(b"SSH-2.0-flood\r\n").await.unwrap();
    // A packet that announces 200,000 bytes.
    let mut packet = 200_000_u32.to_be_bytes().to_vec();
    packet.resize(200_000, 4);
    let _ = stream.write_all(&packet).await;
    until_closed(&mut stream).await;
}

#[tokio::test]
async fn connections_beyond_the_startups_are_dropped_and_logins_make_room() {
    let world = World::with(|config| {
        let startups = Limits { startups_begin: 1, startups_full: 2, ..without_timers() };
        config.limits = startups;
    })
    .await;
    let logged_in = [client::logged_in(&world).await, client::logged_in(&world).await, client::logged_in(&world).await];
    let waiting = [client::connect(&world).await, client::connect(&world).await];
    let mut third = TcpStream::connect(world.address()).await.unwrap();
    assert_eq!(until_closed(&mut third).await, b"");
    drop(waiting);
    eventually("their places are free", || world.handle.connections() == logged_in.len()).await;
    client::logged_in(&world).await;
}

#[tokio::test]
async fn a_crowd_from_an_exempt_address_loses_no_connection() {
    let world = World::with(|config| config.limits = Limits { startups_per_source: 100, ..without_timers() }).await;

    let mut crowd = Vec::new();
    for _ in 0..200 {
        let mut stream = TcpStream::connect(world.address()).await.unwrap();
        let mut greeting = [0; 4];
        stream.read_exact(&mut greeting).await.unwrap();
        assert_eq!(&greeting, b"SSH-");
        crowd.push(stream);
    }

    client::logged_in(&world).await;
}
