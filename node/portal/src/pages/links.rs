//! Lists, creates and ends a user's links.

use std::sync::Arc;

use axum::response::Response;
use flotilla_auth::secret::random_text;
use flotilla_auth::size;
use flotilla_html::{self as ui, Fields, Icon, Tone};
use flotilla_model::{Link, LinkId, LinkKind, LinkSpec, NO_OPEN_LINKS, Permission, PortalRight, State, WallTime};
use flotilla_session::login::portal::{Holder, digest_of};
use flotilla_session::rules::wall_time;
use flotilla_session::{FileError, FileKind, Files, VPath};
use maud::{Markup, html};

use super::{csrf, done, field, framed, problem, secret_field, with_status};
use crate::access::require_right;
use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::path;
use crate::transfer::download;

/// The length of a link's secret, for more than 128 bits.
const SECRET_LENGTH: usize = 26;
const DAY_MS: u64 = 86_400_000;

pub(crate) async fn list(call: &Call) -> Outcome {
    let (holder, state) = (call.visitor().await?, call.core().state());
    require_right(&holder, PortalRight::Links)?;
    let links = Vec::from_iter(state.links_of(&holder.user.username).rev());
    let changed = changed_files(call, &holder, &links).await;
    let has_files = holder.user.rules.portal_allows(PortalRight::Files);
    let content = html! {
        (ui::heading("Links", "Guests fetch or drop files through them, without an account.", ""))
        section.card.receipts aria-label="Links" {
            ul.list { @for link in &links { (row(call, &state, link, changed.contains(&link.id()))) } }
            @if links.is_empty() {
                @let advice = "In Files, choose “Ask for files”, or “Share by link” beside a name.";
                (ui::empty(Icon::Link, "No links yet", advice,
                    html! { @if has_files { a.button href="/browse/" { "Go to Files" } } }))
            }
        }
    };
    Ok(framed(call, &holder, "Links", content))
}

/// Returns the links whose file is known to be changed or gone. Without a session, none is known.
async fn changed_files(call: &Call, holder: &Holder, links: &[&Arc<Link>]) -> Vec<LinkId> {
    let (mut turn, mut changed) = (None, Vec::new());
    for link in links.iter().filter(|_| holder.user.rules.portal_allows(PortalRight::Files)) {
        let LinkKind::File { version } = &link.spec.kind else { continue };
        if turn.is_none() {
            turn = call.enter_as(holder).await.ok();
        }
        let Some(turn) = &turn else { break };
        let is_changed = match turn.session().stat(&link.spec.path).await {
            Ok(stat) => download::version(&stat) != *version,
            Err(error) => matches!(error, FileError::NotFound),
        };
        changed.extend(is_changed.then(|| link.id()));
    }
    changed
}

fn row(call: &Call, state: &State, link: &Link, is_changed: bool) -> Markup {
    let (spec, id) = (&link.spec, link.id().to_string());
    let obstacle = state.link_end(link, wall_time()).or(is_changed.then_some("its file has changed"));
    let (icon, purpose) = match spec.kind {
        LinkKind::Drop => (Icon::Up, "Takes files"),
        LinkKind::Folder => (Icon::Down, "Gives the folder's files"),
        LinkKind::File { .. } => (Icon::Down, "Gives this file, until it changes"),
    };
    html! { li {
        (ui::mark(if obstacle.is_some() { Tone::Soft } else { Tone::Good }, icon))
        div {
            b { (ui::text(path::shown(&spec.path))) }
            small {
                (purpose) " · " @if spec.max_uses > 0 {
                    (link.uses) " of " (ui::plural(spec.max_uses, "use"))
                } @else { (ui::plural(link.uses, "use")) }
                @if spec.password_hash.is_some() { " · with a password" } " · link " (id) " · "
                @if let Some(why) = obstacle { b { "Ended: " (why) } } @else { "ends " (ui::time(spec.expires.0)) }
            }
        }
        form.inline method="post" {
            (csrf(call)) button.button.slim.danger name="id" value=(id) {
                (if obstacle.is_some() { "Remove" } else { "End now" })
            }
        }
    } }
}

pub(crate) async fn revoke(call: &Call) -> Outcome {
    let (holder, form) = call.visitors_form().await?;
    match call.core().revoke_link(&call.connection, &holder, form.get("id").parse().map_err(Failure::invalid)?).await {
        Ok(()) | Err(flotilla_session::login::portal::PortalRefusal::Unknown) => {
            Ok(done(call, "The link has ended.", "/links"))
        }
        Err(refusal) => Err(refusal.into()),
    }
}

pub(crate) async fn ask(call: &Call, path: &VPath) -> Outcome {
    let holder = call.visitor().await?;
    require_right(&holder, PortalRight::Links)?;
    let (days, name) = (call.portal.config.max_link_days.min(7).to_string(), holder.user.username.to_string());
    let uses = if call.query.get("kind") == "drop" { "10" } else { "" };
    let values = Fields::from_iter([("days", &*days), ("name", &name), ("max_uses", uses), ("max_size", "100 MiB")]);
    Ok(form_page(call, &holder, path, &values, None))
}

