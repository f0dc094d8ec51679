//! Spends a link's uses for a guest's transfers, and gives them back (protocol rule 24.10).

use std::sync::Arc;

use flotilla_model::command::PortalStep;
use flotilla_model::{DownloadNames, Link, SecretDigest};
use flotilla_session::VPath;
use flotilla_session::login::portal::digest_of;
use flotilla_session::rules::wall_time;
use http::StatusCode;

use super::{Visit, busy, refused};
use crate::failure::{Failure, Outcome};
use crate::sessions::Turn;
use crate::transfer::download::Download;
use crate::transfer::zip::Archive;

/// The bytes at the start of a transfer's name that stand for its holder. As many again stand for its path.
const PART_BYTES: usize = 4;

/// Who may go on with a transfer.
#[derive(Clone)]
pub(super) struct TransferHolder(String);

/// The use of a link that one upload spends.
pub(crate) struct Use<'a> {
    pub(super) visit: &'a Visit<'a>,
    pub(super) transfer: SecretDigest,
}

impl TransferHolder {
    /// Names a transfer such that its holder and its path can be recognised.
    fn transfer(&self, path: &VPath, content: &[u8]) -> SecretDigest {
        let holder = self.0.as_bytes();
        let mut name = digest_of(&[holder, path.as_bytes(), content].join(&0));

        name[..PART_BYTES].copy_from_slice(&digest_of(holder)[..PART_BYTES]);
        name[PART_BYTES..2 * PART_BYTES].copy_from_slice(&digest_of(&[holder, path.as_bytes()].join(&0))[..PART_BYTES]);
        name
    }

    pub fn has_any(&self, link: &Link) -> bool {
        self.has_like(link, &VPath::root(), PART_BYTES)
    }

    pub fn has_file(&self, link: &Link, path: &VPath) -> bool {
        self.has_like(link, path, 2 * PART_BYTES)
    }

    fn has_like(&self, link: &Link, path: &VPath, bytes: usize) -> bool {
        let sample = self.transfer(path, b"");
        link.transfers().iter().any(|transfer| transfer[..bytes] == sample[..bytes])
    }
}

