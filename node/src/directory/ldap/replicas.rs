//! Asks the replicas of an LDAP server in turn, until one answers.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::config::directory::{DirectorySection, LdapSection};
use crate::directory::source::Outage;

/// How long logins begin at a replica after the servers before it have failed.
const DETOUR: Duration = Duration::from_secs(60);

pub struct Replicas {
    directory: String,
    urls: Vec<String>,
    timeout: Duration,
    /// The position of the replica that last stood in for another, and since when.
    stand_in: Mutex<Option<(usize, Instant)>>,
}

impl Replicas {
    pub fn new(directory: &DirectorySection, section: &LdapSection) -> Replicas {
        Replicas {
            directory: directory.name.clone(),
            urls: [&section.url].into_iter().chain(&section.fallback_urls).cloned().collect(),
            timeout: Duration::from_secs(directory.timeout_seconds),
            stand_in: Mutex::default(),
        }
    }

    /// Returns the first answer, also if it is a refusal. Each server gets an equal share of the remaining time.
    pub async fn ask<T, F: Future<Output = Result<T>>>(&self, ask: impl Fn(String) -> F) -> Result<T> {
        let first = self.stand_in.lock().filter(|(_, since)| since.elapsed() < DETOUR).map_or(0, |(at, _)| at);
        let (deadline, count) = (Instant::now() + self.timeout, self.urls.len());
        let mut tried = 0;
        loop {
            let at = (first + tried) % count;
            let url = self.urls[at].as_str();
            let share = deadline.saturating_duration_since(Instant::now()) / (count - tried) as u32;
            let late = |_| Err(anyhow!("no answer within {} ms", share.as_millis()).context(Outage));
            let outcome = tokio::time::timeout(share, ask(url.to_owned())).await.unwrap_or_else(late);
            tried += 1;
            match outcome {
                Ok(_) if at != first => *self.stand_in.lock() = Some((at, Instant::now())),
                Err(error) if tried < count => {
                    let (directory, error) = (self.directory.as_str(), format!("{error:#}"));
                    tracing::warn!(sender = "directory", directory, url, error, "asking the next server");
                    continue;
                }
                _ => {}
            }
            return outcome.with_context(|| url.to_owned());
        }
    }
}
