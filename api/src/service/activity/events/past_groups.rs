//! Finds out from the history when a user was a member of which group.

use std::sync::Arc;

use flotilla_archive::{EventFilter, Numbers, Search};
use flotilla_model::{MemberOf, Membership, State, Username};

use crate::human::past_rules;
use crate::service::Service;

/// The number of a user's newest changes that are read. The groups before those are taken to be the same.
const MAX_CHANGES: usize = 1_000;

impl Service {
    /// Returns each group from which the user has inherited, with the events during which it did.
    pub(super) async fn past_groups(&self, state: &Arc<State>, username: &str) -> Vec<(String, Numbers)> {
        let filter = EventFilter { username: username.to_owned(), changes_only: true, ..EventFilter::default() };
        let search = Search { filter, newest_first: true, limit: MAX_CHANGES, ..Search::of(1..=u64::MAX) };
        let user = Username::parse(username).ok().and_then(|name| state.user(&name));
        let (mut groups, mut until) = (user.map(|user| user.groups.clone()).unwrap_or_default(), u64::MAX);
        let mut spans = Vec::new();
        let mut add = |groups: Vec<MemberOf>, numbers: Numbers| {
            let inherited = groups.into_iter().filter(|one| one.membership != Membership::Plain);
            spans.extend(inherited.map(|one| (one.group.to_string(), numbers.clone())));
        };
        for event in self.bounded_history().collect(state, search).await.events {
            if let Some(change) = event.fact.changes().iter().find(|change| change.field == "groups") {
                let earlier = past_rules::groups(&change.before).unwrap_or_default();
                add(std::mem::replace(&mut groups, earlier), event.number..=until);
                until = event.number;
            }
        }
        add(groups, 0..=until);
        spans
    }
}
