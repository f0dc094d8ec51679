//! Tests of the reports that operators get about clients that were refused before or at the login.

use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_cluster::login_monitor::{LoginQuery, LoginReport, RefusedLogin};
use flotilla_model::Command;
use flotilla_model::command::BanCommand;
use flotilla_ssh::{Algorithms, Listen, PenaltyRules, ProxyProtocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::openssh;
use crate::world::{PASSWORD, USER, World, eventually};

async fn refused(world: &World) -> Vec<RefusedLogin> {
    eventually("the connection is over", || world.handle.connections() == 0).await;
    match world.cluster.query_logins(world.cluster.node(), LoginQuery::Refused, Duration::ZERO).await {
        Some(LoginReport::Refused(rows)) => rows,
        other => panic!("refused logins: {other:?}"),
    }
}

#[tokio::test]
async fn a_client_without_a_common_algorithm_is_told_of_with_what_both_offer() {
    let world = World::with(|config| config.algorithms = Algorithms::Strict.into()).await;
    let options = ["-o", "Ciphers=aes128-ctr", "-o", "MACs=hmac-sha1,hmac-sha2-256"];
    let said = openssh::run(openssh::sftp(&world, PASSWORD, &options), "pwd\n").await;
    assert!(said.err.contains("no matching MAC"), "{}", said.err);
    let rows = refused(&world).await;
    let [row] = &rows[..] else { panic!("one refusal: {rows:?}") };
    assert_eq!((row.cause.as_str(), row.address.to_string().as_str()), ("no_common_algorithm", "127.0.0.1"));
    assert!(row.client.starts_with("SSH-2.0-OpenSSH"), "{}", row.client);
    let expected = "no common MAC (\"+hmac-sha2-256\" in sftp.macs admits it): the client offers hmac-sha1, \
                    hmac-sha2-256; this node offers hmac-sha2-512-etm@openssh.com, hmac-sha2-256-etm@openssh.com";
    assert_eq!(row.reason, expected);
}

async fn listening(proxy_protocol: ProxyProtocol, trusted: &str) -> World {
    let trusted = trusted.parse().unwrap();
    World::with(|config| {
        config.listen = vec![Listen { address: ([127, 0, 0, 1], 0).into(), proxy_protocol }];
        config.trusted_proxies = vec![trusted];
        config.limits.first_bytes = Duration::from_millis(500);
    })
    .await
}

#[tokio::test]
async fn a_missing_untrusted_broken_or_unexpected_proxy_header_names_the_key_to_mend() {
    const HEADER: &[u8] = b"PROXY TCP4 203.0.113.7 192.0.2.1 54321 22\r\n";
    let (loopback, other) = ("127.0.0.0/8", "192.0.2.0/24");
    let wrong = [
        (ProxyProtocol::Required, loopback, &b"SSH-2.0-client\r\n"[..], "proxy_protocol = \"off\""),
        (ProxyProtocol::Required, loopback, b"PROXY TCP4 nowhere\r\n", "damaged"),
        (ProxyProtocol::Required, loopback, b"PROXY ", "in time"),
        (ProxyProtocol::Required, other, HEADER, "sftp.trusted_proxies"),
        (ProxyProtocol::Off, loopback, HEADER, "proxy_protocol = \"required\""),
        (ProxyProtocol::Off, loopback, b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c", "proxy_protocol = \"required\""),
    ];
    for (listener, trusted, first, key) in wrong {
        let world = listening(listener, trusted).await;
        for _ in 0..2 {
            let mut tcp = TcpStream::connect(world.address()).await.unwrap();
            tcp.write_all(first).await.unwrap();
            let _ = tcp.read_to_end(&mut Vec::new()).await;
        }
        let rows = refused(&world).await;
        let [row] = &rows[..] else { panic!("one row for both: {rows:?}") };
        assert_eq!((row.cause.as_str(), row.times), ("proxy_header", 2), "{}", row.reason);
        assert!(row.reason.contains(key), "{key}: {}", row.reason);
    }
    let world = listening(ProxyProtocol::Required, loopback).await;
    drop(TcpStream::connect(world.address()).await.unwrap());
    assert_eq!(refused(&world).await, [], "a balancer that looks whether the port is open");
}

#[tokio::test]
async fn a_client_that_is_held_off_behind_a_proxy_is_told_of_by_its_own_address() {
    let world = World::with(|config| {
        let hour = Duration::from_secs(3600);
        config.listen = vec![Listen { address: ([127, 0, 0, 1], 0).into(), proxy_protocol: ProxyProtocol::Required }];
        config.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
        config.limits.penalties = PenaltyRules { no_auth: hour, min: hour, max: hour, ..PenaltyRules::default() };
    })
    .await;
    for _ in 0..2 {
        let mut tcp = TcpStream::connect(world.address()).await.unwrap();
        tcp.write_all(b"PROXY TCP4 203.0.113.7 192.0.2.1 54321 22\r\nSSH-2.0-client\r\n").await.unwrap();
        tcp.shutdown().await.unwrap();
        let _ = tcp.read_to_end(&mut Vec::new()).await;
        refused(&world).await;
    }
    let rows = refused(&world).await;
    let held: Vec<_> = rows.iter().filter(|row| row.cause == "held_off").map(|row| row.address.to_string()).collect();
    assert_eq!(held, ["203.0.113.7"], "{rows:?}");
}

#[tokio::test]
async fn a_client_that_knows_none_of_our_methods_and_one_that_comes_in_vain_are_told_of() {
    let world = World::build().await;
    let option = ["-o", "PreferredAuthentications=keyboard-interactive"];
    assert!(!openssh::run(openssh::sftp(&world, PASSWORD, &option), "pwd\n").await.ok);
    let rows = refused(&world).await;
    let [row] = &rows[..] else { panic!("one refusal: {rows:?}") };
    assert_eq!((row.username.as_str(), row.method.as_str(), row.cause.as_str()), (USER, "", "nothing_tried"));

    world.cluster.lease().unwrap().kill();
    assert!(!openssh::run(openssh::sftp(&world, PASSWORD, &option), "pwd\n").await.ok);
    let rows = refused(&world).await;
    let row = rows.iter().find(|row| row.cause == "unavailable").expect("it is told why");
    assert!(row.reason.contains("no quorum") && row.client.starts_with("SSH-2.0-OpenSSH"), "{row:?}");
    assert_eq!(rows.iter().map(|row| row.times).sum::<u64>(), 2, "once for each client: {rows:?}");
}

#[tokio::test]
async fn offered_keys_are_held_against_nobody() {
    let world = World::with(|config| {
        let hour = Duration::from_secs(3600);
        config.limits.penalties = PenaltyRules {
            auth_failed: hour,
            no_auth: Duration::ZERO,
            min: hour,
            max: hour,
            exempt: Vec::new(),
            ..PenaltyRules::default()
        };
    })
    .await;
    let key = russh::keys::PrivateKey::random(&mut rand::rng(), russh::keys::Algorithm::Ed25519).unwrap();
    let path = world.scratch("another");
    std::fs::write(&path, key.to_openssh(Default::default()).unwrap().as_bytes()).unwrap();
    std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    for times in 1..=2 {
        let said = openssh::run(openssh::sftp_with_key(&world, &path), "pwd\n").await;
        assert!(said.err.contains("Permission denied"), "{}", said.err);
        let rows = refused(&world).await;
        let row = rows.first().expect("it left without a login");
        assert_eq!(
            (rows.len(), row.username.as_str(), row.cause.as_str(), row.times),
            (1, USER, "no_key_taken", times)
        );
    }
    openssh::batch(&world, "pwd\n").await.success();

    // One wrong password is enough here; an administrator lets the address in again.
    assert!(!openssh::run(openssh::sftp(&world, "wrong", &[]), "pwd\n").await.ok);
    refused(&world).await;
    assert!(!openssh::batch(&world, "pwd\n").await.ok);
    let rows = refused(&world).await;
    let held = rows.iter().find(|row| row.cause == "held_off").expect("it is told why it is refused");
    assert!(held.reason.contains("failed too often"), "{}", held.reason);
    let ask = async |question| world.cluster.query_logins(world.cluster.node(), question, Duration::ZERO).await;
    let Some(LoginReport::Held(held)) = ask(LoginQuery::Held).await else { panic!("who is held off") };
    let shown: Vec<_> = held.iter().map(|row| (row.source.as_str(), row.door.as_str(), row.reason.as_str())).collect();
    assert_eq!(shown, [("127.0.0.1", "sftp", "connections without a login: 1 after wrong credentials")]);

    // The admin API takes the same two steps, because the log has the ban too.
    eventually("the ban is shared", || world.cluster.state().automatic_bans().next().is_some()).await;
    ask(LoginQuery::Release { range: "127.0.0.1".into() }).await.unwrap();
    world.cluster.apply(Command::Ban(BanCommand::Lift("127.0.0.1".parse().unwrap()))).reply.unwrap();
    openssh::batch(&world, "pwd\n").await.success();
}
