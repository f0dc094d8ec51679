//! Checks that once a revocation is acknowledged, no new request of a revoked session succeeds (promise P3).
//!
//! The acknowledgement may list nodes that did not confirm the revocation. Those may keep serving for the duration of
//! one lease.

use std::collections::BTreeMap;

use super::Findings;

/// How long a node that did not confirm a revocation may keep serving the revoked sessions, in nanoseconds.
const TTL: u64 = 6_000_000_000;
/// How long a revocation may take without faults, in nanoseconds. The server waits this long for all nodes to confirm
/// it, and the commit takes almost no time.
const REPLY: u64 = 1_000_000_000;

/// An acknowledged revocation of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revocation {
    pub user: String,
    pub invoked: u64,
    pub returned: u64,
    pub unconfirmed: Vec<u64>,
    /// Whether a fault or its effects overlapped the revocation.
    pub disturbed: bool,
    /// The one session that is affected, or `None` for all.
    pub only: Option<u64>,
    /// How many of the user's sessions may stay open after the revocation.
    pub keeps: u64,
    /// Whether new logins with the sessions' credential must fail.
    pub bars: bool,
}

impl Revocation {
    fn concerns(&self, session: u64) -> bool {
        self.only.is_none_or(|only| only == session)
    }
}

/// An acknowledged operation or a successful login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcknowledgedOp {
    pub user: String,
    pub node: u64,
    pub session: u64,
    pub invoked: u64,
    pub login: bool,
}

/// The bytes that a client with a stalled download received after its revocation was acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LateBytes {
    pub user: String,
    pub node: u64,
    pub session: u64,
    pub at_ns: u64,
    pub bytes: u64,
}

/// Checks the rule `R-bytes`: a client receives no more bytes once its session is revoked.
///
/// Returns `false` if there was nothing to check, because the session's node confirmed no revocation of that session.
pub fn received(revocations: &[Revocation], one: &LateBytes, findings: &mut Findings) -> bool {
    let ends_it = |revocation: &&Revocation| {
        revocation.user == one.user && revocation.concerns(one.session) && revocation.keeps == 0
    };
    let Some(revocation) = revocations.iter().filter(ends_it).find(|all| !all.unconfirmed.contains(&one.node)) else {
        return false;
    };
    if one.bytes > 0 {
        let LateBytes { user, node, bytes, .. } = one;
        let since = one.at_ns.saturating_sub(revocation.returned) as f64 / 1e9;
        let text = format!("{user}: {bytes} bytes came from node {node} in {since:.3} s after the reply");
        findings.violated("R-bytes", one.at_ns, text);
    }
    true
}

/// Checks each acknowledged operation against the revocation of its user, if any.
pub fn check(revocations: &[Revocation], acknowledged: &[AcknowledgedOp], findings: &mut Findings) {
    for revocation in revocations {
        findings.checked += 1;
        let own = || acknowledged.iter().filter(|one| one.user == revocation.user);
        let concerned = || own().filter(|one| revocation.concerns(one.session));
        // The reply concerns the sessions that were alive when the revocation was requested.
        let alive = concerned().filter(|one| {
            !one.login && one.invoked < revocation.invoked && one.invoked + 500_000_000 > revocation.invoked
        });
        let nodes: std::collections::BTreeSet<u64> = alive.map(|one| one.node).collect();
        findings.count("sessions alive at a revocation", nodes.len() as u64);
        findings.count("nodes that did not confirm", revocation.unconfirmed.len() as u64);
        findings.count("revocations with nothing disturbed", u64::from(!revocation.disturbed));
        if !revocation.disturbed && !revocation.unconfirmed.is_empty() {
            let Revocation { user, unconfirmed, .. } = revocation;
            let text = format!("{user}: nodes {unconfirmed:?} did not confirm although nothing was disturbed");
            findings.violated("R-unconfirmed", revocation.returned, text);
        }
        let slow = revocation.returned - revocation.invoked > REPLY;
        findings.count("replies over a second", u64::from(slow));
        if slow && !revocation.disturbed {
            let took = (revocation.returned - revocation.invoked) as f64 / 1e9;
            let text = format!("{}: the reply took {took:.3} s although nothing was disturbed", revocation.user);
            findings.violated("R-slow", revocation.returned, text);
        }
        let late = |one: &&AcknowledgedOp| {
            let named = revocation.unconfirmed.contains(&one.node);
            one.invoked > revocation.returned && (one.login || !named || one.invoked - revocation.returned > TTL)
        };
        let logins = own().filter(|one| one.login && revocation.bars).filter(late);
        // Each session's first late operation. The server chooses which sessions may continue.
        let mut going_on: BTreeMap<u64, &AcknowledgedOp> = BTreeMap::new();
        for one in concerned().filter(|one| !one.login).filter(late) {
            going_on.entry(one.session).or_insert(one);
        }
        for one in logins.chain(going_on.into_values().skip(revocation.keeps as usize)) {
            let what = if one.login { "a login was let in" } else { "an operation was acknowledged" };
            let text = format!(
                "{}: {what} on node {} that was asked {:.3} s after the reply, which named {:?}",
                one.user,
                one.node,
                (one.invoked - revocation.returned) as f64 / 1e9,
                revocation.unconfirmed
            );
            findings.violated("R-late", one.invoked, text);
        }
    }
}
