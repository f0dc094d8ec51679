//! Sends a link's folder to a guest as a ZIP archive. Each file counts like a single download (protocol rule 24.10).

use flotilla_model::{DownloadNames, Link, LinkKind};
use flotilla_session::{FileKind, Session, VPath};
use http::StatusCode;

use super::Visit;
use super::fetch::gives;
use crate::conditions;
use crate::failure::{Failure, Outcome, require};
use crate::sessions::Turn;
use crate::transfer::download;
use crate::transfer::zip::Archive;
use crate::tree::Tree;

impl Visit<'_> {
    /// `sent` is the folder's path below the link's address.
    pub(super) async fn serve_archive(&self, sent: &VPath) -> Outcome {
        let call = self.call;
        let spec = &self.guest.link.spec;

        require(spec.kind == LinkKind::Folder, "only a link that gives a folder has archives")?;
        require(sent.is_root() || spec.options.has_subfolders, "this link has no folders")?;
        require(!call.query.has("name"), "a link's archive holds a whole folder")?;
        if !matches!(call.method(), "GET" | "HEAD") {
            return Err(Failure::forbidden("this link does not allow that"));
        }

        let turn = self.enter().await?;
        let prepared = self.prepare_archive(&turn, sent).await;
        let (archive, files) = prepared.inspect_err(|failure| self.record_archive_refusal(&failure.text))?;

        conditions::check_read(&call.head.headers, None)?;
        self.check_archive(&files)?;
        if call.method() == "GET" {
            self.begin_archive(&turn, &archive, files).await?;
        }
        Ok(archive.send(call, &turn))
    }

    pub(super) fn record_archive_refusal(&self, reason: &str) {
        self.record_refusal(&format!("an archive was refused: {reason}"));
    }

    async fn prepare_archive(&self, turn: &Turn, sent: &VPath) -> Outcome<(Archive, Vec<DownloadNames>)> {
        let folder = self.path.join(sent.as_bytes());
        let is_given = |path: &VPath, kind| gives(&self.guest, path, kind);
        let tree = Tree::within(turn.session(), self.path.clone(), &folder, &is_given).await?;

        let archive = Archive::prepare(turn, &folder, tree).await?;
        let files = self.downloads_in(turn.session(), &archive.tree).await?;
        Ok((archive, files))
    }

    /// Names each file's download as a request for that file would, so that a guest spends one use for both ways.
    async fn downloads_in(&self, session: &Session, tree: &Tree) -> Outcome<Vec<DownloadNames>> {
        let files = Vec::from_iter(tree.entries.iter().filter(|entry| entry.kind == FileKind::File));
        let is_limited = self.guest.link.limits_downloads();

        if is_limited && files.len() > Link::MAX_ARCHIVED {
            let why = format!("this link's archives hold at most {} files: fetch them in parts", Link::MAX_ARCHIVED);
            return Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, why));
        }

        let mut names = Vec::new();
        for file in files {
            // A store lists other attributes than a download finds. Only a limit is worth a request for each file.
            let version = if is_limited {
                let stat = download::stat(session, &file.path).await;
                download::version(&stat.map_err(|failure| tree.failure_at(&file.path, failure))?)
            } else {
                hex::encode(file.version.unwrap_or_default())
            };
            names.push(self.download_names(&file.path, &version));
        }
        Ok(names)
    }
}
