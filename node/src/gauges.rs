//! Gauges that are updated by polling. `docs/metrics.md` describes them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flotilla_api::Readiness;
use flotilla_cluster::Cluster;
use flotilla_cluster::report::{Certificate, MountFlaw, Space};
use flotilla_model::ActionSet;
use flotilla_model::{Account, Automation, JobState};
use flotilla_vfs::local::missing_mount_options;
use metrics::gauge;
use parking_lot::Mutex;

use crate::config::Config;
use crate::health::Polled;
use crate::readiness::NodeReadiness;

/// The polling interval, shorter than any usual scrape interval.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The polling interval for expensive gauges, such as those that visit all accounts.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// Each name is a series of its own.
const MAX_NAMED_TOKENS: usize = 100;

/// Starts the tasks that periodically update the gauges. They run until the Tokio runtime shuts down.
pub fn start(config: &Config, cluster: Arc<dyn Cluster>, readiness: Arc<NodeReadiness>) -> Arc<Polled> {
    gauge!("flotilla_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
    let poll = Arc::clone(&cluster);
    every(POLL_INTERVAL, move || node(&*poll, &readiness));
    let poll = Arc::clone(&cluster);
    every(SLOW_POLL_INTERVAL, move || accounts(&*poll));
    let poll = Arc::clone(&cluster);
    let reported = Mutex::default();
    every(POLL_INTERVAL, move || ending_tokens(&*poll, &mut reported.lock()));
    let mut folders = vec![("data".to_owned(), config.node.data.clone())];
    folders.extend(
        config
            .storage
            .iter()
            .filter(|storage| storage.is_folder())
            .map(|storage| (storage.name.clone(), storage.path.clone())),
    );
    let polled = Arc::<Polled>::default();
    let results = Arc::clone(&polled);
    every(POLL_INTERVAL, move || links(&*cluster, &results));
    // One task per folder, so that a hung share blocks only one thread and its own gauges.
    for (name, path) in folders {
        let polled = Arc::clone(&polled);
        every(POLL_INTERVAL, move || {
            let found = space(&name, &path);
            polled.lock().spaces.insert(path.clone(), found);
        });
    }
    for storage in config.storage.iter().filter(|storage| storage.is_folder()) {
        let storage = storage.clone();
        let polled = Arc::clone(&polled);
        every(POLL_INTERVAL, move || mount(&storage.name, &storage.path, &polled));
    }
    let certificate = crate::identity::certificate_file(&config.node.data);
    let results = Arc::clone(&polled);
    every(SLOW_POLL_INTERVAL, move || {
        let found = peer_certificate(&certificate);
        results.lock().peer_certificate = found;
    });
    polled
}

/// Runs the closure periodically on the blocking pool. Runs never overlap.
fn every(interval: Duration, poll: impl Fn() + Send + Sync + 'static) {
    let poll = Arc::new(poll);
    tokio::spawn(async move {
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let poll = Arc::clone(&poll);
            if tokio::task::spawn_blocking(move || poll()).await.is_err() {
                return;
            }
        }
    });
}

