//! The metrics recorder for `/metrics`.

use std::time::Duration;

use anyhow::{Context, Result};
use metrics::{counter, describe_counter, describe_gauge, describe_histogram};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

use super::descriptions::DESCRIPTIONS;

/// The unlabelled counters that are registered with the value 0 at startup. Otherwise Prometheus's `rate()` would miss
/// their first increment.
const INITIAL_COUNTERS: [&str; 27] = [
    "flotilla_action_retries_total",
    "flotilla_retention_failures_total",
    "flotilla_retention_removed_bytes_total",
    "flotilla_retention_removed_files_total",
    "flotilla_ftp_accept_errors_total",
    "flotilla_ftp_closed_before_login_total",
    "flotilla_ftp_relayed_total",
    "flotilla_ftp_sources_penalised_total",
    "flotilla_history_damaged_total",
    "flotilla_panics_total",
    "flotilla_portal_accept_errors_total",
    "flotilla_portal_closed_before_login_total",
    "flotilla_portal_sources_penalised_total",
    "flotilla_raft_entries_total",
    "flotilla_raft_fsyncs_total",
    "flotilla_raft_snapshots_total",
    "flotilla_raft_read_rounds_total",
    "flotilla_raft_leases_lost_total",
    "flotilla_raft_log_moves_total",
    "flotilla_report_requests_total",
    "flotilla_ssh_closed_before_login_total",
    "flotilla_ssh_accept_errors_total",
    "flotilla_ssh_sources_penalised_total",
    "flotilla_ssh_received_bytes_total",
    "flotilla_ssh_sent_bytes_total",
    "flotilla_bytes_uploaded_total",
    "flotilla_bytes_downloaded_total",
];
/// How often recorded samples are folded into the Prometheus summaries. The samples would otherwise accumulate in
/// memory until the next scrape.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// Installs the recorder; the handle renders `/metrics`.
pub fn init_metrics() -> Result<PrometheusHandle> {
    let metrics = PrometheusBuilder::new().install_recorder().context("installing the metrics recorder")?;
    describe_all();
    begin_at_zero();
    tokio::spawn(run_upkeep(metrics.clone()));
    Ok(metrics)
}

/// Describes each name for all three kinds, because only the call that records a metric says which kind it is.
fn describe_all() {
    for &(name, meaning) in DESCRIPTIONS {
        describe_counter!(name, meaning);
        describe_gauge!(name, meaning);
        describe_histogram!(name, meaning);
    }
}

fn begin_at_zero() {
    INITIAL_COUNTERS.iter().for_each(|name| counter!(*name).increment(0));
}

async fn run_upkeep(metrics: PrometheusHandle) {
    let mut every = tokio::time::interval(UPKEEP_INTERVAL);
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        every.tick().await;
        metrics.run_upkeep();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_at_zero_before_anything_has_happened() {
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, begin_at_zero);
        let shown = recorder.handle().render();
        for name in INITIAL_COUNTERS {
            assert!(shown.lines().any(|line| line == format!("{name} 0")), "{name}: {shown}");
        }
    }

    #[test]
    fn a_metric_comes_with_its_meaning() {
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            describe_all();
            begin_at_zero();
        });

        let shown = recorder.handle().render();
        assert!(shown.contains("# HELP flotilla_raft_fsyncs_total Syncs of the log.\n"), "{shown}");
    }

    #[tokio::test(start_paused = true)]
    async fn samples_are_summed_up_where_nobody_scrapes() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let metrics = recorder.handle();
        metrics::with_local_recorder(&recorder, || metrics::histogram!("flotilla_raft_apply_seconds").record(1.0));
        // Aggregated samples appear in the recorder's distributions.
        let is_summed_up =
            || format!("{metrics:?}").contains("distributions: RwLock { data: {\"flotilla_raft_apply_seconds\"");
        assert!(!is_summed_up());
        let summing = tokio::spawn(run_upkeep(metrics.clone()));
        tokio::time::sleep(UPKEEP_INTERVAL * 2).await;
        assert!(is_summed_up(), "{metrics:?}");
        summing.abort();
    }
}
