//! Enumerates the disk images that a power cut may leave at each point of a recording. An image has any subset of the
//! unsynced writes, and any prefix of the unsynced name changes. If there are many, it picks the edge cases and a
//! seeded sample.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use super::{Act, Recording, put, set_length, torn};
use crate::writer::Dice;

/// The maximum number of disk images to generate for one point in time at which the power is cut.
pub const PER_POINT: usize = 48;

/// The kinds of sync call to treat as no-ops. Tests use this to prove that the simulated power cuts detect a missing
/// sync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ignored {
    pub fdatasync: bool,
    pub fsync: bool,
    pub folders: bool,
}

/// A disk after a power cut: paths with contents.
#[derive(Clone)]
pub struct Disk {
    /// The trace line after which the power was cut.
    pub line: usize,
    pub what: String,
    pub files: BTreeMap<String, Arc<Vec<u8>>>,
}

/// The statistics of an enumeration.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    pub points: usize,
    /// The number of crash points at which all possible disk images were checked, not just a sample.
    pub whole: usize,
    /// The largest number of unsynced writes and truncations at any crash point.
    pub most_pending: usize,
    pub disks: usize,
    /// The number of disk images skipped because an equal one was checked against the same acknowledged writes.
    pub repeated: usize,
}

/// A change of a file's content that is not synced yet.
struct Pending<'a> {
    step: usize,
    file: usize,
    ended: bool,
    act: &'a Act,
}

/// The file system at one point of the recording: its durable contents and its unsynced changes.
#[derive(Default)]
struct Point<'a> {
    contents: BTreeMap<usize, Arc<Vec<u8>>>,
    /// For each file, a hash that identifies the changes made durable so far.
    versions: BTreeMap<usize, u64>,
    pending: Vec<Pending<'a>>,
    names: BTreeMap<String, usize>,
    /// The file creations, renames and removals since the last sync of a folder, in order. A prefix of them survives a
    /// power cut.
    renames: Vec<(usize, &'a Act)>,
    /// For each sync call in progress, the changes that it will make durable. Both are given as step numbers in the
    /// recording.
    covers: BTreeMap<usize, BTreeSet<usize>>,
}

/// The pending changes that survive one power cut.
enum Choice {
    /// For each unsynced change, whether it survives.
    These(Vec<bool>),
    /// Each change is intact, lost or torn, according to this seed.
    Torn(u64),
}

impl Recording {
    /// Calls `look` with each disk image, and stops at the first error.
    pub fn enumerate<E>(
        &self,
        ignored: Ignored,
        seed: u64,
        mut look: impl FnMut(Disk) -> Result<(), E>,
    ) -> (Count, Result<(), E>) {
        let mut events: Vec<(usize, bool, usize)> = Vec::new();
        for (number, step) in self.steps.iter().enumerate() {
            events.push((step.began, false, number));
            if step.ended <= self.lines {
                events.push((step.ended, true, number));
            }
        }
        events.sort_unstable();
        let (mut point, mut count, mut dice) = (Point::default(), Count::default(), Dice::new(seed));
        let mut seen: HashSet<u64> = HashSet::new();
        let mut promises = 0;
        for (line, ends, number) in events {
            let step = &self.steps[number];
            if ends {
                point.ended(number, &step.act)
            } else {
                point.began(number, &step.act, ignored)
            }
            promises += usize::from(!ends && matches!(step.act, Act::Said(_)));
            count.points += 1;
            count.most_pending = count.most_pending.max(point.pending.len());
            let (choices, all) = point.choices(&mut dice);
            count.whole += usize::from(all);
            for (names, choice) in choices {
                if !seen.insert(point.key(promises, names, &choice)) {
                    count.repeated += 1;
                    continue;
                }
                count.disks += 1;
                if let Err(why) = look(point.disk(line, names, &choice)) {
                    return (count, Err(why));
                }
            }
        }
        (count, Ok(()))
    }
}

impl<'a> Point<'a> {
    fn began(&mut self, number: usize, act: &'a Act, ignored: Ignored) {
        match act {
            Act::Wrote { file, .. } | Act::Cut { file, .. } => {
                self.pending.push(Pending { step: number, file: *file, ended: false, act });
            }
            Act::Made { .. } | Act::Renamed { .. } | Act::Removed { .. } => self.renames.push((number, act)),
            Act::Synced { file, data_only } => {
                let counts = if *data_only { !ignored.fdatasync } else { !ignored.fsync };
                let covered = self.pending.iter().filter(|change| change.file == *file && change.ended);
                if counts {
                    self.covers.insert(number, covered.map(|change| change.step).collect());
                }
            }
            Act::FolderSynced => {
                if !ignored.folders {
                    self.covers.insert(number, self.renames.iter().map(|(step, _)| *step).collect());
                }
            }
            Act::Said(_) => {}
        }
    }