fn node(cluster: &dyn Cluster, readiness: &NodeReadiness) {
    let status = cluster.status();
    let lease = cluster.lease().map_or(0, |lease| lease.remaining_ns());
    gauge!("flotilla_ready").set(f64::from(u8::from(readiness.reasons().is_empty())));
    gauge!("flotilla_lease_remaining_seconds").set(lease as f64 / 1e9);
    gauge!("flotilla_raft_voters").set(status.voters.len() as f64);
    gauge!("flotilla_raft_is_voter").set(f64::from(u8::from(status.voters.contains(&status.node))));
    gauge!("flotilla_raft_last_log_index").set(status.last_log_index as f64);
    gauge!("flotilla_raft_is_leader").set(f64::from(u8::from(status.leader == Some(status.node))));
    let state = cluster.state();
    gauge!("flotilla_imports_failing").set(state.import_failures().count() as f64);
    let wall = flotilla_model::WallTime(flotilla_api::clock::wall_ms());
    let stopped = state.sources().filter(|source| state.import_has_stopped(&source.name, wall)).count();
    gauge!("flotilla_imports_stopped").set(stopped as f64);
    gauge!("flotilla_import_suspended_users").set(state.suspended_users().count() as f64);
    gauge!("flotilla_users").set(state.user_count() as f64);
    let owed = state.pending_actions().len() as u64 + state.action_count(ActionSet::Backlog);
    gauge!("flotilla_actions_owed").set(owed as f64);
    gauge!("flotilla_actions_given_up").set(state.action_count(ActionSet::GivenUp) as f64);
    let total =
        |count: &dyn Fn(&Automation) -> u64| state.records_after(None).map(|row| count(row)).sum::<u64>() as f64;
    gauge!("flotilla_automation_jobs_owed").set(total(&|row| state.job_count(&row.id(), JobState::Pending)));
    gauge!("flotilla_automation_jobs_given_up").set(total(&|row| state.job_count(&row.id(), JobState::GivenUp)));
    gauge!("flotilla_automation_jobs_stuck").set(total(&|row| state.job_count(&row.id(), JobState::Stuck)));
    gauge!("flotilla_automation_addresses_refused").set(total(&|row| state.refused_addresses(row).len() as u64));
    gauge!("flotilla_automations_stopped").set(total(&|row| row.spec.is_stopped_by_restore.into()));
    gauge!("flotilla_removals_stopped").set(f64::from(u8::from(state.removals_are_stopped())));
    // This is the time at which a node sent a backup. It does not prove that the receiver has stored the file.
    gauge!("flotilla_last_backup_timestamp_seconds").set(state.last_backup().map_or(0, |wall| wall.0 / 1_000) as f64);
    gauge!("flotilla_automation_deadlines_missed").set(total(&|row| state.missed_deadlines(row)));
    gauge!("flotilla_automation_users_removed").set(total(&|row| state.removed_users(&row.spec).count() as u64));
    let jump_ms = state.clock_jump_ms(readiness.core.config().clock_jump_time.as_millis() as u64);
    gauge!("flotilla_clock_jump_seconds").set((jump_ms / 1_000) as f64);
    let refused = |storage: &flotilla_session::StorageStatus| f64::from(u8::from(storage.refused.is_some()));
    for storage in readiness.core.storages() {
        gauge!("flotilla_storage_refused", "storage" => storage.name.to_string()).set(refused(&storage));
        gauge!("flotilla_storage_unwritable", "storage" => storage.name.to_string())
            .set(f64::from(u8::from(storage.upload_problem.is_some())));
    }
}

/// Records the peers that this node cannot reach, although they have a lease.
///
/// A peer counts only if two polls find it so under one lease. A node that dies or restarts thus does not count.
fn links(cluster: &dyn Cluster, polled: &Polled) {
    let away = cluster.status().away;
    let state = cluster.state();
    let silent = state.nodes().filter(|node| node.alive && away.contains(&node.id));
    let silent = Vec::from_iter(silent.map(|node| (node.id, node.last_epoch.0)));

    let mut results = polled.lock();
    let lasting = silent.iter().filter(|peer| results.silent_peers.contains(peer)).map(|(id, _)| *id).collect();
    results.unreachable_peers = lasting;
    results.silent_peers = silent;
    gauge!("flotilla_peers_unreachable").set(results.unreachable_peers.len() as f64);
}

/// Sets the end of each token that people made before those had a bound. `reported` has the names of earlier polls,
/// because a gauge cannot be withdrawn, and would else go on alerting after its token is kept or removed.
fn ending_tokens(cluster: &dyn Cluster, reported: &mut BTreeMap<String, u64>) {
    reported.values_mut().for_each(|end| *end = 0);

    let state = cluster.state();
    let ending = state.ending_tokens(flotilla_model::WallTime(flotilla_api::clock::wall_ms()));
    reported.extend(ending.take(MAX_NAMED_TOKENS).map(|token| (token.name.clone(), token.expires_at / 1_000)));

    for (name, end) in reported {
        gauge!("flotilla_token_ends_seconds", "token" => name.clone()).set(*end as f64);
    }
}

