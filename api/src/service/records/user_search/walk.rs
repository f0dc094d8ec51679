//! Walks the users for one page of a search.

use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use std::sync::Arc;

use flotilla_model::{Name, State, User, Username};

use super::cursor::Cursor;
use super::filter::Filter;
use super::order::{Lowest, SortKey, UserOrder};
use super::parse::parse;
use super::{FoundUsers, MAX_FOUND, UserQuery, UserSummary};
use crate::error::ApiError;

type NameRange = (Bound<String>, Bound<String>);

/// A validated search.
pub(super) struct Search {
    query: UserQuery,
    /// The role that the caller is restricted to.
    tenant: Option<Name>,
    filter: Filter,
    order: UserOrder,
    after: Option<Cursor>,
}

impl Search {
    pub fn new(query: &UserQuery, tenant: Option<Name>, now: u64) -> Result<Search, ApiError> {
        if !(1..=MAX_FOUND).contains(&query.limit) {
            return Err(ApiError::field("limit", format_args!("from 1 to {MAX_FOUND}")));
        }
        let filter = parse(&query.filter, now)?;
        let order = match query.sort.as_str() {
            "" => UserOrder::default(),
            sort => sort.parse().map_err(|why| ApiError::field("sort", why))?,
        };
        let after = Cursor::decode(query);
        if after.is_none() && !query.page_token.is_empty() {
            return Err(ApiError::field("page_token", "it does not belong to a search with this filter and order"));
        }
        Ok(Search { query: query.clone(), tenant, filter, order, after })
    }

    pub fn needs_all_users(&self) -> bool {
        self.order.key != SortKey::Name
    }

    /// Finds the page. A walk in name order calls `is_spent` with the number of its steps, and stops if that is true.
    pub fn run(&self, state: &State, is_spent: impl Fn(usize) -> bool) -> FoundUsers {
        let total = count_users(state, self.tenant.as_ref());
        let page = if self.needs_all_users() { self.by_rank(state) } else { self.by_name(state, is_spent) };
        let matched = if self.filter.terms.is_empty() { Some(total) } else { page.matched };
        FoundUsers { total, matched, searched: page.searched.min(total), ..page }
    }

    fn by_name(&self, state: &State, is_spent: impl Fn(usize) -> bool) -> FoundUsers {
        let (searched, offset) = self.after.as_ref().map_or((0, 0), |after| (after.searched, after.matched));
        let mut page = FoundUsers { searched, offset, ..FoundUsers::default() };
        // Only the first page spends the rest of its time on counting the matches.
        let counts_on = self.after.is_none() && !self.filter.terms.is_empty();
        let (limit, mut matches, mut last, mut is_at_end) = (self.query.limit, 0, None, true);
        for (steps, (name, user)) in self.candidates(state, self.ranges_left(), self.order.descending).enumerate() {
            if (matches > limit && !counts_on) || (steps > 0 && is_spent(steps)) {
                is_at_end = false;
                break;
            }
            let hit = user.filter(|user| self.filter.matches(state, user));
            matches += usize::from(hit.is_some());
            if matches <= limit {
                page.users.extend(hit.map(|user| UserSummary::of(state, user, self.filter.now)));
                page.searched += usize::from(user.is_some());
                last = Some(name);
            }
        }
        let next_page_token = self.token(&page, last.filter(|_| matches > limit || !is_at_end).map(|name| (0, name)));
        let incomplete = !is_at_end && matches < limit;
        FoundUsers { matched: is_at_end.then_some(offset + matches), incomplete, next_page_token, ..page }
    }

    fn by_rank(&self, state: &State) -> FoundUsers {
        let (mut page, mut lowest) = (FoundUsers::default(), Lowest::new(self.query.limit));
        let users = self.candidates(state, self.ranges(), false).filter_map(|(_, user)| user);
        for user in users.inspect(|_| page.searched += 1).filter(|user| self.filter.matches(state, user)) {
            let rank = self.order.rank(state, user);
            if self.after.as_ref().is_some_and(|after| (rank, &user.username) <= (after.rank, &after.name)) {
                page.offset += 1;
            } else {
                lowest.offer(rank, &user.username);
            }
        }
        let (left, rows) = (lowest.offered, lowest.into_sorted());
        let users = rows.iter().filter_map(|(_, name)| state.user(name));
        page.users = users.map(|user| UserSummary::of(state, user, self.filter.now)).collect();
        let next_page_token = self.token(&page, rows.last().copied().filter(|_| left > rows.len()));
        FoundUsers { matched: Some(page.offset + left), next_page_token, ..page }
    }

    /// Returns the token that continues after the rank and name in `last`, or an empty one.
    fn token(&self, page: &FoundUsers, last: Option<(u64, &Username)>) -> String {
        let Some((rank, name)) = last else { return String::new() };
        let matched = page.offset + page.users.len();
        Cursor { name: name.clone(), rank, searched: page.searched, matched }.encode(&self.query)
    }

    /// Returns the users in `ranges`. A tenant's walk visits no other users, so no token or count can reveal one.
    fn candidates<'a>(
        &'a self,
        state: &'a State,
        ranges: Vec<NameRange>,
        backwards: bool,
    ) -> impl Iterator<Item = (&'a Username, Option<&'a Arc<User>>)> {
        let role = self.tenant.as_ref().or(self.filter.role());
        ranges.into_iter().flat_map(move |(from, until)| {
            let (from, until) = (from.as_ref().map(String::as_str), until.as_ref().map(String::as_str));
            let mut users = state.users_between(role, from, until);
            std::iter::from_fn(move || if backwards { users.next_back() } else { users.next() })
        })
    }

    /// Returns the disjoint ranges of names to walk, in the order of the result.
    fn ranges(&self) -> Vec<NameRange> {
        // A name has at most 255 bytes, so this sorts after every name with the prefix.
        let end = |prefix: &str| format!("{prefix}{}", char::MAX.to_string().repeat(64));
        let with_prefix = |prefix: &str| (Included(prefix.to_owned()), Excluded(end(prefix)));
        match (self.filter.prefix(), self.filter.first_word()) {
            (Some(prefix), _) => vec![with_prefix(prefix)],
            (None, Some(word)) if self.query.sort.is_empty() => {
                vec![with_prefix(word), (Unbounded, Excluded(word.to_owned())), (Included(end(word)), Unbounded)]
            }
            _ => vec![(Unbounded, Unbounded)],
        }
    }

    /// Returns the part of [`Search::ranges`] that follows the cursor.
    fn ranges_left(&self) -> Vec<NameRange> {
        let Some(name) = self.after.as_ref().map(|after| after.name.to_string()) else { return self.ranges() };
        let mut left: Vec<_> = self.ranges().into_iter().skip_while(|range| !range.contains(&name)).collect();
        if let Some((from, until)) = left.first_mut() {
            let start = if self.order.descending { until } else { from };
            *start = Excluded(name);
        }
        left
    }
}

/// Counts the users of a tenant, or all users.
pub(super) fn count_users(state: &State, tenant: Option<&Name>) -> usize {
    tenant.map_or_else(|| state.user_count(), |role| state.role_user_count(role))
}