    fn ended(&mut self, number: usize, act: &Act) {
        match act {
            Act::Wrote { .. } | Act::Cut { .. } => {
                if let Some(change) = self.pending.iter_mut().find(|change| change.step == number) {
                    change.ended = true;
                }
            }
            Act::Synced { .. } => {
                let covered = self.covers.remove(&number).unwrap_or_default();
                let (durable, pending): (Vec<_>, _) =
                    std::mem::take(&mut self.pending).into_iter().partition(|change| covered.contains(&change.step));
                self.pending = pending;
                for change in &durable {
                    let version = self.versions.entry(change.file).or_default();
                    *version = hash(&(*version, change.step));
                    apply(&mut self.contents, change, None);
                }
            }
            Act::FolderSynced => {
                let covered = self.covers.remove(&number).unwrap_or_default();
                let (durable, pending): (Vec<_>, _) =
                    std::mem::take(&mut self.renames).into_iter().partition(|(step, _)| covered.contains(step));
                self.renames = pending;
                durable.iter().for_each(|(_, act)| rename(&mut self.names, act));
            }
            _ => {}
        }
    }

    /// Returns possible outcomes of a power cut at this point, and whether the list is exhaustive. Each outcome gives
    /// the number of directory changes that survive, and the writes that survive.
    fn choices(&self, dice: &mut Dice) -> (Vec<(usize, Choice)>, bool) {
        let (changes, names) = (self.pending.len(), self.renames.len());
        let of = |bits: u64| Choice::These((0..changes).map(|at| bits >> at & 1 == 1).collect());
        if changes < 16 && (names + 1) << changes <= PER_POINT {
            let all = (0..=names).flat_map(|names| (0..1 << changes).map(move |bits| (names, of(bits)))).collect();
            return (all, true);
        }
        let without = |but: usize| Choice::These((0..changes).map(|at| at != but).collect());
        let before = |end: usize| Choice::These((0..changes).map(|at| at < end).collect());
        let mut chosen = vec![(0, before(0)), (names, before(0)), (0, before(changes)), (names, before(changes))];
        let spread = |most: usize| (0..changes).step_by((changes / most).max(1)).take(most);
        chosen.extend(spread(8).map(|at| (names, without(at))));
        chosen.extend(spread(8).map(|at| (names, before(at))));
        while chosen.len() < PER_POINT {
            let names = dice.below(names as u64 + 1) as usize;
            chosen.push((names, Choice::Torn(1 + dice.below(1 << 30))));
        }
        (chosen, false)
    }

    fn names(&self, names: usize) -> BTreeMap<String, usize> {
        let mut kept = self.names.clone();
        self.renames[..names].iter().for_each(|(_, act)| rename(&mut kept, act));
        kept
    }

    /// Returns a hash that identifies a disk image, so that duplicates can be skipped. `promises` counts the recorded
    /// process's outputs, such as acknowledgements. `names` is the number of directory changes that survive.
    fn key(&self, promises: usize, names: usize, choice: &Choice) -> u64 {
        let applied: Vec<usize> = match choice {
            Choice::These(there) => {
                self.pending.iter().zip(there).filter(|(_, there)| **there).map(|(change, _)| change.step).collect()
            }
            Choice::Torn(_) => self.pending.iter().map(|change| change.step).collect(),
        };
        let seed = if let Choice::Torn(seed) = choice { *seed } else { 0 };
        hash(&(promises, self.names(names), &self.versions, applied, seed))
    }

    fn disk(&self, line: usize, names: usize, choice: &Choice) -> Disk {
        let mut contents = self.contents.clone();
        let mut dice = Dice::new(if let Choice::Torn(seed) = choice { *seed } else { 0 });
        for (at, change) in self.pending.iter().enumerate() {
            match choice {
                Choice::These(there) if there[at] => apply(&mut contents, change, None),
                Choice::These(_) => {}
                Choice::Torn(_) => match dice.below(3) {
                    0 => {}
                    1 => apply(&mut contents, change, None),
                    _ => apply(&mut contents, change, Some(&mut dice)),
                },
            }
        }
        let which = match choice {
            Choice::These(there) => there.iter().map(|there| if *there { '1' } else { '0' }).collect(),
            Choice::Torn(seed) => format!("torn by {seed}"),
        };
        let what = format!("{names} of {} changes of names, writes {which}", self.renames.len());
        let empty = Arc::new(Vec::new());
        let files =
            self.names(names).into_iter().map(|(path, file)| (path, contents.get(&file).unwrap_or(&empty).clone()));
        Disk { line, what, files: files.collect() }
    }
}

fn apply(contents: &mut BTreeMap<usize, Arc<Vec<u8>>>, change: &Pending<'_>, tear: Option<&mut Dice>) {
    let content = Arc::make_mut(contents.entry(change.file).or_default());
    match (change.act, tear) {
        (Act::Wrote { at, bytes, .. }, None) => put(content, *at, bytes),
        (Act::Wrote { at, bytes, .. }, Some(dice)) => torn(content, *at, bytes, dice),
        (Act::Cut { length, .. }, _) => set_length(content, *length),
        _ => {}
    }
}

fn rename(names: &mut BTreeMap<String, usize>, act: &Act) {
    match act {
        Act::Made { path, file } => drop(names.insert(path.clone(), *file)),
        Act::Renamed { from, to } => {
            if let Some(file) = names.remove(from) {
                names.insert(to.clone(), file);
            }
        }
        Act::Removed { path } => drop(names.remove(path)),
        _ => {}
    }
}

fn hash(what: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    what.hash(&mut hasher);
    hasher.finish()
}
