//! Read-only queries on the state.

mod bans;
mod dumps;
mod folders;
mod groups;
mod imports;
mod mounts;
mod moves;
mod neighbours;
mod places;
mod users;

pub use places::Place;
pub(crate) use places::undated_path;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use crate::index::{Referrer, SessionByAge};
use crate::level::MARKS_REQUESTS;
use crate::*;

/// The maximum number of existing sessions that are listed when a login is refused at the session limit.
const MAX_HOLDERS: usize = 16;

impl State {
    pub fn applied_index(&self) -> LogIndex {
        self.meta.applied_index
    }
    pub fn time(&self) -> LogTime {
        self.meta.time
    }
    /// Returns the rolling hash of all writes up to the applied index. It is equal on all nodes.
    pub fn hash(&self) -> [u8; 32] {
        self.meta.hash
    }
    pub fn settings(&self) -> Option<&Arc<Settings>> {
        self.settings.as_ref()
    }
    /// Returns the cluster's feature level, which all members support, or 0 before the first entry.
    pub fn feature_level(&self) -> u32 {
        self.settings.as_ref().map_or(0, |settings| settings.feature_level)
    }
    /// Returns whether no node may serve by this state. That also holds for the empty state of a starting node.
    pub fn is_below_floor(&self) -> bool {
        self.feature_level() < crate::level::FLOOR
    }
    pub fn node(&self, node: NodeId) -> Option<&Arc<Node>> {
        self.nodes.get(&node)
    }
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.rows()
    }
    /// Returns the largest node id ever assigned.
    pub fn last_node(&self) -> NodeId {
        self.settings.as_ref().map_or(NodeId(0), |settings| settings.last_node)
    }
    /// Returns whether the id belonged to a node that was removed. Ids are never reused.
    pub fn was_removed(&self, node: NodeId) -> bool {
        node.0 > 0 && node <= self.last_node() && self.node(node).is_none()
    }
    /// Returns a user. Users that a running import has not revealed yet are omitted, as in [`State::user_count`] and
    /// [`State::users_after`].
    pub fn user(&self, username: &Username) -> Option<&Arc<User>> {
        self.users.get(username).filter(|_| self.hidden_by(username).is_none())
    }
    pub fn has_name_with_prefix(&self, beginning: &str) -> bool {
        let first = self.users.range(Username::from_prefix(beginning)..).next();
        first.is_some_and(|user| user.username.as_str().starts_with(beginning))
    }
    pub fn user_count(&self) -> usize {
        self.users.len() - self.hidden_count()
    }
    /// Returns the users in order of name, starting after `after` if given.
    pub fn users_after<'a>(&'a self, after: Option<&Username>) -> impl Iterator<Item = &'a Arc<User>> + use<'a> {
        let from = after.map_or(Bound::Unbounded, |name| Bound::Excluded(name.clone()));
        let all_are_shown = self.hidden_count() == 0;
        self.users
            .range((from, Bound::Unbounded))
            .filter(move |user| all_are_shown || self.hidden_by(&user.username).is_none())
    }
    /// Returns the password hash of every user, including users that a running import still hides.
    pub fn hashes_of_users(&self) -> impl ExactSizeIterator<Item = &Option<String>> {
        self.users.rows().map(|row| &row.password_hash)
    }
    pub fn hashes_of_admins(&self) -> impl ExactSizeIterator<Item = &Option<String>> {
        self.admins.rows().map(|row| &row.spec.password_hash)
    }
    /// Returns a session, even if its node's lease has ended and the row only awaits deletion.
    pub fn session(&self, session: SessionId) -> Option<&Arc<Session>> {
        self.sessions.get(&session)
    }
    /// Returns a session, unless the node lease under which it was opened has ended.
    pub fn live_session(&self, session: SessionId) -> Option<&Arc<Session>> {
        self.sessions.get(&session).filter(|_| self.epoch_alive(session.node, session.epoch))
    }
    pub fn account(&self, account: AccountId) -> Option<&Arc<Account>> {
        self.accounts.get(&account)
    }
    /// Returns when the account was last scanned, in milliseconds since 1970, or 0 if no scan is recorded.
    pub fn last_scan_ms(&self, account: AccountId) -> u64 {
        self.last_scans.get(&account).map_or(0, |scan| scan.wall.0)
    }
    pub fn accounts(&self) -> impl Iterator<Item = &Arc<Account>> {
        self.accounts.rows()
    }
    pub fn account_by_root(&self, root: &Root) -> Option<&Arc<Account>> {
        self.indices.accounts_by_root.get(root).and_then(|account| self.accounts.get(account))
    }
    /// Returns the users whose home is the account's root.
    pub fn users_of_account(&self, account: AccountId) -> impl Iterator<Item = &Arc<User>> {
        self.indices.users_by_account.get(&account).into_iter().flat_map(|home| home.users())
    }
    pub fn storage(&self, name: &StorageName) -> Option<&Arc<Storage>> {
        self.storages.get(name)
    }
    pub fn storages(&self) -> impl Iterator<Item = &Arc<Storage>> {
        self.storages.rows()
    }
    pub fn secret(&self, name: &str) -> Option<&Arc<SealedSecret>> {
        self.secrets.get(&name.to_owned())
    }
    /// Returns the cluster's own secrets, without those of users.
    pub fn secrets(&self) -> impl Iterator<Item = &Arc<SealedSecret>> {
        self.secrets.rows().take_while(|secret| !secret.name.starts_with(SealedSecret::OF_USERS))
    }
    /// Returns the encrypted settings and credentials of a storage that is configured for this user alone.
    pub fn filesystem(&self, username: &Username) -> Option<&Arc<SealedSecret>> {
        self.secrets.get(&SealedSecret::name_for(username))
    }
    pub fn filesystems(&self) -> impl Iterator<Item = &Arc<SealedSecret>> {
        self.secrets.rows().filter(|secret| secret.name.starts_with(SealedSecret::OF_USERS))
    }
    pub fn token(&self, name: &str) -> Option<&Arc<Token>> {
        self.tokens.get(&name.to_owned())
    }
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<Token>> {
        self.tokens.rows()
    }
    /// Returns the token whose text has this SHA-256.
    pub fn token_by_hash(&self, hash: &[u8; 32]) -> Option<&Arc<Token>> {
        self.indices.tokens_by_hash.get(hash).and_then(|name| self.tokens.get(name))
    }
    pub fn api_key(&self, id: &Name) -> Option<&Arc<Token>> {
        self.tokens.get(&Token::api_key_name(id))
    }
    /// Returns an admin, group, folder or role.
    pub fn record<S: Spec>(&self, name: &Name) -> Option<&Arc<Record<S>>> {
        S::table(self).get(name)
    }
    /// Returns the records of one kind in order of name, starting after `after` if given.
    pub fn records_after<'a, S: Spec>(
        &'a self,
        after: Option<&Name>,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Record<S>>> + use<'a, S> {
        let from = after.map_or(Bound::Unbounded, |name| Bound::Excluded(name.clone()));
        S::table(self).range((from, Bound::Unbounded))
    }
    /// Returns the records that reference a group, folder or role.
    pub fn referrers<'a>(&'a self, kind: RecordKind, name: &Name) -> impl Iterator<Item = &'a Referrer> + use<'a> {
        let (from, name) = ((kind, name.clone(), Referrer::User(Username::least())), name.clone());
        let rows = self.indices.referrers.range((Bound::Included(from), Bound::Unbounded));
        rows.take_while(move |row| row.0 == kind && row.1 == name).map(|row| &row.2)
    }
    /// Returns the reply to an external request, while it is retained.
    pub fn answer_of(&self, request: RequestId) -> Option<&Reply> {
        self.answered_requests.get(&request).map(|row| &row.reply)
    }
    /// Returns the digest of a request whose reply is retained, if it had one.
    pub fn digest_of(&self, request: RequestId) -> Option<RequestDigest> {
        self.marked_requests.get(&request).map(|row| row.mark)
    }
    /// Returns whether the feature level allows request digests.
    pub fn marks_requests(&self) -> bool {
        self.feature_level() >= MARKS_REQUESTS
    }
    /// Returns whether an external request may have had a reply that is no longer retained.
    pub fn has_forgotten(&self, request: RequestId) -> bool {
        request <= self.meta.request_floor && self.answer_of(request).is_none()
    }
    /// Returns the ended node leases whose sessions and stored replies are not all deleted yet.
    pub fn dead_epochs(&self) -> impl Iterator<Item = &Arc<DeadEpoch>> {
        self.dead_epochs.rows()
    }

    /// Returns whether `epoch` identifies the node's latest lease, and that lease has not ended.
    pub fn epoch_alive(&self, node: NodeId, epoch: Epoch) -> bool {
        self.nodes.get(&node).is_some_and(|row| row.alive && row.last_epoch == epoch)
    }

    /// Returns the reason why a session must end, or `None` if it may continue.
    ///
    /// It must end if it was terminated, alone or with all sessions of its user, if its user was deleted, or if its
    /// node's lease has ended.
    pub fn session_cut(&self, session: &Session) -> Option<CutReason> {
        if !self.epoch_alive(session.id.node, session.id.epoch) {
            return Some(CutReason::EpochEnded);
        }
        self.session_mark(session)
    }

    /// Returns the reason why a session must end, like [`State::session_cut`], but does not check the lease of the
    /// session's node.
    pub(crate) fn session_mark(&self, session: &Session) -> Option<CutReason> {
        if session.cut.is_some() {
            return session.cut;
        }
        if self.is_certificate_revoked(&session.method) {
            return Some(CutReason::CredentialChanged);
        }
        match self.users.get(&session.username) {
            Some(user) if user.incarnation == session.incarnation => user.cuts(session.opened_index),
            _ => Some(CutReason::UserDeleted),
        }
    }

    /// Returns the live sessions under a user name, grouped by node. Terminated sessions are included until their node
    /// closes them.
    pub fn user_sessions<'a>(&'a self, username: &Username) -> impl Iterator<Item = &'a Arc<Session>> + use<'a> {
        let name = username.clone();
        self.user_slots(username).flat_map(move |(node, epoch, _)| self.by_age(&name, node, epoch))
    }

    /// Returns at most `count` live sessions of a user, newest first.
    pub(crate) fn newest_sessions(&self, username: &Username, count: usize) -> Vec<Arc<Session>> {
        let epochs = self.user_slots(username);
        let found = epochs.flat_map(|(node, epoch, _)| self.by_age(username, node, epoch).rev().take(count));
        let mut sessions: Vec<_> = found.cloned().collect();
        sessions.sort_by_key(|row| std::cmp::Reverse((row.opened_index, row.id)));
        sessions.truncate(count);
        sessions
    }

    /// Returns a user's oldest live sessions. They are listed when a login is refused at the user's session limit.
    pub fn slot_holders(&self, username: &Username) -> Vec<SlotHolder> {
        let epochs = self.user_slots(username);
        let found = epochs.flat_map(|(node, epoch, _)| self.by_age(username, node, epoch).take(MAX_HOLDERS));
        let mut sessions: Vec<_> = found.collect();
        sessions.sort_by_key(|row| (row.opened_index, row.id));
        let holder = |session: &Arc<Session>| SlotHolder {
            session: session.id,
            remote: session.remote.clone(),
            opened_at: session.opened_at,
            opened_wall: session.opened_wall,
            slots: session.slots,
        };
        sessions.into_iter().take(MAX_HOLDERS).map(holder).collect()
    }

    fn by_age<'a>(
        &'a self,
        username: &Username,
        node: NodeId,
        epoch: Epoch,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Session>> + use<'a> {
        let key = |index: LogIndex, number: u64| -> SessionByAge { (username.clone(), node, epoch, index, number) };
        let ids = self.indices.sessions_by_age.range(key(0, 0)..=key(LogIndex::MAX, u64::MAX));
        ids.filter_map(move |key| self.sessions.get(&SessionId { node, epoch, number: key.4 }))
    }

    /// Returns the sessions of a node's live epoch.
    pub fn sessions_of_node(&self, node: NodeId) -> impl Iterator<Item = &Arc<Session>> {
        let alive = self.nodes.get(&node).filter(|row| row.alive);
        alive.into_iter().flat_map(move |row| self.sessions_of_epoch(node, row.last_epoch))
    }

    /// Returns the sessions of an epoch, whether it is alive or not.
    pub(crate) fn sessions_of_epoch(&self, node: NodeId, epoch: Epoch) -> impl Iterator<Item = &Arc<Session>> {
        let id = |number| SessionId { node, epoch, number };
        self.sessions.range(id(0)..=id(u64::MAX))
    }

    /// Returns all sessions, except those whose node lease has ended.
    pub fn live_sessions(&self) -> impl Iterator<Item = &Arc<Session>> {
        self.nodes.rows().flat_map(|node| self.sessions_of_node(node.id))
    }

    /// Returns the counts of a user's live sessions, one item per node.
    pub fn user_slots<'a>(&'a self, username: &Username) -> impl Iterator<Item = (NodeId, Epoch, SlotCount)> + use<'a> {
        let from = (username.clone(), NodeId(0), Epoch(0));
        let to = (username.clone(), NodeId(u64::MAX), Epoch(u64::MAX));
        let rows = self.indices.slots.range(from..=to).map(|((_, node, epoch), count)| (*node, *epoch, *count));
        rows.filter(|(node, epoch, _)| self.epoch_alive(*node, *epoch))
    }

    /// Returns the number of slots that the user's live sessions hold.
    pub fn slots_in_use(&self, username: &Username) -> u32 {
        self.user_slots(username).map(|(_, _, count)| count.slots).sum()
    }

    /// Returns the nodes that have yet to close sessions of the user that were terminated through
    /// `User::sessions_cut_through`.
    ///
    /// That field ends all sessions up to a log index, so checking each node's oldest session is enough. The result
    /// goes into replicated replies, so this function's behaviour must never change.
    pub(crate) fn nodes_with_cuts(&self, username: &Username) -> Vec<NodeId> {
        let with_cuts =
            self.user_slots(username).filter(|(node, epoch, _)| self.oldest_is_cut(username, *node, *epoch));
        with_cuts.map(|(node, ..)| node).collect()
    }

    fn oldest_is_cut(&self, username: &Username, node: NodeId, epoch: Epoch) -> bool {
        self.by_age(username, node, epoch).next().is_some_and(|oldest| self.session_mark(oldest).is_some())
    }

    /// Returns the nodes that may not yet enforce an earlier reduction of this user's access or quota.
    ///
    /// These nodes have yet to close terminated sessions, or to return their unused quota after a limit was lowered.
    pub fn nodes_to_confirm(&self, username: &Username) -> BTreeSet<NodeId> {
        let is_cut = |(node, epoch, count): &(_, _, SlotCount)| {
            count.marked_slots > 0 || self.oldest_is_cut(username, *node, *epoch)
        };
        let mut nodes: BTreeSet<NodeId> = self.user_slots(username).filter(is_cut).map(|(node, ..)| node).collect();
        let account = self.user(username).and_then(|user| self.account(user.account));
        nodes.extend(account.into_iter().flat_map(|row| self.recalled_nodes(row)));
        nodes
    }

    /// Returns the live nodes that have yet to answer the account's latest recall.
    pub(crate) fn recalled_nodes<'a>(&'a self, row: &'a Account) -> impl Iterator<Item = NodeId> + 'a {
        let answered = |holder: &Holder| holder.answer.as_ref().map_or(holder.since, |answer| answer.begun);
        let silent = row.holders.iter().filter(move |(_, holder)| answered(holder) < row.recall);
        silent.filter(|(key, _)| self.epoch_alive(key.0, key.1)).map(|(key, _)| key.0)
    }

    /// Returns the nodes with live sessions of the user.
    pub fn nodes_of_user(&self, username: &Username) -> Vec<NodeId> {
        self.user_slots(username).map(|(node, _, _)| node).collect()
    }
}

impl User {
    /// Returns the reason why a session opened at `opened_index` must end, if all of the user's sessions were
    /// terminated at or after that index.
    pub fn cuts(&self, opened_index: LogIndex) -> Option<CutReason> {
        let cut = opened_index <= self.sessions_cut_through;
        cut.then(|| self.cut_reason.unwrap_or(CutReason::UserChanged))
    }

    /// Returns whether the user has expired at the time `wall`.
    pub fn expired(&self, wall: WallTime) -> bool {
        self.expiration_date != 0 && self.expiration_date <= wall.0
    }
}
