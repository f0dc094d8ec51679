//! Measures logins: a client connects, authenticates, starts SFTP and leaves. The nodes take turns.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::server::Server;
use super::table::Sample;
use crate::load::{SMALL_FILE_BYTES, repeat, store};
use crate::percentile;
use crate::usage::own_cpu_seconds;

#[derive(Clone, Copy)]
pub struct Logins {
    pub clients: usize,
    /// Whether each session uploads a small file.
    pub stores: bool,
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
            times = repeat(self.clients, time, visit).await?;
            Ok(times.len() as f64)
        };
        let sample = server.measure(work).await?;
        let client = (client_cpu_ms() - before) / times.len() as f64;
        let [p50, p99] = [0.5, 0.99].map(|share| percentile(times.clone(), share));
        Ok(Sample {
            note: format!("; last round: p50 {p50:.1} ms, p99 {p99:.1} ms, client CPU {client:.2} ms"),
            ..sample
        })
    }
}
