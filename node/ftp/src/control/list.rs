//! LIST, NLST and MLSD, which stream a listing over the data connection.

use flotilla_model::rights::fits;
use flotilla_session::{DirEntry, FileError, FileKind, Files, OpenDir, Session, ShownStat, StatView, VPath};

use super::client::Client;
use super::transfer::AbortOn;
use crate::data::Pending;
use crate::listing::Format;
use crate::reply::{Outcome, Reply, require};

const ENTRIES_PER_BATCH: usize = 512;
/// The clients that resume an upload from the size in a listing, by their names in CLNT. At an equal size they would
/// take the old file for their finished upload (protocol rule 11.8).
const RESUME_FROM_LISTINGS: [&str; 2] = ["FileZilla", "WinSCP"];

/// The entries that the argument of a command selects.
enum Selection {
    File(DirEntry),
    Folder(Box<dyn OpenDir>),
    Pattern(Box<dyn OpenDir>, String),
}

struct Listing<'a> {
    session: &'a Session,
    format: Format,
    view: StatView,
    /// The folder that holds the entries.
    folder: VPath,
    /// What NLST puts before each name, so that the client can pass the line to RETR.
    prefix: Vec<u8>,
}

impl Client<'_, '_> {
    pub async fn list(&mut self, name: &[u8], format: Format) -> Outcome {
        self.prepare_transfer()?;
        let path = self.path_or_folder(name)?;
        let view = self.listing_view(format);
        let selection = select(self.session, &path, format, view).await?;
        let (folder, prefix) = match selection {
            Selection::Folder(_) if matches!(name, b"" | b".") => (path, Vec::new()),
            Selection::Folder(_) => (path, [name.strip_suffix(b"/").unwrap_or(name), b"/"].concat()),
            _ => (path.parent(), name.strip_suffix(path.name()).unwrap_or_default().to_vec()),
        };
        let listing = Listing { session: self.session, format, view, folder, prefix };
        self.transfer("sending the listing", AbortOn::HangUp, |pending| listing.send(pending, selection)).await?;
        Ok(Reply::new(226, "transfer complete"))
    }

    /// Returns which sizes this client gets in a listing of that format.
    pub fn listing_view(&self, format: Format) -> StatView {
        let client = self.control.connection.client();
        match format {
            Format::Names => StatView::NoSize,
            _ if RESUME_FROM_LISTINGS.iter().any(|name| client.contains(name)) => StatView::ResumeListing,
            _ => StatView::Listing,
        }
    }
}

/// Takes `path` for a folder, else for a file, else for a pattern. MLSD takes only a folder.
async fn select(session: &Session, path: &VPath, format: Format, view: StatView) -> Outcome<Selection> {
    let refusal = match session.open_dir_as(&path.absolute(), view).await {
        Ok(folder) => return Ok(Selection::Folder(folder)),
        Err(refusal) => refusal,
    };
    let is_mlsd = matches!(format, Format::Facts(_));
    let pattern = str::from_utf8(path.name()).ok().filter(|name| !is_mlsd && name.contains(['*', '?', '[']));
    match (session.stat_as(&path.absolute(), view).await, pattern) {
        (Ok(ShownStat { stat, .. }), _) if stat.kind != FileKind::Directory => {
            require(!is_mlsd, 501, "is not a directory")?;
            Ok(Selection::File(DirEntry { name: path.name().to_vec(), stat }))
        }
        (Err(FileError::NotFound), Some(pattern)) => {
            Ok(Selection::Pattern(session.open_dir_as(&path.parent().absolute(), view).await?, pattern.to_owned()))
        }
        _ => Err(refusal.into()),
    }
}

impl Listing<'_> {
    async fn send(&self, pending: Pending<'_>, selection: Selection) -> Outcome<()> {
        let mut data = pending.open().await?;
        let (mut folder, pattern) = match selection {
            Selection::Folder(folder) => (folder, None),
            Selection::Pattern(folder, pattern) => (folder, Some(pattern)),
            Selection::File(entry) => {
                data.write(&self.lines(vec![entry]).await).await?;
                return data.deliver().await;
            }
        };
        loop {
            let mut entries = folder.next(ENTRIES_PER_BATCH).await?;
            if entries.is_empty() {
                return data.deliver().await;
            }
            if let Some(pattern) = &pattern {
                // As in a shell, a wildcard does not match a leading dot.
                entries.retain(|entry| {
                    fits(pattern, &entry.name) && (pattern.starts_with('.') || !entry.name.starts_with(b"."))
                });
            }
            data.write(&self.lines(entries).await).await?;
        }
    }

    /// Formats entries, and leaves out those that would break their line.
    async fn lines(&self, entries: Vec<DirEntry>) -> Vec<u8> {
        let mut lines = Vec::new();
        for mut entry in entries {
            if self.format == Format::Names {
                entry.name = [&self.prefix[..], &entry.name].concat();
            } else if entry.stat.kind == FileKind::Symlink {
                self.follow(&mut entry).await;
            }
            if !entry.name.iter().any(|byte| matches!(byte, b'\r' | b'\n')) {
                self.format.write(&mut lines, &entry.name, &entry.stat);
                lines.extend(b"\r\n");
            }
        }
        lines
    }

    /// Shows a link to a file as that file. Other links stay links, so that a mirror does not run in circles.
    async fn follow(&self, link: &mut DirEntry) {
        let path = self.folder.join(&link.name);
        match self.session.stat_as(&path.absolute(), self.view).await {
            Ok(target) if target.stat.kind == FileKind::File => link.stat = target.stat,
            _ if self.format == Format::Long => {
                if let Ok(target) = self.session.read_link(&path.absolute()).await {
                    link.name.extend(b" -> ".iter().chain(&target));
                }
            }
            _ => {}
        }
    }
}
