//! Compares searches and totals with a plain scan, and tests how gaps are named.

use flotilla_archive::*;
use flotilla_model::event::EventKind;
use flotilla_model::{FileStatus, FileVerb};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use crate::log::*;
use crate::node::*;

const STEP: u64 = DAY_MS / 16;
const OUTCOMES: &[Outcome] = &[Outcome::Ok, Outcome::Failed, Outcome::Refused, Outcome::QuotaExceeded];

/// Spreads a history over a node's two segments, its peer and its window. The leader's clock jumps back once.
fn spread() -> (Log, Node) {
    let mut log = Log::new(NEAR_BOUNDARY, 10).mixed(100, STEP);
    log.wall -= 2 * DAY_MS;
    (0..20).for_each(|_| _ = log.record(report("bob upload /in/a.csv")));
    let node = Node::new(&log, &[&log.events[..50], &log.events[70..115]].concat());
    node.connect(Node::new(&log, &log.events[40..80]));
    (log, node)
}

/// Yields the default value in four of five cases, so that most filters match something.
fn rarely<T: Default + std::fmt::Debug>(values: impl Strategy<Value = T>) -> impl Strategy<Value = T> {
    prop::option::weighted(0.2, values).prop_map(Option::unwrap_or_default)
}

fn word(words: &str) -> impl Strategy<Value = String> {
    rarely(select(Vec::from_iter(words.split(' ').map(String::from))))
}

/// Yields the time of an event, or the millisecond after it.
fn time() -> impl Strategy<Value = u64> {
    rarely((0..100_u64, 0..2_u64).prop_map(|(steps, late)| START + 3_000 + steps * STEP + late))
}

prop_compose! {
    fn filters()(
        (username, role) in (word("ann bob cy"), word("east")),
        path in word(r"/ /in /out/ /in/b/c/d /in/a.csv /out/\xff.txt"),
        name in word(r"a.csv b.csv in *.csv ?.t* [ab].csv \xff.txt"),
        kinds in rarely(subsequence(vec!["upload", "rename", "download_refused", "session_opened"], 1..4)),
        outcome in rarely(select(OUTCOMES).prop_map(Some)),
        address in word("::ffff:192.0.2.1 2001:db8::1"),
        (from_time, until_time) in (time(), time()),
        changes_only in prop::bool::weighted(0.05),
        places in rarely(Just(vec![b"files/bob/ann/in/a.csv".to_vec(), b"files/cy/out/b.csv".to_vec()])),
        part in word(r"A.CSV csv IN/a ?.T [AB].c \xff"),
    ) -> EventFilter {
        let (kinds, address) = (kinds.into_iter().map(String::from).collect(), address.parse().ok());
        let newer = flotilla_archive::NewerConditions { name_part: flotilla_archive::NamePart::new(&part), ..Default::default() };
        EventFilter { username, role, path, name, kinds, outcome, address, from_time, until_time, changes_only, places, newer }
    }
}

#[test]
fn the_pages_of_any_search_equal_a_plain_scan() {
    let ((log, node), runtime) = (spread(), tokio::runtime::Runtime::new().unwrap());
    let cuts = rarely((0..70_u64, 0..70_u64));
    proptest!(|(filter in filters(), newest_first in any::<bool>(), limit in 1..30_usize, cut in cuts)| {
        let numbers = NEAR_BOUNDARY + cut.0..=NEAR_BOUNDARY + 125 - cut.1;
        let mut expected = log.events.clone();
        expected.retain(|event| numbers.contains(&event.number) && filter.matches(event));
        if newest_first {
            expected.reverse();
        }
        let (mut search, mut found) = (Search { filter, numbers, newest_first, limit }, Vec::new());
        while !search.numbers.is_empty() {
            let page = runtime.block_on(node.history.search(&node.state(), search.clone()));
            prop_assert!(page.events.len() <= limit && page.missing.is_empty() && page.rest != search.numbers);
            found.extend(page.events);
            search.numbers = page.rest;
        }
        prop_assert_eq!(found, expected);
    });
}

fn count(log: &Log) -> Totals {
    let mut totals = Totals::default();
    for event in &log.events {
        let Some(username) = event.fact.username().map(ToString::to_string) else { continue };
        let role = event.role().map(ToString::to_string).unwrap_or_default();
        let sum = totals.0.entry(TotalKey { day: event.wall.0 / DAY_MS * DAY_MS, username, role }).or_default();
        match &event.fact {
            EventKind::SessionOpened { .. } => sum.logins += 1,
            EventKind::SessionRefused { .. } => sum.failures += 1,
            EventKind::File(file) if file.status != FileStatus::Ok => sum.failures += 1,
            EventKind::File(file) if file.verb == FileVerb::Upload => {
                sum.uploads += 1;
                sum.bytes_uploaded += file.size;
            }
            EventKind::File(file) if file.verb == FileVerb::Download => {
                sum.downloads += 1;
                sum.bytes_downloaded += file.size;
            }
            _ => {}
        }
    }
    totals.0.retain(|_, sum| *sum != Total::default());
    totals
}

