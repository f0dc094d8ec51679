//! The findings of an access check about the uploaded file itself: its name, its size and its upload mode.

use std::time::Duration;

use flotilla_model::Permission;
use flotilla_session::rules::{Operation, Ruling, Source};
use flotilla_session::{FileKind, HomeStorage, Protocol};

use crate::human::size;
use crate::service::Service;
use crate::service::request::request_context;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

impl Service {
    /// Names the mode in force, if the user or a group has chosen one. The portal has no modes.
    pub(super) fn upload_mode(
        &self,
        upload: &Operation<'_>,
        storage: HomeStorage,
        protocol: Protocol,
    ) -> Option<Ruling> {
        let Operation { state, user, wanted, .. } = upload;
        let is_upload = matches!(wanted, Permission::Upload | Permission::Overwrite);
        if !is_upload || user.rules.upload_mode.is_empty() || protocol == Protocol::Http {
            return None;
        }

        let mode = self.core.as_ref()?.upload_place(storage).mode(&user.rules).name();
        let source = Source::of(state, user, |spec| spec.rules.upload_mode.clone());
        if mode == user.rules.upload_mode {
            return Some(source.allows(format!("the upload mode is {mode}")));
        }
        Some(source.allows(format!("the upload mode {} acts as {mode} here", user.rules.upload_mode)))
    }

    /// Checks whether an upload's name is taken in a folder where the user may not overwrite.
    ///
    /// The storage is asked only if the user may upload that name. So the answer holds nothing that the user could not
    /// learn by trying.
    pub(super) async fn taken_name(&self, upload: &Operation<'_>) -> Option<Ruling> {
        let is_name = !matches!(upload.name, b"" | b"." | b"..");
        if upload.wanted != Permission::Upload || !is_name || upload.refusal().is_some() {
            return None;
        }
        let overwrite = Operation { wanted: Permission::Overwrite, ..*upload };
        let Ruling { rule, source, .. } = overwrite.refusal()?;

        let path = upload.folder.join(upload.name);
        let lookup = self.core.as_ref()?.kind_at(upload.user, &path);
        Some(match tokio::time::timeout(request_context::cap_timeout(LOOKUP_TIMEOUT), lookup).await {
            Ok(Ok(None)) => source.allows(format!("the name is free, and must be, because {rule}")),
            Ok(Ok(Some(kind))) if kind != FileKind::Symlink => source.refuses(format!("the name is taken, and {rule}")),
            _ => source.allows(format!("the name could not be looked up, and must be free, because {rule}")),
        })
    }
}

/// Names the largest file that the user may store, if there is a limit.
pub(super) fn largest_size(Operation { state, user, wanted, .. }: &Operation<'_>) -> Option<Ruling> {
    let limit = user.filters.max_upload_file_size;
    if limit == 0 || !matches!(wanted, Permission::Upload | Permission::Overwrite) {
        return None;
    }

    let source = Source::of(state, user, |spec| spec.filters.max_upload_file_size);
    Some(source.allows(format!("a file may have at most {}", size::display(limit))))
}
