//! Tests of which session gets which data connection.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr};

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

const CLIENT: Client = Client { address: IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), proxied: false };
const TIMEOUT: Duration = Duration::from_secs(30);

async fn reserve_in_other_session(waits: &Arc<Waits>) -> Option<Expected> {
    let waits = Arc::clone(waits);
    tokio::spawn(async move { waits.reserve(CLIENT, &[]) }).await.unwrap()
}

async fn assert_reset(waits: &Waits, client: Client, port: u16) {
    let (incoming, mut far) = Incoming::pair();
    assert!(!waits.deliver(client, port, incoming));
    assert_eq!(far.read(&mut [0]).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[tokio::test(start_paused = true)]
async fn a_wait_takes_one_connection_of_its_own_client() {
    let waits = Waits::new(1..=1, TIMEOUT);
    let mut expected = waits.expect(CLIENT, &[]).await.unwrap();
    assert!(timeout(Duration::ZERO, expected.connection()).await.is_err());
    assert_reset(&waits, Client { address: [192, 0, 2, 2].into(), ..CLIENT }, 1).await;
    assert_reset(&waits, Client { proxied: true, ..CLIENT }, 1).await;

    let (incoming, mut far) = Incoming::pair();
    assert!(waits.deliver(CLIENT, 1, incoming));
    assert_reset(&waits, CLIENT, 1).await;
    tokio::time::advance(TIMEOUT).await;
    drop(expected.connection().await.unwrap());
    assert_eq!(far.read(&mut [0]).await.unwrap(), 0);
    assert!(expected.connection().await.is_none());

    let _next = waits.expect(CLIENT, &[]).await.unwrap();
    drop(expected);
    assert!(waits.deliver(CLIENT, 1, Incoming::pair().0), "the earlier wait does not end the next one");
}

#[tokio::test(start_paused = true)]
async fn a_late_connection_reaches_no_other_session() {
    let waits = Waits::new(1..=1, TIMEOUT);
    drop(waits.expect(CLIENT, &[]).await.unwrap());
    assert!(reserve_in_other_session(&waits).await.is_none());
    assert_reset(&waits, CLIENT, 1).await;

    let mut other = reserve_in_other_session(&waits).await.unwrap();
    assert!(waits.expect(CLIENT, &[]).await.is_none(), "the only port is taken");
    assert!(other.connection().await.is_none());
    assert!(waits.reserve(CLIENT, &[]).is_none(), "a wait that timed out is held too");
    assert!(waits.expect(CLIENT, &[]).await.is_some(), "the hold runs out");
}

#[tokio::test(start_paused = true)]
async fn repeating_pasv_starves_nobody_and_leaves_nothing() {
    let waits = Waits::new(1..=10, TIMEOUT);
    let ports: Vec<u16> = (0..50).map(|_| waits.reserve(CLIENT, &[]).unwrap().port()).collect();
    assert!(ports.windows(6).all(|recent| !recent[1..].contains(&recent[0])), "{ports:?}");
    assert!(!ports.contains(&reserve_in_other_session(&waits).await.unwrap().port()));

    let mut table = waits.table.lock();
    table.sweep(Instant::now() + HOLD);
    assert!(table.clients.is_empty());
}

#[tokio::test]
async fn a_proxy_header_for_the_port_is_no_file_data() {
    let waits = Waits::new(1..=1, TIMEOUT);
    for (port, is_data) in [(1, false), (2, true)] {
        let (mut expected, (incoming, mut far)) = (waits.reserve(CLIENT, &[]).unwrap(), Incoming::pair());
        far.write_all(format!("PROXY TCP4 192.0.2.7 192.0.2.8 4000 {port}\r\n").as_bytes()).await.unwrap();
        incoming.tcp.readable().await.unwrap();
        assert!(waits.deliver(CLIENT, 1, incoming));
        assert_eq!(expected.connection().await.is_some(), is_data);
    }
}

fn at(last: u8) -> Client {
    Client { address: [198, 51, 100, last].into(), ..CLIENT }
}

#[tokio::test(start_paused = true)]
async fn a_wait_with_other_addresses_shares_its_port_with_none_of_them() {
    let (waits, pool) = (Waits::new(1..=1, TIMEOUT), ["198.51.100.0/28".parse().unwrap()]);
    let inside = waits.reserve(at(1), &[]).unwrap();
    assert!(waits.reserve(CLIENT, &pool).is_none());
    drop(inside);
    tokio::time::advance(HOLD).await;
    let mut wide = waits.reserve(CLIENT, &pool).unwrap();
    assert!(waits.reserve(at(2), &[]).is_none() && waits.reserve(at(99), &[]).is_some());

    assert_reset(&waits, Client { proxied: true, ..at(3) }, 1).await;
    assert_reset(&waits, at(16), 1).await;
    assert_eq!(wide.strangers().last(), Some(at(16).address));
    let (incoming, _far) = Incoming::pair();
    assert!(waits.deliver(at(3), 1, incoming));
    assert!(wide.connection().await.is_some());
    assert_eq!(wide.strangers().last(), None);
}

#[tokio::test(start_paused = true)]
async fn waits_for_every_address_leave_half_of_the_ports() {
    let (waits, all) = (Waits::new(1..=4, TIMEOUT), ["0.0.0.0/0".parse().unwrap()]);
    let wide = [1, 2, 3].map(|last| waits.reserve(at(last), &all));
    let others = [(); 3].map(|()| waits.reserve(CLIENT, &[]));
    assert_eq!([&wide, &others].map(|tried| tried.iter().flatten().count()), [2, 2]);
}