fn accounts(cluster: &dyn Cluster) {
    let state = cluster.state();
    let counts = QuotaCounts::of(state.accounts().map(|account| &**account));
    gauge!("flotilla_quota_marked_accounts").set(counts.marked as f64);
    gauge!("flotilla_quota_uncertain_accounts").set(counts.uncertain as f64);
    gauge!("flotilla_quota_waiting_accounts").set(counts.waiting as f64);
}

/// The numbers of accounts whose quota needs attention.
#[derive(Debug, Default, PartialEq, Eq)]
struct QuotaCounts {
    marked: u64,
    uncertain: u64,
    waiting: u64,
}

impl QuotaCounts {
    fn of<'a>(accounts: impl Iterator<Item = &'a Account>) -> QuotaCounts {
        let mut counts = QuotaCounts::default();
        for account in accounts {
            // A wrong counter blocks no upload without a limit, so it must raise no alert.
            if account.is_limited() {
                counts.marked += u64::from(account.marked);
                counts.uncertain += u64::from(account.uncertain);
            }
            counts.waiting += u64::from(account.has_waiting());
        }
        counts
    }
}

fn space(name: &str, path: &Path) -> Option<Space> {
    // `flotilla_storage_refused` and `/readyz` report a missing folder.
    let found = rustix::fs::statvfs(path).ok()?;
    let [free_bytes, total_bytes] =
        [found.f_bavail, found.f_blocks].map(|blocks| blocks.saturating_mul(found.f_frsize));
    gauge!("flotilla_folder_available_bytes", "folder" => name.to_owned()).set(free_bytes as f64);
    gauge!("flotilla_folder_size_bytes", "folder" => name.to_owned()).set(total_bytes as f64);
    Some(Space { free_bytes, total_bytes })
}

/// Records the options that a storage's mount lacks. The last result stays while the folder hangs or is missing.
fn mount(storage: &str, path: &Path, polled: &Polled) {
    let Ok(missing) = missing_mount_options(path) else { return };
    let flaws = Vec::from_iter(missing.iter().map(|option| MountFlaw {
        storage: storage.to_owned(),
        option: option.name.to_owned(),
        harm: option.harm.to_owned(),
    }));
    let before = polled.lock().mount_flaws.insert(storage.to_owned(), flaws.clone()).unwrap_or_default();

    for flaw in before.iter().chain(&flaws) {
        let MountFlaw { storage, option, harm } = flaw.clone();
        gauge!("flotilla_mount_option_missing", "storage" => storage, "option" => option, "harm" => harm)
            .set(f64::from(u8::from(flaws.contains(flaw))));
    }
}

fn peer_certificate(file: &Path) -> Option<Certificate> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(&std::fs::read(file).ok()?).ok()?;
    let validity = pem.parse_x509().ok()?.validity().clone();
    let expires = validity.not_after.timestamp();
    gauge!("flotilla_certificate_expires_seconds", "certificate" => "peer").set(expires as f64);
    Some(Certificate::from_seconds("peer", validity.not_before.timestamp(), expires))
}

#[cfg(test)]
mod tests {
    use flotilla_model::{AccountId, Root, StorageName};

    use super::*;

    #[test]
    fn only_a_home_with_a_limit_counts_for_the_quota_alerts() {
        let root = Root::new(StorageName::parse("files").unwrap(), "home").unwrap();
        let unlimited = Account { marked: true, uncertain: true, ..Account::new(AccountId(1), root, 1) };
        let limited = Account { limited_users: 1, ..unlimited.clone() };

        let counts = QuotaCounts::of([&unlimited, &limited].into_iter());

        assert_eq!(counts, QuotaCounts { marked: 1, uncertain: 1, waiting: 0 });
    }
}