impl Visit<'_> {
    pub(super) fn holder(&self) -> TransferHolder {
        TransferHolder(format!("visit {}", self.id))
    }

    /// Returns the holder of the broken downloads of clients that keep no cookies.
    pub(super) fn address_holder(&self) -> TransferHolder {
        TransferHolder(format!("address {}", self.call.connection.remote().ip()))
    }

    /// Names this visit's transfer. A link of an earlier version keeps that version's names.
    fn own_transfer(&self, path: &VPath, content: &[u8]) -> SecretDigest {
        if self.guest.link.spec.options.tracks_transfers {
            return self.holder().transfer(path, content);
        }
        digest_of(&[self.id.as_bytes(), path.as_bytes(), content].join(&0))
    }

    /// Returns the answer of a link that has no use left.
    pub(super) fn spent(&self) -> Failure {
        let state = self.call.core().state();

        // Another guest may have taken the last use since this request began, or have given it back.
        let link = state.link(self.guest.link.id()).filter(|link| state.link_obstacle(link, wall_time()).is_none());
        let may_work = link.is_some_and(|link| link.has_running_upload() || link.uses_left() != Some(0));
        if may_work {
            return busy();
        }

        match state.link(self.guest.link.id()) {
            Some(link) => self.refuse(state.link_obstacle(link, wall_time()).unwrap_or(Link::SPENT)),
            None => self.refuse(Link::REVOKED),
        }
    }

    pub(super) async fn submit(&self, step: PortalStep) -> Outcome<()> {
        self.call.core().submit_for_guest(&self.call.connection, &self.guest, step).await.map_err(refused)
    }

    /// Names the upload of this content by this visit. Fails if it surely gets no use.
    pub(super) fn use_for(&self, path: &VPath, content: &[u8]) -> Outcome<Use<'_>> {
        let transfer = self.own_transfer(path, content);
        if self.guest.link.admits(&transfer) { Ok(Use { visit: self, transfer }) } else { Err(self.spent()) }
    }

    pub(super) fn download_names(&self, path: &VPath, version: &str) -> DownloadNames {
        let own = self.own_transfer(path, version.as_bytes());
        let left = self.address_holder().transfer(path, version.as_bytes());
        DownloadNames { own, left }
    }

    /// Fails if the download of this version surely gets no use.
    pub(super) fn check_download(&self, path: &VPath, version: &str) -> Outcome<()> {
        let link = &self.guest.link;
        let DownloadNames { own, left } = self.download_names(path, version);
        if link.admits(&own) || link.admits(&left) { Ok(()) } else { Err(self.refuse(Link::SPENT)) }
    }

    /// Must succeed before the first byte is sent.
    ///
    /// A client without a cookie cannot be recognised. So its broken download leaves the use to the next request for
    /// that file from its address.
    /// Such a download takes two places among the link's remembered transfers. The node must see the break, and a
    /// balancer's buffer can hide one in the last few MiB. The retry then spends another use.
    pub(super) async fn begin_download(&self, turn: &Turn, download: &Download, version: &str) -> Outcome<()> {
        self.check_download(&download.path, version)?;
        let link = self.guest.link.id();
        let DownloadNames { own, left } = self.download_names(&download.path, version);

        let take_over = PortalStep::PassUse { link, from: left, to: own, is_shared: false };
        if !self.guest.link.transfers().contains(&left) || self.submit(take_over).await.is_err() {
            self.submit(PortalStep::BeginTransfer { link, transfer: own }).await?;
        }

        if !self.is_known {
            // The client may yet come back with the cookie of this response.
            let leave = PortalStep::PassUse { link, from: own, to: left, is_shared: true };
            download.if_broken(turn, self.submit_later(leave));
        }
        Ok(())
    }

    /// Fails if some file of an archive surely gets no use.
    pub(super) fn check_archive(&self, files: &[DownloadNames]) -> Outcome<()> {
        self.guest.link.uses_for(files).map(drop).ok_or_else(|| self.too_few_uses())
    }

    /// Like [`Self::begin_download`], for all files of an archive.
    pub(super) async fn begin_archive(&self, turn: &Turn, archive: &Archive, files: Vec<DownloadNames>) -> Outcome<()> {
        let link = self.guest.link.id();

        // Only a link without a limit has more than one batch, so no batch is refused after another has spent uses.
        for batch in files.chunks(Link::MAX_ARCHIVED) {
            match self.submit(PortalStep::BeginArchive { link, files: batch.to_vec() }).await {
                Err(failure) if failure.status == StatusCode::BAD_REQUEST => return Err(self.too_few_uses()),
                Err(failure) if failure.status == StatusCode::NOT_FOUND => return Err(self.spent()),
                begun => begun?,
            }
        }

        if !self.is_known && self.guest.link.limits_downloads() {
            archive.if_broken(turn, self.submit_later(PortalStep::LeaveArchive { link, files }));
        }
        Ok(())
    }

    /// Returns a task that can outlive the request. Its failure only leaves a use spent.
    fn submit_later(&self, step: PortalStep) -> impl Future<Output = ()> + Send + use<> {
        let core = Arc::clone(self.call.core());
        let connection = Arc::clone(&self.call.connection);
        let guest = self.guest.clone();

        async move {
            let _ = core.submit_for_guest(&connection, &guest, step).await;
        }
    }

    fn too_few_uses(&self) -> Failure {
        self.record_archive_refusal("the link has too few uses left");
        Failure::forbidden("this link has too few downloads left for the whole folder: fetch single files")
    }
}

impl Use<'_> {
    /// Must succeed before the first byte is read.
    pub async fn begin(&self) -> Outcome<()> {
        let begin = PortalStep::BeginTransfer { link: self.visit.guest.link.id(), transfer: self.transfer };

        match self.visit.submit(begin).await {
            Err(failure) if failure.status == StatusCode::NOT_FOUND => Err(self.visit.spent()),
            begun => begun,
        }
    }

    /// Submits the step that ends the transfer.
    pub(super) async fn end(&self, end: PortalStep) -> Outcome<()> {
        match self.visit.submit(end.clone()).await {
            // The broken request before this one may have given the use back only now.
            Err(failure) if failure.status == StatusCode::NOT_FOUND => {
                self.begin().await?;
                self.visit.submit(end).await
            }
            ended => ended,
        }
    }

    /// Gives the use back. Call it only if the upload has surely stored nothing.
    pub async fn give_back(&self, has_ended: bool) {
        let transfer = (!has_ended).then_some(self.transfer);

        // A use that stays spent opens nothing.
        let _ = self.visit.submit(PortalStep::ReturnUse { link: self.visit.guest.link.id(), transfer }).await;
    }
}
