//! A cluster wrapper that holds up the commands for file events, and passes all others.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::*;
use flotilla_model::{Command, CommandId, LogIndex, NodeId, SessionId, State};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

/// The part of a submission that gets lost.
#[derive(Clone, Copy, PartialEq)]
pub enum Loss {
    Command,
    Reply,
}

pub struct Stalling {
    pub inner: Arc<LocalCluster>,
    loss: Mutex<Option<Loss>>,
    lost: Notify,
}

impl Stalling {
    pub fn new(inner: Arc<LocalCluster>) -> Arc<Self> {
        Arc::new(Stalling { inner, loss: Mutex::default(), lost: Notify::new() })
    }

    pub fn set_loss(&self, loss: Option<Loss>) {
        *self.loss.lock() = loss;
    }

    /// Waits until a submission and its retry have failed.
    pub async fn retried(&self) {
        for _ in 0..2 {
            tokio::time::timeout(Duration::from_secs(15), self.lost.notified()).await.unwrap();
        }
    }
}

#[async_trait]
impl Cluster for Stalling {
    async fn submit(
        &self,
        id: CommandId,
        actor: &str,
        command: Command,
        _: Duration,
    ) -> Result<SubmitOutcome, SubmitError> {
        let loss = self.loss.lock().filter(|_| matches!(command, Command::Files(_)));
        match loss {
            None => return Ok(self.inner.apply_as(id, actor, command)),
            Some(Loss::Reply) => _ = self.inner.apply_as(id, actor, command),
            Some(Loss::Command) => {}
        }
        self.lost.notify_waiters();
        Err(SubmitError::Unknown("lost".into()))
    }
    fn node(&self) -> NodeId {
        self.inner.node()
    }
    fn state(&self) -> Arc<State> {
        self.inner.state()
    }
    fn applied(&self) -> watch::Receiver<LogIndex> {
        self.inner.applied()
    }
    fn lease(&self) -> Option<Arc<Lease>> {
        self.inner.lease()
    }
    fn lease_changes(&self) -> watch::Receiver<Option<Arc<Lease>>> {
        self.inner.lease_changes()
    }
    async fn barrier(&self, deadline: Duration) -> Result<LogIndex, Unavailable> {
        self.inner.barrier(deadline).await
    }
    fn status(&self) -> Status {
        self.inner.status()
    }
    fn set_callbacks(&self, agent: Arc<dyn NodeCallbacks>) {
        self.inner.set_callbacks(agent);
    }
    async fn cuts_effective(&self, nodes: &[NodeId], index: LogIndex, deadline: Duration) -> Vec<NodeId> {
        self.inner.cuts_effective(nodes, index, deadline).await
    }
    async fn probe(&self, node: NodeId, sessions: Vec<SessionId>) -> Option<Vec<ProbeAnswer>> {
        self.inner.probe(node, sessions).await
    }
}
