//! Tests of the liveness check with live, dead and idle clients (protocol rule 2.5).

use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_model::UserPatch;
use flotilla_ssh::Limits;
use tokio::net::TcpStream;

use crate::between::Between;
use crate::machine::{Cable, Resting};
use crate::world::{PASSWORD, USER, World, eventually};
use crate::{client, openssh};

/// Shortens the keepalive interval and the timeout for dead clients.
fn hasty(limits: &mut Limits) {
    (limits.keepalive, limits.lost) = (Duration::from_millis(200), Duration::from_secs(1));
}

#[tokio::test]
async fn a_program_that_reads_nothing_keeps_its_session_for_as_long_as_it_rests() {
    let world = World::with(|config| hasty(&mut config.limits)).await;
    world.update(UserPatch { max_sessions: Some(1), ..UserPatch::default() });
    let (rest, stream) = Resting::over(TcpStream::connect(world.address()).await.unwrap());
    let mut client = client::over(stream).await;
    assert!(client.authenticate_password(USER, PASSWORD).await.unwrap().success());
    let sftp = client::sftp(&client).await;
    rest.begin();
    // Wait three times as long as a machine may be silent, and long enough for a login to probe it.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let said = openssh::batch(&world, "pwd\n").await;
    assert!(!said.ok && said.err.contains("1 of 1 sessions"), "{}", said.err);
    rest.end();
    sftp.create("still-here").await.unwrap();
}

#[tokio::test]
async fn a_client_whose_machine_is_gone_is_found_though_nobody_asks() {
    if crate::machine::lacks_socket_filters() {
        return;
    }

    let world = World::with(|config| hasty(&mut config.limits)).await;
    let (cable, stream) = Cable::of(TcpStream::connect(world.address()).await.unwrap());
    let mut client = client::over(stream).await;
    // The silence counts from the client's last segment.
    let start = Instant::now();
    assert!(client.authenticate_password(USER, PASSWORD).await.unwrap().success());
    cable.pull();
    eventually("its session is over", || world.sessions() == 0).await;
    assert!(start.elapsed() >= Duration::from_millis(900), "{:?}", start.elapsed());
    assert_eq!(world.close_reasons(), ["the client's machine does not answer any more"]);
}

#[tokio::test]
async fn a_session_that_asks_for_nothing_ends_with_the_reason_and_one_that_does_goes_on() {
    let idle = Duration::from_millis(1_500);
    let world = World::with(|config| {
        hasty(&mut config.limits);
        config.limits.idle = idle;
    })
    .await;
    let (mut client, farewell) = client::connect_until(&world).await;
    assert!(client.authenticate_password(USER, PASSWORD).await.unwrap().success());
    let sftp = client::sftp(&client).await;
    let start = Instant::now();
    while start.elapsed() < 2 * idle {
        sftp.canonicalize(".").await.expect("it is in use");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    // Answers to our keepalives do not count as activity.
    assert_eq!(farewell.text().await, "idle for too long");
    eventually("its slot is back", || world.sessions() == 0).await;
    assert_eq!(world.close_reasons(), ["idle for too long"]);
}

#[tokio::test]
async fn a_running_session_takes_over_another_idle_time() {
    let world = World::with(|config| hasty(&mut config.limits)).await;
    let _client = client::logged_in(&world).await;
    world.handle.reload(flotilla_ssh::ReloadableConfig {
        trusted_proxies: Vec::new(),
        login_grace: Duration::from_secs(30),
        connections: 10,
        idle: Duration::from_millis(500),
    });
    eventually("it is idle by now", || world.sessions() == 0).await;
}

/// With `max_sessions` of 1, a client waits silently for the delayed answer to its password. A second login must be
/// refused, and must not evict the first client as dead.
#[tokio::test]
async fn a_login_that_takes_long_is_no_ghost_to_a_rival() {
    let mut between = None;
    let world = World::behind(|cluster| Arc::clone(between.insert(Between::new(cluster))), |_| {}).await;
    let between = between.unwrap();
    world.update(UserPatch { max_sessions: Some(1), ..UserPatch::default() });
    let held = between.hold_answers();
    let mut first = client::connect(&world).await;
    let login = tokio::spawn(async move { (first.authenticate_password(USER, PASSWORD).await, first) });
    eventually("it has its slot, and no answer", || world.sessions() == 1).await;
    *between.hold.lock().unwrap() = None;
    // A client is probed only after two seconds of silence.
    tokio::time::sleep(Duration::from_millis(2_100)).await;
    let said = openssh::batch(&world, "pwd\n").await;
    assert!(!said.ok && said.err.contains("1 of 1 sessions"), "{}", said.err);
    held.add_permits(1);
    let (answer, first) = login.await.unwrap();
    assert!(answer.unwrap().success());
    client::sftp(&first).await.create("mine").await.unwrap();
}
