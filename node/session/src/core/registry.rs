//! The node's table of sessions, used to end sessions by force and to answer other nodes' liveness checks.
//!
//! A connection is registered here before its `OpenSession` is proposed (protocol rule 3.3).

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_cluster::{ActiveTransfer, LastRequest, MAX_LAST_REQUESTS, MAX_TRANSFERS, ProbeAnswer};
use flotilla_model::{Effect, NodeId, SessionId, State, Username};
use parking_lot::Mutex;

use crate::connection::gate::EndReason;
use crate::connection::{ClientLiveness, Connection};
use crate::rules::{LocalTime, wall_time};
use crate::session::Lifecycle;

/// A session, or a login in progress.
pub(crate) struct Entry {
    pub id: SessionId,
    pub username: Username,
    pub connection: Arc<Connection>,
    lifecycle: Arc<Lifecycle>,
    /// Whether the session has appeared in the replicated state. If it is missing there afterwards, it is over.
    opened: AtomicBool,
    /// Whether the session is ending, and will soon stop counting towards the user's session limit.
    pub closing: AtomicBool,
}

#[derive(Default)]
struct Tables {
    by_id: HashMap<SessionId, Arc<Entry>>,
    by_user: HashMap<Username, BTreeSet<SessionId>>,
}

/// All of this node's sessions.
#[derive(Default)]
pub(crate) struct Registry {
    tables: Mutex<Tables>,
}

impl Registry {
    pub fn insert(
        &self,
        id: SessionId,
        username: Username,
        connection: Arc<Connection>,
        lifecycle: Arc<Lifecycle>,
    ) -> Arc<Entry> {
        let entry = Arc::new(Entry {
            id,
            username: username.clone(),
            connection,
            lifecycle,
            opened: AtomicBool::new(false),
            closing: AtomicBool::new(false),
        });
        let mut tables = self.tables.lock();
        tables.by_id.insert(id, Arc::clone(&entry));
        tables.by_user.entry(username).or_default().insert(id);
        entry
    }

    pub fn remove(&self, entry: &Entry) {
        let mut tables = self.tables.lock();
        tables.by_id.remove(&entry.id);
        if let Some(sessions) = tables.by_user.get_mut(&entry.username) {
            sessions.remove(&entry.id);
            if sessions.is_empty() {
                tables.by_user.remove(&entry.username);
            }
        }
    }

    pub fn len(&self) -> usize {
        self.tables.lock().by_id.len()
    }

    pub fn all(&self) -> Vec<Arc<Entry>> {
        self.tables.lock().by_id.values().cloned().collect()
    }

    /// Returns the active transfers of all sessions, each with its handle's number.
    pub fn transfers(&self) -> Vec<(u64, ActiveTransfer)> {
        self.all().iter().flat_map(|entry| entry.lifecycle.transfers()).take(MAX_TRANSFERS).collect()
    }

    /// Returns the time of each session's last request.
    pub fn last_requests(&self) -> Vec<LastRequest> {
        let now = SystemTime::now();
        let last_request = |entry: &Arc<Entry>| {
            let at = now.checked_sub(entry.connection.idle_time()).unwrap_or(UNIX_EPOCH);
            let at = at.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
            LastRequest { session: entry.id, at }
        };
        self.all().iter().take(MAX_LAST_REQUESTS).map(last_request).collect()
    }

    fn of_user(&self, username: &Username) -> Vec<Arc<Entry>> {
        let tables = self.tables.lock();
        let sessions = tables.by_user.get(username).into_iter().flatten();
        sessions.filter_map(|id| tables.by_id.get(id).cloned()).collect()
    }

    fn get(&self, id: SessionId) -> Option<Arc<Entry>> {
        self.tables.lock().by_id.get(&id).cloned()
    }

