//! Adds events to the archive, and keeps its hash chain whole.
//!
//! An event's hash vouches for all earlier events. So where the chain breaks, the newer side is right.

use std::os::unix::fs::DirBuilderExt;

use super::{Store, segment_of};
use crate::ChainedEvent;
use crate::error::{ArchiveError, Result};
use crate::segment::Segment;

/// The free space that the archive leaves for the Raft log and its snapshots. On a small disk it leaves a tenth.
const RESERVED_BYTES: u64 = 1 << 30;

impl Store {
    /// Stores events that are known to be right, and syncs them. A segment that contradicts them is set aside. Events
    /// that the archive has already are skipped.
    pub fn append(&self, events: &[ChainedEvent]) -> Result<()> {
        let _changing = self.changing.lock();
        for part in parts(events) {
            while let Some(&number) = self.contradictions(part).first() {
                self.set_aside(number)?;
            }
            self.write(part)?;
        }
        Ok(())
    }

    /// Stores consecutive events from a peer, unless their hashes are wrong or contradict the archive.
    pub(crate) fn fill(&self, events: &[ChainedEvent]) -> Result<()> {
        let _changing = self.changing.lock();
        let [first, last] = [events.first(), events.last()].map(|event| event.map_or(0, |event| event.number));
        let is_genuine = |event: &ChainedEvent| event.previous.is_some_and(|hash| event.chain(&hash) == event.hash);
        if parts(events).count() != 1 || !events.iter().all(is_genuine) {
            return Err(ArchiveError::BrokenChain(first));
        }
        match self.contradictions(events)[..] {
            [] => {}
            [before] if before < first && self.vouched_hash(last).is_some() => self.set_aside(before)?,
            [number, ..] => return Err(ArchiveError::BrokenChain(number)),
        }
        self.write(events)
    }

    /// Returns the stored events at the edges of `part`, or of the runs inside it, that belong to another chain.
    fn contradictions(&self, part: &[ChainedEvent]) -> Vec<u64> {
        let (Some(first), Some(last)) = (part.first(), part.last()) else { return Vec::new() };
        let before = self.get(first.number.saturating_sub(1)).filter(|before| !first.follows(before));
        let after = self.get(last.number + 1).filter(|after| !after.follows(last));
        let ends = self.runs().into_iter().filter_map(|run| part.get(run.last.checked_sub(first.number)? as usize));
        let inside = ends.filter_map(|event| self.get(event.number).filter(|stored| stored.hash != event.hash));
        before.into_iter().chain(inside).chain(after).map(|event| event.number).collect()
    }

    fn write(&self, part: &[ChainedEvent]) -> Result<()> {
        let segment = segment_of(part[0].number);
        self.check_room()?;
        let path = self.path(segment, "sqlite");
        if !self.segments.lock().contains_key(&segment) && !path.try_exists()? {
            self.replace(segment, false, |_| Ok(()))?;
        }
        let insert = || {
            let _writing = self.lock(segment).write();
            let runs = Segment::open_to_write(&path)?.insert(part)?;
            self.segments.lock().insert(segment, runs);
            Ok(())
        };
        match insert() {
            Err(error) if matches!(error, ArchiveError::Damaged(_)) || Segment::has_read_only_header(&path)? => {
                self.salvage(segment, &error)?;
                insert()
            }
            outcome => outcome,
        }
    }

    /// Creates the folder if it is missing, and fails if its disk is nearly full.
    pub(super) fn check_room(&self) -> Result<()> {
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        let disk = rustix::fs::statvfs(&self.folder).map_err(std::io::Error::from)?;
        let [free, size] = [disk.f_bavail, disk.f_blocks].map(|blocks| blocks.saturating_mul(disk.f_frsize));
        if free < RESERVED_BYTES.min(size / 10) {
            let why = format!("the disk is nearly full: its last {free} bytes are left for the Raft log");
            return Err(ArchiveError::Unavailable(why));
        }
        Ok(())
    }
}

/// Splits events into unbroken chains that each lie in one segment.
fn parts(events: &[ChainedEvent]) -> impl Iterator<Item = &[ChainedEvent]> {
    events.chunk_by(|one, next| next.follows(one) && segment_of(one.number) == segment_of(next.number))
}
