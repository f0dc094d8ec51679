//! Remembers which version of a file a client has got, so that it removes no other (protocol rule 11.12).

use std::hash::{DefaultHasher, Hash, Hasher};

use flotilla_cluster::SeenVersion;
use flotilla_vfs::{FileKind, FileStat};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use sha2::{Digest, Sha256};

use super::Mount;
use crate::session::Work;
use crate::session::recent::Downloads;
use crate::{FileError, VPath};

impl Mount {
    /// Records that the client gets bytes of `file`.
    pub(crate) fn note_downloaded_version(&self, path: &VPath, file: &FileStat) {
        let version = self.seen_version(file);
        self.downloads().insert(self.key_of(path), version);
        self.note_known(version);
    }

    /// Records that the client knows this version, because its own change has made it.
    pub(crate) fn note_written_version(&self, file: &FileStat) {
        self.note_known(self.written_version(file));
    }

    fn note_known(&self, version: SeenVersion) {
        // A link's guest acts under its owner's name, and the owner has got nothing.
        if self.session.connection.link.get().is_none() && !self.session.is_automation {
            self.session.services.seen_versions.insert(version, ());
        }
    }

    /// Lets the session's download of `path` stand for `file`, which differs only by the session's own edit.
    pub(crate) fn note_edited(&self, path: &VPath, file: &FileStat) {
        if self.downloaded(path).is_some() {
            self.downloads().insert(self.key_of(path), self.seen_version(file));
        }
    }

    /// Like a failure of [`Self::check_seen`], but asks no other node.
    pub(crate) fn has_changed_since_download(&self, path: &VPath, file: &FileStat) -> bool {
        self.downloaded(path)
            .is_some_and(|downloaded| downloaded != self.seen_version(file) && !self.is_known_here(file))
    }

    /// Forgets the download of a path whose file the session has taken away or replaced.
    pub(crate) fn forget_download(&self, path: &VPath) {
        self.downloads().remove(&self.key_of(path));
    }

    /// Fails if the file has changed since the session downloaded it, unless the user knows the present version.
    /// Returns that file, or `None` if the session has not downloaded this path.
    pub(crate) async fn check_seen(&self, work: &Work, path: &VPath) -> Result<Option<FileStat>, FileError> {
        let Some(downloaded) = self.downloaded(path) else { return Ok(None) };
        let stored = self.stored_at(work, path, false).await?;
        let Some(stored) = stored.filter(|stored| stored.kind == FileKind::File) else { return Ok(None) };

        if downloaded == self.seen_version(&stored)
            || self.is_known_here(&stored)
            || self.is_known_on_any_node(&stored).await
        {
            return Ok(Some(stored));
        }
        Err(FileError::ChangedSinceDownload)
    }

    fn downloaded(&self, path: &VPath) -> Option<SeenVersion> {
        self.downloads().get(&self.key_of(path))
    }

    /// A session of the portal ends while a person reads the file, so the node remembers for the whole login.
    fn downloads(&self) -> &Downloads {
        match self.session.connection.ticket.get() {
            Some(_) => &self.session.services.portal_downloads,
            None => &self.downloads,
        }
    }

    fn key_of(&self, path: &VPath) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.session.connection.ticket.get(), self.at.as_bytes(), path.as_bytes()).hash(&mut hasher);
        hasher.finish()
    }

    fn is_known_here(&self, file: &FileStat) -> bool {
        self.known_versions(file).iter().any(|version| self.session.services.seen_versions.get(version).is_some())
    }

    /// A client with a pool of sessions may have downloaded or written the file through another node.
    async fn is_known_on_any_node(&self, file: &FileStat) -> bool {
        let cluster = &self.session.services.cluster;
        let nodes = Vec::from_iter(self.session.state().nodes().map(|node| node.id));

        let answers = FuturesUnordered::new();
        for version in self.known_versions(file) {
            for node in &nodes {
                answers.push(cluster.has_seen(*node, version));
            }
        }
        answers.any(std::future::ready).await
    }

    fn known_versions(&self, file: &FileStat) -> [SeenVersion; 2] {
        [self.seen_version(file), self.written_version(file)]
    }

    /// Includes the client's address, because a partner and its collector may share one login.
    fn written_version(&self, file: &FileStat) -> SeenVersion {
        let address = self.session.connection.remote().ip().to_canonical();
        let digest = Sha256::new().chain_update(self.seen_version(file)).chain_update(address.to_string()).finalize();
        *digest.first_chunk().expect("SHA-256 has 32 bytes")
    }

    fn seen_version(&self, file: &FileStat) -> SeenVersion {
        // An object never changes in place, and its time is not known before a further request.
        let (seconds, nanoseconds) = if self.root.has_objects() { (0, 0) } else { file.mtime };

        let digest = Sha256::new()
            .chain_update(file.inode.inode.to_be_bytes())
            .chain_update(file.inode.birth_ns.to_be_bytes())
            .chain_update(file.size.to_be_bytes())
            .chain_update(seconds.to_be_bytes())
            .chain_update(nanoseconds.to_be_bytes())
            .chain_update(self.session.username.as_str())
            .finalize();
        *digest.first_chunk().expect("SHA-256 has 32 bytes")
    }
}
