//! Lists and sends files to a guest, through a link that gives them.

use flotilla_model::LinkKind;
use flotilla_session::login::portal::Guest;
use flotilla_session::{DirEntry, FileKind, FileStat, VPath};
use http::StatusCode;

use super::{Visit, ended};
use crate::failure::{Failure, Outcome, require};
use crate::transfer::download;
use crate::{conditions, listing, pages, path};

impl Visit<'_> {
    /// `sent` is the path below the link's address.
    pub(super) async fn serve_fetch(&self, sent: &VPath, is_folder: bool) -> Outcome {
        let spec = &self.guest.link.spec;
        require(sent.parent().is_root() || spec.options.has_subfolders, "this link has no folders")?;
        if !matches!(self.call.method(), "GET" | "HEAD") {
            return Err(Failure::forbidden("this link does not allow that"));
        }

        if spec.kind != LinkKind::Folder {
            let fetched = self.fetch(&self.path.parent().join(sent.name())).await;
            return fetched.map_err(|failure| if failure.status == StatusCode::NOT_FOUND { ended() } else { failure });
        }
        if is_folder && spec.options.has_subfolders {
            return self.list(sent).await;
        }
        self.fetch(&self.path.join(sent.as_bytes())).await
    }

    /// Lists the link's folder, or one below it.
    pub(super) async fn list(&self, below: &VPath) -> Outcome {
        if self.call.wants_page() {
            return pages::guest::show(self, below, &[]).await;
        }

        let folder = self.path.join(below.as_bytes());
        let turn = self.enter().await?;
        listing::json(self.call, turn.session(), &folder, self.offered_in(&folder)).await
    }

    /// Refuses the address of a file's link to a program, which would save the page as its file. Sending the file
    /// instead would let a mail scanner spend a use.
    pub(super) async fn point_to_file(&self) -> Outcome {
        let turn = self.enter().await?;
        self.stat_file(&turn).await?;

        let address = format!("{}/{}", self.address, path::encode(self.path.name()));
        let why = format!("this address is a page for browsers: the file is at {}{address}", self.call.public_url());
        Err(Failure::new(StatusCode::NOT_ACCEPTABLE, why).with_header("location", address))
    }

    /// Returns the attributes of the file that a link gives, unless it has changed.
    pub async fn stat_file(&self, turn: &crate::sessions::Turn) -> Outcome<FileStat> {
        let stat = download::stat(turn.session(), &self.path).await.map_err(|failure| match failure.status {
            StatusCode::NOT_FOUND => self.refuse("its file was removed or renamed"),
            StatusCode::FORBIDDEN => self.refuse("its owner may not read its file now"),
            _ => failure,
        })?;

        self.check_version(&stat)?;
        Ok(stat)
    }

    /// Returns the test for the entries that a guest sees in a folder. A spent link shows only the files that the guest
    /// has begun.
    pub fn offered_in(&self, folder: &VPath) -> impl Fn(&DirEntry) -> bool + Send + Sync + use<> {
        let guest = self.guest.clone();
        let holder = self.holder();
        let folder = folder.clone();

        move |entry| {
            let path = folder.join(&entry.name);
            let needs_old_use = entry.stat.kind == FileKind::File && guest.link.uses_left() == Some(0);

            gives(&guest, &path, entry.stat.kind) && (!needs_old_use || holder.has_file(&guest.link, &path))
        }
    }

    /// Fails if the link is for another version of the file.
    fn check_version(&self, stat: &FileStat) -> Outcome<()> {
        match &self.guest.link.spec.kind {
            LinkKind::File { version } if *version != download::version(stat) => {
                Err(self.refuse("its file was replaced or changed"))
            }
            _ => Ok(()),
        }
    }

    async fn fetch(&self, path: &VPath) -> Outcome {
        let call = self.call;
        let turn = self.enter().await?;

        // Opening another version of the link's file would count as a failed download.
        if *path == self.path {
            self.stat_file(&turn).await?;
        }

        // An answer without content spends no use, but an ended link must not give one.
        if call.method() == "HEAD" || conditions::asks_for_changes(&call.head.headers) {
            let stat = download::stat(turn.session(), path).await?;
            self.check_download(path, &download::version(&stat))?;
        }
        if call.method() == "HEAD" {
            return download::describe(call, turn.session(), path).await;
        }

        let download = download::open(call, &turn, path).await?;
        let begin = async {
            self.check_version(&download.stat)?;
            self.begin_download(&turn, &download, &download::version(&download.stat)).await
        };

        begin.await.inspect_err(|failure| download.note_refusal(failure))?;
        Ok(download.send())
    }
}

/// Returns whether a folder's link gives this entry, apart from its uses.
pub(super) fn gives(Guest { link, owner }: &Guest, path: &VPath, kind: FileKind) -> bool {
    let mount_at = |path: &[u8]| owner.rules.mount_of(path).map(|(mount, _)| mount);

    match kind {
        FileKind::File => true,
        FileKind::Directory => {
            link.spec.options.has_subfolders && mount_at(&path.absolute()) == mount_at(&link.spec.path)
        }
        FileKind::Symlink | FileKind::Other => false,
    }
}
