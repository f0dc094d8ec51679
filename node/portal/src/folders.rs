//! Makes folders, for users and for guests. Success means that the folder stands.

use flotilla_session::{FileError, Files, Session, SetStat, VPath};
use http::{HeaderMap, StatusCode};

use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::guest::Visit;
use crate::transfer::digests::Digests;
use crate::{conditions, path};

/// Checks the head of a PUT that makes a folder, and returns whether it may find one there.
pub(crate) fn read_request(call: &Call) -> Outcome<bool> {
    let has_body = !matches!(call.header("content-length"), "" | "0") || !call.header("transfer-encoding").is_empty();
    require(!has_body, "an address that ends in a slash makes a folder, and takes no body")?;
    Digests::check(&call.head.headers, b"")?;

    conditions::is_exclusive(&call.head.headers).map(|is_exclusive| !is_exclusive)
}

/// Makes one folder. Its parent must exist, and its name must be free.
pub(crate) async fn make(session: &Session, path: &VPath, headers: &HeaderMap) -> Outcome<()> {
    let is_exclusive = conditions::is_exclusive(headers)?;

    match session.make_dir(&path.absolute(), SetStat::default()).await {
        Err(FileError::Exists) if is_exclusive => Err(Failure::new(StatusCode::PRECONDITION_FAILED, "the name exists")),
        made => Ok(made?),
    }
}

/// Makes a folder and all that are missing above it. A guest makes only those below its link's.
pub(crate) async fn make_with_parents(session: &Session, path: &VPath, guest: Option<&Visit<'_>>) -> Outcome<()> {
    if session.is_folder(&path.absolute()).await.is_ok_and(|is_folder| is_folder) {
        return Ok(());
    }

    let top = guest.map_or_else(VPath::root, |visit| visit.path.clone());
    let folders = Vec::from_iter(path::ancestors(path).take_while(|folder| *folder != top));

    // A user may have rights below a folder that it can neither see nor make. So only the last folder decides.
    let mut first_refusal = None;
    for folder in folders.iter().rev() {
        let Err(failure) = make_if_missing(session, folder, guest).await else { continue };

        let is_missing_parent = failure.status == StatusCode::NOT_FOUND;
        let failure = Failure::in_folder(folder, failure);
        if failure.status == StatusCode::FORBIDDEN && folder != path {
            first_refusal.get_or_insert(failure);
            continue;
        }
        return Err(first_refusal.filter(|_| is_missing_parent).unwrap_or(failure));
    }
    Ok(())
}

async fn make_if_missing(session: &Session, folder: &VPath, guest: Option<&Visit<'_>>) -> Outcome<()> {
    let absolute = folder.absolute();
    let is_there = async || session.is_folder(&absolute).await.is_ok_and(|is_folder| is_folder);
    if is_there().await {
        return Ok(());
    }

    if let Some(visit) = guest {
        visit.spend_folder(session, folder).await?;
    }
    match session.make_dir(&absolute, SetStat::default()).await {
        // Another request may have made it meanwhile.
        Err(FileError::Exists) if is_there().await => Ok(()),
        Err(FileError::Exists) if matches!(session.is_folder(&absolute).await, Err(FileError::NotAllowed(_))) => {
            Err(Failure::forbidden("the name exists, but you have no rights in it"))
        }
        made => Ok(made?),
    }
}
