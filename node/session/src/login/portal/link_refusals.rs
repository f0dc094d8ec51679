//! Adds to the history why a link has refused a guest (protocol rule 24.14). The guest learns no reason.
//!
//! Anybody may have a link's address, so each node bounds these events. A guest never waits for one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{EventFilter, LinkSelection, NewerConditions, Search};
use flotilla_model::command::PortalStep;
use flotilla_model::level::LINK_HISTORY;
use flotilla_model::{Link, LinkId, SecretDigest, User, Username};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::PortalRefusal;
use crate::connection::Connection;
use crate::core::Core;
use crate::rules::wall_time;

/// The time in which a node records one refusal of each link and reason, and to which the two limits apply.
const PERIOD: Duration = Duration::from_secs(60);
/// The most refusals of one owner's links. It also limits the searches for the revocations of unknown links.
const MAX_OF_OWNER: usize = 20;
const MAX_OF_NODE: usize = 200;
const SEARCH_TIME: Duration = Duration::from_secs(10);

/// The refusals that this node has recorded in the last [`PERIOD`], oldest first.
#[derive(Default)]
pub(crate) struct RecentRefusals(Mutex<VecDeque<Recent>>);

struct Recent {
    at: Instant,
    owner: Option<Username>,
    link: LinkId,
    reason: String,
}

impl RecentRefusals {
    /// Counts a refusal, and returns whether it may be recorded. An unknown link has no owner.
    fn admit(&self, owner: Option<&Username>, link: LinkId, reason: &str) -> bool {
        let mut recent = self.0.lock();
        while recent.front().is_some_and(|oldest| oldest.at.elapsed() >= PERIOD) {
            recent.pop_front();
        }

        let is_repeat = recent.iter().any(|one| one.link == link && one.reason == reason);
        let of_owner = recent.iter().filter(|one| one.owner.as_ref() == owner).count();
        if is_repeat || of_owner >= MAX_OF_OWNER || recent.len() >= MAX_OF_NODE {
            return false;
        }

        recent.push_back(Recent { at: Instant::now(), owner: owner.cloned(), link, reason: reason.to_owned() });
        true
    }
}

impl Core {
    pub fn record_link_refusal(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        owner: &Arc<User>,
        link: LinkId,
        reason: &str,
    ) {
        if self.state().feature_level() < LINK_HISTORY || !self.link_refusals.admit(Some(&owner.username), link, reason)
        {
            return;
        }

        let core = Arc::clone(self);
        let connection = Arc::clone(connection);
        let owner = Arc::clone(owner);
        let step = PortalStep::RecordRefusal { link, reason: reason.to_owned() };
        tokio::spawn(async move { core.submit_for(&connection, &owner, step).await });
    }

    /// Records why the link with this digest has not admitted a guest. An address that never was a link leaves nothing.
    pub(super) fn record_unadmitted(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        digest: &SecretDigest,
        refusal: &PortalRefusal,
    ) {
        if let PortalRefusal::Unavailable(_) = refusal {
            return;
        }

        let state = self.state();
        let id = LinkId::of(digest);
        let Some(link) = state.link(id) else { return self.record_if_revoked(connection, id) };
        let Some(owner) = state.user(&link.owner) else { return };
        if link.spec.digest != *digest {
            return;
        }

        let reason = match (state.link_obstacle(link, wall_time()), refusal) {
            (Some(obstacle), _) => obstacle.to_owned(),
            (None, PortalRefusal::Full(_)) => "its owner is at the session limit".to_owned(),
            (None, PortalRefusal::Forbidden(why)) => format!("its owner's login rules refuse the guest: {why}"),
            (None, _) => "its owner could not be confirmed".to_owned(),
        };
        self.record_link_refusal(connection, owner, id, &reason);
    }

    /// The state forgets a revoked link, so only the history knows its owner.
    fn record_if_revoked(self: &Arc<Self>, connection: &Arc<Connection>, link: LinkId) {
        if self.state().feature_level() < LINK_HISTORY || !self.link_refusals.admit(None, link, "") {
            return;
        }

        let core = Arc::clone(self);
        let connection = Arc::clone(connection);
        tokio::spawn(async move {
            if let Ok(Some(owner)) = timeout(SEARCH_TIME, core.owner_of_revoked(link)).await {
                core.record_link_refusal(&connection, &owner, link, Link::REVOKED);
            }
        });
    }

    async fn owner_of_revoked(&self, link: LinkId) -> Option<Arc<User>> {
        let links = LinkSelection { ids: [link].into(), ..LinkSelection::default() };
        let newer = NewerConditions { links, ..NewerConditions::default() };
        let filter = EventFilter { kinds: vec!["link_revoked".into()], newer, ..EventFilter::default() };
        let search = Search { filter, numbers: 1..=u64::MAX, newest_first: true, limit: 1 };

        let state = self.state();
        let revocation = self.services.history().collect(&state, search).await.events.pop()?;
        let owner = state.user(revocation.fact.username()?)?;

        // A later user may have the name.
        if owner.incarnation > revocation.index { None } else { Some(Arc::clone(owner)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(number: usize) -> LinkId {
        format!("{number:012x}").parse().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_is_bounded_and_leaves_room_for_other_owners() {
        let recent = RecentRefusals::default();
        let users = Vec::from_iter((0..500).map(|number| Username::parse(&format!("u{number}")).unwrap()));
        let admitted =
            |owner, links: std::ops::Range<usize>| links.filter(|at| recent.admit(owner, link(*at), "a")).count();

        assert_eq!(admitted(None, 1_000..2_000), MAX_OF_OWNER);
        assert_eq!(admitted(Some(&users[0]), 0..1) + admitted(Some(&users[0]), 0..1), 1);
        assert!(recent.admit(Some(&users[0]), link(0), "another reason"));
        assert_eq!(admitted(Some(&users[1]), 2_000..3_000), MAX_OF_OWNER);

        let of_others = (2..500).filter(|at| recent.admit(Some(&users[*at]), link(*at), "a")).count();
        assert_eq!(of_others, MAX_OF_NODE - 2 * MAX_OF_OWNER - 2);

        tokio::time::advance(PERIOD).await;
        assert_eq!(admitted(Some(&users[0]), 0..1), 1);
    }
}
