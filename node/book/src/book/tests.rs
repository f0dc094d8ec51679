//! Tests of the quota engine's rules that need no log.

use std::sync::Arc;

use flotilla_model::command::{AccountSettlement, CreditItem};
use flotilla_model::{AccountId, CreditedInode, FirstGrant, Limits, Root, StorageName, Username};

use super::post::Word;
use super::*;
use crate::captures::MAX_HELD;
use crate::event::{Spender, Want};

const INODE: CreditedInode = CreditedInode { inode: 7, birth_ns: 1 };
const TEN: Amount = Amount { bytes: 10, files: 1 };

fn book() -> Book {
    Book::new(BookKey { account: AccountId(1), node: NodeId(1), epoch: Epoch(1), since: 1 }, Amount::ZERO)
}

fn row() -> Account {
    Account::new(AccountId(1), Root::new(StorageName::parse("files").unwrap(), "home").unwrap(), 1)
}

fn hold(book: &mut Book, token: u64, inode: CreditedInode) {
    book.on(Event::Capture { token, applied: 5 });
    book.on(Event::Unlink(token));
    book.on(Event::Hold { token, item: CreditItem { amount: TEN, inode, measured: 5 } });
}

fn book_that_holds_a_credit() -> Book {
    let mut book = book();
    hold(&mut book, 1, INODE);
    book
}

fn credits_after_release(book: &mut Book, known_at: LogIndex) -> Vec<Amount> {
    book.on(Event::Release { token: 1, charged: 25, known_at });
    book.unsettled().credits().iter().map(|item| item.amount).collect()
}

fn report(book: &mut Book) -> AccountSettlement {
    book.say(Word { begun: 8, is_report: true }, 9).settlement
}

#[test]
fn a_release_counts_what_the_file_was_charged_for_in_the_end() {
    let mut book = book_that_holds_a_credit();
    assert_eq!(credits_after_release(&mut book, 0), [Amount::new(25, 1)]);
    assert_eq!(credits_after_release(&mut book, 0).len(), 1, "once");
}

#[test]
fn a_release_does_not_count_what_was_charged_before_a_scan() {
    let mut book = book_that_holds_a_credit();
    book.unseen.begin_scan(4);
    assert_eq!(credits_after_release(&mut book, 3), [TEN]);
}

#[test]
fn a_removed_file_stays_nameless_until_its_last_handle_is_closed_also_without_its_credit() {
    let mut book = book_that_holds_a_credit();
    let is_lost = book.captures.review(&Account { scan_committed: 9, ..row() }, 9);
    assert!(is_lost && book.held_back_bytes() == 0, "a scan has counted without it");
    assert!(report(&mut book).disturbed, "a walk does not find it");
    book.on(Event::EndCapture(1));
    assert!(!report(&mut book).disturbed);
}

#[test]
fn a_credit_too_many_keeps_no_name_in_the_log_and_its_file_stays_nameless() {
    let mut book = book();
    (0..=MAX_HELD as u64).for_each(|inode| hold(&mut book, inode, CreditedInode { inode, birth_ns: 7 }));
    assert_eq!(book.held_back_bytes(), 10 * MAX_HELD as i64);
    book.captures.review(&row(), 9);
    let packed = report(&mut book);
    assert_eq!((packed.mark, packed.settled_through, packed.disturbed), (true, 9, true));
}

#[test]
fn what_held_room_at_a_report_marks_when_it_is_settled() {
    let mut book = book();
    book.on(Event::Raise { upload: 1, want: Want::More(TEN), limits: None });
    assert!(!report(&mut book).mark);
    book.on(Event::Raise { upload: 2, want: Want::More(TEN), limits: None });
    book.on(Event::Publish(2));
    assert!(!report(&mut book.clone()).mark, "it was charged behind the report");
    book.on(Event::Publish(1));
    assert!(report(&mut book).mark, "the walk may have found it");
}

/// After such a review the log may drop the name, and would then count the credit a second time.
#[test]
fn no_credit_comes_behind_a_review_that_saw_its_name_in_the_log() {
    let mut book = book_that_holds_a_credit();
    book.captures.review(&Account { credited: Arc::new([(INODE, 6)].into()), ..row() }, 9);
    assert_eq!(credits_after_release(&mut book, 0), []);
}

#[test]
fn what_an_ask_found_here_is_nobodys_until_the_ask_is_over() {
    let (mut book, limits) = (book(), Limits { bytes: 100, files: 10 });
    let total = |bytes| Want::Total(Amount::new(bytes, 0));
    let raises = |book: &mut Book, upload, bytes| {
        book.on(Event::Raise { upload, want: total(bytes), limits: Some(limits) }).contains(&Action::Charged)
    };
    book.on(Event::FirstGrant(FirstGrant { limits, amount: Amount::new(80, 0) }, 1));
    assert!(raises(&mut book, 1, 70));
    book.send_ask(1, total(100), Spender { username: Username::parse("demo").unwrap(), incarnation: 1 }, limits);
    assert_eq!(book.held(1).bytes, 80);
    assert!(raises(&mut book, 1, 70), "what it held before is its own");
    assert!(!raises(&mut book, 1, 80), "a refusal gives this back at once");
    book.on(Event::Heard(Errand::Grant, None));
    assert!(raises(&mut book, 2, 10) && !raises(&mut book, 1, 80));
}
