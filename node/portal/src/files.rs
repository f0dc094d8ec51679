//! The file API below `/files/`.

use axum::response::IntoResponse;
use flotilla_session::{FileError, FileKind, Files, Session, SetStat, VPath};
use http::{HeaderValue, StatusCode};

use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::sessions::Turn;
use crate::transfer::download;
use crate::transfer::upload::Upload;
use crate::{listing, path};

pub(crate) async fn serve(call: &Call, rest: &str) -> Outcome {
    let path = path::from_url(rest)?;
    let turn = call.enter().await?;
    let served = run(call, &turn, &path, rest.is_empty() || rest.ends_with('/')).await;
    let id = turn.session().id().to_string();
    let mut response = served.map_err(|failure| failure.with_header("flotilla-session", &id))?;
    HeaderValue::from_str(&id).into_iter().for_each(|id| _ = response.headers_mut().insert("flotilla-session", id));
    Ok(response)
}

async fn run(call: &Call, turn: &Turn, path: &VPath, is_folder: bool) -> Outcome {
    let session = turn.session();
    match call.method() {
        "GET" | "HEAD" if is_folder => listing::json(session, path, |_| true).await,
        "HEAD" if !call.header("upload-tag").is_empty() => Upload::planned(call, path)?.plan(session).await,
        "HEAD" => download::describe(session, path).await,
        "GET" => download::open(call, turn, path).await.map(|download| download.send()),
        "PUT" if is_folder => {
            let has_body =
                !matches!(call.header("content-length"), "" | "0") || !call.header("transfer-encoding").is_empty();
            require(!has_body, "an address that ends in a slash makes a folder, and takes no body")?;
            make_folder(session, path, call.query.get("parents") == "true").await?;
            Ok(StatusCode::CREATED.into_response())
        }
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

/// Makes a folder. `with_parents` makes all that are missing, and accepts one that exists.
pub(crate) async fn make_folder(session: &Session, path: &VPath, with_parents: bool) -> Outcome<()> {
    if !with_parents {
        return Ok(session.make_dir(&path.absolute(), SetStat::default()).await?);
    }
    let mut folder = VPath::root();
    for name in path.as_bytes().split(|byte| *byte == b'/').filter(|name| !name.is_empty()) {
        folder = folder.join(name);
        // A user may upload to folders that it cannot see.
        if let Err(FileError::NotFound) = session.stat(&folder.absolute()).await {
            let made = session.make_dir(&folder.absolute(), SetStat::default()).await;
            made.or_else(|error| if let FileError::Exists = error { Ok(()) } else { Err(error) })?;
        }
    }
    Ok(())
}

/// Removes a file or an empty folder.
pub(crate) async fn remove(session: &Session, path: &VPath, is_folder: bool) -> Outcome<()> {
    let path = path.absolute();
    let is_folder = is_folder || session.lstat(&path).await.is_ok_and(|stat| stat.kind == FileKind::Directory);
    Ok(if is_folder { session.remove_dir(&path).await } else { session.remove(&path).await }?)
}
