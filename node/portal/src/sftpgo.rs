//! SFTPGo's routes for users, below `/api/v2/user/`. They call the same functions as the file API.

mod shares;

use std::collections::BTreeSet;

use axum::Json;
use axum::response::IntoResponse;
use flotilla_auth::Secret;
use flotilla_session::login::portal::{PasswordLogin, TicketKind};
use flotilla_session::{Files, Session, VPath};
use http::StatusCode;
use serde_json::{Value, json};

use crate::access::code;
use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::pages::{account, after_files};
use crate::sessions::Turn;
use crate::transfer::upload::Upload;
use crate::transfer::{download, form, zip};
use crate::tree::Tree;
use crate::{files, folders, listing, path};

pub(crate) async fn serve(call: &Call, rest: &str) -> Outcome {
    let only_users = || Failure::new(StatusCode::NOT_FOUND, "the portal serves only the routes below /api/v2/user/");
    let (route, otp) = (rest.strip_prefix("v2/user/").ok_or_else(only_users)?, code(call.header("x-sftpgo-otp")));
    match (call.method(), route) {
        ("GET", "token") => {
            let given = call.basic()?.ok_or_else(|| Failure::new(StatusCode::UNAUTHORIZED, "a login is needed"))?;
            let (token, expires) = call.log_in(PasswordLogin { code: otp, ..given }, TicketKind::Script).await?;
            let expires_at = listing::rfc3339((expires.0 / 1_000).cast_signed());
            Ok(Json(json!({ "access_token": token, "expires_at": expires_at })).into_response())
        }
        ("GET", "logout") => {
            let holder = call.leaving(call.bearer_token()?).await?;
            call.core().end_ticket(&call.connection, &holder).await?;
            done(StatusCode::OK, "the login has ended")
        }
        ("PUT", "changepwd") => {
            let holder = call.bearer().await?;
            let body: Value = serde_json::from_slice(&call.small_body().await?).map_err(Failure::invalid)?;
            let [old, new] = ["current_password", "new_password"].map(|name| body[name].as_str().unwrap_or_default());
            account::change_password(call, &holder, (Secret::new(old), otp), new).await?;
            done(StatusCode::OK, "the password is changed")
        }
        ("GET" | "POST" | "DELETE" | "PATCH", "dirs" | "files") | ("POST", "files/upload" | "file-actions/move") => {
            serve_files(call, route).await
        }
        ("POST", "streamzip") => send_zip(call).await,
        ("POST", "shares") => shares::create(call).await,
        ("GET", "shares") => shares::show(call, None).await,
        ("GET", _) if let Some(id) = route.strip_prefix("shares/") => shares::show(call, Some(id)).await,
        ("DELETE", _) if let Some(id) = route.strip_prefix("shares/") => shares::revoke(call, id).await,
        _ => Err(Failure::new(StatusCode::NOT_IMPLEMENTED, "this route of SFTPGo is not served")),
    }
}

async fn send_zip(call: &Call) -> Outcome {
    let holder = call.bearer().await?;
    let paths: Vec<String> = serde_json::from_slice(&call.small_body().await?).map_err(Failure::invalid)?;
    require(!paths.is_empty(), "the list of paths is empty")?;
    require(!paths.iter().any(String::is_empty), "a path is empty, and the home is /")?;

    let turn = call.enter_as(&holder).await?;
    let session = turn.session();

    let mut chosen = BTreeSet::new();
    for path in &paths {
        chosen.insert(path_from_home(session, path).await?);
    }

    let root = VPath::root();
    let tree =
        if chosen.contains(&root) { Tree::below(session, &root).await } else { Tree::of(session, &chosen).await };
    zip::send(call, &turn, &root, tree?).await
}

/// Reads a path of a share or an archive. As in SFTPGo, a relative one begins at the home.
///
/// All other routes begin at the start folder. So the path is refused if it may name something there too.
async fn path_from_home(session: &Session, text: &str) -> Outcome<VPath> {
    let path = path::from_field(&VPath::root(), text)?;
    let other = path::from_field(&VPath::parse(session.start_path())?, text)?;
    if other == path {
        return Ok(path);
    }

    match session.lstat(&other.absolute()).await.map_err(Failure::from) {
        Err(failure) if failure.status == StatusCode::NOT_FOUND => Ok(path),
        Err(failure) if failure.status.is_server_error() => Err(failure),
        _ => Err(Failure::invalid(format_args!(
            "the path can mean {} or {}: begin it with a slash",
            path::shown(&other.absolute()),
            path::shown(&path.absolute()),
        ))),
    }
}

async fn serve_files(call: &Call, route: &str) -> Outcome {
    let turn = call.enter_as(&call.bearer().await?).await?;
    let (session, with_parents) = (turn.session(), call.query.get("mkdir_parents").eq_ignore_ascii_case("true"));
    let start = VPath::parse(session.start_path())?;
    let path = path::from_field(&start, call.query.get("path"))?;
    let has_default = matches!((call.method(), route), ("GET", "dirs") | ("POST", "files"));
    require(has_default || call.query.has("path"), "the parameter path is missing")?;
    if with_parents && call.method() == "POST" {
        folders::make_with_parents(session, &if route == "files" { path.clone() } else { path.parent() }, None).await?;
    }
    match (call.method(), route) {
        ("GET", "dirs") => listing::json(call, session, &path, |_| true).await,
        ("GET", _) => download::open(call, &turn, &path).await.map(|download| download.send()),
        ("POST", "dirs") => {
            folders::make(session, &path, &call.head.headers).await.and(done(StatusCode::CREATED, "made"))
        }
        ("POST", "files") => store_form(call, &turn, &path).await,
        ("POST", "files/upload") => Upload::of(call, &path)?.store_body(call, &turn, None).await,
        ("DELETE", "dirs") => files::remove(session, &path, true).await.and(done(StatusCode::OK, "removed")),
        ("DELETE", _) => session.remove(&path.absolute()).await.map(|()| done(StatusCode::OK, "removed"))?,
        _ => {
            require(call.query.has("target"), "the parameter target is missing")?;
            session.rename(&path.absolute(), &path::from_field(&start, call.query.get("target"))?.absolute()).await?;
            done(StatusCode::OK, "renamed")
        }
    }
}

async fn store_form(call: &Call, turn: &Turn, folder: &VPath) -> Outcome {
    let (mut form, mut stored) = (form::Files::of(call)?, 0);
    let all = async {
        while let Some(file) = form.next().await? {
            Upload::in_form(call, folder.join(&file.name), file.digests)?.store(turn, None, file.content).await?;
            stored += 1;
        }
        form.count()
    };
    all.await.map_err(|failure| after_files(failure, stored)).and(done(StatusCode::CREATED, "stored"))
}

fn done(status: StatusCode, message: &str) -> Outcome {
    Ok((status, Json(json!({ "message": message }))).into_response())
}
