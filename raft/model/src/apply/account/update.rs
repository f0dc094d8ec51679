//! Updates an account on a working copy, which is stored only if the update succeeds.

use crate::event::EventKind;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{
    Account, AccountId, Amount, CommandId, CommandOutput, Effect, Epoch, Holder, LastScan, Limits, LogIndex, NodeId,
    Refusal, Reply, SessionId, State, Uploads, Username, WallTime, level,
};

use super::{Scope, scan_live};

/// The node that sent a command, with the node's lease id and the command's sequence number.
#[derive(Clone, Copy)]
pub(super) struct Sender {
    pub node: NodeId,
    pub epoch: Epoch,
    pub number: u64,
}

impl Sender {
    pub fn of(id: CommandId) -> Result<Self, Refusal> {
        match id {
            CommandId::Node { node, epoch, number, .. } => Ok(Sender { node, epoch, number }),
            _ => Err(Refusal::Account(AccountRefusal::Unnumbered)),
        }
    }

    /// Returns the id of the sender's session with this number.
    pub fn session(self, number: u64) -> SessionId {
        SessionId { node: self.node, epoch: self.epoch, number }
    }
}

/// A working copy of an account and its uploads, with read access to the state before the update.
pub(super) struct AccountUpdate<'a> {
    pub row: Account,
    pub uploads: Uploads,
    pub index: LogIndex,
    pub wall: WallTime,
    pub events: Vec<EventKind>,
    state: &'a State,
}

/// Runs `rule` on a copy of the account, and stores the copy unless `rule` returns an error.
///
/// Removes the account once no user or folder has it and no node uses it. A later user of the same root gets a new
/// account, and any files left there are counted again.
pub(super) fn edit(
    scope: &mut Scope<'_>,
    account: AccountId,
    rule: impl FnOnce(&mut AccountUpdate<'_>) -> Result<AccountOutput, AccountRefusal>,
) -> Reply {
    let row = scope.get::<Account>(&account).ok_or(Refusal::Account(AccountRefusal::NotFound))?;
    let (index, wall) = (scope.index, scope.wall);
    let before = scope.get::<Uploads>(&account);
    let uploads = before.as_deref().cloned().unwrap_or(Uploads { account, ..Uploads::default() });
    let lent = uploads.lent(&row);
    let mut update =
        AccountUpdate { row: Account::clone(&row), uploads, index, wall, events: Vec::new(), state: &*scope.state };
    let done = rule(&mut update).map_err(Refusal::Account)?;
    scan_live::advance(&mut update);
    let AccountUpdate { row: mut changed, mut uploads, events, .. } = update;
    uploads.loans.retain(|loan| loan.is_backed(&changed));
    if !lent.fits(uploads.lent(&changed)) {
        changed.excused = index;
    }
    let is_removed = changed.holders.is_empty() && !scope.state.is_account_used(&changed);
    let removed = is_removed.then(|| EventKind::AccountRemoved { account, root: changed.root.to_string() });
    if is_removed {
        scope.remove::<Account>(&account);
        scope.remove::<LastScan>(&account);
        scope.effect(Effect::Account(account));
    } else if changed != *row {
        if changed.scan_committed != row.scan_committed && scope.state.feature_level() >= level::LAST_SCANS {
            scope.put(LastScan { account, wall });
        }
        changed.revision = scope.index;
        scope.put(changed);
        scope.effect(Effect::Account(account));
    }
    let uploads = Some(uploads).filter(|now| !is_removed && now.noted.len() + now.loans.len() > 0);
    if uploads.as_ref() != before.as_deref() {
        match uploads {
            Some(uploads) => scope.put(uploads),
            None => _ = scope.remove::<Uploads>(&account),
        }
        scope.effect(Effect::Account(account));
    }
    for fact in events.into_iter().chain(removed) {
        scope.event(fact);
    }
    Ok(CommandOutput::Account(done))
}

impl<'a> AccountUpdate<'a> {
    /// Returns the free quota under `limits`.
    pub fn room(&self, limits: Limits) -> Amount {
        limits.room(self.row.taken() - self.uploads.lent(&self.row))
    }

    pub fn alive(&self, node: NodeId, epoch: Epoch) -> bool {
        self.state.epoch_alive(node, epoch)
    }

    pub fn state(&self) -> &'a State {
        self.state
    }

    /// Returns a user's current limits, or `None` if the user was deleted or recreated, or has no home or mount here.
    pub fn limits_of(&self, username: &Username, incarnation: LogIndex) -> Option<Limits> {
        let user = self.state.user(username).filter(|user| user.incarnation == incarnation)?;
        self.state.limits_in(user, self.row.id)
    }

    pub fn holder(&mut self, sender: Sender) -> Result<&mut Holder, AccountRefusal> {
        self.row.holders.get_mut(&(sender.node, sender.epoch)).ok_or(AccountRefusal::NoSession)
    }

    /// Returns the nodes that use this account under a live lease, each with its sessions and reserved quota.
    pub fn live_holders(&self) -> impl Iterator<Item = (NodeId, &Holder)> {
        let alive = |key: &(NodeId, Epoch)| self.alive(key.0, key.1);
        self.row.holders.iter().filter(move |(key, _)| alive(key)).map(|(key, holder)| (key.0, holder))
    }

    pub fn mark(&mut self, reason: &str) {
        if !self.row.marked {
            self.row.marked = true;
            self.row.marked_wall = self.wall;
            self.events.push(EventKind::AccountMarked { account: self.row.id, reason: reason.into() });
        }
    }

    /// Returns whether the account's real usage may exceed its recorded usage.
    pub fn is_uncertain(&self) -> bool {
        self.state.account_is_uncertain(&self.row)
    }

    /// Removes a node's record from the account if it is no longer needed. Under a live lease, the node must have no
    /// sessions or reserved quota. After the lease, its final usage must be reported and its staging folder removed.
    pub fn drop_holder_if_empty(&mut self, node: NodeId, epoch: Epoch) {
        let key = (node, epoch);
        let Some(holder) = self.row.holders.get(&key) else { return };
        let over = if self.alive(node, epoch) {
            holder.sessions == 0 && holder.outstanding.values().all(|amount| amount.is_zero())
        } else {
            holder.settled && holder.fenced
        };
        if over {
            self.row.holders.remove(&key);
        }
    }
}
