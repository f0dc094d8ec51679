//! Slows a user whose requests are refused at a high rate. Each refusal costs a log line and an event.

use std::collections::HashMap;
use std::time::Duration;

use flotilla_model::Username;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The time between the answers to one user's refused requests, once the user has had a [`BURST`] of them.
const INTERVAL: Duration = Duration::from_millis(10);
const BURST: u32 = 1_000;
const MAX_DELAY: Duration = Duration::from_secs(30);

/// The time at which each user's refusals so far will have been paid off, at one per [`INTERVAL`].
#[derive(Default)]
pub(crate) struct RefusalPacer(Mutex<HashMap<Username, Instant>>);

impl RefusalPacer {
    /// Counts a refusal, and returns how long its answer must wait.
    pub fn delay(&self, username: &Username) -> Duration {
        let (now, mut users) = (Instant::now(), self.0.lock());
        users.retain(|_, paid_at| *paid_at > now);
        let paid_at = users.entry(username.clone()).or_insert(now);
        *paid_at = (*paid_at + INTERVAL).min(now + INTERVAL * BURST + MAX_DELAY);
        (*paid_at - now).saturating_sub(INTERVAL * BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_flooding_user_waits_and_only_for_a_while() {
        let (pacer, [flooder, other]) =
            (RefusalPacer::default(), ["a", "b"].map(|name| Username::parse(name).unwrap()));
        let delays = Vec::from_iter((0..10_000).map(|_| pacer.delay(&flooder)));
        assert_eq!(
            [delays[999], delays[1_000], delays[1_099], delays[9_999]],
            [Duration::ZERO, INTERVAL, INTERVAL * 100, MAX_DELAY]
        );
        assert_eq!(pacer.delay(&other), Duration::ZERO);
        tokio::time::advance(MAX_DELAY + INTERVAL).await;
        assert_eq!(pacer.delay(&flooder), Duration::ZERO);
    }
}
