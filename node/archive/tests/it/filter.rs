//! Tests what each condition of a filter means, and how paths are shown.

use flotilla_archive::*;
use flotilla_model::FileStatus;
use proptest::prelude::*;

use crate::log::*;
use crate::node::Node;

#[tokio::test]
async fn each_condition_selects_the_expected_events() {
    let mut log = Log::new(1, 1);
    log.create("ann", 1);
    log.log_in("ann").unwrap();
    log.log_in("ann").unwrap_err();
    let [created, opened, turned_away] = [3, 4, 5];
    let upload = log.record(report("ann upload /in/a.csv"));
    let rename = log.record(report("bob rename /ann/in/a.csv /inbox/b[1].csv"));
    let byte = log.record(report(r"bob download /1/2/3/4/\xff"));
    let other_byte = log.record(refusal(r"bob download /1/2/3/5/\xfe", FileStatus::Failed));
    let full = log.record(refusal("ann upload /in", FileStatus::QuotaExceeded));
    log.record(report("cy mkdir /last"));
    let (node, any) = (Node::new(&log, &log.events), EventFilter::default);
    let time = |number: u64| log.events[number as usize - 1].wall.0;
    let path = |path: &str| EventFilter { path: path.into(), ..any() };
    let name = |name: &str| EventFilter { name: name.into(), ..any() };
    let kinds = |kinds: &str| EventFilter { kinds: kinds.split(' ').map(String::from).collect(), ..any() };
    let outcome = |outcome| EventFilter { outcome: Some(outcome), ..any() };
    for (filter, expected) in [
        (EventFilter { username: "ann".into(), ..any() }, vec![created, opened, turned_away, upload, full]),
        (EventFilter { username: "ann".into(), ..outcome(Outcome::Ok) }, vec![opened, upload]),
        (EventFilter { role: "east".into(), ..any() }, vec![upload, full]),
        (EventFilter { address: "192.0.2.1".parse().ok(), ..any() }, vec![opened, turned_away, upload, full]),
        (EventFilter { from_time: time(upload), until_time: time(byte), ..any() }, vec![upload, rename]),
        (EventFilter { changes_only: true, ..any() }, vec![1, created]),
        (EventFilter { places: vec![b"files/bob/ann/in/a.csv".into()], ..any() }, vec![upload, rename]),
        (EventFilter { name: "a.csv".into(), ..path("/inbox") }, vec![]),
        (path("/in/"), vec![upload, full]),
        (path("/inbox"), vec![rename]),
        (path("/1/2/3/4"), vec![byte]),
        (name("in"), vec![full]),
        (name("*.csv"), vec![upload, rename]),
        (name("b[1].csv"), vec![rename]),
        (name("[b-c]*"), vec![rename]),
        (name("?"), vec![byte, other_byte]),
        (name(r"\xff"), vec![byte]),
        (name("%' OR ''='"), vec![]),
        (kinds("upload"), vec![upload, full]),
        (kinds("download_refused user_created"), vec![created, other_byte]),
        (outcome(Outcome::Failed), vec![turned_away, other_byte, full]),
        (outcome(Outcome::Refused), vec![turned_away, other_byte, full]),
        (outcome(Outcome::QuotaExceeded), vec![full]),
    ] {
        let page = node.find(filter.clone()).await;
        assert_eq!((numbers(&page.events), page.missing), (expected, vec![]), "{filter:?}");
    }
}

#[tokio::test]
async fn a_search_for_an_upload_finds_the_operation_that_gave_the_file_its_name() {
    let mut log = Log::new(1, 1);
    let upload = log.record(report("ann upload /tmp/a.csv.filepart"));
    let named = log.record(report("ann rename /tmp/a.csv.filepart /tmp/a.csv"));
    let moved = log.record(report("ann rename /tmp/a.csv /in/a.csv"));
    log.record(report("ann rename /in/a.csv /in/done.txt"));
    log.record(refusal("ann rename /tmp/b.part /in/b.csv", FileStatus::Failed));
    let mut link = report("ann rename /tmp/c.part /out/c.csv");
    link.event.verb = flotilla_model::FileVerb::Hardlink;
    let linked = log.record(link);
    log.record(report("cy mkdir /last"));
    let node = Node::new(&log, &log.events);
    for (name, path, expected) in [
        ("a.csv", "", vec![named]),
        ("*.csv", "", vec![named, linked]),
        ("a.*", "", vec![upload]),
        ("b.csv", "", vec![]),
        ("", "/in", vec![moved]),
        ("", "/in/a.csv", vec![moved]),
        ("", "", vec![upload]),
    ] {
        let (name, path, kinds) = (name.into(), path.into(), vec!["upload".into()]);
        let filter = EventFilter { name, path, kinds, ..EventFilter::default() };
        assert_eq!(numbers(&node.find(filter.clone()).await.events), expected, "{filter:?}");
    }
}

#[test]
fn only_invalid_bytes_and_their_lookalikes_are_escaped() {
    assert_eq!(text::path(b"/\xc3\xa9\\n/\xff/\\xff"), r"/é\n/\xff/\x5cxff");
}

proptest! {
    #[test]
    fn a_shown_path_gives_its_bytes_back(
        bytes in prop::collection::vec(prop::sample::select(&b"\\\\xx5cf\xc3\xa9\xff"[..]), 0..40)
    ) {
        prop_assert_eq!(text::path_bytes(text::path(&bytes).as_bytes()), bytes);
    }
}
