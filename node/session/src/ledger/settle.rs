//! Sends settlements, which report used, freed and returned quota to the Raft log. One command covers many accounts.

use std::sync::Arc;

use flotilla_model::command::{AccountCommand, MAX_CREDITS, MAX_SETTLED_ACCOUNTS, Settle};
use flotilla_quota::{Action, Event, ProposalKind};

use super::Inner;
use super::driver::Driver;

/// Periodically reports usage changes to the Raft log, until the ledger stops.
pub(super) async fn run(inner: Arc<Inner>) {
    loop {
        tokio::select! {
            () = tokio::time::sleep(inner.config.settle_every) => {}
            () = inner.settle_now.notified() => {}
            () = inner.stop.cancelled() => return,
        }
        inner.settle_due().await;
    }
}

impl Inner {
    /// Submits all pending usage reports to the Raft log, in commands of bounded size.
    async fn settle_due(self: &Arc<Self>) {
        let due = std::mem::take(&mut *self.due.lock().expect("no panic while locked"));
        let mut engines: Vec<Arc<Driver>> = due.into_iter().filter_map(|key| self.engine(key)).collect();
        engines.sort_by_key(|engine| engine.key.epoch);
        for of_one_lease in engines.chunk_by(|one, other| one.key.epoch == other.key.epoch) {
            let mut left = of_one_lease.iter();
            while left.len() > 0 {
                self.settle_some(&mut left).await;
            }
        }
    }

    /// Submits the usage reports of as many quota engines as fit into one command.
    async fn settle_some(&self, engines: &mut std::slice::Iter<'_, Arc<Driver>>) {
        let applied = self.cluster.state().applied_index();
        let (mut packed, mut accounts, mut credits) = (Vec::new(), Vec::new(), 0);
        while accounts.len() < MAX_SETTLED_ACCOUNTS && credits < 2 * MAX_CREDITS {
            let Some(engine) = engines.next() else { break };
            if let Some(Action::Settle(settlement)) = engine.lock().on(Event::Settle(applied)).pop() {
                credits += settlement.credits.len();
                accounts.push(settlement);
                packed.push(engine);
            }
        }
        let Some(first) = packed.first() else { return };
        let reply = self.submit_settlement(&first.lease, AccountCommand::Settle(Settle { accounts })).await;
        packed.iter().for_each(|engine| engine.on_reply(ProposalKind::Settlement, reply.as_ref()));
    }
}
