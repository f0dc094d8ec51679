//! Lists what guests send through a drop link, so that each file is published once (protocol rule 24.10).

use super::links::owned;
use super::uses;
use crate::apply::{Scope, validate};
use crate::{CommandOutput, DropId, DroppedFile, DroppedFiles, LinkId, Reply, SecretDigest, User};

pub(super) fn end(scope: &mut Scope<'_>, user: &User, link: LinkId, transfer: &SecretDigest, id: DropId) -> Reply {
    if scope.state.dropped_files(link).iter().any(|file| file.id == id) {
        return Err(validate::invalid("link", "the guest has sent this file before"));
    }

    uses::end_transfer(scope, user, link, transfer)?;
    replace(scope, link, id, Some(DroppedFile { id, is_stored: false }));
    Ok(CommandOutput::Nothing)
}

pub(super) fn settle(scope: &mut Scope<'_>, user: &User, link: LinkId, id: DropId, is_stored: bool) -> Reply {
    owned(scope, user, link)?;

    let entry = if is_stored { Some(DroppedFile { id, is_stored }) } else { None };
    replace(scope, link, id, entry);
    Ok(CommandOutput::Nothing)
}

fn replace(scope: &mut Scope<'_>, link: LinkId, id: DropId, entry: Option<DroppedFile>) {
    let mut files = scope.state.dropped_files(link).to_vec();

    // A guest may go back to an earlier content, so only the last one of a path is a repeat.
    let is_stored = entry.as_ref().is_some_and(|file| file.is_stored);
    files.retain(|file| if is_stored { file.id.path != id.path } else { file.id != id });
    files.extend(entry);

    if files.len() > DroppedFile::MAX_PER_LINK {
        files.remove(0);
    }
    scope.put(DroppedFiles { link, files });
}
