//! Remembers which version of a file a client has got, so that it removes no other (protocol rule 11.12).

use std::hash::{DefaultHasher, Hash, Hasher};

use flotilla_cluster::SeenVersion;
use flotilla_vfs::{FileKind, FileStat};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use sha2::{Digest, Sha256};

use super::Mount;
use crate::session::Work;
use crate::session::recent::Recent;
use crate::{FileError, VPath};

/// The version that a session has last downloaded of each path, by the path's hash.
pub(super) type Downloads = Recent<u64, SeenVersion, 200_000>;

fn key_of(path: &VPath) -> u64 {
    let mut hasher = DefaultHasher::new();
    path.as_bytes().hash(&mut hasher);
    hasher.finish()
}

impl Mount {
    /// Records that the client gets bytes of `file`.
    pub(crate) fn note_downloaded_version(&self, path: &VPath, file: &FileStat) {
        self.downloads.insert(key_of(path), self.seen_version(file));
        self.note_seen(file);
    }

    /// Records that the user knows this version, because it has downloaded or written it.
    pub(crate) fn note_seen(&self, file: &FileStat) {
        // A link's guest acts under its owner's name, and the owner has got nothing.
        if self.session.connection.link.get().is_none() && !self.session.is_automation {
            self.session.services.seen_versions.insert(self.seen_version(file), ());
        }
    }

    /// Lets the session's download of `path` stand for `file`, which differs only by the session's own edit.
    pub(crate) fn note_edited(&self, path: &VPath, file: &FileStat) {
        if self.downloads.get(&key_of(path)).is_some() {
            self.downloads.insert(key_of(path), self.seen_version(file));
        }
    }

    /// Like a failure of [`Self::check_seen`], but asks no other node.
    pub(crate) fn has_changed_since_download(&self, path: &VPath, file: &FileStat) -> bool {
        let Some(downloaded) = self.downloads.get(&key_of(path)) else { return false };
        let present = self.seen_version(file);
        present != downloaded && self.session.services.seen_versions.get(&present).is_none()
    }

    /// Forgets the download of a path whose file the session has taken away or replaced.
    pub(crate) fn forget_download(&self, path: &VPath) {
        self.downloads.remove(&key_of(path));
    }

    /// Fails if the file has changed since the session downloaded it, unless the user knows the present version.
    /// Returns that file, or `None` if the session has not downloaded this path.
    pub(crate) async fn check_seen(&self, work: &Work, path: &VPath) -> Result<Option<FileStat>, FileError> {
        let Some(downloaded) = self.downloads.get(&key_of(path)) else { return Ok(None) };
        let stored = self.stored_at(work, path, false).await?;
        let Some(stored) = stored.filter(|stored| stored.kind == FileKind::File) else { return Ok(None) };

        let present = self.seen_version(&stored);
        if present == downloaded || self.is_seen_on_any_node(present).await {
            return Ok(Some(stored));
        }
        Err(FileError::ChangedSinceDownload)
    }

    /// A client with a pool of sessions may have downloaded the file through another node.
    async fn is_seen_on_any_node(&self, version: SeenVersion) -> bool {
        let services = &self.session.services;
        if services.seen_versions.get(&version).is_some() {
            return true;
        }

        let nodes = Vec::from_iter(self.session.state().nodes().map(|node| node.id));
        let answers = FuturesUnordered::from_iter(nodes.into_iter().map(|id| services.cluster.has_seen(id, version)));
        answers.any(std::future::ready).await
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