#[test]
fn any_totals_equal_a_plain_count_of_whole_days() {
    let ((log, node), runtime) = (spread(), tokio::runtime::Runtime::new().unwrap());
    proptest!(ProptestConfig::with_cases(64), |(filter in filters())| {
        let mut expected = count(&log);
        expected.0.retain(|key, _| ["", &key.username].contains(&&*filter.username));
        expected.0.retain(|key, _| ["", &key.role].contains(&&*filter.role));
        expected.0.retain(|key, _| key.day + DAY_MS > filter.from_time && !(1..=key.day).contains(&filter.until_time));
        prop_assert_eq!(runtime.block_on(node.history.totals(&node.state(), filter)).unwrap().0, expected);
    });
}

#[tokio::test]
async fn a_gap_is_named_only_if_it_may_hold_a_match() {
    let log = Log::new(1, 2).mixed(40, DAY_MS);
    let node = Node::new(&log, &[&log.events[10..20], &log.events[30..]].concat());
    let time = |number: usize| log.events[number - 1].wall.0;
    for (from_time, until_time, expected) in [
        (0, 0, vec![(1, 10), (21, 30)]),
        (time(11), time(20), vec![(1, 10)]),
        (time(12), time(19), vec![]),
        (time(25), time(26), vec![(21, 30)]),
        (time(32), 0, vec![]),
    ] {
        let filter = EventFilter { username: "nobody".into(), from_time, until_time, ..Default::default() };
        assert_eq!(gaps(&node.find(filter).await.missing), expected, "{from_time} to {until_time}");
    }
    let (_, missing) = node.history.totals(&node.state(), EventFilter::default()).await.unwrap();
    assert_eq!(missing[1..], [Gap { first: 21, last: 30, from_time: time(20), until_time: time(31) }]);
    let changes = node.find(EventFilter { changes_only: true, ..Default::default() }).await;
    assert_eq!((numbers(&changes.events), changes.missing), (vec![1, 3], vec![]), "the state retains these");
}

#[tokio::test]
async fn a_page_of_large_events_ends_early_and_the_next_goes_on() {
    let (mut log, mut large) = (Log::new(1, 2), report("ann upload /a"));
    large.event.path.resize(100_000, b'a');
    (0..30).for_each(|_| _ = log.record(large.clone()));
    let node = Node::new(&log, &log.events);
    assert!(node.history.search(&node.state(), Search::of(1..=u64::MAX)).await.events.len() < 30);
    assert_eq!(numbers(&node.find(EventFilter::default()).await.events), numbers(&log.events));
}

#[tokio::test]
async fn after_the_deadline_no_peer_is_waited_for_and_its_events_are_named_as_missing() {
    let (log, mut node) = spread();
    node.history.deadline = Some(tokio::time::Instant::now());
    let page = node.find(EventFilter::default()).await;
    assert!(gaps(&page.missing).contains(&(log.events[50].number, log.events[69].number)), "{:?}", page.missing);
    assert_eq!(page.events.last(), log.events.last());
}

#[tokio::test]
async fn a_part_is_found_where_the_list_of_names_is_missing_or_damaged() {
    let log = Log::new(1, 2).mixed(60, STEP);
    let newer = NewerConditions { name_part: NamePart::new("A.CSV"), ..NewerConditions::default() };
    let filter = EventFilter { newer, ..EventFilter::default() };
    let expected = Vec::from_iter(log.events.iter().filter(|event| filter.matches(event)).cloned());
    assert!(expected.len() > 3);
    let damages = [
        ("DROP TABLE names", true),
        ("DELETE FROM names WHERE first = 21", true),
        ("UPDATE names SET lines = zeroblob(length(lines)) WHERE first = 21", false),
    ];
    for (damage, is_intact) in damages {
        let node = Node::new(&log, &log.events[..20]);
        log.events[20..].chunks(20).for_each(|part| node.archive.store().append(part).unwrap());
        rusqlite::Connection::open(node.path(SEGMENTS[0])).unwrap().execute_batch(damage).unwrap();
        assert_eq!(node.find(filter.clone()).await.events, expected, "{damage}");
        assert_eq!(Store::verify(&node.path(""), &mut Verifier::default()).is_ok(), is_intact, "{damage}");
    }
}
