//! The file API below `/files/`.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::response::IntoResponse;
use flotilla_session::{FileKind, Files, Session, VPath};
use http::{HeaderValue, StatusCode};

use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::pages::collection;
use crate::sessions::Turn;
use crate::transfer::upload::Upload;
use crate::transfer::{download, zip};
use crate::tree::Tree;
use crate::{conditions, folders, listing, path};

pub(crate) async fn serve(call: &Call, rest: &str) -> Outcome {
    let path = path::from_url(rest)?;
    let turn = call.enter().await?;
    let served = run(call, &turn, &path, rest.is_empty() || rest.ends_with('/')).await;
    let id = turn.session().id().to_string();
    let mut response = served.map_err(|failure| failure.with_header("flotilla-session", &id))?;
    HeaderValue::from_str(&id).into_iter().for_each(|id| _ = response.headers_mut().insert("flotilla-session", id));
    Ok(response)
}

async fn run(call: &Call, turn: &Arc<Turn>, path: &VPath, is_folder: bool) -> Outcome {
    let session = turn.session();
    match call.method() {
        "GET" | "HEAD" if is_folder && call.flag("zip")? => send_zip(call, turn, path).await,
        "GET" | "HEAD" if is_folder => listing::json(call, session, path, |_| true).await,
        "HEAD" if !call.header("upload-tag").is_empty() => Upload::planned(call, path)?.plan(call, session).await,
        "HEAD" => download::describe(call, session, path).await,
        "GET" => match download::open(call, turn, path).await {
            Ok(download) => Ok(download.send()),
            Err(failure) => Err(collection::explain(call, session, path, failure)),
        },
        "PUT" if is_folder => make_folder(call, session, path).await.map(|()| StatusCode::CREATED.into_response()),
        "PUT" => Upload::of(call, path)?.store_body(call, turn, None).await,
        "DELETE" => remove(session, path, is_folder).await.map(|()| StatusCode::NO_CONTENT.into_response()),
        "POST" => {
            require(call.query.has("rename"), "POST needs ?rename=NEW; an upload is a PUT")?;
            session
                .rename(&path.absolute(), &path::from_field(&path.parent(), call.query.get("rename"))?.absolute())
                .await?;
            Ok(StatusCode::NO_CONTENT.into_response())
        }
        _ => Err(Failure::new(StatusCode::METHOD_NOT_ALLOWED, "this method is not served")
            .with_header("allow", "GET, HEAD, PUT, DELETE, POST")),
    }
}

async fn make_folder(call: &Call, session: &Session, path: &VPath) -> Outcome<()> {
    let accepts_existing = folders::read_request(call)?;
    if !call.flag("parents")? {
        return folders::make(session, path, &call.head.headers).await;
    }
    if accepts_existing {
        return folders::make_with_parents(session, path, None).await;
    }

    folders::make_with_parents(session, &path.parent(), None).await?;
    folders::make(session, path, &call.head.headers).await
}

/// Sends a folder as a ZIP archive, or those of its entries that the query names.
async fn send_zip(call: &Call, turn: &Arc<Turn>, folder: &VPath) -> Outcome {
    conditions::check_read(&call.head.headers, None)?;

    let mut chosen = BTreeSet::new();
    for name in call.query.all("name") {
        chosen.insert(folder.join(path::name(name.as_bytes())?));
    }

    let session = turn.session();
    let tree = if chosen.is_empty() { Tree::below(session, folder).await } else { Tree::of(session, &chosen).await };
    zip::send(call, turn, folder, tree?).await
}

/// Removes a file or an empty folder.
pub(crate) async fn remove(session: &Session, path: &VPath, is_folder: bool) -> Outcome<()> {
    let path = path.absolute();
    let is_folder = is_folder || session.lstat(&path).await.is_ok_and(|stat| stat.kind == FileKind::Directory);
    Ok(if is_folder { session.remove_dir(&path).await } else { session.remove(&path).await }?)
}
