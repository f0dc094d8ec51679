//! Lists the overlaps between roles, and warns of what a role's users keep when the role is narrowed.

use std::sync::Arc;

use flotilla_model::{Name, Overlap, RecordKind, Referrer, RoleSpec, State, Username};

use super::generic::RecordPolicy;
use crate::access::{RecordAction, Verb};
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{Caller, Service};

/// The number of users that one page of overlaps examines.
const MAX_EXAMINED: usize = 50_000;

impl Service {
    /// Returns about `size` overlaps of the users after `after`, and the last user examined if more follow.
    pub async fn overlaps(
        &self,
        caller: &Caller,
        after: Option<Username>,
        size: usize,
        stale: bool,
    ) -> Result<(Arc<State>, Vec<Overlap>, Option<Username>), ApiError> {
        caller.authorize(Verb::Record(RecordAction::List, RecordKind::Role))?;
        let state = self.state(stale).await?;
        let page = tokio::task::spawn_blocking(move || {
            let mut found = Vec::new();
            let last = state.users_after(after.as_ref()).enumerate().find_map(|(at, user)| {
                found.extend(state.overlaps_of(user));
                (found.len() >= size || at >= MAX_EXAMINED).then(|| user.username.clone())
            });
            (state, found, last)
        });
        page.await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
    }
}

impl RecordPolicy for RoleSpec {
    fn warn(state: &State, name: &Name, before: &Self, after: &Self) {
        warn_of_kept_portal(state, name, before, after);

        let (was, is, allotted) = (before.ceilings.amounts(), after.ceilings.amounts(), state.allotted(name));
        for (at, field) in ["total_quota_size", "total_sessions", "total_transfer_size"].into_iter().enumerate() {
            if is[at] == 0 || is[at] == was[at] {
                continue;
            }
            let unlimited = state.referrers(RecordKind::Role, name).find_map(|referrer| match referrer {
                Referrer::User(username) => state.user(username).filter(|user| user.allotment()[at] == 0),
                _ => None,
            });
            if let Some(user) = unlimited {
                request_context::warn(format!("{field}: {} stays unlimited until you give it a limit", user.username));
            }
            if allotted[at] > u128::from(is[at]) {
                request_context::warn(format!("{field}: the users have {} already, and keep it", allotted[at]));
            }
        }
    }
}

/// Names the users who have a part of the portal that their role may no longer grant.
fn warn_of_kept_portal(state: &State, role: &Name, before: &RoleSpec, after: &RoleSpec) {
    const MAX_NAMED: usize = 10;

    for right in before.may_grant_portal.iter().filter(|right| !after.may_grant_portal.contains(right)) {
        let mut holders = state.referrers(RecordKind::Role, role).filter_map(|referrer| match referrer {
            Referrer::User(username) => state.user(username).filter(|user| user.own_rules().portal.contains(right)),
            _ => None,
        });
        let names = Vec::from_iter(holders.by_ref().take(MAX_NAMED).map(|user| user.username.as_str())).join(", ");
        let more = if holders.next().is_some() { " and more" } else { "" };

        if !names.is_empty() {
            request_context::warn(format!(
                "may_grant_portal: these users keep the right {right} until an admin changes them: {names}{more}"
            ));
        }
    }
}
