//! A folder's page, and the forms that change its entries.

use axum::response::{IntoResponse, Redirect, Response};
use flotilla_auth::size;
use flotilla_html::{self as ui, CSRF, Fields, Icon};
use flotilla_model::{Permission, PortalRight, User};
use flotilla_session::login::portal::Holder;
use flotilla_session::{DirEntry, FileKind, Files, Session, VPath};
use http::StatusCode;
use maud::{Html, html};

use super::collection::Collection;
use super::folder::{Folder, cells, keep_order};
use super::{
    after_files, csrf, done, field, framed, links, problem, queue, selection, taken_names, trail, upload_form,
    with_status,
};
use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::transfer::form;
use crate::transfer::upload::Upload;
use crate::{folders, path};

pub(crate) async fn show(call: &Call, folder: &VPath) -> Outcome {
    let holder = call.visitor().await?;
    match call.query.get("do") {
        "selected" => return selection::ask(call, holder, folder).await,
        "folder" => return Ok(question(call, &holder, folder, &Fields::default(), None).await),
        "rename" => {
            let values = Fields::from_iter([("name", String::from_utf8_lossy(folder.name()))]);
            return Ok(question(call, &holder, folder, &values, None).await);
        }
        "" | "upload" => {}
        _ => return Err(unknown_action()),
    }

    let turn = call.enter_as(&holder).await?;
    let (session, absolute) = (turn.session(), folder.absolute());
    let may = session.rights_in(&absolute).await?;
    let listed = match Folder::read(session, folder, &call.query, |_| true).await {
        Ok(listed) => Some(listed),
        // A partner may have a folder into which it only drops files.
        Err(failure) if failure.status == StatusCode::FORBIDDEN && may(Permission::Upload) => None,
        Err(_) if session.stat(&absolute).await.is_ok_and(|stat| stat.kind == FileKind::File) => {
            return Ok(Redirect::to(&path::url("/files", folder)).into_response());
        }
        Err(failure) => return Err(failure),
    };
    let kept = if listed.is_some() { session.kept_uploads(&absolute).await? } else { Vec::new() };
    let has_links = holder.user.rules.portal_allows(PortalRight::Links) && call.core().can_have_links(&holder.user);
    let (here, share) = (path::url("/browse", folder), path::url("/share", folder));
    let buttons = html! {
        @if has_links && may(Permission::Upload) {
            a.button href={ (share) "?kind=drop" } { (Icon::Link) "Ask for files" }
        }
        @if may(Permission::CreateDirs) { a.button href={ (here) "?do=folder" } { (Icon::Plus) "New folder" } }
        @if may(Permission::Upload) { button.button.main.scripted data-choose { (Icon::Up) "Upload" } }
    };
    let has_rows = listed.as_ref().is_some_and(|listed| !listed.rows.is_empty());
    let toolbar = selection::toolbar(call, folder, &may).filter(|_| has_rows);
    let collection = Collection::of(call, &holder.user, folder);
    let awaits_collection = listed.as_ref().is_some_and(|listed| collection.awaits_any(&listed.rows));
    let rules = html! {
        (taken_names(&holder.user, folder))
        @if may(Permission::Upload) { (collection.note()) }
        (retention(&holder.user, folder))
    };

    let content = html! {
        (ui::heading(trail("/browse", "Home", folder, ""), rules, buttons))
        div.split {
            section.card.tall aria-label="Files" data-awaits-collection[awaits_collection && may(Permission::Upload)] {
                @if let Some(listed) = &listed {
                    (listed.header())
                    @if let Some(toolbar) = &toolbar { (toolbar) }
                    @if has_rows || !kept.is_empty() {
                        table.files {
                            thead { tr {
                                @if toolbar.is_some() {
                                    td.pick { label.scripted { input #select-all type="checkbox" aria-label="Select all on this page"; } }
                                }
                                (listed.column_heads())
                                th { span.unseen { "Actions" } }
                            } }
                            tbody {
                                @for entry in &listed.rows { (row(call, folder, entry, &may, has_links, toolbar.is_some())) }
                                @for entry in &kept { (kept_row(entry, toolbar.is_some())) }
                            }
                        }
                    }
                    (listed.footer())
                } @else {
                    header { h2 { "This folder takes files, but does not show them" } }
                }
                @if may(Permission::Upload) {
                    @let takes_folders = may(Permission::CreateDirs);
                    @let hint = html! { @if takes_folders { span.scripted { "You can also drop folders, anywhere on this page." } } };
                    @let target = path::url("/files", folder);
                    (upload_form(&format!("{here}?do=upload"), &target, csrf(call), takes_folders, hint))
                }
            }
            div.stack.side { (queue()) (space(session, folder).await?) }
        }
    };
    Ok(framed(call, &holder, &name_of(folder), content))
}

fn unknown_action() -> Failure {
    Failure::invalid("the address names no action: open the folder again")
}

fn name_of(path: &VPath) -> String {
    if path.is_root() { "Home".into() } else { path::shown(path.name()) }
}

/// Says how long a folder's files stay, by the nearest of the user's rules in the same mount.
fn retention(user: &User, folder: &VPath) -> Html {
    let mount_at = |path: &[u8]| user.rules.mount_of(path).map(|(mount, _)| mount);
    let rule_at = |above: VPath| user.rules.retention.iter().find(|rule| rule.path.as_bytes() == above.absolute());

    let nearest = path::ancestors(folder).find_map(rule_at);
    let rule = nearest.filter(|rule| mount_at(rule.path.as_bytes()) == mount_at(&folder.absolute()));
    let time = match rule.map_or(0, |rule| rule.hours) {
        0 => return Html::default(),
        hours if hours % 24 == 0 => ui::plural(hours / 24, "day"),
        hours => ui::plural(hours, "hour"),
    };
    html! { "Files are removed after " (time) "." }
}

fn row(
    call: &Call,
    folder: &VPath,
    entry: &DirEntry,
    may: &impl Fn(Permission) -> bool,
    has_links: bool,
    is_selectable: bool,
) -> Html {
    let (path, name, kind) = (folder.join(&entry.name), path::shown(&entry.name), entry.stat.kind);
    let (page, is_folder) = (path::url("/browse", &path), kind == FileKind::Directory);
    let [rename, delete] = match is_folder {
        true => [Permission::RenameDirs, Permission::DeleteDirs],
        false => [Permission::RenameFiles, Permission::DeleteFiles],
    };
    let can_open = kind != FileKind::File || may(Permission::Download);
    let share = format!("{}?kind={}", path::url("/share", &path), if is_folder { "folder" } else { "file" });
    let zip = format!("{}/?zip=true", path::url("/files", &path));
    let actions = [
        (is_folder && may(Permission::Download), zip.clone(), "Download as ZIP"),
        (has_links && can_open && kind != FileKind::Symlink, share, "Share by link"),
        (may(rename), keep_order(&format!("{page}?do=rename"), &call.query), "Rename"),
        (may(rename), keep_order(&selection::address_of(&path, "move"), &call.query), "Move"),
        (may(delete), keep_order(&selection::address_of(&path, "remove"), &call.query), "Remove"),
    ];
    let label = html! { (if is_folder { Icon::Folder } else { Icon::File }) (ui::text(&name)) };
    let link = html! {
        @if !can_open { span.label { (label) } }
        @else if kind == FileKind::File { a.name.label href=(path::url("/files", &path)) data-file { (label) } }
        @else { a.name.label href=(page) { (label) } }
    };
    html! { tr.dir[is_folder] {
        @if is_selectable { td.pick { (selection::check_box(entry)) } }
        (cells(entry, link))
        td.n {
            @if actions.iter().any(|action| action.0) {
                details.menu {
                    summary aria-label={ "Actions for " (name) } { (Icon::More) }
                    div.card {
                        @for (_, address, text)
                        in actions.iter().filter(|action| action.0) { a href=(address) data-file[*address == zip] { (text) } }
                    }
                }
            }
        }
    } }
}

fn kept_row(entry: &DirEntry, has_check_boxes: bool) -> Html {
    html! { tr.kept.soft {
        @if has_check_boxes { td.pick {} }
        td.name {
            span.label { (Icon::Pause) (ui::text(path::shown(&entry.name))) span.pill.warn { "Interrupted" } }
            small.slender { (size::display(entry.stat.size)) " so far" }
        }
        td.n.roomy { (size::display(entry.stat.size)) " so far" }
        td.wide { "Upload the same file to go on" }
        td.n { button.button.slim.scripted data-choose { "Resume" } }
    } }
}

/// Renders the quota, if there is one.
async fn space(session: &Session, folder: &VPath) -> Outcome<Html> {
    let quota = session.quota_of(&folder.absolute()).await?;
    let [bytes, files] =
        [quota.bytes, quota.files].map(|room| room.map(|it| (it.limit.saturating_sub(it.left), it.limit)));
    let content = html! { div.pad {
        @if let Some((used, limit)) = bytes {
            @let (number, unit) = ui::size_parts(used);
            p.figure { b { (number) } span { (unit) " of " (size::display(limit)) } }
            (ui::meter(used, 0, limit))
        }
        @if let Some((used, limit)) = files { p { (ui::count(used)) " of " (ui::plural(limit, "file")) } }
        small { "Unfinished uploads count too. A removal can take a moment to show." }
    } };
    Ok(html! { @if bytes.or(files).is_some() { (ui::card("Your space", "", content)) } })
}

/// Renders the form that makes a folder or renames an entry.
async fn question(call: &Call, holder: &Holder, path: &VPath, values: &Fields, failure: Option<&Failure>) -> Response {
    let is_rename = call.query.get("do") == "rename";
    let (title, button, back) = if is_rename {
        (format!("Rename {}", name_of(path)), "Rename", path.parent())
    } else {
        (format!("New folder in {}", path::shown(&path.absolute())), "Create", path.clone())
    };

    let mut warning = Html::default();
    if is_rename && let Ok(turn) = call.enter_as(holder).await {
        warning = links::warning(call, turn.session(), std::iter::once(path)).await;
    }

    let content = html! {
        form.card.narrow.form method="post" {
            h1 { (ui::text(&title)) }
            (problem(failure)) (csrf(call))
            (field(values, "name", "Name").required().autofocus().text())
            (warning)
            div.row {
                button.button.main { (button) }
                a.button href=(keep_order(&path::url("/browse", &back), &call.query)) { "Cancel" }
            }
        }
    };
    with_status(failure, framed(call, holder, &title, content))
}

pub(crate) async fn change(call: &Call, path: &VPath) -> Outcome {
    match call.query.get("do") {
        "upload" => upload(call, path).await,
        "selected" => selection::act(call, path).await,
        "folder" | "rename" => take_name(call, path).await,
        _ => Err(unknown_action()),
    }
}

/// Makes a folder or renames an entry. A refusal shows the form again.
async fn take_name(call: &Call, path: &VPath) -> Outcome {
    let (holder, form) = call.visitors_form().await?;

    let changed = async {
        let turn = call.enter_as(&holder).await?;
        let name = path::name(form.get("name").trim().as_bytes())?;

        if call.query.get("do") == "rename" {
            turn.session().rename(&path.absolute(), &path.parent().join(name).absolute()).await?;
            return Outcome::Ok(("It is renamed.", path.parent()));
        }
        folders::make(turn.session(), &path.join(name), &call.head.headers).await?;
        Ok(("The folder is made.", path.clone()))
    };

    Ok(match changed.await {
        Ok((result, folder)) => done(call, result, &keep_order(&path::url("/browse", &folder), &call.query)),
        Err(failure) => question(call, &holder, path, &form, Some(&failure)).await,
    })
}

/// Stores the files of a browser without the script. It cannot ask before it replaces one, so it replaces none.
async fn upload(call: &Call, folder: &VPath) -> Outcome {
    call.check_origin()?;
    let (holder, mut files, mut stored) = (call.visitor().await?, form::Files::of(call)?, 0);
    call.check_csrf(&files.text(CSRF).await?)?;
    let turn = call.enter_as(&holder).await?;
    let all = async {
        while let Some(file) = files.next().await? {
            let mut upload = Upload::in_form(call, folder.join(&file.name), file.digests)?;
            upload.is_exclusive = true;
            upload.store(&turn, None, file.content).await?;
            stored += 1;
        }
        files.count()
    };
    let count = all.await.map_err(|failure| after_files(failure, stored))?;
    Ok(done(call, &format!("Stored: {}.", ui::plural(count, "file")), &path::url("/browse", folder)))
}
