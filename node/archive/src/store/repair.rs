//! Checks, rebuilds and removes whole segments.

use std::fs::{self, File};
use std::io;

use super::{Store, numbers_of, segment_of};
use crate::error::{ArchiveError, Result};
use crate::segment::Segment;
use crate::{ChainedEvent, Verifier};

impl Store {
    /// Checks a segment. `known` is the number and true hash of one of its events. Damaged events are dropped, so that
    /// they count as missing.
    pub(crate) fn check(&self, segment: u64, known: Option<(u64, [u8; 32])>) -> Result<()> {
        let outcome = self.read(segment, |file| file.check(&mut Verifier { known, ..Verifier::default() }));
        let _changing = self.changing.lock();
        match outcome {
            _ if !self.segments.lock().contains_key(&segment) => {}
            Ok(()) => {
                let runs = self.read(segment, Segment::runs)?;
                self.segments.lock().insert(segment, runs);
            }
            Err(ArchiveError::BrokenChain(number)) => self.set_aside(number)?,
            Err(error @ ArchiveError::Damaged(_)) => self.salvage(segment, &error)?,
            Err(error) => return Err(error),
        }
        self.suspects.lock().remove(&segment);
        Ok(())
    }

    /// Rebuilds a segment without the events before the first one that `keep` accepts.
    pub(crate) fn trim(&self, segment: u64, keep: impl Fn(&ChainedEvent) -> bool) -> Result<()> {
        self.check(segment, None)?;
        let (_changing, mut has_begun) = (self.changing.lock(), false);
        self.check_room()?;
        let keep = |event: &ChainedEvent| {
            has_begun |= keep(event);
            has_begun
        };
        self.replace(segment, false, |new| self.read(segment, |old| old.copy_to(new, numbers_of(segment), keep)))
    }

    pub(crate) fn remove(&self, segment: u64) -> Result<()> {
        let (_changing, _writing) = (self.changing.lock(), self.lock(segment).write());
        for ending in ["damaged", "sqlite", "sqlite-journal"] {
            if_present(fs::remove_file(self.path(segment, ending)))?;
        }
        self.segments.lock().remove(&segment);
        Ok(())
    }

    /// Replaces a damaged segment with one that has its intact events.
    ///
    /// A damaged header leaves no event readable. A cluster of one node has no peer to fetch them from, and loses them.
    pub(super) fn salvage(&self, segment: u64, damage: &ArchiveError) -> Result<()> {
        self.report(segment, damage);
        self.check_room()?;
        self.replace(segment, true, |new| {
            match self.read(segment, |old| old.copy_to(new, numbers_of(segment), |_| true)) {
                Err(ArchiveError::Damaged(_)) => Ok(()),
                outcome => outcome,
            }
        })
    }

    /// Empties the segment of an event that is intact but off the chain. Somebody has changed that file, or it is from
    /// another cluster, so none of it can be trusted.
    pub(super) fn set_aside(&self, number: u64) -> Result<()> {
        self.report(segment_of(number), &ArchiveError::BrokenChain(number));
        self.replace(segment_of(number), true, |_| Ok(()))
    }

    /// Builds a new file for a segment, and renames it into place. A damaged file is kept beside it as evidence.
    /// That file holds its events, even expired ones, until the whole segment is removed.
    pub(super) fn replace(
        &self,
        segment: u64,
        is_damaged: bool,
        fill: impl FnOnce(&Segment) -> Result<()>,
    ) -> Result<()> {
        let (temporary, path) = (self.folder.join("building"), self.path(segment, "sqlite"));
        let runs = Segment::create(&temporary).and_then(|new| fill(&new).and_then(|()| new.runs()))?;
        File::open(&temporary)?.sync_all()?;
        let _writing = self.lock(segment).write();
        if is_damaged {
            let evidence = self.path(segment, "damaged");
            if_present(fs::remove_file(&evidence))?;
            // With a link, a crash cannot leave the segment without a file.
            if_present(fs::hard_link(&path, &evidence).or_else(|_| fs::rename(&path, &evidence)))?;
        }
        if_present(fs::remove_file(self.path(segment, "sqlite-journal")))?;
        fs::rename(temporary, path)?;
        self.segments.lock().insert(segment, runs);
        File::open(&self.folder)?.sync_all()?;
        Ok(File::open(self.folder.join(".."))?.sync_all()?)
    }

    /// Logs damage, and takes the segment out of searches until it is replaced.
    fn report(&self, segment: u64, damage: &ArchiveError) {
        self.segments.lock().insert(segment, Vec::new());
        metrics::counter!("flotilla_history_damaged_total").increment(1);
        let file = self.path(segment, "sqlite");
        tracing::error!(sender = "history", file = %file.display(), error = %damage, "a file of the archive is damaged");
    }
}

fn if_present(outcome: io::Result<()>) -> io::Result<()> {
    outcome.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
