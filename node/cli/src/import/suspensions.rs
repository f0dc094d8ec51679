//! Plans the suspensions that a node asks for, within the bound of `--disable-at-most`, and their ends.

use std::collections::BTreeMap;

use flotilla_proto::admin::v1;
use flotilla_sql_import::plan::{Entry, Verdict};

use super::missing::Tally;
use super::plan::Scope;

/// The node's checks by user name. A user who neither has nor needs a suspension has none.
#[derive(Default)]
pub(super) struct Suspensions(BTreeMap<String, v1::RevocationCheck>);

impl Suspensions {
    /// Notes a row's check. If several rows have one name, a failure wins.
    pub fn note(&mut self, username: &str, check: Option<v1::RevocationCheck>) {
        if let Some(check) = check
            && self.0.get(username).is_none_or(|earlier| earlier.failure.is_empty())
        {
            self.0.insert(username.to_owned(), check);
        }
    }

    /// Counts the enabled users whose refused row belongs to another user.
    pub fn count_replaced(&self) -> u64 {
        self.0.values().filter(|check| check.is_another_user && !check.is_closed).count() as u64
    }

    pub fn into_entries(self, tally: &Tally, scope: Scope) -> Vec<Entry> {
        // The default bound is for a broken table. A held field or a changed group suspends only those whom it concerns.
        let is_bounded = |check: &v1::RevocationCheck| !check.is_pause && (!check.is_dispute || tally.is_explicit());
        let new = self.0.values().filter(|check| !check.failure.is_empty() && !check.is_closed && is_bounded(check));
        let is_within_bound = tally.allows(new.count() as u64);

        let mut entries = Vec::new();
        for (username, check) in self.0 {
            let may_suspend = check.is_closed || is_within_bound || !is_bounded(&check);
            let v1::RevocationCheck { failure, is_doubt, is_recorded, is_suspended, is_pause, .. } = check;
            if (failure.is_empty() || is_pause) && scope == Scope::Everything {
                entries.push(Entry::new(None, username.clone(), Verdict::Resume, "it keeps no revoked right".into()));
            }
            if failure.is_empty() {
                continue;
            }

            if may_suspend {
                let entry = Entry::new(None, username, Verdict::Suspend, failure);
                entries.push(Entry { writes_nothing: is_suspended && is_recorded, ..entry });
            } else {
                let entry = Entry::new(None, username, Verdict::Overdue, failure);
                entries.push(Entry { writes_nothing: is_doubt || is_recorded, ..entry });
            }
        }
        entries
    }
}
