//! Limits the requests that one node serves for one link.

use std::collections::HashMap;
use std::time::Duration;

use flotilla_model::LinkId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::failure::Outcome;

/// The time between two requests of one link on one node, and the longest wait for a turn.
const PACE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3));

/// The time of each busy link's next request.
#[derive(Default)]
pub(crate) struct Pace(Mutex<HashMap<LinkId, Instant>>);

impl Pace {
    pub(super) async fn wait(&self, link: LinkId) -> Outcome<()> {
        let turn = self.reserve(link).ok_or_else(super::busy)?;
        tokio::time::sleep_until(turn).await;
        Ok(())
    }

    fn reserve(&self, link: LinkId) -> Option<Instant> {
        let (mut links, now) = (self.0.lock(), Instant::now());
        links.retain(|_, next| *next > now);
        let next = links.entry(link).or_insert(now);
        (*next <= now + PACE.1).then(|| std::mem::replace(next, *next + PACE.0))
    }
}
