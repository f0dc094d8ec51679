//! Lists sessions with the rates and idle times from their nodes' reports.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_cluster::report::{MeteredTransfer, NodeReport};
use flotilla_model::{Session, SessionId};

use super::Answer;
use crate::error::ApiError;
use crate::service::{Caller, Service};

/// A session and what it was doing up to a second ago.
#[derive(Clone, Debug)]
pub struct LiveSession {
    pub session: Arc<Session>,
    pub node_name: String,
    pub is_closing: bool,
    /// The running transfers, fastest first, or `None` if the node does not report.
    pub transfers: Option<Vec<MeteredTransfer>>,
    /// The time since the client's last request, if it is known.
    pub idle_ms: Option<u64>,
}

impl Service {
    /// Lists the sessions that the caller may see, newest first. A non-empty `username` selects that user's.
    pub async fn live_sessions(&self, caller: &Caller, username: &str) -> Result<Vec<LiveSession>, ApiError> {
        let (state, mut sessions) = self.list_sessions(caller, false).await?;
        let username = flotilla_auth::name::username(username).map_or_else(|_| username.to_owned(), String::from);
        sessions.retain(|session| username.is_empty() || session.username.as_str() == username);
        let answers = self.ask_nodes(sessions.iter().map(|session| session.id.node).collect()).await;
        let row = |session: Arc<Session>| LiveSession {
            node_name: state.node(session.id.node).map(|node| node.name.clone()).unwrap_or_default(),
            is_closing: state.session_cut(&session).is_some(),
            transfers: answers[&session.id.node].report().map(|_| Vec::new()),
            idle_ms: None,
            session,
        };
        let mut rows = sessions.into_iter().map(|session| (session.id, row(session))).collect();
        answers.values().filter_map(Answer::report).for_each(|report| fill(&mut rows, report));
        let mut rows = Vec::from_iter(rows.into_values());
        rows.sort_by_key(|row| Reverse(row.session.opened_wall.0));
        Ok(rows)
    }
}

fn fill(rows: &mut BTreeMap<SessionId, LiveSession>, report: &NodeReport) {
    for metered in &report.transfers {
        if let Some(row) = rows.get_mut(&metered.transfer.session) {
            row.transfers.get_or_insert_default().push(metered.clone());
        }
    }
    for last in &report.last_requests {
        if let Some(row) = rows.get_mut(&last.session) {
            row.idle_ms = Some(report.at.saturating_sub(last.at));
        }
    }
}
