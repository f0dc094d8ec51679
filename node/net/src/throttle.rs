//! Enforces the bandwidth limits of one direction of one connection. The limits may change while it runs.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use flotilla_session::Bandwidth;
use tokio::time::{Instant, Sleep};

/// The divisor that gives the burst size from the rate. A burst is a quarter of a second's worth.
const BURST_PER_SECOND: u64 = 4;
/// The minimum burst size. Smaller steps would add overhead for little smoothing.
const MIN_BURST: u64 = 32 * 1024;

#[derive(Default)]
pub struct Throttle {
    bucket: TokenBucket,
    limits: Bandwidth,
    /// The wait for the connection's next turn at its user's shared rate.
    turn: Option<Pin<Box<Sleep>>>,
}

impl Throttle {
    /// Returns how many of the `wanted` bytes may be transferred now. Report the transfer with [`Self::spend`].
    pub fn poll_allowed(&mut self, cx: &mut Context<'_>, limits: Bandwidth, wanted: usize) -> Poll<usize> {
        if let Some(turn) = &mut self.turn {
            ready!(turn.as_mut().poll(cx));
            self.turn = None;
        }
        self.limits = limits;
        let wanted = self.limits.shared.as_ref().map_or(wanted, |shared| wanted.min(shared.turn_bytes()));
        self.bucket.poll_tokens(cx, self.limits.own, wanted)
    }

    pub fn spend(&mut self, moved: usize) {
        self.bucket.spend(self.limits.own, moved);
        let next_turn = self.limits.shared.as_ref().map(|shared| shared.spend(moved));
        self.turn = next_turn.filter(|at| *at > Instant::now()).map(|at| Box::pin(tokio::time::sleep_until(at)));
    }
}

/// A token bucket that counts bytes. A rate of 0 means no limit.
struct TokenBucket {
    tokens: u64,
    filled: Instant,
    sleep: Option<Pin<Box<Sleep>>>,
}

impl Default for TokenBucket {
    fn default() -> Self {
        TokenBucket { tokens: MIN_BURST, filled: Instant::now(), sleep: None }
    }
}

impl TokenBucket {
    /// Returns how many of the `wanted` bytes may be transferred now, at `rate` bytes per second. Only [`Self::spend`]
    /// consumes the tokens.
    fn poll_tokens(&mut self, cx: &mut Context<'_>, rate: u64, wanted: usize) -> Poll<usize> {
        if rate == 0 || wanted == 0 {
            self.sleep = None;
            return Poll::Ready(wanted);
        }
        loop {
            self.fill(rate);
            if self.tokens > 0 {
                self.sleep = None;
                return Poll::Ready(wanted.min(usize::try_from(self.tokens).unwrap_or(usize::MAX)));
            }
            let sleep = self.sleep.get_or_insert_with(|| Box::pin(tokio::time::sleep(pause(rate))));
            ready!(sleep.as_mut().poll(cx));
            self.sleep = None;
        }
    }

    fn spend(&mut self, rate: u64, moved: usize) {
        if rate > 0 {
            self.tokens = self.tokens.saturating_sub(moved as u64);
        }
    }

    fn fill(&mut self, rate: u64) {
        let now = Instant::now();
        let micros = u64::try_from(now.duration_since(self.filled).as_micros()).unwrap_or(u64::MAX);
        let gained = rate.saturating_mul(micros) / 1_000_000;
        if gained > 0 {
            let burst = (rate / BURST_PER_SECOND).max(MIN_BURST);
            self.tokens = self.tokens.saturating_add(gained).min(burst);
            self.filled = now;
        }
    }
}

/// Returns how long to sleep when the token bucket is empty. That is long enough to gain tokens for a sizeable packet,
/// and short enough to keep the transfer smooth.
fn pause(rate: u64) -> Duration {
    Duration::from_micros((16_384 * 1_000_000 / rate).clamp(1_000, 250_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds that transferring `bytes` takes on the paused clock.
    async fn seconds(rate: u64, bytes: usize) -> f64 {
        let mut throttle = Throttle::default();
        let (start, mut left) = (Instant::now(), bytes);
        while left > 0 {
            let step =
                std::future::poll_fn(|cx| throttle.poll_allowed(cx, Bandwidth { own: rate, shared: None }, left)).await;
            throttle.spend(step);
            left -= step;
        }
        start.elapsed().as_secs_f64()
    }

    #[tokio::test(start_paused = true)]
    async fn ten_seconds_worth_takes_ten_seconds() {
        for rate in [10_000, 1_000_000, 200_000_000_u64] {
            let took = seconds(rate, usize::try_from(rate * 10).expect("fits")).await;
            assert!((6.5..10.5).contains(&took), "{rate} B/s: {took} s");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_rate_means_no_wait() {
        assert!(seconds(0, 1 << 30).await < 0.001);
    }
}
