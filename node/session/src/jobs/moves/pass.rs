//! A pass is one round of copying in a move. It walks the old and the new home, and makes the new one match the old
//! (protocol rule 15.3).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_model::Amount;
use flotilla_vfs::{Durability, FileKind, FileStat, SetStat, VfsError, VfsResult};
use futures::StreamExt;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::attempt::MoveError;
use super::copy::{Copier, attributes_of, have_same_content};
use super::home::{MAX_CONCURRENT_FILES, size_of};
use super::journal::{Entry, FRESH_SECONDS, Journal, shows_changes};
use super::removal::Removal;
use crate::files::path::VPath;

type Listing = BTreeMap<Vec<u8>, FileStat>;

const NOT_OURS: VfsError = VfsError::Invalid(
    "the new home has something else at this name that the move is not known to have made: remove or rename one of the two",
);

pub(super) struct Pass<'a> {
    copier: Copier<'a>,
    journal: &'a Journal,
    /// The list of original files that may be removed after the move. Set only in the final round of copying, which may
    /// not skip any file.
    originals: Option<&'a Journal>,
    /// A time shortly after this round of copying began. By then the storage's clock has ticked, so a new change to a
    /// file cannot get the same timestamp as a change before the round.
    settled_at: Instant,
    tally: Mutex<Tally>,
}

#[derive(Default)]
struct Tally {
    copied: Amount,
    /// The number of names that the new home cannot take. `first_refusal` is the reason for the first.
    refused: u64,
    first_refusal: String,
    /// A transient error, if one has occurred. It ends this round of copying.
    transient_error: Option<String>,
}

impl<'a> Pass<'a> {
    pub fn new(copier: Copier<'a>, journal: &'a Journal, originals: Option<&'a Journal>) -> Self {
        let settled_at = Instant::now() + Duration::from_secs(FRESH_SECONDS + 1);
        Pass { copier, journal, originals, settled_at, tally: Mutex::default() }
    }

    /// Copies all changes to the new home, and returns its usage. It continues after a file that cannot be moved, so
    /// that the error can give the number of such files.
    pub async fn run(&self) -> Result<Amount, MoveError> {
        let mut folders = vec![(VPath::root(), None)];
        while let Some((folder, stat)) = folders.pop() {
            let outcome = self.folder(&folder, stat, &mut folders).await;
            self.note(outcome);
            if let Some(why) = self.tally.lock().transient_error.take() {
                return Err(MoveError::Transient(why));
            }
        }
        if self.tally.lock().refused == 0 {
            self.journal.end_pass();
        }
        match &*self.tally.lock() {
            Tally { refused: 0, copied, .. } => Ok(*copied),
            Tally { refused: 1, first_refusal, .. } => Err(MoveError::Permanent(first_refusal.clone())),
            Tally { refused, first_refusal, .. } => {
                Err(MoveError::Permanent(format!("{first_refusal} (and {} more)", refused - 1)))
            }
        }
    }

    fn note(&self, outcome: Result<(), MoveError>) {
        let mut tally = self.tally.lock();
        match outcome {
            Ok(()) => {}
            Err(MoveError::Transient(why)) => _ = tally.transient_error.get_or_insert(why),
            Err(MoveError::Permanent(why)) if tally.refused == 0 => (tally.refused, tally.first_refusal) = (1, why),
            Err(MoveError::Permanent(_)) => tally.refused += 1,
        }
    }

    /// Adds to the bytes and files done in this round of copying. The reported progress never falls, although each
    /// round counts from zero.
    fn count(&self, more: Amount) {
        let (mut tally, mut shown) = (self.tally.lock(), self.copier.attempt.progress());
        tally.copied += more;
        shown.done = shown.done.max_each(tally.copied);
        shown.total = shown.total.max_each(shown.done);
    }

    async fn folder(
        &self,
        folder: &VPath,
        stat: Option<FileStat>,
        later: &mut Vec<(VPath, Option<FileStat>)>,
    ) -> Result<(), MoveError> {
        let Copier { old, new, .. } = self.copier;
        let (originals, copies) = (old.list(folder).await?, new.list(folder).await?);
        self.check_names(folder, &originals)?;
        let copies = self.remove_surplus(folder, &originals, copies).await?;
        let (folders, files): (Vec<_>, Vec<_>) =
            originals.into_iter().partition(|(_, stat)| stat.kind == FileKind::Directory);
        for (name, stat) in folders {
            let path = folder.join(&name);
            // A later change of the mode could cost the setgid bit that the folder inherits.
            let mode = stat.mode | 0o700;
            let made = match copies.contains(&name) {
                true => Ok(()),
                false => new.root.make_dir(path.as_bytes(), mode, Durability::Close, &new.guard).await,
            };
            match made {
                Ok(()) | Err(VfsError::Exists) => later.push((path, Some(stat))),
                Err(error) => self.note(Err(new.error_at(&path, &error))),
            }
        }
        // Let running copies finish after an error, because a dropped one would leave its draft behind.
        let files = futures::stream::iter(files)
            .take_while(|_| std::future::ready(self.tally.lock().transient_error.is_none()));
        let copies = &copies;
        let file = |(name, _): (Vec<u8>, _)| async move {
            self.note(self.file(&folder.join(&name), copies.contains(&name)).await)
        };
        files.for_each_concurrent(MAX_CONCURRENT_FILES, file).await;
        let Some(stat) = stat else { return Ok(()) };
        // Keep the folder writable for the next pass. Folders in an object store have no times.
        let SetStat { mode, times, .. } = attributes_of(&stat);
        let wanted = SetStat {
            mode: mode.map(|mode| mode | 0o700),
            times: times.filter(|_| old.root.objects().is_none()),
            ..SetStat::default()
        };
        new.root.set_stat(folder.as_bytes(), wanted, &new.guard).await.map_err(|error| new.error_at(folder, &error))
    }