    /// Disconnects the sessions that the replicated state has ended or revoked. Checks only those affected by
    /// `effects`.
    pub fn reconcile_rows(&self, state: &State, node: NodeId, effects: &[Effect]) {
        if self.tables.lock().by_id.is_empty() {
            return;
        }
        for effect in effects {
            match effect {
                Effect::User(username) => self.of_user(username).iter().for_each(|entry| entry.reconcile(state)),
                Effect::Session(id) => self.get(*id).iter().for_each(|entry| entry.reconcile(state)),
                Effect::CertificatesRevoked => self.reconcile_all(state),
                Effect::Node(changed) if *changed == node => self.reconcile_all(state),
                _ => {}
            }
        }
    }

    pub fn reconcile_all(&self, state: &State) {
        self.all().iter().for_each(|entry| entry.reconcile(state));
    }

    /// Ends every session whose lease is over, and returns their number.
    pub fn end_without_lease(&self) -> usize {
        let dead = |entry: &Arc<Entry>| {
            let gate = entry.connection.gate();
            gate.ended().is_none() && gate.lease().is_some_and(|lease| lease.is_dead())
        };
        let over: Vec<_> = self.all().into_iter().filter(dead).collect();
        over.iter().for_each(|entry| entry.connection.gate().cut(EndReason::LeaseLost));
        over.len()
    }

    /// Ends the sessions whose user has expired or is outside its access times, or whose address is on the block list.
    /// It must be called periodically, because no Raft entry names those sessions.
    pub fn end_expired(&self, state: &State, local_time: LocalTime) {
        let now = wall_time();
        for entry in self.all() {
            // A retention run has no slot, and no such limit.
            let is_login = !entry.is_ending() && state.session(entry.id).is_some_and(|row| row.slots > 0);
            let reason = match state.user(&entry.username).filter(|_| is_login) {
                Some(user) if user.expired(now) => "the user has expired",
                Some(user) if !local_time.is_within(&user.rules.access_times) => "the user's access time has ended",
                Some(_) if entry.is_blocked(state) => "the client's address is on the block list",
                _ => continue,
            };
            entry.connection.gate().cut(EndReason::Other(reason.into()));
        }
    }

    /// Checks whether a session of this node is alive, and disconnects it if its client does not answer (protocol rule
    /// 2.5).
    pub async fn probe(&self, id: SessionId) -> ProbeAnswer {
        match self.get(id) {
            None => ProbeAnswer::Gone,
            Some(entry) => entry.probe().await,
        }
    }

    pub async fn has_stalled(&self, id: SessionId) -> bool {
        let Some(entry) = self.get(id) else { return true };
        entry.connection.has_stalled().await
    }
}

impl Entry {
    fn reconcile(&self, state: &State) {
        let gate = self.connection.gate();
        match state.session(self.id) {
            Some(row) => {
                self.opened.store(true, Ordering::Release);
                if let Some(reason) = state.session_cut(row) {
                    gate.cut(EndReason::Cut(reason));
                }
            }
            // The row is missing until the open is applied. After that, only the epoch's end or our own close removes
            // it.
            None if self.opened.load(Ordering::Acquire) && !self.closing.load(Ordering::Acquire) => {
                gate.cut(EndReason::LeaseLost);
            }
            None => {}
        }
    }

    fn is_blocked(&self, state: &State) -> bool {
        let protocol = self.connection.protocol().filter_name();
        state.list_entry_count() > 0 && state.blocking_range(self.connection.remote().ip(), protocol).is_some()
    }

    fn is_ending(&self) -> bool {
        self.closing.load(Ordering::Acquire) || self.connection.gate().ended().is_some()
    }

    async fn probe(&self) -> ProbeAnswer {
        if self.is_ending() || self.connection.has_client_closed() || self.connection.gives_way() {
            return ProbeAnswer::Closing;
        }
        if self.connection.liveness() == ClientLiveness::Alive || self.connection.probe_client().await {
            return if self.is_ending() { ProbeAnswer::Closing } else { ProbeAnswer::Alive };
        }
        if self.connection.is_probe_blocked() {
            return ProbeAnswer::Alive;
        }
        self.connection.gate().cut(EndReason::Silent);
        ProbeAnswer::Closing
    }
}
