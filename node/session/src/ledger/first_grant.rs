//! Handles a session's first grant, the quota that its `OpenSession` reserves in advance (protocol rule 2.1).
//!
//! The quota engine receives it as soon as the session appears in the replicated state. So the engine cannot overlook
//! it when the cluster requests unused quota back.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_cluster::StateChange;
use flotilla_model::{Amount, Effect, Session, SessionId, State, User};
use flotilla_quota::{EngineKey, Event, INITIAL_PREFETCH};

use super::Inner;

impl Inner {
    /// Returns the quota to request in advance when `user` logs in. See [`super::Ledger::wanted_at_open`].
    pub(super) fn wanted_at_open(&self, user: &User) -> Amount {
        let state = self.cluster.state();
        let Some(row) = state.account(user.account).filter(|row| row.is_limited() && !row.has_waiting()) else {
            return Amount::ZERO;
        };
        let limits = state.limits_in(user, row.id).unwrap_or(user.limits());
        let here: Amount = self.engines_of(row.id).iter().map(|engine| engine.lock().engine().spendable(limits)).sum();
        let enough = Amount::new(INITIAL_PREFETCH.bytes / 2, INITIAL_PREFETCH.files / 2).fits(here);
        if enough { Amount::ZERO } else { INITIAL_PREFETCH }
    }

    /// Passes the quota that new sessions were granted at login to their quota engines. `reconcile` calls it once per
    /// state, in order.
    pub(super) fn take_first_grants(self: &Arc<Self>, state: &Arc<State>, changed: &StateChange) {
        let before = self.seen.lock().expect("no panic while locked").applied_index();
        let own = self.cluster.node();
        match changed {
            StateChange::Everything => {
                state
                    .sessions_of_node(own)
                    .filter(|row| row.opened_index > before)
                    .for_each(|row| self.take_first_grant(state, row));
                self.forget_reserved(|id| state.live_session(id).is_none());
            }
            StateChange::Rows(effects) => {
                let sessions: BTreeSet<SessionId> = effects
                    .iter()
                    .filter_map(|effect| match effect {
                        Effect::Session(id) if id.node == own => Some(*id),
                        _ => None,
                    })
                    .collect();
                for id in &sessions {
                    if let Some(row) = state.live_session(*id).filter(|row| row.opened_index > before) {
                        self.take_first_grant(state, row);
                    }
                }
                if effects.iter().any(|effect| matches!(effect, Effect::Node(_))) {
                    self.forget_reserved(|id| state.live_session(id).is_none());
                } else {
                    self.forget_reserved(|id| sessions.contains(&id) && state.live_session(id).is_none());
                }
            }
        }
        *self.seen.lock().expect("no panic while locked") = Arc::clone(state);
    }

    fn take_first_grant(self: &Arc<Self>, state: &State, session: &Session) {
        let Some(first) = session.first_grant else { return };
        let Some(lease) = self.cluster.lease().filter(|lease| lease.epoch() == session.id.epoch) else { return };
        let Some(row) = state.account(session.account) else { return };
        // Count the session as entered already. Otherwise the engine would return the grant before the session enters.
        let Some(engine) = self.open_engine(row, &lease, |_| true) else { return };
        self.reserved.lock().expect("no panic while locked").insert(session.id, engine.key);
        engine.on(Event::FirstGrant(first, session.opened_index));
    }

    /// Removes `session` from `reserved`, the sessions that were granted quota at login but have not used their account
    /// yet. Returns `true` if it was listed for the quota engine `key`. That engine then already counts the session as
    /// active.
    pub(super) fn take_reserved(&self, session: SessionId, key: EngineKey) -> bool {
        let mut reserved = self.reserved.lock().expect("no panic while locked");
        reserved.get(&session) == Some(&key) && reserved.remove(&session).is_some()
    }

    /// Forgets sessions that were granted quota at login, but ended before they used their account. Their quota engines
    /// stop counting them as active. `over` returns whether a session has ended.
    fn forget_reserved(&self, over: impl Fn(SessionId) -> bool) {
        let gone: Vec<EngineKey> = {
            let mut reserved = self.reserved.lock().expect("no panic while locked");
            let ids: Vec<SessionId> = reserved.keys().copied().filter(|id| over(*id)).collect();
            ids.iter().filter_map(|id| reserved.remove(id)).collect()
        };
        for engine in gone.into_iter().filter_map(|key| self.engine(key)) {
            engine.on(Event::Leave);
        }
    }

    /// Returns the latest replicated state for which all quota granted at logins has reached the quota engines.
    pub(super) fn seen(&self) -> Arc<State> {
        Arc::clone(&self.seen.lock().expect("no panic while locked"))
    }
}
