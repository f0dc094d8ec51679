//! Lets the logins of a crowd share log entries (protocol rule 2.7).
//!
//! A commit is quicker than a handshake, so logins that run at the same time would still get an entry each.

use tokio::time::{Duration, Instant};

/// How long the leader holds an entry with a login for further logins.
pub const HOLD: Duration = Duration::from_millis(2);
/// How long a crowd is assumed after its last sign.
const CROWD_TIME: Duration = Duration::from_millis(250);
/// The number of logins that is worth an entry without a wait.
const ENOUGH: usize = 4;

/// Notices a crowd by two logins in one entry. One client alone never causes that, and so never waits.
#[derive(Default)]
pub struct Crowd {
    until: Option<Instant>,
}

impl Crowd {
    /// Records the number of logins in an entry that is proposed.
    pub fn note(&mut self, logins: usize) {
        if logins > 1 {
            self.until = Some(Instant::now() + CROWD_TIME);
        }
    }

    /// Returns whether an entry with this number of logins should wait for more.
    pub fn holds(&self, logins: usize) -> bool {
        (1..ENOUGH).contains(&logins) && self.until.is_some_and(|until| Instant::now() < until)
    }
}

#[cfg(test)]
mod tests {
    use super::{CROWD_TIME, Crowd};

    #[tokio::test(start_paused = true)]
    async fn only_a_login_in_a_crowd_waits() {
        let mut crowd = Crowd::default();
        (0..100).for_each(|_| crowd.note(1));
        assert!(!crowd.holds(1));
        crowd.note(2);
        assert_eq!([0, 1, 100].map(|logins| crowd.holds(logins)), [false, true, false]);
        tokio::time::advance(CROWD_TIME).await;
        assert!(!crowd.holds(1));
    }
}
