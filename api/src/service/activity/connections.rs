//! Lists and ends sessions across the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::ActiveTransfer;
use flotilla_model::command::KillSession;
use flotilla_model::{Command, NodeId, Refusal, RequestId, Session, SessionId, State, Username};
use futures::future::{join, join_all};

use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::nodes::monitor::{Answer, Answers};
use crate::service::{AppliedChange, Caller, Service, change_each};

/// How long a session list waits for nodes to report activity.
const ACTIVITY_TIMEOUT: Duration = Duration::from_secs(1);

/// A session's activity, as reported by its node.
#[derive(Debug, Default)]
pub(crate) struct SessionActivity {
    /// The transfers in progress, or `None` if the node did not respond in time. Each comes with its rate in bytes per
    /// second, if the node's latest report has one.
    pub transfers: Option<Vec<(ActiveTransfer, Option<u64>)>>,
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
        caller.authorize(Verb::ListSessions)?;
        let state = self.state(stale).await?;
        let sessions = state.live_sessions().filter(|session| caller.sees_session(&state, session)).cloned().collect();
        Ok((state, sessions))
    }

    /// Fetches each session's transfers and last request time from its node.
    pub(crate) async fn session_activity(&self, sessions: &[Arc<Session>]) -> BTreeMap<SessionId, SessionActivity> {
        let nodes: BTreeSet<NodeId> = sessions.iter().map(|session| session.id.node).collect();
        let ask = async |node: NodeId| {
            (
                node,
                join(
                    self.cluster.transfers(node, ACTIVITY_TIMEOUT),
                    self.cluster.last_requests(node, ACTIVITY_TIMEOUT),
                )
                .await,
            )
        };
        let (answers, reports) = join(self.ask_nodes(nodes.clone()), join_all(nodes.into_iter().map(ask))).await;
        let (mut rates, reports) = (rates(&answers), BTreeMap::from_iter(reports));
        let activity = |session: &Arc<Session>| {
            let transfers = reports[&session.id.node].0.as_ref().map(|_| Vec::new());
            (session.id, SessionActivity { transfers, last_request: None })
        };
        let mut activities: BTreeMap<_, _> = sessions.iter().map(activity).collect();
        for (transfers, last_requests) in reports.into_values() {
            for transfer in transfers.into_iter().flatten() {
                if let Some(own) =
                    activities.get_mut(&transfer.session).and_then(|activity| activity.transfers.as_mut())
                {
                    let rate = rates.get_mut(&transfer_key(&transfer)).and_then(Vec::pop);
                    own.push((transfer, rate));
                }
            }
            for last in last_requests.into_iter().flatten() {
                if let Some(activity) = activities.get_mut(&last.session) {
                    activity.last_request = Some(last.at);
                }
            }
        }
        activities
    }

    /// Ends all sessions of the given users. Returns `None` if they had no sessions.
    ///
    /// This is part of updating users, so the caller needs only the permission to edit users. The sessions are ended
    /// concurrently, because ending one may wait for a confirmation from the node that serves it.
    pub(crate) async fn disconnect_users(
        &self,
        caller: &Caller,
        usernames: impl IntoIterator<Item = &Username>,
    ) -> Result<Option<AppliedChange>, ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        let state = self.local_state();
        let of_user = |username: &Username| state.user_sessions(username).map(|row| row.id).collect::<Vec<_>>();
        let sessions: Vec<SessionId> = usernames.into_iter().flat_map(of_user).collect();
        let kill = async |session| match self.change(caller, None, Command::KillSession(KillSession { session })).await
        {
            // The session has already ended.
            Err(error) if error.code == Code::NotFound => Ok(None),
            done => done.map(Some),
        };
        change_each(sessions, kill).await
    }

    pub async fn kill_session(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        session: SessionId,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::KillSession)?;
        let kill = Command::KillSession(KillSession { session });
        if caller.role.is_none() {
            return self.change(caller, id, kill).await;
        }
        let seen = |state: &State| {
            let seen = state.session(session).filter(|row| caller.sees_session(state, row));
            seen.map(|_| kill).ok_or_else(|| ApiError::from(Refusal::SessionNotFound { session }).at_state(state))
        };
        self.change_on(caller, id, seen).await
    }
}

/// A transfer's session, direction and path.
type TransferKey = (SessionId, bool, String);

fn transfer_key(transfer: &ActiveTransfer) -> TransferKey {
    (transfer.session, transfer.upload, transfer.path.clone())
}

/// Returns the reported rates. A key has several if a client has opened one file several times.
fn rates(answers: &Answers) -> BTreeMap<TransferKey, Vec<u64>> {
    let mut rates = BTreeMap::<_, Vec<_>>::new();
    for metered in answers.values().filter_map(Answer::report).flat_map(|report| &report.transfers) {
        rates.entry(transfer_key(&metered.transfer)).or_default().push(metered.rate);
    }
    rates
}
