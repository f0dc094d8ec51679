//! Recognises the files and folders that a visit has sent before (protocol rule 24.10).

use axum::response::{IntoResponse, Response};
use flotilla_model::command::PortalStep;
use flotilla_model::{DropId, DroppedFile};
use flotilla_session::VPath;
use flotilla_session::login::portal::digest_of;
use http::StatusCode;

use super::{Use, Visit};
use crate::failure::{Failure, Outcome};
use crate::transfer::upload::{SENT_HEADER, Upload};

/// What a folder has in place of a file's SHA-256.
pub(super) const FOLDER: &[u8] = b"folder";

impl Visit<'_> {
    /// `path` is the place on the owner's side.
    pub(super) fn drop_id(&self, path: &VPath, sha256: &[u8]) -> DropId {
        let digest = |part: &[u8]| {
            let whole = digest_of(&[self.id.as_bytes(), part].join(&0));
            *whole.first_chunk().expect("a digest has 16 bytes")
        };
        DropId { visit: digest(b""), path: digest(path.as_bytes()), content: digest(sha256) }
    }

    fn find_dropped(&self, is_meant: impl Fn(&DropId) -> bool) -> Option<DroppedFile> {
        let state = self.call.core().state();
        state.dropped_files(self.guest.link.id()).iter().find(|file| is_meant(&file.id)).cloned()
    }

    /// Returns whether the link has taken anything from this visit.
    pub fn has_sent_any(&self) -> bool {
        let visit = self.drop_id(&VPath::root(), b"").visit;
        self.find_dropped(|id| id.visit == visit).is_some()
    }

    /// Returns the number of files that this visit is known to have stored.
    pub fn count_stored_files(&self) -> usize {
        let folder = self.drop_id(&VPath::root(), FOLDER);
        let is_own_file = |id: &DropId| id.visit == folder.visit && id.content != folder.content;

        let state = self.call.core().state();
        state.dropped_files(self.guest.link.id()).iter().filter(|file| file.is_stored && is_own_file(&file.id)).count()
    }

    /// Returns whether this visit has stored the file. Fails if that is in doubt.
    pub(super) fn has_stored(&self, file: DropId) -> Outcome<bool> {
        match self.find_dropped(|id| *id == file) {
            None => Ok(false),
            Some(known) if known.is_stored => Ok(true),
            Some(_) => Err(unconfirmed()),
        }
    }

    /// Answers a HEAD or a PUT by the SHA-256 that it names. Returns `None` if it must be served like a new upload.
    pub(super) async fn answer_repeat(&self, path: &VPath, upload: &mut Upload) -> Outcome<Option<Response>> {
        let Some(sha256) = upload.announced_sha256() else { return Ok(None) };
        let file = self.drop_id(path, sha256);

        // A new session brings this node's state up to date, if the guest comes from another node.
        let turn = self.enter().await?;
        let is_stored = self.has_stored(file)?;

        if self.call.method() == "PUT" {
            if !is_stored {
                return Ok(None);
            }
            return upload.check_repeat(self.call, &turn, path, self.guest.link.spec.max_size).await.map(Some);
        }

        if self.find_dropped(|id| id.path == file.path).is_none() {
            return Ok(None);
        }
        let sent = if is_stored { "stored" } else { "other" };
        let headers = [(SENT_HEADER, sent), ("upload-offset", "0"), ("upload-replaces", "true")];
        Ok(Some((StatusCode::NO_CONTENT, headers).into_response()))
    }

    pub(super) async fn settle(&self, file: DropId, is_stored: bool) {
        // If this fails, a file stays in doubt, which publishes nothing.
        let _ = self.submit(PortalStep::SettleDrop { link: self.guest.link.id(), file, is_stored }).await;
    }
}

impl Use<'_> {
    /// Must return true before the file is published. False means that the visit has stored it before.
    pub async fn claim(&self, path: &VPath, sha256: &[u8]) -> Outcome<bool> {
        let link = self.visit.guest.link.id();
        let transfer = self.transfer;
        let file = self.visit.drop_id(path, sha256);

        match self.end(PortalStep::EndDrop { link, transfer, file }).await {
            Ok(()) => Ok(true),
            Err(failure) if failure.status != StatusCode::BAD_REQUEST => Err(failure),
            Err(_) if self.visit.has_stored(file)? => Ok(false),
            Err(_) => Err(unconfirmed()),
        }
    }

    /// Records what became of a claimed file. Call it only if that is certain.
    pub async fn settle(&self, path: &VPath, sha256: &[u8], is_stored: bool) {
        self.visit.settle(self.visit.drop_id(path, sha256), is_stored).await;
    }
}

fn unconfirmed() -> Failure {
    let text = "you have sent this file before, but it is not confirmed as stored: wait, or send it under another name";
    Failure::new(StatusCode::CONFLICT, text).with_header(SENT_HEADER, "unconfirmed")
}
