//! Tests the revocation checker with operations that succeed after a revocation was acknowledged.

use flotilla_jepsen::check::Findings;
use flotilla_jepsen::check::revocation::{AcknowledgedOp, LateBytes, Revocation, check, received};

use super::rules;

const SECOND: u64 = 1_000_000_000;

/// Builds a revocation of all sessions of user `u`. `unconfirmed` lists the nodes that did not confirm the revocation.
fn revocation(invoked: u64, took: u64, unconfirmed: &[u64], disturbed: bool) -> Revocation {
    let (returned, unconfirmed) = (invoked + took, unconfirmed.to_vec());
    Revocation { user: "u".into(), invoked, returned, unconfirmed, disturbed, only: None, keeps: 0, bars: true }
}

fn found(unconfirmed: &[u64], node: u64, invoked: u64, login: bool) -> Vec<&'static str> {
    let revocation = revocation(9 * SECOND, SECOND, unconfirmed, true);
    let acknowledged = AcknowledgedOp { user: "u".into(), node, session: 1, invoked, login };
    let mut findings = Findings::new("revocation");
    check(&[revocation], &[acknowledged], &mut findings);
    rules(&findings)
}

#[test]
fn nothing_asked_after_the_reply_is_acknowledged_on_a_node_that_confirmed() {
    assert!(found(&[], 1, 10 * SECOND - 1, false).is_empty());
    assert_eq!(found(&[], 1, 10 * SECOND + 1, false), ["R-late"]);
    assert_eq!(found(&[2], 1, 11 * SECOND, false), ["R-late"], "another node is named");
}

#[test]
fn a_named_node_has_a_lease_time_and_lets_nobody_in() {
    assert!(found(&[1], 1, 15 * SECOND, false).is_empty());
    assert_eq!(found(&[1], 1, 17 * SECOND, false), ["R-late"]);
    assert_eq!(found(&[1], 1, 11 * SECOND, true), ["R-late"]);
}

#[test]
fn a_node_that_does_not_confirm_is_excused_only_by_a_fault() {
    let named = |disturbed| {
        let mut findings = Findings::new("revocation");
        check(&[revocation(1, 1, &[2], disturbed)], &[], &mut findings);
        (rules(&findings), findings.counts["revocations with nothing disturbed"])
    };
    assert_eq!(named(false), (vec!["R-unconfirmed"], 1));
    assert_eq!(named(true), (vec![], 0));
}

#[test]
fn a_reply_over_a_second_is_excused_only_by_a_fault() {
    let slow = |took, disturbed| {
        let mut findings = Findings::new("revocation");
        check(&[revocation(SECOND, took, &[], disturbed)], &[], &mut findings);
        rules(&findings)
    };
    assert!(slow(SECOND, false).is_empty());
    assert_eq!(slow(SECOND + 1, false), ["R-slow"]);
    assert!(slow(SECOND + 1, true).is_empty());
}

/// Returns the rules that are violated if `sessions` and a new login are still served after `revocation` was
/// acknowledged.
fn goes_on(revocation: Revocation, sessions: &[u64]) -> Vec<&'static str> {
    let one = |session, login| AcknowledgedOp { user: "u".into(), node: 1, session, invoked: 11 * SECOND, login };
    let mut all: Vec<AcknowledgedOp> = sessions.iter().map(|session| one(*session, false)).collect();
    all.push(one(9, true));
    let mut findings = Findings::new("revocation");
    check(&[revocation], &all, &mut findings);
    rules(&findings)
}

#[test]
fn a_kick_ends_its_session_and_no_other() {
    let kick = Revocation { only: Some(2), bars: false, ..revocation(9 * SECOND, SECOND, &[], true) };
    assert!(goes_on(kick.clone(), &[1, 3]).is_empty());
    assert_eq!(goes_on(kick, &[1, 2, 3]), ["R-late"]);
}

#[test]
fn of_a_lowered_limit_so_many_sessions_go_on_and_no_more() {
    let limit = Revocation { keeps: 1, bars: false, ..revocation(9 * SECOND, SECOND, &[], true) };
    assert!(goes_on(limit.clone(), &[3]).is_empty());
    assert_eq!(goes_on(limit.clone(), &[1, 3]), ["R-late"]);
    assert_eq!(goes_on(Revocation { bars: true, ..limit }, &[1]), ["R-late"], "a login by a credential that is gone");
}

#[test]
fn bytes_that_come_to_a_stalled_reader_after_the_reply_are_found_where_the_node_confirmed() {
    let with = |unconfirmed: &[u64], bytes: u64| {
        let one = LateBytes { user: "u".into(), node: 1, session: 4, at_ns: 11 * SECOND, bytes };
        let mut findings = Findings::new("revocation");
        let judged = received(&[revocation(9 * SECOND, SECOND, unconfirmed, false)], &one, &mut findings);
        (judged, rules(&findings))
    };
    assert_eq!(with(&[], 0), (true, vec![]));
    assert_eq!(with(&[2], 1), (true, vec!["R-bytes"]));
    assert_eq!(with(&[1], 1), (false, vec![]), "for a lease time it may go on there");
}
