//! Measures logins: a client connects, authenticates, starts SFTP and leaves. The nodes take turns.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::server::Server;
use super::table::Sample;
use crate::load::{SMALL_FILE_BYTES, repeat, store};
use crate::percentile;
use crate::usage::own_cpu_seconds;

const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
pub struct Logins {
    pub clients: usize,
    /// Whether each session uploads a small file.
    pub stores: bool,
    /// Whether a pause follows each session, so that none shares a log entry with the next.
    pub is_lone: bool,
}

impl Logins {
    pub async fn run(self, server: &Server, time: Duration) -> Result<Sample> {
        let target = Arc::new((server.key.clone(), server.ports.clone(), server.user.clone(), server.home.clone()));
        let visit = move |number: usize| {
            let target = Arc::clone(&target);
            async move {
                let (key, ports, user, home) = &*target;
                let session = key.login(ports[number % ports.len()], user).await?;
                if self.stores {
                    let file = home.join(store(&session).await?);
                    ensure!(file.metadata()?.len() == SMALL_FILE_BYTES, "{} is incomplete", file.display());
                }
                session.leave().await;
                Ok(())
            }
        };
        let client_cpu_ms = || own_cpu_seconds(std::process::id() as i32) * 1e3;
        let (before, mut times) = (client_cpu_ms(), Vec::new());
        let work = async {
            let started = Instant::now();
            while self.is_lone && started.elapsed() < time {
                let begun = Instant::now();
                visit(times.len()).await?;
                times.push(begun.elapsed().as_secs_f64() * 1e3);
                tokio::time::sleep(PAUSE).await;
            }
            if !self.is_lone {
                times = repeat(self.clients, time, visit).await?;
            }
            Ok(times.len() as f64)
        };
        let sample =
            if self.is_lone { server.measure_without_idling(work).await? } else { server.measure(work).await? };
        let client = (client_cpu_ms() - before) / times.len() as f64;
        let [p50, p99] = [0.5, 0.99].map(|share| percentile(times.clone(), share));
        Ok(Sample {
            value: if self.is_lone { 1e3 / p50 } else { sample.value },
            note: format!("; last round: p50 {p50:.1} ms, p99 {p99:.1} ms, client CPU {client:.2} ms{}", sample.note),
            ..sample
        })
    }
}
