//! `scp -f`: sends files to the client.

use std::io;

use flotilla_model::rights::fits;
use flotilla_session::{FileError, FileKind, FileStat, Files, OpenFile, OpenFlags, SetStat};
use flotilla_sftp::checksum::next_chunk;
use tokio::io::AsyncWriteExt;

use super::{MAX_DEPTH, Scp, join, path_error};

const ENTRIES_PER_BATCH: usize = 128;

impl Scp<'_> {
    pub(super) async fn send_all(&mut self, paths: &[Vec<u8>]) -> io::Result<()> {
        self.is_acknowledged().await?;
        for sent in paths {
            let path = self.session.parse(sent).map_err(|failure| path_error(sent, &failure))?;
            // Clients expect a shell to expand wildcards. We expand them in the last path component.
            let pattern = str::from_utf8(path.name()).ok().filter(|name| name.contains(['*', '?', '[']));
            if let Some(pattern) = pattern
                && self.session.lstat(sent).await.is_err()
            {
                let is_match =
                    |name: &[u8]| fits(pattern, name) && (pattern.starts_with('.') || !name.starts_with(b"."));
                if self.send_entries(&path.parent().absolute(), &is_match, &[]).await? > 0 {
                    continue;
                }
            }
            let name = if path.is_root() { self.session.owner().as_bytes() } else { path.name() };
            self.send(sent, name, &[]).await?;
        }
        Ok(())
    }

    /// Sends a file or folder. `above` lists the enclosing folders that are being sent.
    async fn send(&mut self, path: &[u8], name: &[u8], above: &[FileStat]) -> io::Result<()> {
        let refusal = match self.session.stat(path).await {
            _ if name.contains(&b'\n') => "a name with a line break cannot be sent",
            Ok(found) if found.kind != FileKind::Directory => return self.send_file(path, name).await,
            // A user may download without the right to list.
            Err(_) => return self.send_file(path, name).await,
            Ok(_) if !self.is_recursive => "not a regular file",
            Ok(found) if above.len() >= MAX_DEPTH || above.iter().any(|one| one.inode == found.inode) => {
                "too deep, or a link to a folder above"
            }
            Ok(found) => {
                // Inodes of two storages cannot be compared, and no link leads out of a mount.
                let is_mounted = self.session.parse(path).is_ok_and(|path| self.session.leads_to_mount(&path));
                let above = if is_mounted { &[][..] } else { above };
                if self.announce('D', &FileStat { size: 0, ..found }, name).await? {
                    Box::pin(self.send_entries(path, &|_| true, &[above, &[found]].concat())).await?;
                    self.send_line(b"E").await?;
                }
                return Ok(());
            }
        };
        self.answer(path, Err(FileError::Invalid(refusal.into()))).await
    }

    /// Sends the entries of `folder` that match the filter, and returns their number.
    async fn send_entries(
        &mut self,
        folder: &[u8],
        is_match: &(dyn Fn(&[u8]) -> bool + Sync),
        above: &[FileStat],
    ) -> io::Result<usize> {
        let mut listing = match self.session.open_dir(folder).await {
            Ok(listing) => listing,
            Err(failure) => return self.answer(folder, Err(failure)).await.map(|()| 0),
        };
        let mut matched = 0;
        loop {
            let entries = listing.next(ENTRIES_PER_BATCH).await.map_err(|failure| path_error(folder, &failure))?;
            if entries.is_empty() {
                return Ok(matched);
            }
            for entry in entries {
                if is_match(&entry.name) {
                    matched += 1;
                    self.send(&join(folder, &entry.name), &entry.name, above).await?;
                }
            }
        }
    }

    async fn send_file(&mut self, path: &[u8], name: &[u8]) -> io::Result<()> {
        let file =
            match self.session.open(path, OpenFlags { read: true, ..OpenFlags::default() }, SetStat::default()).await {
                Ok(file) => file,
                Err(failure) => return self.answer(path, Err(failure)).await,
            };
        let sent = self.send_data(&*file, path, name).await;
        let failure = match &sent {
            Ok(is_confirmed) => (!is_confirmed).then(|| "the client did not accept the file".to_owned()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(failure) = failure {
            file.note_interruption(&failure);
            file.abandon().await;
        } else {
            _ = file.close().await;
        }
        sent.map(drop)
    }

    /// Announces and sends an open file. Returns whether the client has confirmed all of it.
    async fn send_data(&mut self, file: &dyn OpenFile, path: &[u8], name: &[u8]) -> io::Result<bool> {
        let found = file.stat().await.map_err(|failure| path_error(path, &failure))?;
        if !self.announce('C', &found, name).await? {
            return Ok(false);
        }
        let mut range = 0..found.size;
        while let Ok(Some(data)) = next_chunk(file, &mut range).await {
            self.streams.output.write_all(&data).await?;
        }
        if !range.is_empty() {
            // The client would read an error message as file data, but it does notice the end of the stream.
            self.streams.output.shutdown().await?;
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.answer(path, Ok(())).await?;
        self.is_file_confirmed().await
    }

    async fn announce(&mut self, kind: char, found: &FileStat, name: &[u8]) -> io::Result<bool> {
        let times = format!("T{} 0 {} 0", found.mtime.0.max(0), found.atime.0.max(0));
        if self.preserves && !self.send_line(times.as_bytes()).await? {
            return Ok(false);
        }
        self.send_line(&[format!("{kind}{:04o} {} ", found.mode & 0o777, found.size).as_bytes(), name].concat()).await
    }

    async fn send_line(&mut self, line: &[u8]) -> io::Result<bool> {
        self.streams.output.write_all(&[line, b"\n"].concat()).await?;
        self.is_acknowledged().await
    }
}
