//! Unit tests of the quota engine that run without a Raft log.

use std::sync::Arc;

use flotilla_model::command::{AccountSettlement, CreditItem};
use flotilla_model::{AccountId, CreditedInode, FirstGrant, Limits, Root, StorageName, Username};

use super::outbox::ScanMessage;
use super::*;
use crate::captures::MAX_HELD;
use crate::event::{ChargeAmount, Spender};

const INODE: CreditedInode = CreditedInode { inode: 7, birth_ns: 1 };
const TEN: Amount = Amount { bytes: 10, files: 1 };

fn engine() -> QuotaEngine {
    QuotaEngine::new(EngineKey { account: AccountId(1), node: NodeId(1), epoch: Epoch(1), since: 1 }, Amount::ZERO)
}

fn row() -> Account {
    Account::new(AccountId(1), Root::new(StorageName::parse("files").unwrap(), "home").unwrap(), 1)
}

fn hold(engine: &mut QuotaEngine, token: u64, inode: CreditedInode) {
    engine.on(Event::Capture { token, applied: 5 });
    engine.on(Event::Unlink(token));
    engine.on(Event::HoldCredit { token, item: CreditItem { amount: TEN, inode, measured: 5 } });
}

fn engine_that_holds_a_credit() -> QuotaEngine {
    let mut engine = engine();
    hold(&mut engine, 1, INODE);
    engine
}

fn credits_after_release(engine: &mut QuotaEngine, known_at: LogIndex) -> Vec<Amount> {
    engine.on(Event::ReleaseCredit { token: 1, charged: 25, known_at });
    engine.unsettled().credits().iter().map(|item| item.amount).collect()
}

fn report(engine: &mut QuotaEngine) -> AccountSettlement {
    engine.build_scan_message(ScanMessage { begun: 8, is_report: true }, 9).settlement
}

#[test]
fn a_release_counts_what_the_file_was_charged_for_in_the_end() {
    let mut engine = engine_that_holds_a_credit();
    assert_eq!(credits_after_release(&mut engine, 0), [Amount::new(25, 1)]);
    assert_eq!(credits_after_release(&mut engine, 0).len(), 1, "once");
}

#[test]
fn a_release_does_not_count_what_was_charged_before_a_scan() {
    let mut engine = engine_that_holds_a_credit();
    engine.disturbances.begin_scan(4);
    assert_eq!(credits_after_release(&mut engine, 3), [TEN]);
}

#[test]
fn a_removed_file_stays_nameless_until_its_last_handle_is_closed_also_without_its_credit() {
    let mut engine = engine_that_holds_a_credit();
    let is_lost = engine.captures.review(&Account { scan_committed: 9, ..row() }, 9);
    assert!(is_lost && engine.held_back_bytes() == 0, "a scan has counted without it");
    assert!(report(&mut engine).disturbed, "a walk does not find it");
    engine.on(Event::EndCapture(1));
    assert!(!report(&mut engine).disturbed);
}

#[test]
fn a_credit_too_many_keeps_no_name_in_the_log_and_its_file_stays_nameless() {
    let mut engine = engine();
    (0..=MAX_HELD as u64).for_each(|inode| hold(&mut engine, inode, CreditedInode { inode, birth_ns: 7 }));
    assert_eq!(engine.held_back_bytes(), 10 * MAX_HELD as i64);
    engine.captures.review(&row(), 9);
    let packed = report(&mut engine);
    assert_eq!((packed.mark, packed.settled_through, packed.disturbed), (true, 9, true));
}

#[test]
fn what_held_room_at_a_report_marks_when_it_is_settled() {
    let mut engine = engine();
    engine.on(Event::TryCharge { upload: 1, want: ChargeAmount::More(TEN), limits: None });
    assert!(!report(&mut engine).mark);
    engine.on(Event::TryCharge { upload: 2, want: ChargeAmount::More(TEN), limits: None });
    engine.on(Event::Publish(2));
    assert!(!report(&mut engine.clone()).mark, "it was charged behind the report");
    engine.on(Event::Publish(1));
    assert!(report(&mut engine).mark, "the walk may have found it");
}

/// A removed file is still open here when the engine sees that the account has already freed its quota. Closing the
/// file must free nothing.
///
/// By then the replicated state may have forgotten the file, and would free its quota a second time.
#[test]
fn no_credit_comes_behind_a_review_that_saw_its_name_in_the_log() {
    let mut engine = engine_that_holds_a_credit();
    engine.captures.review(&Account { credited: Arc::new([(INODE, 6)].into()), ..row() }, 9);
    assert_eq!(credits_after_release(&mut engine, 0), []);
}

#[test]
fn what_an_ask_found_here_is_nobodys_until_the_ask_is_over() {
    let (mut engine, limits) = (engine(), Limits { bytes: 100, files: 10 });
    let total = |bytes| ChargeAmount::Total(Amount::new(bytes, 0));
    let raises = |engine: &mut QuotaEngine, upload, bytes| {
        engine.on(Event::TryCharge { upload, want: total(bytes), limits: Some(limits) }).contains(&Action::Charged)
    };
    engine.on(Event::FirstGrant(FirstGrant { limits, amount: Amount::new(80, 0) }, 1));
    assert!(raises(&mut engine, 1, 70));
    engine.send_request(1, total(100), Spender { username: Username::parse("demo").unwrap(), incarnation: 1 }, limits);
    assert_eq!(engine.held(1).bytes, 80);
    assert!(raises(&mut engine, 1, 70), "what it held before is its own");
    assert!(!raises(&mut engine, 1, 80), "a refusal gives this back at once");
    engine.on(Event::Replied(ProposalKind::Grant, None));
    assert!(raises(&mut engine, 2, 10) && !raises(&mut engine, 1, 80));
}
