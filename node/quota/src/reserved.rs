//! The quota that the Raft log has reserved for this node. It stays in a pool until it is charged to an upload
//! (protocol rule 4.2).

use std::collections::BTreeMap;
use std::mem::take;

use flotilla_model::command::MAX_LISTED_UPLOADS;
use flotilla_model::{Amount, Limits, LogIndex, NodeId, OpenUpload, UploadOrder};

/// The extra quota that a node's first request asks for in advance. The amount doubles with each granted request, up to
/// `MAX_PREFETCH`.
pub const INITIAL_PREFETCH: Amount = Amount { bytes: 1 << 20, files: 64 };
const MAX_PREFETCH: Amount = Amount { bytes: 256 << 20, files: 1024 };

/// Amounts of quota, keyed by the user limits under which they were reserved. The key `None` holds amounts that needed
/// no reservation, because the account had no limit.
pub(crate) type AmountsByLimits = BTreeMap<Option<Limits>, Amount>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ReservedQuota {
    pools: BTreeMap<Limits, GrantPool>,
    holdings: BTreeMap<u64, Holding>,
}

/// The unspent quota that was reserved for this node under one set of user limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct GrantPool {
    room: Amount,
    /// The index of the log entry that last added quota to this pool. `granted` is the amount that it added.
    index: LogIndex,
    granted: Amount,
}

/// The quota that is charged to one upload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Holding {
    parts: AmountsByLimits,
    /// The log index of the first quota reservation that the upload spent from. It ranks uploads by age when they
    /// compete for quota (protocol rule 5.1).
    first_grant: Option<LogIndex>,
    failed: bool,
    /// Whether the upload borrows the quota of the file that it will replace. Its charge may then exceed the limit, so
    /// no other upload may reuse quota that it frees (protocol rule 10.4).
    borrows: bool,
    /// Whether the upload was already charged when this node reported on a usage scan's directory walk. The scan may
    /// then have counted the upload's data.
    maybe_scanned: bool,
}

impl ReservedQuota {
    pub fn begin(&mut self, upload: u64) {
        self.holdings.entry(upload).or_default();
    }

    pub fn end(&mut self, upload: u64) {
        self.holdings.remove(&upload);
    }

    pub fn has_uploads(&self) -> bool {
        !self.holdings.is_empty()
    }

    pub fn held(&self, upload: u64) -> Amount {
        self.holdings.get(&upload).map_or(Amount::ZERO, |holding| holding.parts.values().copied().sum())
    }

    pub fn is_outdated(&self, upload: u64, limits: Limits) -> bool {
        let mut tags = self.holdings.get(&upload).into_iter().flat_map(|holding| holding.parts.keys());
        tags.any(|tag| !tag.is_some_and(|tag| limits.may_spend(tag)))
    }

    /// Returns the key that ranks this upload by age among those that compete for quota. Returns `None` while no
    /// reserved quota is charged to it.
    pub fn order(&self, upload: u64, node: NodeId) -> Option<UploadOrder> {
        let grant = self.holdings.get(&upload)?.first_grant?;
        self.held(upload).is_positive().then_some(UploadOrder { grant, node, number: upload })
    }

    pub fn spendable(&self, limits: Limits) -> Amount {
        self.pools.iter().filter(|(tag, _)| limits.may_spend(**tag)).map(|(_, pool)| pool.room).sum()
    }

    /// Charges the upload as much of `want` as the node's unspent quota covers, and returns the amount charged.
    pub fn spend(&mut self, upload: u64, limits: Limits, want: Amount) -> Amount {
        let mut left = want;
        for (tag, pool) in self.pools.iter_mut().filter(|(tag, _)| limits.may_spend(**tag)) {
            let part = take_part(&mut pool.room, &mut left);
            self.holdings.entry(upload).or_default().add(Some((*tag, pool.index)), part);
        }
        want - left
    }

    /// Charges `amount` to the upload without taking it from the node's unspent quota. `grant` holds the user limits
    /// and log index of the amount's reservation, or `None` if the amount was not reserved.
    pub fn give(&mut self, upload: u64, grant: Option<(Limits, LogIndex)>, amount: Amount) {
        self.holdings.entry(upload).or_default().add(grant, amount);
    }

    pub fn fill(&mut self, limits: Limits, amount: Amount, index: LogIndex) {
        if !amount.is_zero() {
            let pool = self.pools.entry(limits).or_default();
            *pool = GrantPool { room: pool.room + amount, index: pool.index.max(index), granted: amount };
        }
    }

    pub fn put_back(&mut self, limits: Limits, amount: Amount) {
        self.pools.entry(limits).or_default().room += amount;
    }

    pub fn drain_pools(&mut self) -> impl Iterator<Item = (Limits, Amount)> {
        self.pools.iter_mut().map(|(limits, pool)| (*limits, take(&mut pool.room)))
    }

    /// Reduces an upload's charge by `amount`, and returns the amounts taken.
    ///
    /// A charge is split by the user limits under which each part was reserved. The part with the highest limits is
    /// reduced first.
    pub fn take_back(&mut self, upload: u64, mut amount: Amount) -> AmountsByLimits {
        let Some(holding) = self.holdings.get_mut(&upload) else { return AmountsByLimits::new() };
        let taken = holding.parts.iter_mut().rev().map(|(tag, held)| (*tag, take_part(held, &mut amount))).collect();
        holding.parts.retain(|_, held| !held.is_zero());
        taken
    }

