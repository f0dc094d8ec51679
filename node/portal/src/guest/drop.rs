//! Takes a guest's files and folders, through a link that asks for them.

use axum::response::IntoResponse;
use flotilla_model::Permission;
use flotilla_model::command::PortalStep;
use flotilla_session::login::portal::digest_of;
use flotilla_session::rules::guest::dropped_name;
use flotilla_session::{FileError, Session, VPath};
use http::StatusCode;

use super::repeats::FOLDER;
use super::{Use, Visit, for_guest};
use crate::failure::{Failure, Outcome};
use crate::transfer::form;
use crate::transfer::upload::Upload;
use crate::{folders, pages};

impl Visit<'_> {
    /// `sent` is the guest's own path for the file or the folder.
    pub(super) async fn serve_drop(&self, sent: &VPath, is_folder: bool) -> Outcome {
        let call = self.call;
        let is_flat = !is_folder && sent.parent().is_root();
        if !is_flat && !self.guest.link.spec.options.has_subfolders {
            self.record_refusal("the guest has sent a folder, but the link takes only files");
            return Err(Failure::invalid("this link takes files, but no folders"));
        }

        let mut upload = match call.method() {
            "PUT" if is_folder => return self.take_folder(sent).await,
            "PUT" => Upload::of(call, sent)?,
            "HEAD" => Upload::planned(call, sent)?,
            _ => return Err(Failure::forbidden("this link does not allow that")),
        };
        if let Some(answer) = self.answer_repeat(&self.stored_path(sent), &mut upload).await? {
            return Ok(answer);
        }

        let (upload, spent) = self.dropping(upload)?;
        let turn = self.enter().await?;
        if call.method() == "HEAD" {
            return upload.plan(call, turn.session()).await;
        }

        if !is_flat {
            self.check_file(turn.session(), &upload).await?;
            folders::make_with_parents(turn.session(), &upload.path.parent(), Some(self)).await?;
        }
        upload.store_body(call, &turn, Some(spent)).await
    }

    /// Refuses a file that the rules would refuse, so that it leaves no empty folders.
    async fn check_file(&self, session: &Session, upload: &Upload) -> Outcome<()> {
        let limit = self.guest.link.spec.max_size;
        let path = upload.path.absolute();
        let checked = match upload.total {
            Some(size) if size > limit => Err(FileError::FileTooLarge { limit }),
            _ => session.check_use(&path, Permission::Upload).await,
        };

        if let Err(error) = &checked {
            session.report_refused_upload(&path, error).await;
        }
        Ok(checked?)
    }

    async fn take_folder(&self, sent: &VPath) -> Outcome {
        let accepts_existing = folders::read_request(self.call)?;
        let path = self.stored_path(sent);
        let turn = self.enter().await?;

        if !accepts_existing && turn.session().takes_files(&path.absolute()).await {
            return Err(Failure::new(StatusCode::PRECONDITION_FAILED, "the name exists"));
        }

        let folder = self.drop_id(&path, FOLDER);
        if self.has_stored(folder)? {
            return Ok(StatusCode::CREATED.into_response());
        }
        if self.guest.link.uses_left() == Some(0) && !self.holder().has_any(&self.guest.link) {
            return Err(self.spent());
        }

        folders::make_with_parents(turn.session(), &path, Some(self)).await?;
        self.settle(folder, true).await;
        Ok(StatusCode::CREATED.into_response())
    }

    /// Must succeed before a folder is made.
    pub async fn spend_folder(&self, session: &Session, folder: &VPath) -> Outcome<()> {
        // A name that the rules refuse must not use up the link.
        if let Err(refusal @ FileError::NotAllowed(_)) =
            session.check_use(&folder.absolute(), Permission::CreateDirs).await
        {
            return Err(refusal.into());
        }

        match self.submit(PortalStep::SpendFolder(self.guest.link.id())).await {
            Err(failure) if failure.status == StatusCode::BAD_REQUEST => {
                self.record_refusal("the link takes no more folders");
                Err(Failure::forbidden("this link takes no more folders"))
            }
            spent => spent,
        }
    }

    /// Returns the place of a guest's file. Its first name gets this visit's mark.
    fn stored_path(&self, sent: &VPath) -> VPath {
        let mut names = sent.as_bytes().splitn(2, |byte| *byte == b'/');
        let first = dropped_name(names.next().unwrap_or_default(), &digest_of(self.id.as_bytes()));
        self.path.join(&first).join(names.next().unwrap_or_default())
    }

    fn dropping(&self, mut upload: Upload) -> Outcome<(Upload, Use<'_>)> {
        upload.path = self.stored_path(&upload.path);
        upload.is_exclusive = true;

        let spent = self.use_for(&upload.path, &upload.identity())?;
        Ok((upload, spent))
    }

    pub(super) async fn take_form(&self) -> Outcome {
        self.call.check_origin()?;
        let turn = self.enter().await?;
        let mut files = form::Files::of(self.call)?;

        let mut stored = Vec::new();
        let all = async {
            while let Some(file) = files.next().await? {
                let upload = Upload::in_form(self.call, VPath::root().join(&file.name), file.digests)?;
                let (upload, spent) = self.dropping(upload)?;
                stored.push((file.name, upload.store(&turn, Some(spent), file.content).await?));
            }
            files.count()
        };

        all.await.map_err(|failure| pages::after_files(for_guest(failure), stored.len()))?;
        pages::guest::show(self, &VPath::root(), &stored).await
    }
}
