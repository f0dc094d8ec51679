//! Selects the entries of a listing, and sorts them.

use std::cmp::Reverse;

use flotilla_model::rights::fits;
use flotilla_session::{DirEntry, FileError, FileKind, Files, OpenDir, Session, ShownStat, StatView, VPath};

use crate::listing::Format;
use crate::reply::{Outcome, require};

const ENTRIES_PER_BATCH: usize = 512;
/// The most entries that are sorted. They take some 8 MiB.
const MAX_SORTED: usize = 50_000;

/// The entries that the argument of a command selects.
pub(super) struct Entries {
    /// The entries that are read and not yet taken.
    ready: std::vec::IntoIter<DirEntry>,
    folder: Option<Box<dyn OpenDir>>,
    pattern: Option<String>,
    /// Whether the argument named the folder itself, and not a file or a pattern in it.
    pub is_whole_folder: bool,
}

impl Entries {
    /// Takes `path` for a folder, else for a file, else for a pattern. MLSD takes only a folder.
    pub async fn select(session: &Session, path: &VPath, format: Format, view: StatView) -> Outcome<Entries> {
        let none = Entries { ready: Vec::new().into_iter(), folder: None, pattern: None, is_whole_folder: false };
        let refusal = match session.open_dir_as(&path.absolute(), view).await {
            Ok(folder) => return Ok(Entries { folder: Some(folder), is_whole_folder: true, ..none }),
            Err(refusal) => refusal,
        };
        let is_mlsd = matches!(format, Format::Facts(_));
        let pattern = str::from_utf8(path.name()).ok().filter(|name| !is_mlsd && name.contains(['*', '?', '[']));
        match (session.stat_as(&path.absolute(), view).await, pattern) {
            (Ok(ShownStat { stat, .. }), _) if stat.kind != FileKind::Directory => {
                require(!is_mlsd, 501, "is not a directory")?;
                Ok(Entries { ready: vec![DirEntry { name: path.name().to_vec(), stat }].into_iter(), ..none })
            }
            (Err(FileError::NotFound), Some(pattern)) => {
                let folder = session.open_dir_as(&path.parent().absolute(), view).await?;
                Ok(Entries { folder: Some(folder), pattern: Some(pattern.to_owned()), ..none })
            }
            _ => Err(refusal.into()),
        }
    }

    /// Sorts by name, or as the options `-t` and `-r` of `ls` say. If there are too many entries, it leaves their order,
    /// or fails if an option asks for one.
    pub async fn sort(&mut self, options: &[u8]) -> Outcome<()> {
        let (by_time, is_reversed) = (options.contains(&b't'), options.contains(&b'r'));
        let mut all = Vec::from_iter(self.ready.by_ref());
        while self.folder.is_some() && all.len() <= MAX_SORTED {
            all.extend(self.read().await?);
        }
        if self.folder.is_some() {
            require(!by_time && !is_reversed, 451, &format!("more than {MAX_SORTED} entries cannot be sorted"))?;
        } else {
            all.sort_unstable_by(|one, other| one.name.cmp(&other.name));
            if by_time {
                all.sort_by_key(|entry| Reverse(entry.stat.mtime));
            }
            if is_reversed {
                all.reverse();
            }
        }
        self.ready = all.into_iter();
        Ok(())
    }

    /// Returns the next entries, or `None` at the end.
    pub async fn next(&mut self) -> Outcome<Option<Vec<DirEntry>>> {
        Ok(match (self.ready.len(), &self.folder) {
            (0, None) => None,
            (0, Some(_)) => Some(self.read().await?),
            _ => Some(self.ready.by_ref().take(ENTRIES_PER_BATCH).collect()),
        })
    }

    /// Reads a batch from the folder, and closes it at its end.
    async fn read(&mut self) -> Outcome<Vec<DirEntry>> {
        let Some(folder) = &mut self.folder else { return Ok(Vec::new()) };
        let mut entries = folder.next(ENTRIES_PER_BATCH).await?;
        if entries.is_empty() {
            self.folder = None;
        }
        if let Some(pattern) = &self.pattern {
            // As in a shell, a wildcard does not match a leading dot.
            entries.retain(|entry| {
                fits(pattern, &entry.name) && (pattern.starts_with('.') || !entry.name.starts_with(b"."))
            });
        }
        Ok(entries)
    }
}
