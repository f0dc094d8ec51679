//! The commands on files and folders that need no data connection.

use flotilla_session::{FileError, FileKind, Files, Replacement, SetStat, ShownStat, StatView, VPath};

use super::client::Client;
use crate::command::argument;
use crate::listing::{self, Format};
use crate::reply::{Outcome, Reply, require};

impl Client<'_, '_> {
    pub async fn change_folder(&mut self, name: &[u8]) -> Outcome {
        let path = match name {
            // `~` is the home, unless a folder has that name.
            [b'~', rest @ ..]
                if matches!(rest, [] | [b'/', ..]) && !self.session.takes_files(&self.path(b"~")?.absolute()).await =>
            {
                self.path(&[b"/", rest].concat())?
            }
            _ => self.path(name)?,
        };
        let is_folder = match self.session.is_folder(&path.absolute()).await {
            Err(FileError::NotAllowed(_)) => {
                let found = self.session.stat_for_download(&path.absolute(), StatView::NoSize).await;
                found.map(|found| found.stat.kind == FileKind::Directory)
            }
            known => known,
        };
        // Clients pass through each folder on the way, also where the user may not learn whether it exists.
        require(matches!(is_folder, Err(FileError::NotAllowed(_))) || is_folder?, 550, "is not a directory")?;
        self.folder = path;
        Ok(done())
    }

    pub async fn make_folder(&self, name: &[u8]) -> Outcome {
        let path = self.path(name)?.absolute();
        self.session.make_dir(&path, SetStat::default()).await?;
        Ok(Reply::folder(&path, "created"))
    }

    pub async fn remove_folder(&self, name: &[u8]) -> Outcome {
        self.session.remove_dir(&self.path(name)?.absolute()).await?;
        Ok(done())
    }

    pub async fn remove(&mut self, name: &[u8]) -> Outcome {
        let path = self.path(name)?;
        self.session.remove(&path.absolute()).await?;
        self.forget_size(&path);
        Ok(done())
    }

    pub async fn begin_rename(&mut self, name: &[u8]) -> Outcome {
        let path = self.path(name)?;
        match self.session.lstat(&path.absolute()).await {
            // A user may rename without the right to list.
            Ok(_) | Err(FileError::NotAllowed(_)) => self.rename_from = Some(path),
            Err(error) => return Err(error.into()),
        }
        Ok(Reply::new(350, "send RNTO"))
    }

    pub async fn rename(&mut self, from: Option<VPath>, name: &[u8]) -> Outcome {
        let (from, to) = (from.ok_or_else(|| Reply::new(503, "send RNFR first"))?, self.path(name)?);
        self.session.posix_rename(&from.absolute(), &to.absolute()).await?;
        self.forget_size(&from);
        self.forget_size(&to);
        Ok(done())
    }

    pub async fn size(&mut self, name: &[u8]) -> Outcome {
        let path = self.path(name)?;
        let found = self.show_size(&path, StatView::FtpSize).await?;
        require(found.stat.kind == FileKind::File, 550, "is not a regular file")?;
        // Clients take any refusal but 550 for an unknown size. They still download, and they upload from the start.
        match found.size_withheld {
            None => Ok(Reply::new(213, found.stat.size.to_string())),
            Some(Replacement::Running) => Err(Reply::new(450, "another connection of this user is replacing the file")),
            Some(Replacement::Ended) => Err(Reply::new(554, "an upload over this file is unfinished: upload it whole")),
        }
    }

    pub async fn describe(&mut self, name: &[u8]) -> Outcome {
        let (path, mut line) = (self.path_or_folder(name)?, Vec::new());
        let format = Format::Facts(self.control.facts);
        let found = self.show_size(&path, self.listing_view(format)).await?;
        format.write(&mut line, &path.absolute(), &found.stat);
        Ok(Reply::list(250, "Facts", [line]))
    }

    /// Returns a file's attributes, and remembers the size that the client learns from them. A client takes a
    /// missing size for 0.
    async fn show_size(&mut self, path: &VPath, view: StatView) -> Outcome<ShownStat> {
        let found = self.session.stat_for_download(&path.absolute(), view).await;
        if matches!(found, Ok(_) | Err(FileError::NotFound)) {
            self.shown_size = Some((path.clone(), found.as_ref().map_or(0, |found| found.stat.size)));
        }
        Ok(found?)
    }

    /// Forgets the size that was shown of a file which the client itself has changed.
    pub fn forget_size(&mut self, path: &VPath) {
        self.shown_size.take_if(|(shown, _)| shown == path);
    }

    pub async fn modified(&self, name: &[u8]) -> Outcome {
        let found = self.session.stat_for_download(&self.path(name)?.absolute(), StatView::NoSize).await?.stat;
        let time = listing::modified(&found).ok_or_else(|| Reply::new(550, "the storage has no time for a folder"))?;
        Ok(Reply::new(213, listing::time(time)))
    }

    pub async fn set_modified(&self, text: &[u8]) -> Outcome {
        let (time, name) = argument::split_word(text);
        let time = argument::time(time).ok_or_else(|| Reply::new(501, "the time must be YYYYMMDDHHMMSS in UTC"))?;
        let path = self.path(name)?;
        self.session.set_stat(&path.absolute(), SetStat { times: Some((time, time)), ..SetStat::default() }).await?;
        // The reply gives the stored time, because some storages keep their own.
        let stored = self.session.stat(&path.absolute()).await.map_or(time, |found| found.mtime.0);
        Ok(Reply::new(213, [format!("Modify={}; ", listing::time(stored)).as_bytes(), name].concat()))
    }

    pub async fn site(&self, text: &[u8]) -> Outcome {
        let (command, rest) = argument::split_word(text);
        if argument::keyword(command) == "HELP" {
            return Ok(Reply::new(214, "CHMOD HELP"));
        }
        require(argument::keyword(command) == "CHMOD", 500, "only SITE CHMOD is supported")?;
        let (mode, name) = argument::split_word(rest);
        let mode = Some(argument::mode(mode).ok_or_else(|| Reply::new(501, "the mode must be octal, such as 644"))?);
        self.session.set_stat(&self.path(name)?.absolute(), SetStat { mode, ..SetStat::default() }).await?;
        Ok(Reply::new(200, "OK"))
    }
}

fn done() -> Reply {
    Reply::new(250, "OK")
}