    fn check_names(&self, folder: &VPath, originals: &Listing) -> Result<(), MoveError> {
        let refuse = |name: &[u8], why| Err(self.copier.old.error_at(&folder.join(name), &VfsError::Invalid(why)));
        if originals.contains_key(self.journal.path.name()) {
            return refuse(self.journal.path.name(), "the move needs this name");
        }
        let mut folded = BTreeSet::new();
        let mut names = originals.keys().filter(|_| self.copier.new.storage.capability().case_folding);
        match names.find(|name| !folded.insert(String::from_utf8_lossy(name).to_lowercase())) {
            Some(twin) => refuse(twin, "the new storage takes it for a name that differs only by case"),
            None => Ok(()),
        }
    }

    /// Removes from a folder of the new home the copies whose originals are gone. Returns the names that still have an
    /// original. Files that other programs put there stay, and count as usage.
    async fn remove_surplus(
        &self,
        folder: &VPath,
        originals: &Listing,
        copies: Listing,
    ) -> Result<BTreeSet<Vec<u8>>, MoveError> {
        let (new, mut left) = (self.copier.new, BTreeSet::new());
        for (name, copy) in copies {
            let path = folder.join(&name);
            if originals.get(&name).is_some_and(|original| original.kind == copy.kind) || path == self.journal.path {
                left.insert(name);
            } else if self.remove_copy(&path, copy.kind).await? && originals.contains_key(&name) {
                return Err(new.error_at(&path, &NOT_OURS));
            }
        }
        Ok(left)
    }

    /// Removes the move's own copies at `path`. Returns whether any file remains.
    async fn remove_copy(&self, path: &VPath, kind: FileKind) -> Result<bool, MoveError> {
        let left = Removal { home: self.copier.new, journal: self.journal, other_home: None, spared: &[] }
            .run(path, kind)
            .await?;
        self.count(left);
        Ok(!left.is_zero())
    }

    async fn file(&self, path: &VPath, has_copy: bool) -> Result<(), MoveError> {
        let (old, trouble) = (self.copier.old, |error| self.copier.old.error_at(path, &error));
        let Some(original) = old.stat(path).await.map_err(trouble)? else {
            // A stale listing can name a removed file.
            return self.remove_copy(path, FileKind::File).await.map(drop);
        };
        if self.originals.is_some() && !shows_changes(&original, old) {
            self.copier.attempt.sleep_until(self.settled_at).await.map_err(VfsError::from)?;
        }
        let shows_changes = shows_changes(&original, old);
        if let Some(copied) = self.update_copy(path, &original, has_copy).await.transpose() {
            match (old.is_unchanged(path, &original).await.map_err(trouble)?, copied) {
                (false, _) if self.originals.is_none() => return Ok(()),
                (false, _) => {
                    return Err(MoveError::Transient(format!(
                        "{}: another program is changing it",
                        path.to_log_string()
                    )));
                }
                (true, Ok(copy)) if shows_changes => self.journal.add(Entry::of(path, &original, &copy))?,
                (true, Ok(_)) => return Ok(()),
                (true, Err(error)) => return Err(MoveError::at(&path.to_log_string(), &error)),
            }
        }
        Ok(self.originals.map_or(Ok(()), |originals| originals.add(Entry::removable(path, &original)))?)
    }

    /// Updates a file's copy in the new home, and returns the copy's stat. Returns `None` if the move's journal shows
    /// that the copy is already up to date.
    async fn update_copy(&self, path: &VPath, original: &FileStat, has_copy: bool) -> VfsResult<Option<FileStat>> {
        let Copier { old, new, .. } = self.copier;
        if has_copy && let Some(copy) = new.stat(path).await? {
            if !self.journal.visit(Entry::removable(path, &copy)) {
                // The copy may be from a runner that died before saving its last entries.
                have_same_content(old, new, path).await?.then_some(()).ok_or(NOT_OURS)?;
                self.count(size_of(original));
                return self.journal.add(Entry::removable(path, &copy)).map(|()| Some(copy));
            }
            if self.journal.visit(Entry::of(path, original, &copy)) {
                self.count(size_of(original));
                return Ok(None);
            }
            new.remove_seen(path, &copy).await?.then_some(()).ok_or(NOT_OURS)?;
        }
        let copy = self.copier.copy(path, original, self.journal, |bytes| self.count(Amount::of(bytes, 0))).await?;
        self.count(Amount::of(0, 1));
        Ok(Some(copy))
    }
}
