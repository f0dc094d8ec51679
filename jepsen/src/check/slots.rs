//! Checks that a user's session limit holds across the cluster (promise P1).
//!
//! The sessions that are certainly alive must never exceed the limit. A login may be refused only if enough sessions
//! may have been alive to reach the limit.

use super::{Findings, JUDGED_AT_REST};

/// The timeline of one session, as its client saw it. Times are in nanoseconds since the run began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    pub name: String,
    /// When the login was requested.
    pub asked: u64,
    /// When the login succeeded, if it did.
    pub served: Option<u64>,
    /// When the client sent its last successful request. The session was alive at least until then, because a dead
    /// session never serves again.
    pub last_asked: u64,
    /// The latest time at which the session would count against the limit, given a clean disconnect and no fault.
    pub left_by: u64,
    /// The latest time at which the session may count against the limit, allowing for faults and a dropped connection.
    pub gone_by: u64,
}

impl Session {
    /// Returns the period in which the session certainly worked, from its first reply to its last acknowledged request.
    fn certain(&self) -> Option<(u64, u64)> {
        self.served.map(|from| (from, self.last_asked)).filter(|(from, to)| from < to)
    }
}

/// A value of the user's limit and when it may have been in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    pub max_sessions: u64,
    /// When the command that set the limit was sent.
    pub from: u64,
    /// When the next limit had replaced this one on every node, or `u64::MAX` for the last limit.
    pub until: u64,
}

/// A login that was refused because the limit was reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub asked: u64,
    pub answered: u64,
    /// Whether all nodes had recovered from the last fault.
    pub at_rest: bool,
}

/// Returns `(start, 1)` and `(end, -1)` for each interval, sorted by time. Their running sum is the number of open
/// intervals. At equal times, ends sort before starts.
fn sweep(intervals: impl Iterator<Item = (u64, u64)>) -> Vec<(u64, i64)> {
    let mut changes: Vec<(u64, i64)> = intervals.flat_map(|(from, to)| [(from, 1), (to, -1)]).collect();
    changes.sort_unstable();
    changes
}

/// Checks the rule `S-safe`: a user never has more concurrent sessions than the limit allows.
///
/// A session counts only while it certainly worked. While the limit is being changed, the highest possible value
/// applies.
pub fn safe(user: &str, sessions: &[Session], limits: &[Limit], findings: &mut Findings) {
    findings.checked += sessions.len() as u64;
    let mut now = 0;
    for (at, change) in sweep(sessions.iter().filter_map(Session::certain)) {
        now += change;
        let highest =
            limits.iter().filter(|limit| limit.from <= at && at <= limit.until).map(|limit| limit.max_sessions);
        let Some(highest) = highest.max() else {
            findings.unknown.push(format!("{user}: no limit is known at {at}"));
            return;
        };
        if change > 0 && highest != 0 && now > highest as i64 {
            let who: Vec<&str> = sessions
                .iter()
                .filter(|session| session.certain().is_some_and(|(from, to)| from <= at && at < to))
                .map(|session| session.name.as_str())
                .collect();
            findings.violated("S-safe", at, format!("{user}: {now} sessions served at once, limit {highest}: {who:?}"));
        }
        findings.count("limit reached", u64::from(change > 0 && highest != 0 && now == highest as i64));
    }
}

/// Checks the rule `S-spurious`: a login may be refused only if the user may have been at the session limit at some
/// instant of that login.
///
/// A refusal counts as fully checked only if it cannot be explained by a lost session that the cluster had not yet
/// noticed.
pub fn spurious(user: &str, refusals: &[Refusal], sessions: &[Session], limits: &[Limit], findings: &mut Findings) {
    findings.count("refusals", refusals.len() as u64);
    let changes = sweep(sessions.iter().map(|session| (session.asked, session.gone_by)));
    for refusal in refusals {
        let left = |one: &Session| one.left_by < one.gone_by && one.left_by < refusal.answered;
        let excused = sessions.iter().any(|one| left(one) && refusal.asked <= one.gone_by);
        findings.count("refusals judged", u64::from(!excused));
        findings.count(JUDGED_AT_REST, u64::from(!excused && refusal.at_rest));
        let within = |limit: &&Limit| limit.from <= refusal.answered && refusal.asked <= limit.until;
        let lowest = limits.iter().filter(within).map(|limit| limit.max_sessions).min();
        let (mut now, mut max) = (0i64, 0i64);
        for (at, change) in &changes {
            if *at > refusal.answered {
                break;
            }
            if *at >= refusal.asked {
                max = max.max(now);
            }
            now += change;
        }
        max = max.max(now);
        if let Some(lowest) = lowest
            && max < lowest as i64
        {
            let text = format!("{user}: refused although at most {max} of {lowest} slots can have been taken");
            findings.violated("S-spurious", refusal.asked, text);
        }
    }
}