    /// Removes and returns all quota charged to an upload. The flag says whether a usage scan may already have counted
    /// the upload's data.
    pub fn publish(&mut self, upload: u64) -> (AmountsByLimits, bool) {
        let Some(holding) = self.holdings.get_mut(&upload) else { return Default::default() };
        let maybe_scanned = take(&mut holding.maybe_scanned) && !holding.parts.is_empty();
        (take(&mut holding.parts), maybe_scanned)
    }

    pub fn mark_failed(&mut self, upload: u64) {
        self.holdings.entry(upload).and_modify(|holding| holding.failed = true);
    }

    pub fn note_loan(&mut self, upload: u64) {
        self.holdings.entry(upload).and_modify(|holding| holding.borrows = true);
    }

    pub fn borrows(&self, upload: u64) -> bool {
        self.holdings.get(&upload).is_some_and(|holding| holding.borrows)
    }

    pub fn mark_maybe_scanned(&mut self) {
        self.holdings.values_mut().for_each(|holding| holding.maybe_scanned |= !holding.parts.is_empty());
    }

    pub fn runs_low(&self, limits: Limits) -> bool {
        let low =
            |pool: &GrantPool| pool.room.bytes < pool.granted.bytes / 2 || pool.room.files < pool.granted.files / 2;
        self.pools.get(&limits).is_some_and(low)
    }

    /// Returns the amount to request in addition to the immediate need.
    pub fn prefetch_amount(&self, limits: Limits, want: Amount) -> Amount {
        let last = self.pools.get(&limits).map_or(Amount::ZERO, |pool| pool.granted);
        (last + last).max_each(INITIAL_PREFETCH).max_each(want).min_each(MAX_PREFETCH)
    }

    /// Records that a prefetch, a request for quota ahead of need, has completed. If nothing was granted, the next
    /// prefetch is due when half of the remaining quota is spent.
    pub fn end_prefetch(&mut self, limits: Limits) {
        self.pools.entry(limits).and_modify(|pool| pool.granted = pool.granted.min_each(pool.room));
    }

    /// Lists the uploads that hold reserved quota, oldest first. The node sends this list when it is asked to return
    /// unspent quota.
    ///
    /// The list has at most `MAX_LISTED_UPLOADS` entries, so the last entry may merge several uploads. That entry gets
    /// the age of its youngest upload, which makes competing uploads wait rather than fail.
    pub fn open_uploads(&self, node: NodeId) -> Vec<OpenUpload> {
        let open = |(upload, holding): (&u64, &Holding)| {
            Some(OpenUpload { order: self.order(*upload, node)?, room: self.held(*upload), failed: holding.failed })
        };
        let mut uploads: Vec<OpenUpload> = self.holdings.iter().filter_map(open).collect();
        uploads.sort_by_key(|upload| upload.order);
        let rest = uploads.split_off(uploads.len().min(MAX_LISTED_UPLOADS - 1));
        uploads.extend(rest.into_iter().reduce(|sum, next| OpenUpload {
            order: next.order,
            room: sum.room + next.room,
            failed: sum.failed || next.failed,
        }));
        uploads
    }

    /// Converts the charges that uploads made while the account was unlimited into quota reserved under `Limits::NONE`,
    /// and returns their sum. Called when the account gets a limit (protocol rule 4.4).
    pub fn adopt_ungranted(&mut self) -> Amount {
        let adopt = |holding: &mut Holding| {
            let held = holding.parts.remove(&None)?;
            *holding.parts.entry(Some(Limits::NONE)).or_default() += held;
            Some(held)
        };
        self.holdings.values_mut().filter_map(adopt).sum()
    }

    /// Undoes [`Self::adopt_ungranted`] for running uploads, after the Raft log has refused that reservation. The
    /// uploads stay charged, but no grant covers those charges any more.
    ///
    /// `left` is the amount still to undo, and is reduced by the amount undone here. It does not matter which uploads
    /// are affected.
    pub fn disown_held(&mut self, left: &mut Amount) {
        for holding in self.holdings.values_mut() {
            let part = take_part(holding.parts.entry(Some(Limits::NONE)).or_default(), left);
            holding.add(None, part);
            holding.parts.retain(|_, held| !held.is_zero());
        }
    }

    /// Discards unspent quota that [`Self::adopt_ungranted`] had marked as reserved, after the Raft log did not accept
    /// that reservation. This is quota that uploads have freed in the meantime.
    ///
    /// `left` is the amount still to undo, and is reduced by the amount discarded.
    pub fn disown_unspent(&mut self, left: &mut Amount) {
        self.pools.entry(Limits::NONE).and_modify(|pool| _ = take_part(&mut pool.room, left));
    }
}

impl Holding {
    fn add(&mut self, grant: Option<(Limits, LogIndex)>, amount: Amount) {
        if !amount.is_zero() {
            let (tag, index) = grant.unzip();
            *self.parts.entry(tag).or_default() += amount;
            self.first_grant = self.first_grant.or(index);
        }
    }
}

/// Subtracts the smaller of the two amounts from both, and returns it.
pub(crate) fn take_part(from: &mut Amount, wanted: &mut Amount) -> Amount {
    let part = wanted.min_each(*from).at_least_zero();
    *from -= part;
    *wanted -= part;
    part
}
