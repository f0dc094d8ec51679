//! LIST, NLST and MLSD, which stream a listing over the data connection, and STAT, which puts one into its reply.

use flotilla_session::{DirEntry, FileError, FileKind, Files, Session, StatView, VPath};

use super::client::Client;
use super::entries::Entries;
use super::transfer::AbortOn;
use crate::command::argument::split_options;
use crate::data::Pending;
use crate::listing::Format;
use crate::reply::{Outcome, Reply, require};

/// The size limit of the listing in a reply to STAT.
const MAX_STATUS_BYTES: usize = 1 << 20;

struct Listing<'a> {
    session: &'a Session,
    format: Format,
    view: StatView,
    /// The folder that holds the entries.
    folder: VPath,
    /// What NLST puts before each name, so that the client can pass the line to RETR.
    prefix: Vec<u8>,
}

impl<'c> Client<'_, 'c> {
    pub async fn list(&mut self, text: &[u8], format: Format) -> Outcome {
        self.prepare_transfer()?;
        let (options, name) = if matches!(format, Format::Facts(_)) { (Vec::new(), text) } else { split_options(text) };
        let (listing, entries) = self.listing(name, format).await?;
        self.transfer("sending the listing", AbortOn::HangUp, |pending| listing.send(pending, entries, &options))
            .await?;
        Ok(Reply::new(226, "transfer complete"))
    }

    /// Answers STAT with a name. A missing name has no lines, as on other servers.
    pub async fn status(&self, text: &[u8]) -> Outcome {
        let ((options, name), mut lines) = (split_options(text), Vec::new());
        let (listing, mut entries) = match self.listing(name, Format::Long).await {
            Err(reply) if reply == FileError::NotFound.into() => return Ok(Reply::listing(b"")),
            found => found?,
        };
        entries.sort(&options).await?;
        while let Some(batch) = entries.next().await? {
            lines.extend(listing.lines(batch).await);
            require(lines.len() <= MAX_STATUS_BYTES, 450, "the listing is too long for STAT: use LIST")?;
        }
        Ok(Reply::listing(&lines))
    }

    async fn listing(&self, name: &[u8], format: Format) -> Outcome<(Listing<'c>, Entries)> {
        let (path, view) = (self.path_or_folder(name)?, self.listing_view(format));
        let entries = Entries::select(self.session, &path, format, view).await?;
        let (folder, prefix) = match name {
            _ if !entries.is_whole_folder => {
                (path.parent(), name.strip_suffix(path.name()).unwrap_or_default().to_vec())
            }
            b"" | b"." => (path, Vec::new()),
            _ => (path, [name.strip_suffix(b"/").unwrap_or(name), b"/"].concat()),
        };
        Ok((Listing { session: self.session, format, view, folder, prefix }, entries))
    }

    /// Returns which sizes this client gets in a listing of that format.
    pub fn listing_view(&self, format: Format) -> StatView {
        match format {
            Format::Names => StatView::NoSize,
            _ if self.control.connection.has(flotilla_session::Habit::ResumesFromListings) => StatView::ResumeListing,
            _ => StatView::Listing,
        }
    }
}

impl Listing<'_> {
    async fn send(&self, pending: Pending<'_>, mut entries: Entries, options: &[u8]) -> Outcome<()> {
        let mut data = pending.open().await?;
        if !matches!(self.format, Format::Facts(_)) {
            entries.sort(options).await?;
        }
        while let Some(batch) = entries.next().await? {
            data.write(&self.lines(batch).await).await?;
        }
        data.deliver().await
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
            // A listing leaves out names with CR or LF, because they would forge further lines.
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
