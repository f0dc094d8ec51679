//! Maintains this node's lease. It sends numbered renewals, and registers again when the lease is dead (protocol rules
//! 1.1, 1.5).

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::lease::TTL_MS;
use flotilla_cluster::{Lease, SubmitError};
use flotilla_model::command::RegisterNode;
use flotilla_model::{Command, CommandId, Epoch, Refusal, registered_as};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Renewal;
use crate::folder::StoreStart;
use crate::net::HelloContext;
use crate::propose::Proposer;
use crate::shared::Shared;

/// The delay before the next lease renewal. It counts from when the last renewal was applied, or from when it was sent
/// if it is not applied yet.
const INTERVAL: Duration = Duration::from_millis(TTL_MS / 4);
/// The delay before a renewal that did not reach the leader is resent under the same number.
const RESEND_DELAY: Duration = Duration::from_millis(100);
const REGISTER_TIMEOUT: Duration = Duration::from_secs(3);
const REGISTER_RETRY_DELAY: Duration = Duration::from_millis(200);
const SEND_TIMEOUT: Duration = Duration::from_millis(1_000);

/// The task that acquires and renews this node's lease.
pub struct LeaseKeeper {
    pub shared: Arc<Shared>,
    pub proposer: Proposer,
    /// Identifies this process and its store.
    pub start: StoreStart,
    pub version: String,
    pub us: Arc<HelloContext>,
}

impl LeaseKeeper {
    /// Runs until this node's data folder is refused as a copy. A copy of the only voter is its own quorum, and with a
    /// lease it would fence the real node's uploads.
    pub async fn run(self) {
        while self.us.exclusion.check().is_ok() {
            match self.lease() {
                Some(lease) => {
                    self.renew(&lease).await;
                    tracing::warn!(event = "lease_lost", epoch = lease.epoch().0);
                    metrics::counter!("flotilla_raft_leases_lost_total").increment(1);
                }
                None => {
                    self.register().await;
                }
            }
        }
    }

    /// The lease that this node holds now.
    fn lease(&self) -> Option<Arc<Lease>> {
        self.shared.lease.borrow().clone().filter(|lease| !lease.is_dead())
    }

    /// Makes one attempt to register this node for a new lease. The command names the node's previous lease, as the
    /// local state shows it. If that is out of date, the command is refused and the caller retries.
    async fn register(&self) {
        let state = self.shared.state();
        // An earlier attempt may have succeeded, and its epoch must not be replaced. The state is published before the
        // lease, so wait for the applied index, which is published after both.
        let _ = self.shared.applied().wait_for(|applied| *applied >= state.applied_index()).await;
        if self.lease().is_some() {
            return;
        }
        let Some(row) = state.node(self.shared.node) else {
            let mut applied = self.shared.applied();
            applied.borrow_and_update();
            let _ = timeout(REGISTER_RETRY_DELAY, applied.changed()).await;
            return;
        };
        let replaces = row.last_epoch;
        match self.propose_registration(replaces).await {
            Ok(Ok(_)) => self.wait_for_lease().await,
            Ok(Err(refusal)) => {
                tracing::debug!(%refusal, "registration refused");
                if !matches!(refusal, Refusal::RegistrationCollided) {
                    sleep(REGISTER_RETRY_DELAY).await;
                }
            }
            Err(error) => {
                tracing::debug!(%error, "registration not answered");
                sleep(REGISTER_RETRY_DELAY).await;
            }
        }
    }

    async fn propose_registration(&self, replaces: Epoch) -> Result<flotilla_model::Reply, SubmitError> {
        let command = RegisterNode {
            node: self.shared.node,
            store: self.start.identity,
            start: self.start.counter,
            nonce: self.start.nonce,
            replaces,
            version: registered_as(&self.version),
        };
        self.shared.lease_tracker().registration_sent(replaces);
        let actor = format!("node {}", self.shared.node);
        let command = Command::RegisterNode(command);
        let submitted = self.proposer.submit(CommandId::Unnumbered, &actor, command, REGISTER_TIMEOUT).await;
        if let Err(error) = &submitted {
            self.shared.lease_tracker().registration_failed(replaces, error.is_definite());
        }
        Ok(submitted?.reply)
    }

    /// Sleeps briefly if this node has no lease although its registration succeeded. That happens when the node
    /// received the registration in a snapshot, instead of applying its log entry.
    async fn wait_for_lease(&self) {
        if self.lease().is_none() {
            sleep(REGISTER_RETRY_DELAY).await;
        }
    }

    /// Sends renewals until the lease is dead.
    async fn renew(&self, lease: &Arc<Lease>) {
        let mut leadership = self.shared.leadership.subscribe();
        let mut renewed = self.shared.renewed.subscribe();
        let mut lease_changes = self.shared.lease.subscribe();
        let mut refusals = self.us.refused.subscribe();
        leadership.borrow_and_update();
        renewed.borrow_and_update();
        lease_changes.borrow_and_update();
        let mut next = Instant::now() + INTERVAL;
        while !lease.is_dead() {
            if self.us.exclusion.check().is_err() {
                return lease.kill();
            }

            let death = Instant::now() + Duration::from_nanos(lease.remaining_ns());
            tokio::select! {
                () = sleep_until(next) => {}
                () = sleep_until(death) => continue,
                Ok(()) = lease_changes.changed() => continue,
                Ok(()) = refusals.changed() => continue,
                Ok(()) = renewed.changed() => {
                    next = Instant::now() + INTERVAL;
                    continue;
                }
                Ok(()) = leadership.changed() => {
                    if leadership.borrow_and_update().leader.is_none() {
                        continue;
                    }
                }
            }
            next = Instant::now() + INTERVAL;
            self.send(lease);
        }
    }

    /// Sends one renewal, and resends it until the leader accepts it or the next one is due.
    fn send(&self, lease: &Arc<Lease>) {
        let Some(number) = self.shared.lease_tracker().next_renewal(lease.epoch()) else { return };
        let renewal = Renewal { node: self.shared.node, epoch: lease.epoch(), number };
        let proposer = self.proposer.clone();
        tokio::spawn(async move {
            let _ = timeout(INTERVAL, async {
                while !proposer.renew(renewal, SEND_TIMEOUT).await {
                    sleep(RESEND_DELAY).await;
                }
            })
            .await;
        });
    }
}
