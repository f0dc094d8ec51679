//! Deliberate bugs for the fault tests to find.
//!
//! They exist only with the feature `planted-bugs`, which is off by default. Each bug is inactive until [`plant`]
//! enables it. The feature does not compile without debug assertions, so no release contains it.

#[cfg(not(debug_assertions))]
compile_error!("planted-bugs is for debug builds only (`make mutants`): a release must not hold planted bugs");

use std::sync::OnceLock;

static PLANTED: OnceLock<String> = OnceLock::new();

/// The names of the bugs that can be planted.
pub const NAMES: [&str; 19] = [
    // Reads and refusals are answered from the local state.
    "stale-read",
    // A repeated request id is applied again.
    "double-apply",
    // Only the task that acquires the next lease notices an expiry. Acknowledgements do not check it.
    "lease-timer-only",
    // One close in eight leaves its slot taken.
    "slot-leak",
    // A removed file is credited twice.
    "quota-refund",
    // The lease is checked when a request begins, not before its system calls.
    "check-at-dispatch",
    // A removed file is credited, and its removal acknowledged, before its folder is synced.
    "credit-before-sync",
    // A cut is confirmed and does not end the session.
    "no-revoke",
    // A wrong credential is refused on the local state, without a read barrier.
    "refusal-without-barrier",
    // An event stream that resumes from a token repeats the token's event.
    "feed-duplicate",
    // An upload is published at its first write.
    "publish-at-first-write",
    // A close that comes before its open is forgotten.
    "close-before-open",
    // Cuts that arrive in a snapshot end no session.
    "snapshot-cuts-nobody",
    // Votes and entries are acknowledged before they are on the disk.
    "no-sync",
    // A vote is not written: a restart forgets it.
    "vote-not-written",
    // A renewal extends the lease from when it was applied, not from when it was sent.
    "extension-from-apply",
    // A command is answered once the leader has applied it, before this node has.
    "answer-before-apply",
    // The leader confirms reads from its own lease, without a quorum round.
    "lease-read",
    // Reads that arrive while a round is in flight are answered by that round.
    "round-shared-late",
];

/// Enables one bug for this process. Returns `false` if the name is unknown or a bug is already planted.
pub fn plant(name: &str) -> bool {
    NAMES.contains(&name) && PLANTED.set(name.to_owned()).is_ok()
}

/// Returns whether the deliberate bug `name` is enabled in this process.
pub fn is(name: &str) -> bool {
    PLANTED.get().is_some_and(|planted| planted == name)
}
