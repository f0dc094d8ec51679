//! Relays that delay and corrupt peer traffic without netem.
//!
//! Each relay runs in the namespace of the connecting node, so cuts and packet loss apply to it too. Every chunk gets
//! its own delay, so connections overtake each other, but each stays in order. A flipped bit ends a TLS connection.

use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use rand::RngExt;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStdin};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::bridge::{Bridge, ip, port};
use super::{Place, Plane};

/// The maximum size of a chunk, in bytes.
const CHUNK_BYTES: usize = 16 << 10;
/// The maximum number of chunks in flight in one direction of a connection.
const MAX_CHUNKS_IN_FLIGHT: usize = 512;
/// The maximum number of concurrent connections.
const CONNECTIONS: usize = 512;
const CONNECT: Duration = Duration::from_secs(10);

/// The delay and corruption to inject into the connections that a node opens to its peers. Both sent and received data
/// are affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quality {
    /// The minimum delay. A random time of up to `jitter_ms` is added.
    pub delay_ms: u64,
    pub jitter_ms: u64,
    /// The number of chunks in 10,000 that get a flipped bit.
    pub flipped: u32,
}

impl Quality {
    fn takes(self) -> Duration {
        Duration::from_millis(self.delay_ms + rand::rng().random_range(0..=self.jitter_ms))
    }

    fn damage(self, piece: &mut [u8]) {
        let mut random = rand::rng();
        if random.random_range(0..10_000) < self.flipped {
            let at = random.random_range(0..piece.len());
            piece[at] ^= 1 << random.random_range(0..8);
        }
    }
}

/// Returns the loopback address of a node's relay to the peer `to`.
pub fn relay_address(to: Place) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 9_100 + to as u16))
}

/// The relay processes of all nodes. Killed when dropped.
pub struct Wires {
    nodes: Vec<(Child, tokio::sync::Mutex<ChildStdin>)>,
}

impl Wires {
    pub fn lay(bridge: &Bridge, nodes: usize) -> Result<Wires> {
        let lay = |from: Place| {
            let mut wire = bridge.command(from, &std::env::current_exe()?);
            wire.arg("wire").args((1..=nodes).filter(|to| *to != from).map(|to| to.to_string()));
            let mut child = wire.stdin(Stdio::piped()).kill_on_drop(true).spawn().context("laying a wire")?;
            let input = child.stdin.take().context("a pipe was asked for")?;
            Ok((child, tokio::sync::Mutex::new(input)))
        };
        Ok(Wires { nodes: (1..=nodes).map(lay).collect::<Result<_>>()? })
    }

    /// Sets the delay and corruption for the connections that `node` opens to its peers.
    pub async fn set(&self, node: Place, quality: Quality) -> Result<()> {
        let mut line = serde_json::to_vec(&quality)?;
        line.push(b'\n');
        let input = &self.nodes.get(node - 1).with_context(|| format!("node {node} has no wires"))?.1;
        input.lock().await.write_all(&line).await.with_context(|| format!("the wires of node {node}"))
    }
}

/// Runs one TCP relay to the peer port of each node in `nodes`, until stdin closes. Each line of stdin is a [`Quality`]
/// in JSON, which sets the delay and corruption to inject.
pub async fn run(nodes: &[Place]) -> Result<()> {
    let quality = watch::Sender::new(Quality::default());
    let mut doors = tokio::task::JoinSet::new();
    for node in nodes {
        let listener = TcpListener::bind(relay_address(*node)).await.with_context(|| format!("wire to node {node}"))?;
        doors.spawn(serve(listener, SocketAddr::from((ip(*node), port(Plane::Peers))), quality.subscribe()));
    }
    let input = std::os::fd::AsFd::as_fd(&std::io::stdin()).try_clone_to_owned()?;
    let mut lines = BufReader::new(tokio::net::unix::pipe::Receiver::from_owned_fd(input)?).lines();
    while let Some(line) = lines.next_line().await? {
        quality.send_replace(serde_json::from_str(&line).with_context(|| line.clone())?);
    }
    Ok(())
}

