//! Tests that the parts of a download fire an automation once, and that looks fire none (protocol rule 23.12).

use std::collections::BTreeSet;
use std::ops::Range;

use flotilla_model::command::FileReport;
use flotilla_model::event::Detail;
use flotilla_model::*;
use proptest::prelude::*;

use crate::automations::{add, jobs};
use crate::file_events::{logged_in, upload};
use crate::world::*;

/// A user who downloads one file.
pub struct Reader {
    pub world: World,
    session: SessionId,
    automation: AutomationId,
    file: SentBytes,
    now_ms: u64,
}

impl Reader {
    pub fn new() -> Reader {
        let (mut world, session) = logged_in(level::ORDERED_JOBS);
        let spec = AutomationSpec {
            trigger: Trigger::Download,
            path: "/".into(),
            call: "erp".into(),
            digest_seconds: 60,
            ..Default::default()
        };

        let automation = add(&mut world, "a", spec);
        let file = SentBytes { file: (1, 1), size: 8, modified: (1, 0), ranges: ByteRanges::default() };
        Reader { world, session, automation, file, now_ms: 100 }
    }

    /// Records a download that ends 10 ms after the one before it, and returns its event's number.
    fn record(&mut self, range: Range<u64>, status: FileStatus, elapsed_ms: u64) -> u64 {
        let has_reached_end = range.end == self.file.size;
        let mut details = vec![Detail::ReachedEnd(has_reached_end)];
        if has_reached_end && range.start > 0 {
            details.push(Detail::Skipped);
        }

        let mut sent = self.file.clone();
        let size = range.end - range.start + sent.ranges.end() - sent.ranges.last_start();
        sent.ranges.add(range);
        details.push(Detail::Sent(sent.into()));

        self.now_ms += 10;
        let usual = upload(self.session).event;
        let event = FileEvent { verb: FileVerb::Download, status, size, elapsed_ms, at_ms: self.now_ms, ..usual };
        self.world.record_files(vec![FileReport { event, details, owes_action: false }])[0]
    }

    pub fn fetch(&mut self, range: Range<u64>) -> u64 {
        self.record(range, FileStatus::Ok, 1)
    }

    fn fired(&self) -> Vec<u64> {
        jobs(&self.world, &self.automation, Queue::Call, JobState::Pending)
    }
}

proptest! {
    /// The model is the set of the offsets that were sent since the last job or the last change of the file.
    #[test]
    fn the_part_that_completes_the_file_fires(steps in prop::collection::vec((0..8_u64, 1..8_u64, 0..9), 1..30)) {
        let mut reader = Reader::new();
        let mut offsets = BTreeSet::new();
        let mut expected = Vec::new();

        for (start, length, luck) in steps {
            if luck == 0 {
                reader.file.modified.0 += 1;
                offsets.clear();
            }

            let range = start..(start + length).min(8);
            offsets.extend(range.clone());
            let event = reader.fetch(range);
            if offsets.len() == 8 {
                expected.push(event);
                offsets.clear();
            }
        }
        prop_assert_eq!(reader.fired(), expected);
    }

    #[test]
    fn reads_in_any_order_cover_the_file(offsets in Just(Vec::from_iter(0..500_u64)).prop_shuffle()) {
        let mut ranges = ByteRanges::default();
        for (count, offset) in offsets.into_iter().enumerate() {
            prop_assert!(count > 250 || !ranges.cover(500));
            ranges.add(offset..offset + 1);
        }
        prop_assert!(ranges.cover(500));
    }
}

#[test]
fn a_resume_fires_whether_the_break_is_logged_before_or_after_it() {
    let mut reader = Reader::new();
    reader.record(0..5, FileStatus::Failed, 1);
    let first = reader.fetch(4..8);
    let second = reader.fetch(4..8);
    assert_eq!(reader.fired(), [first]);

    reader.record(0..5, FileStatus::Failed, 15);
    assert_eq!(reader.fired(), [first, second]);
}

#[test]
fn a_look_is_no_resume_of_a_later_download() {
    let mut reader = Reader::new();
    reader.fetch(7..8);
    reader.record(0..8, FileStatus::Failed, 1);
    reader.fetch(0..1);

    assert!(reader.fired().is_empty());
}

#[test]
fn the_rest_of_a_grown_file_fires_again_but_a_look_at_it_does_not() {
    let mut reader = Reader::new();
    let first = reader.fetch(0..8);
    reader.file.size = 12;
    let second = reader.fetch(8..12);
    reader.file.size = 14;
    reader.fetch(10..14);
    reader.file.size = 16;
    let third = reader.fetch(12..16);

    assert_eq!(reader.fired(), [first, second, third]);
}

#[test]
fn a_long_last_part_fires_once_without_a_known_beginning() {
    let mut reader = Reader::new();
    reader.file.size = 4 << 20;
    reader.fetch(3 << 20..4 << 20);
    let resume = reader.fetch(2 << 20..4 << 20);
    reader.record(1 << 20..4 << 20, FileStatus::Ok, 50);
    reader.record(0..4 << 20, FileStatus::Failed, 50);
    reader.fetch(3 << 20..4 << 20);

    assert_eq!(reader.fired(), [resume]);
}

#[test]
fn a_whole_download_leaves_another_clients_part_standing() {
    let mut reader = Reader::new();
    reader.fetch(0..4);
    let both = [reader.fetch(0..8), reader.fetch(4..8)];

    assert_eq!(reader.fired(), both);
}

#[test]
fn a_client_that_follows_a_file_is_recognised_from_its_second_resume() {
    let mut reader = Reader::new();
    reader.fetch(6..8);
    reader.file.size = 12;
    let resume = reader.fetch(8..12);

    assert_eq!(reader.fired(), [resume]);
}

#[test]
fn reading_one_large_member_of_an_archive_is_a_look() {
    let mut reader = Reader::new();
    reader.file.size = 20 << 20;
    reader.file.ranges.add(2 << 20..4 << 20);
    reader.fetch((20 << 20) - 500..20 << 20);

    assert!(reader.fired().is_empty());
}

#[test]
fn the_parts_of_a_replaced_file_do_not_count_for_a_longer_one() {
    let mut reader = Reader::new();
    reader.fetch(0..7);
    reader.file = SentBytes { file: (2, 2), size: 9, ..reader.file };
    reader.fetch(6..9);

    assert!(reader.fired().is_empty());
}
