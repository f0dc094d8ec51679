//! One walk over both homes, which makes the new one like the old (`docs/protocol.md` 15.3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use flotilla_model::Amount;
use flotilla_vfs::{Durability, FileKind, FileStat, SetStat, VfsError, VfsResult};
use futures::StreamExt;

use super::attempt::Trouble;
use super::copy::{Copier, attributes_of};
use super::home::LANES;
use super::journal::{Entry, Journal, shows_changes};
use crate::path::VPath;

type Listing = BTreeMap<Vec<u8>, FileStat>;

pub(super) struct Pass<'a> {
    copier: Copier<'a>,
    journal: &'a Journal,
    /// Nobody changes the old home, so no file may be left for later.
    is_last: bool,
    tally: Mutex<Tally>,
}

#[derive(Default)]
struct Tally {
    copied: Amount,
    /// Names that the new home cannot take, and why not the first.
    refused: u64,
    first_refusal: String,
    /// What ends the pass.
    passing: Option<String>,
}

impl<'a> Pass<'a> {
    pub fn new(copier: Copier<'a>, journal: &'a Journal, is_last: bool) -> Self {
        Pass { copier, journal, is_last, tally: Mutex::default() }
    }

    /// Returns what the new home holds. It goes on behind a file that is refused, so that one message counts them all.
    pub async fn run(&self) -> Result<Amount, Trouble> {
        let mut folders = vec![(VPath::root(), None)];
        while let Some((folder, stat)) = folders.pop() {
            let outcome = self.folder(&folder, stat, &mut folders).await;
            self.note(outcome);
            if let Some(why) = self.tally().passing.take() {
                return Err(Trouble::Passing(why));
            }
        }
        self.journal.end_pass();
        match &*self.tally() {
            Tally { refused: 0, copied, .. } => Ok(*copied),
            Tally { refused: 1, first_refusal, .. } => Err(Trouble::Lasting(first_refusal.clone())),
            Tally { refused, first_refusal, .. } => {
                Err(Trouble::Lasting(format!("{first_refusal} (and {} more)", refused - 1)))
            }
        }
    }

    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, outcome: Result<(), Trouble>) {
        let mut tally = self.tally();
        match outcome {
            Ok(()) => {}
            Err(Trouble::Passing(why)) => _ = tally.passing.get_or_insert(why),
            Err(Trouble::Lasting(why)) if tally.refused == 0 => (tally.refused, tally.first_refusal) = (1, why),
            Err(Trouble::Lasting(_)) => tally.refused += 1,
        }
    }

    /// A later pass meets the same files again, so what is shown only grows.
    fn count(&self, more: Amount) {
        let (mut tally, mut shown) = (self.tally(), self.copier.attempt.progress());
        tally.copied += more;
        shown.done = shown.done.max_each(tally.copied);
        shown.total = shown.total.max_each(shown.done);
    }

    async fn folder(
        &self,
        folder: &VPath,
        stat: Option<FileStat>,
        later: &mut Vec<(VPath, Option<FileStat>)>,
    ) -> Result<(), Trouble> {
        let Copier { old, new, .. } = self.copier;
        let (originals, copies) = (old.list(folder).await?, new.list(folder).await?);
        self.check_names(folder, &originals)?;
        let copies = self.remove_surplus(folder, &originals, copies).await?;
        let (folders, files): (Vec<_>, Vec<_>) =
            originals.into_iter().partition(|(_, stat)| stat.kind == FileKind::Directory);
        for (name, stat) in folders {
            let path = folder.join(&name);
            let made = match copies.contains(&name) {
                true => Ok(()),
                false => new.root.make_dir(path.as_bytes(), 0o700, Durability::Close, &new.guard).await,
            };
            match made {
                Ok(()) | Err(VfsError::Exists) => later.push((path, Some(stat))),
                Err(error) => self.note(Err(new.trouble(&path, &error))),
            }
        }
        // No copy is dropped halfway: it would leave its draft behind.
        let files = futures::stream::iter(files).take_while(|_| std::future::ready(self.tally().passing.is_none()));
        let copies = &copies;
        let file = |(name, _): (Vec<u8>, _)| async move {
            self.note(self.file(&folder.join(&name), copies.contains(&name)).await)
        };
        files.for_each_concurrent(LANES, file).await;
        let Some(stat) = stat else { return Ok(()) };
        // The next pass must be able to write here. A store's folders have no time.
        let SetStat { mode, times, .. } = attributes_of(&stat);
        let wanted = SetStat {
            mode: mode.map(|mode| mode | 0o700),
            times: times.filter(|_| old.root.objects().is_none()),
            ..SetStat::default()
        };
        new.root.set_stat(folder.as_bytes(), wanted, &new.guard).await.map_err(|error| new.trouble(folder, &error))
    }

    fn check_names(&self, folder: &VPath, originals: &Listing) -> Result<(), Trouble> {
        let refuse = |name: &[u8], why| Err(self.copier.old.trouble(&folder.join(name), &VfsError::Invalid(why)));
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

    /// Removes the copies whose originals have gone, and returns the names of the others.
    async fn remove_surplus(
        &self,
        folder: &VPath,
        originals: &Listing,
        copies: Listing,
    ) -> Result<BTreeSet<Vec<u8>>, Trouble> {
        let (new, mut left) = (self.copier.new, BTreeSet::new());
        for (name, copy) in copies {
            let path = folder.join(&name);
            if originals.get(&name).is_some_and(|original| original.kind == copy.kind) || path == self.journal.path {
                left.insert(name);
            } else if copy.kind == FileKind::Directory {
                new.remove_tree(path).await?;
            } else {
                new.remove_file(&path).await.map_err(|error| new.trouble(&path, &error))?;
            }
        }
        Ok(left)
    }

    async fn file(&self, path: &VPath, has_copy: bool) -> Result<(), Trouble> {
        let Copier { old, new, .. } = self.copier;
        let look = async || old.stat(path).await.map_err(|error| old.trouble(path, &error));
        let Some(original) = look().await? else {
            // A listing that lags names a file that has gone.
            return new.remove_file(path).await.map_err(|error| new.trouble(path, &error));
        };
        let shows_changes = shows_changes(&original, old);
        let copied = match self.bring(path, &original, has_copy).await {
            Ok(None) => return Ok(()),
            Ok(Some(copy)) => Ok(copy),
            Err(error) => Err(error),
        };
        // Reading has changed its `atime`.
        let is_as_it_was = look().await?.is_some_and(|now| FileStat { atime: original.atime, ..now } == original);
        match copied {
            _ if !is_as_it_was && !self.is_last => Ok(()),
            _ if !is_as_it_was => Err(Trouble::Passing(format!("{}: another program is changing it", path.shown()))),
            Ok(copy) if shows_changes => Ok(self.journal.add(Entry::of(path, &original, &copy))?),
            Ok(_) => Ok(()),
            Err(error) => Err(Trouble::at(&path.shown(), &error)),
        }
    }

    /// The copy that was made. `None`: the one that is there is good.
    async fn bring(&self, path: &VPath, original: &FileStat, has_copy: bool) -> VfsResult<Option<FileStat>> {
        let (new, size) = (self.copier.new, if original.kind == FileKind::File { original.size } else { 0 });
        let copy = if has_copy { new.stat(path).await? } else { None };
        if copy.as_ref().is_some_and(|copy| self.journal.meets(Entry::of(path, original, copy))) {
            self.count(Amount::of(size, 1));
            return Ok(None);
        }
        if copy.is_some() {
            new.remove_file(path).await?;
        }
        self.copier.copy(path, original, |bytes| self.count(Amount::of(bytes, 0))).await?;
        self.count(Amount::of(0, 1));
        new.stat(path).await?.map(Some).ok_or(VfsError::NotFound)
    }
}
