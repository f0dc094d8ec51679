//! Lists and ends sessions across the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::ActiveTransfer;
use flotilla_model::command::KillSession;
use flotilla_model::{Command, NodeId, Refusal, RequestId, Session, SessionId, State, Username};
use futures::future::{join, join_all};

use super::{Caller, Changed, Service, union};
use crate::access::Verb;
use crate::error::{ApiError, Code};

/// How long a session list waits for nodes to report activity.
const DOINGS: Duration = Duration::from_secs(1);

/// A session's activity, as reported by its node.
#[derive(Debug, Default)]
pub(crate) struct Doing {
    /// The transfers in progress, or `None` if the node did not respond in time.
    pub transfers: Option<Vec<ActiveTransfer>>,
    /// The time of the client's last request, in ms since 1970. `None` if the node did not respond in time or its
    /// version does not report it.
    pub last_request: Option<u64>,
}

impl Service {
    /// Lists the live sessions on all nodes.
    pub async fn list_sessions(
        &self,
        caller: &Caller,
        stale: bool,
    ) -> Result<(Arc<State>, Vec<Arc<Session>>), ApiError> {
        caller.may(Verb::ListSessions)?;
        let state = self.state(stale).await?;
        let sessions = state.live_sessions().filter(|session| caller.sees_session(&state, session)).cloned().collect();
        Ok((state, sessions))
    }

    /// Fetches each session's transfers and last request time from its node.
    pub(crate) async fn doings(&self, sessions: &[Arc<Session>]) -> BTreeMap<SessionId, Doing> {
        let nodes: BTreeSet<NodeId> = sessions.iter().map(|session| session.id.node).collect();
        let ask = async |node: NodeId| {
            (node, join(self.cluster.transfers(node, DOINGS), self.cluster.last_requests(node, DOINGS)).await)
        };
        let told: BTreeMap<_, _> = join_all(nodes.into_iter().map(ask)).await.into_iter().collect();
        let doing = |session: &Arc<Session>| {
            let transfers = told[&session.id.node].0.as_ref().map(|_| Vec::new());
            (session.id, Doing { transfers, last_request: None })
        };
        let mut doings: BTreeMap<_, _> = sessions.iter().map(doing).collect();
        for (transfers, last_requests) in told.into_values() {
            for transfer in transfers.into_iter().flatten() {
                if let Some(own) = doings.get_mut(&transfer.session).and_then(|doing| doing.transfers.as_mut()) {
                    own.push(transfer);
                }
            }
            for last in last_requests.into_iter().flatten() {
                if let Some(doing) = doings.get_mut(&last.session) {
                    doing.last_request = Some(last.at);
                }
            }
        }
        doings
    }

    /// Ends all sessions of the given users. Returns `None` if there were none.
    ///
    /// This is part of a user update and needs only that permission. Sessions are ended concurrently, because each may
    /// wait for its node.
    pub(crate) async fn disconnect_users(
        &self,
        caller: &Caller,
        usernames: impl IntoIterator<Item = &Username>,
    ) -> Result<Option<Changed>, ApiError> {
        caller.may(Verb::UpdateUser)?;
        let state = self.local_state();
        let of_user = |username: &Username| state.user_sessions(username).map(|row| row.id).collect::<Vec<_>>();
        let sessions: Vec<SessionId> = usernames.into_iter().flat_map(of_user).collect();
        let kill = async |session| match self.change(caller, None, Command::KillSession(KillSession { session })).await
        {
            // The session has already ended.
            Err(error) if error.code == Code::NotFound => Ok(None),
            done => done.map(Some),
        };
        union(sessions, kill).await
    }

    pub async fn kill_session(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        session: SessionId,
    ) -> Result<Changed, ApiError> {
        caller.may(Verb::KillSession)?;
        let kill = Command::KillSession(KillSession { session });
        if caller.role.is_none() {
            return self.change(caller, id, kill).await;
        }
        let seen = |state: &State| {
            let seen = state.session(session).filter(|row| caller.sees_session(state, row));
            seen.map(|_| kill).ok_or_else(|| ApiError::from(Refusal::SessionNotFound { session }).judged_by(state))
        };
        self.change_on(caller, id, seen).await
    }
}
