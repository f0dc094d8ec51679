//! Links with delay, made of the fault suite's relays. They need no netem, but have no loss and no slow start.

use std::time::Instant;

use anyhow::Result;
use flotilla_jepsen::net::wire::{self, Quality};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::rows::Setting;
use crate::median;

/// Running relays. Dropping them closes their connections.
#[derive(Default)]
pub struct Relays(JoinSet<()>);

impl Relays {
    /// Returns a new port that leads to `port`.
    pub async fn add(&mut self, port: u16, round_trip_ms: u64) -> Result<u16> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let own = listener.local_addr()?.port();
        // Tokio's timer adds about a millisecond each way.
        let quality = Quality { delay_ms: round_trip_ms / 2 - 1, ..Quality::default() };
        self.0.spawn(wire::serve(listener, ([127, 0, 0, 1], port).into(), watch::channel(quality).1));
        Ok(own)
    }

    /// Returns the port through which a client reaches a server's `port` in this setting.
    pub async fn for_client(&mut self, setting: Setting, port: u16) -> Result<u16> {
        match setting.round_trip_ms() {
            Some(round_trip_ms) if setting.delays_client() => self.add(port, round_trip_ms).await,
            _ => Ok(port),
        }
    }
}

/// Returns the median time that a round trip through a relay really takes.
pub async fn measure_ms(round_trip_ms: u64) -> Result<f64> {
    let (listener, mut relays) = (TcpListener::bind("127.0.0.1:0").await?, Relays::default());
    let port = relays.add(listener.local_addr()?.port(), round_trip_ms).await?;
    let mut near = TcpStream::connect(("127.0.0.1", port)).await?;
    let (mut far, mut times) = (listener.accept().await?.0, Vec::new());
    for _ in 0..11 {
        let started = Instant::now();
        near.write_u8(0).await?;
        far.read_u8().await?;
        far.write_u8(0).await?;
        near.read_u8().await?;
        times.push(started.elapsed().as_secs_f64() * 1e3);
    }
    Ok(median(times))
}