fn form_page(call: &Call, holder: &Holder, path: &VPath, values: &Fields, failure: Option<&Failure>) -> Response {
    let (title, explanation) = match call.query.get("kind") {
        "drop" => {
            ("Ask for files in", "Guests can only add files. They see nothing in the folder, and replace nothing.")
        }
        "folder" => {
            ("Share", "Guests can fetch the files in any folder of this name, also later ones, but no subfolder.")
        }
        _ => ("Share", "Guests can fetch this file as it is now. The link ends when the file changes."),
    };
    let (title, is_drop) = (format!("{title} {}", path::shown(&path.absolute())), call.query.get("kind") == "drop");
    let password = secret_field("password", "Password for guests");
    let content = html! {
        form.card.narrow.form method="post" {
            h1 { (ui::text(&title)) } p.soft { (explanation) }
            (problem(failure)) (csrf(call))
            div.columns {
                (field(values, "days", "Days until it ends")
                    .hint(format!("At most {}.", call.portal.config.max_link_days)).required().text())
                @if is_drop {
                    (field(values, "max_uses", "Number of files").required().text())
                    (field(values, "max_size", "Size of each file, at most").required().text())
                } @else {
                    (field(values, "max_uses", "Number of downloads").placeholder("No limit")
                        .hint("Each browser counts once for each file.").text())
                }
                @if holder.user.rules.web_client_has(NO_OPEN_LINKS) { (password.required().password()) }
                @else { (password.placeholder("None").password()) }
            }
            (field(values, "name", "Your name, as guests see it").required().text())
            (field(values, "message", "Message").text())
            div.row { button.button.main { "Create the link" } a.button href="/browse/" { "Cancel" } }
        }
    };
    with_status(failure, framed(call, holder, &title, content))
}

pub(crate) async fn create(call: &Call, path: &VPath) -> Outcome {
    let ((holder, form), secret) = (call.visitors_form().await?, random_text(SECRET_LENGTH));
    require_right(&holder, PortalRight::Links)?;
    let created = async {
        let spec = read_spec(call, &holder, path, &form, &secret).await?;
        Outcome::Ok(call.core().create_link(&call.connection, &holder, spec).await?)
    };
    if let Err(failure) = created.await {
        return Ok(form_page(call, &holder, path, &form, Some(&failure)));
    }
    let content = html! {
        div.card.narrow.form {
            div.verdict { (ui::mark(Tone::Good, Icon::Link)) h1 { "The link is ready" } }
            p { "Copy it now, because it is not shown again. Whoever has it can use it." }
            code #address .command { (call.public_url()) "/link/" (secret) }
            div.row { (ui::copy_button("address")) a.button.slim href="/links" { "See all links" } }
        }
    };
    Ok(framed(call, &holder, "The link is ready", content))
}

async fn read_spec(call: &Call, holder: &Holder, path: &VPath, form: &Fields, secret: &str) -> Outcome<LinkSpec> {
    let (kind, most_days) = (read_kind(call, holder, path).await?, call.portal.config.max_link_days);
    let days = form.get("days").trim().parse().ok().filter(|days| (1..=most_days).contains(days));
    let days: u32 = days.ok_or_else(|| Failure::invalid(format_args!("a link lasts from 1 to {most_days} days")))?;
    let max_uses = match form.get("max_uses").trim() {
        "" if kind != LinkKind::Drop => 0,
        text => text
            .parse()
            .ok()
            .filter(|uses| *uses > 0)
            .ok_or_else(|| Failure::invalid("the number must be 1 or more"))?,
    };
    let size = if kind == LinkKind::Drop { size::read(form.get("max_size")) } else { size::read("0") };
    let size::Reading { value: max_size, doubt } = size.map_err(Failure::invalid)?;
    doubt.map_or(Ok(()), |doubt| Err(Failure::invalid(doubt)))?;
    require(kind != LinkKind::Drop || max_size > 0, "the size must be more than 0")?;
    let password_hash = if form.has("password") { Some(call.hash(form.get("password")).await?) } else { None };
    let [name, message] = ["name", "message"].map(|name| form.get(name).trim().to_owned());
    let (digest, expires) = (digest_of(secret.as_bytes()), WallTime(wall_time().0 + u64::from(days) * DAY_MS));
    Ok(LinkSpec { digest, kind, path: path.absolute(), name, message, expires, max_uses, max_size, password_hash })
}

/// Returns the kind of link that the address asks for, if its guests could use it now.
async fn read_kind(call: &Call, holder: &Holder, path: &VPath) -> Outcome<LinkKind> {
    let turn = call.enter_as(holder).await?;
    let (session, absolute) = (turn.session(), path.absolute());
    let (kind, folder, needed) = match call.query.get("kind") {
        "drop" => (LinkKind::Drop, path.clone(), &[Permission::Upload][..]),
        "folder" => (LinkKind::Folder, path.clone(), &[Permission::List, Permission::Download][..]),
        _ => (
            LinkKind::File { version: download::version(&session.stat(&absolute).await?) },
            path.parent(),
            &[Permission::Download][..],
        ),
    };
    let may = session.rights_in(&folder.absolute()).await?;
    needed.iter().all(|needed| may(*needed)).then_some(()).ok_or(FileError::Denied)?;
    let wanted = if let LinkKind::File { .. } = kind { FileKind::File } else { FileKind::Directory };
    match session.lstat(&absolute).await {
        Err(FileError::NotAllowed(_)) if kind == LinkKind::Drop => {}
        found => require(found?.kind == wanted, "this kind of link does not fit what has that name")?,
    }
    Ok(kind)
}
