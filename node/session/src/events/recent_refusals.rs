//! Bounds the events for the refusals of links, because anybody may have a link's address (protocol rule 24.14).

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_model::{LinkId, Username};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The time in which a node records one refusal of each link and reason, and to which the two limits apply.
const PERIOD: Duration = Duration::from_secs(60);
/// The most refusals of one owner's links. It also limits the searches for the revocations of unknown links.
const MAX_OF_OWNER: usize = 20;
const MAX_OF_NODE: usize = 200;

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
    pub fn admit(&self, owner: Option<&Username>, link: LinkId, reason: &str) -> bool {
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
