//! SFTPGo's routes for shares, through which a script makes, lists and ends links.

use axum::Json;
use axum::response::IntoResponse;
use flotilla_model::{Link, LinkKind, Permission, WallTime};
use flotilla_session::login::portal::{Holder, PortalRefusal};
use flotilla_session::rules::{guest, wall_time};
use flotilla_session::{FileKind, Files, Session, VPath};
use http::StatusCode;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::{done, path_from_home};
use crate::call::Call;
use crate::conditions;
use crate::failure::{Failure, Outcome, require};
use crate::links::{self, DAY_MS, NewLink, Purpose, USUAL_DAYS, USUAL_DROP_BYTES, USUAL_DROPS};

const READ: u8 = 1;
const WRITE: u8 = 2;

/// An unknown field is refused, because it may be a misspelt restriction.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Share {
    /// The link's label.
    name: String,
    scope: u8,
    paths: Vec<String>,
    password: Option<String>,
    expires_at: Option<u64>,
    max_tokens: Option<u32>,
    allow_from: Option<Vec<String>>,
    #[serde(rename = "description")]
    _description: IgnoredAny,

    // SFTPGo lacks these.
    sender: Option<String>,
    message: String,
    max_size: Option<u64>,
    subfolders: Option<bool>,
}

pub(super) async fn create(call: &Call) -> Outcome {
    let holder = call.bearer().await?;
    let share: Share = serde_json::from_slice(&call.small_body().await?).map_err(Failure::invalid)?;

    let [path] = &share.paths[..] else { return Err(Failure::invalid("paths: a link has exactly one path")) };
    // A script's unset variable must not share the home.
    require(!path.is_empty(), "paths: the path is empty, and the home is /")?;
    require(matches!(share.scope, READ | WRITE), "scope: give 1 to give files, or 2 to take them")?;
    require(share.allow_from.as_ref().is_none_or(Vec::is_empty), "allow_from: a link has no address rules of its own")?;
    require(share.scope == WRITE || share.max_size.is_none(), "max_size: only a link that takes files has it")?;

    let turn = call.enter_as(&holder).await?;
    let path = path_from_home(turn.session(), path).await?;
    let (purpose, usually_has_subfolders) = purpose_of(turn.session(), &share, &path).await?;

    let is_drop = purpose == Purpose::TakeFiles;
    let usual_lifetime = u64::from(USUAL_DAYS.min(call.portal.config.max_link_days)) * DAY_MS;
    let expires = share.expires_at.filter(|time| *time > 0).unwrap_or(wall_time().0 + usual_lifetime);
    let max_uses = share.max_tokens.filter(|uses| *uses > 0).unwrap_or(if is_drop { USUAL_DROPS } else { 0 });
    let max_size = share.max_size.unwrap_or(if is_drop { USUAL_DROP_BYTES } else { 0 });
    let has_subfolders = share.subfolders.unwrap_or(usually_has_subfolders);

    let new = NewLink {
        purpose,
        path: &path,
        label: &share.name,
        name: share.sender.as_deref().unwrap_or(holder.user.username.as_str()),
        message: &share.message,
        expires: WallTime(expires),
        max_uses,
        max_size,
        password: share.password.as_deref().unwrap_or_default(),
        has_subfolders,
    };
    let link = links::create(call, &holder, new).await?;

    let id = link.id.to_string();
    let headers = [("x-object-id", id.clone()), ("location", format!("/api/v2/user/shares/{id}"))];
    let answer = json!({
        "message": "created",
        "id": id,
        "url": link.url,
        "paths": [String::from_utf8_lossy(&path.absolute())],
        "expires_at": expires,
        "max_tokens": max_uses,
        "max_size": max_size,
        "subfolders": has_subfolders,
        "restrictions": link.restrictions,
    });
    Ok((StatusCode::CREATED, headers, Json(answer)).into_response())
}

/// Returns what a share is for, and whether it has subfolders unless it says otherwise.
async fn purpose_of(session: &Session, share: &Share, path: &VPath) -> Outcome<(Purpose, bool)> {
    let absolute = path.absolute();

    if share.scope == WRITE {
        let may = session.rights_in(&absolute).await?;
        return Ok((Purpose::TakeFiles, may(Permission::CreateDirs)));
    }

    let is_folder = session.lstat(&absolute).await?.kind == FileKind::Directory;
    Ok((if is_folder { Purpose::GiveFolder } else { Purpose::GiveFile }, false))
}

/// Lists the user's links, or gives the one with this id.
pub(super) async fn show(call: &Call, id: Option<&str>) -> Outcome {
    let holder = call.bearer().await?;
    conditions::check_read(&call.head.headers, None)?;

    let links = links::with_obstacles(call, &holder).await?;
    let mut shown = links.iter().map(|(link, obstacle)| describe(&holder, link, obstacle.as_deref()));

    let answer = match id {
        Some(id) => shown.find(|link| link["id"] == id).ok_or_else(unknown)?,
        None => shown.collect(),
    };
    Ok(Json(answer).into_response())
}

fn describe(holder: &Holder, link: &Link, obstacle: Option<&str>) -> Value {
    let spec = &link.spec;
    json!({
        "id": link.id().to_string(),
        "name": spec.options.label,
        "scope": if spec.kind == LinkKind::Drop { WRITE } else { READ },
        "paths": [String::from_utf8_lossy(&spec.path)],
        "username": link.owner.as_str(),
        "created_at": link.created_at.0,
        "expires_at": spec.expires.0,
        "used_tokens": link.uses,
        "max_tokens": spec.max_uses,
        "max_size": spec.max_size,
        "subfolders": spec.options.has_subfolders,
        "has_password": spec.password_hash.is_some(),
        "ended": obstacle.unwrap_or_default(),
        "restrictions": guest::restrictions(&holder.user, link.admits_any_address(&holder.user)),
    })
}

pub(super) async fn revoke(call: &Call, id: &str) -> Outcome {
    let holder = call.bearer().await?;

    match call.core().revoke_link(&call.connection, &holder, id.parse().map_err(|_| unknown())?).await {
        Ok(()) => done(StatusCode::OK, "the link has ended"),
        Err(PortalRefusal::Unknown) => Err(unknown()),
        Err(refusal) => Err(refusal.into()),
    }
}

fn unknown() -> Failure {
    Failure::new(StatusCode::NOT_FOUND, "you have no link with this id")
}
