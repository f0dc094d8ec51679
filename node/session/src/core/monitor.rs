//! Measures this node's traffic, and builds its report for operators.
//!
//! Transfers only add to counters. The counters are read every ten seconds, and for each report.

mod meter;
mod totals;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_cluster::report::{FtpPorts, MeteredTransfer, NodeReport, Rates, Span};
use flotilla_cluster::{Clock, SystemClock};
use flotilla_model::SessionId;
use parking_lot::Mutex;
use tokio::time::Instant;

use self::meter::Meter;
use self::totals::{Sample, Totals};
use crate::core::registry::Registry;
use crate::login_monitor::LoginMonitor;
use crate::session::services::Traffic;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);
/// The number of transfers whose earlier rates are reported too.
const MAX_WITH_RECENT_RATES: usize = 100;

/// Returns a report that holds only the node's health and problems, or `None` once the node has stopped. It does not
/// block.
pub type HealthSource = Box<dyn Fn() -> Option<NodeReport> + Send + Sync>;

/// The traffic counters of a node, and their past values.
pub(crate) struct Monitor {
    pub traffic: Arc<Traffic>,
    pub health: OnceLock<HealthSource>,
    pub ftp_ports: OnceLock<FtpPorts>,
    registry: Arc<Registry>,
    logins: Arc<LoginMonitor>,
    started: Instant,
    readings: Mutex<Readings>,
}

struct Readings {
    totals: Totals,
    upload: Meter,
    download: Meter,
    /// The meter of each open file, by session and handle number.
    transfers: HashMap<(SessionId, u64), Meter>,
}

impl Monitor {
    pub fn new(registry: Arc<Registry>, logins: Arc<LoginMonitor>) -> Arc<Monitor> {
        Arc::new(Monitor {
            traffic: Arc::default(),
            health: OnceLock::new(),
            ftp_ports: OnceLock::new(),
            registry,
            logins,
            started: Instant::now(),
            readings: Mutex::new(Readings {
                totals: Totals::new(),
                upload: Meter::starting_at(0),
                download: Meter::starting_at(0),
                transfers: HashMap::new(),
            }),
        })
    }

    /// Samples the counters, and never returns.
    pub async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            let mut readings = self.readings.lock();
            let now = self.sample();
            readings.totals.push(now);
            readings.measure_node(now);
            readings.measure_transfers(&self.registry, now.at_ms);
        }
    }

    /// Builds the report, with intervals that are aligned to the asker's clock. Returns `None` while the node starts.
    pub fn report(&self, asked_at: u64) -> Option<NodeReport> {
        let health = self.health.get()?()?;
        let mut readings = self.readings.lock();
        let now = self.sample();
        Some(NodeReport {
            rates: readings.measure_node(now),
            refused_last_hour: readings.totals.refusals(now, Span::Hour),
            refused_users: self.logins.refused_users(SystemClock.wall().0.saturating_sub(Span::Hour.length_ms())),
            transfers: readings.measure_transfers(&self.registry, now.at_ms),
            traffic: Span::ALL.map(|span| readings.totals.intervals(now, span, asked_at)),
            at: SystemClock.wall().0,
            last_requests: self.registry.last_requests(),
            ftp_ports: self.ftp_ports.get().cloned(),
            ..health
        })
    }

    /// Reads the counters. The caller holds the lock of the readings, so that samples arrive in order.
    fn sample(&self) -> Sample {
        let refusals = self.logins.refusals();
        Sample {
            at_ms: self.started.elapsed().as_millis() as u64,
            uploaded: self.traffic.uploaded_bytes.load(Ordering::Relaxed),
            downloaded: self.traffic.downloaded_bytes.load(Ordering::Relaxed),
            refused: refusals.all,
            refused_users: refusals.of_known_users,
            sessions: self.registry.len() as u64,
        }
    }
}

impl Readings {
    fn measure_node(&mut self, now: Sample) -> Rates {
        Rates {
            upload: self.upload.measure(now.at_ms, now.uploaded),
            download: self.download.measure(now.at_ms, now.downloaded),
        }
    }

    /// Returns the running transfers, fastest first, and drops the meters of those that have ended.
    fn measure_transfers(&mut self, registry: &Registry, now_ms: u64) -> Vec<MeteredTransfer> {
        let (mut earlier, wall, mut all) = (std::mem::take(&mut self.transfers), SystemClock.wall().0, Vec::new());
        for (handle, transfer) in registry.transfers() {
            let (key, age_ms) = ((transfer.session, handle), wall.saturating_sub(transfer.started_at));
            let mut meter = earlier.remove(&key).unwrap_or_else(|| Meter::starting_at(now_ms.saturating_sub(age_ms)));
            let rate = meter.measure(now_ms, transfer.size);
            all.push(MeteredTransfer { transfer, rate, recent_rates: meter.recent_rates() });
            self.transfers.insert(key, meter);
        }
        all.sort_by_key(|one| Reverse(one.rate));
        all.iter_mut().skip(MAX_WITH_RECENT_RATES).for_each(|one| one.recent_rates.clear());
        all
    }
}