/// Forwards connections from `listener` to `to`, with the delay and corruption that `quality` sets. Runs until the
/// future is dropped.
pub async fn serve(listener: TcpListener, to: SocketAddr, quality: watch::Receiver<Quality>) {
    let places = Arc::new(Semaphore::new(CONNECTIONS));
    let mut open = tokio::task::JoinSet::new();
    loop {
        while open.try_join_next().is_some() {}
        let Ok(place) = Arc::clone(&places).acquire_owned().await else { return };
        let Ok((from, _)) = listener.accept().await else { continue };
        let quality = quality.clone();
        open.spawn(async move {
            relay(from, to, &quality).await;
            drop(place);
        });
    }
}

async fn relay(from: TcpStream, to: SocketAddr, quality: &watch::Receiver<Quality>) {
    let Ok(Ok(to)) = timeout(CONNECT, TcpStream::connect(to)).await else { return };
    let _ = (from.set_nodelay(true), to.set_nodelay(true));
    let (from_reads, from_writes) = from.into_split();
    let (to_reads, to_writes) = to.into_split();
    tokio::join!(pump(from_reads, to_writes, quality), pump(to_reads, from_writes, quality));
}

/// Copies one direction of a connection until all data is delivered or a write fails.
async fn pump(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, quality: &watch::Receiver<Quality>) {
    let (sender, mut wire) = mpsc::channel::<(Instant, Vec<u8>)>(MAX_CHUNKS_IN_FLIGHT);
    let send = async move {
        let (mut buffer, mut last) = (vec![0; CHUNK_BYTES], Instant::now());
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let now = *quality.borrow();
            let mut piece = buffer[..length].to_vec();
            now.damage(&mut piece);
            last = last.max(Instant::now() + now.takes());
            if sender.send((last, piece)).await.is_err() {
                return;
            }
        }
    };
    let arrive = async move {
        while let Some((due, piece)) = wire.recv().await {
            sleep_until(due).await;
            if to.write_all(&piece).await.is_err() {
                return;
            }
        }
        let _ = to.shutdown().await;
    };
    tokio::pin!(arrive);
    tokio::select! {
        () = &mut arrive => {}
        () = send => arrive.await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends bytes through a relay to an echo server. Returns the echo and the elapsed time.
    async fn through(quality: Quality, sent: &[u8]) -> (Vec<u8>, Duration) {
        let far = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (far_at, near_at) = (far.local_addr().unwrap(), near.local_addr().unwrap());
        let echo = async {
            let (mut stream, _) = far.accept().await.unwrap();
            let (mut reads, mut writes) = stream.split();
            tokio::io::copy(&mut reads, &mut writes).await.unwrap();
            writes.shutdown().await.unwrap();
        };
        let quality = watch::Sender::new(quality);
        let wire = tokio::spawn(serve(near, far_at, quality.subscribe()));
        let client = async {
            let began = Instant::now();
            let mut stream = TcpStream::connect(near_at).await.unwrap();
            stream.write_all(sent).await.unwrap();
            stream.shutdown().await.unwrap();
            let mut heard = Vec::new();
            stream.read_to_end(&mut heard).await.unwrap();
            (heard, began.elapsed())
        };
        let ((), heard) = tokio::join!(echo, client);
        wire.abort();
        heard
    }

    #[tokio::test]
    async fn a_wire_delays_each_way_and_keeps_the_order() {
        let sent: Vec<u8> = (0..1_000_000_u32).map(|n| (n % 251) as u8).collect();
        let quality = Quality { delay_ms: 40, jitter_ms: 20, flipped: 0 };
        let (heard, took) = through(quality, &sent).await;
        assert!(heard == sent, "{} of {} bytes", heard.len(), sent.len());
        assert!(took >= Duration::from_millis(80), "{took:?}");
    }

    #[tokio::test]
    async fn a_wire_flips_a_bit_of_each_piece_it_is_told_to() {
        let sent = vec![0; 200_000];
        let (heard, _) = through(Quality { flipped: 10_000, ..Quality::default() }, &sent).await;
        let flipped: u32 = heard.iter().map(|byte| byte.count_ones()).sum();
        assert!(heard.len() == sent.len() && flipped > 0, "{flipped} bits of {} bytes", heard.len());
    }
}
