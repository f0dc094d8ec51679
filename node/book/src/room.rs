//! Granted room: it lies in pots until an upload holds it (`docs/protocol.md` 4.2).

use std::collections::BTreeMap;
use std::mem::take;

use flotilla_model::command::MAX_LISTED_UPLOADS;
use flotilla_model::{Amount, Limits, LogIndex, NodeId, OpenUpload, UploadOrder};

/// Asked ahead at the first need. It doubles with each grant, up to `MOST_AHEAD`.
pub const FIRST_AHEAD: Amount = Amount { bytes: 1 << 20, files: 64 };
const MOST_AHEAD: Amount = Amount { bytes: 256 << 20, files: 1024 };

/// Room by the limits of its grant. `None`: it needed no grant, since the account had no limit.
pub(crate) type Parts = BTreeMap<Option<Limits>, Amount>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Room {
    pots: BTreeMap<Limits, Pot>,
    holdings: BTreeMap<u64, Holding>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Pot {
    room: Amount,
    /// Index and size of the last grant that went in.
    index: LogIndex,
    granted: Amount,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Holding {
    parts: Parts,
    /// Index of the first grant that it spent from (5.1).
    first_grant: Option<LogIndex>,
    comes_back: bool,
    /// Its room may exceed the limit, so no other upload gets any of it (10.4).
    borrows: bool,
    /// It held room at a scan's report, so the walk may have found what its settlement adds.
    doubtful: bool,
}

impl Room {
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

    /// `None` while it holds nothing.
    pub fn order(&self, upload: u64, node: NodeId) -> Option<UploadOrder> {
        let grant = self.holdings.get(&upload)?.first_grant?;
        self.held(upload).is_positive().then_some(UploadOrder { grant, node, number: upload })
    }

    pub fn spendable(&self, limits: Limits) -> Amount {
        self.pots.iter().filter(|(tag, _)| limits.may_spend(**tag)).map(|(_, pot)| pot.room).sum()
    }

    /// Charges as much of `want` as there is, and returns that.
    pub fn spend(&mut self, upload: u64, limits: Limits, want: Amount) -> Amount {
        let mut left = want;
        for (tag, pot) in self.pots.iter_mut().filter(|(tag, _)| limits.may_spend(**tag)) {
            let part = take_part(&mut pot.room, &mut left);
            self.holdings.entry(upload).or_default().add(Some((*tag, pot.index)), part);
        }
        want - left
    }

    /// Charges room that was in no pot. `grant`: its limits and index.
    pub fn give(&mut self, upload: u64, grant: Option<(Limits, LogIndex)>, amount: Amount) {
        self.holdings.entry(upload).or_default().add(grant, amount);
    }

    pub fn fill(&mut self, limits: Limits, amount: Amount, index: LogIndex) {
        if !amount.is_zero() {
            let pot = self.pots.entry(limits).or_default();
            *pot = Pot { room: pot.room + amount, index: pot.index.max(index), granted: amount };
        }
    }

    pub fn put_back(&mut self, limits: Limits, amount: Amount) {
        self.pots.entry(limits).or_default().room += amount;
    }

    pub fn empty_pots(&mut self) -> impl Iterator<Item = (Limits, Amount)> {
        self.pots.iter_mut().map(|(limits, pot)| (*limits, take(&mut pot.room)))
    }

    /// Takes room from an upload, that of the highest limits first.
    pub fn take_back(&mut self, upload: u64, mut amount: Amount) -> Parts {
        let Some(holding) = self.holdings.get_mut(&upload) else { return Parts::new() };
        let taken = holding.parts.iter_mut().rev().map(|(tag, held)| (*tag, take_part(held, &mut amount))).collect();
        holding.parts.retain(|_, held| !held.is_zero());
        taken
    }

    /// Takes all that an upload holds, and says whether a scan may have counted it.
    pub fn publish(&mut self, upload: u64) -> (Parts, bool) {
        let Some(holding) = self.holdings.get_mut(&upload) else { return Default::default() };
        let doubtful = take(&mut holding.doubtful) && !holding.parts.is_empty();
        (take(&mut holding.parts), doubtful)
    }

    pub fn expect_back(&mut self, upload: u64) {
        self.holdings.entry(upload).and_modify(|holding| holding.comes_back = true);
    }

    pub fn note_loan(&mut self, upload: u64) {
        self.holdings.entry(upload).and_modify(|holding| holding.borrows = true);
    }

    pub fn borrows(&self, upload: u64) -> bool {
        self.holdings.get(&upload).is_some_and(|holding| holding.borrows)
    }

    pub fn doubt_all(&mut self) {
        self.holdings.values_mut().for_each(|holding| holding.doubtful |= !holding.parts.is_empty());
    }

    pub fn runs_low(&self, limits: Limits) -> bool {
        let low = |pot: &Pot| pot.room.bytes < pot.granted.bytes / 2 || pot.room.files < pot.granted.files / 2;
        self.pots.get(&limits).is_some_and(low)
    }

    /// What to ask for beyond a need.
    pub fn ahead(&self, limits: Limits, want: Amount) -> Amount {
        let last = self.pots.get(&limits).map_or(Amount::ZERO, |pot| pot.granted);
        (last + last).max_each(FIRST_AHEAD).max_each(want).min_each(MOST_AHEAD)
    }

    /// Where an ask ahead brought nothing, the next one is due at half of what is left.
    pub fn asked_ahead(&mut self, limits: Limits) {
        self.pots.entry(limits).and_modify(|pot| pot.granted = pot.granted.min_each(pot.room));
    }

    /// The uploads that hold room, for an answer. What exceeds the list is summed into its youngest, so that others rather wait.
    pub fn open_uploads(&self, node: NodeId) -> Vec<OpenUpload> {
        let open = |(upload, holding): (&u64, &Holding)| {
            Some(OpenUpload { order: self.order(*upload, node)?, room: self.held(*upload), failed: holding.comes_back })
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

    /// What uploads hold without a grant counts as granted under no limit from here on (4.4). Returns how much that is.
    pub fn adopt_ungranted(&mut self) -> Amount {
        let adopt = |holding: &mut Holding| {
            let held = holding.parts.remove(&None)?;
            *holding.parts.entry(Some(Limits::NONE)).or_default() += held;
            Some(held)
        };
        self.holdings.values_mut().filter_map(adopt).sum()
    }

    /// Undoes `adopt_ungranted` for what uploads still hold of `left`. One part is like another.
    pub fn disown_held(&mut self, left: &mut Amount) {
        for holding in self.holdings.values_mut() {
            let part = take_part(holding.parts.entry(Some(Limits::NONE)).or_default(), left);
            holding.add(None, part);
            holding.parts.retain(|_, held| !held.is_zero());
        }
    }

    /// Undoes it for what they have put back.
    pub fn disown_unspent(&mut self, left: &mut Amount) {
        self.pots.entry(Limits::NONE).and_modify(|pot| _ = take_part(&mut pot.room, left));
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

/// Takes from both what both have.
pub(crate) fn take_part(from: &mut Amount, wanted: &mut Amount) -> Amount {
    let part = wanted.min_each(*from).at_least_zero();
    *from -= part;
    *wanted -= part;
    part
}
