//! The page of a link, as a guest sees it. It shows nothing of the owner's account.

use axum::response::Response;
use flotilla_auth::size;
use flotilla_html::{self as ui, Icon, Tone};
use flotilla_model::LinkKind;
use flotilla_session::{DirEntry, FileKind, VPath};
use maud::{Html, html};

use super::folder::{Folder, cells};
use super::{bare, problem, queue, secret_field, sum, taken_names, trail, upload_form, with_status};
use crate::failure::{Failure, Outcome};
use crate::guest::Visit;
use crate::path;
use crate::transfer::upload::Stored;

pub(crate) fn password(visit: &Visit<'_>, failure: Option<&Failure>) -> Response {
    let content = html! {
        form.card.narrow.form method="post" {
            h1 { "This link has a password" }
            (problem(failure))
            (secret_field("password", "Password").autocomplete("off").required().autofocus().password())
            button.button.main { "Open" }
        }
    };
    with_status(failure, bare(visit.call, "Password", "", content))
}

/// Renders the page, with the files that a form has just brought. `below` is the guest's subfolder.
pub(crate) async fn show(visit: &Visit<'_>, below: &VPath, stored: &[(Vec<u8>, Stored)]) -> Outcome {
    let (link, spec) = (&visit.guest.link, &visit.guest.link.spec);
    // A running upload is mostly the guest's own, which a reload has just broken off.
    let returning = if link.has_running_upload() { link.transfers().len() } else { 0 };
    let spent = stored.iter().filter(|(_, proof)| !proof.is_repeat).count();
    let left = link.uses_left().map(|left| (left as usize + returning).saturating_sub(spent));
    let title = format!("{} {}", if spec.kind == LinkKind::Drop { "Send files to" } else { "Files from" }, spec.name);
    let content = html! {
        section.card aria-labelledby="title" {
            div.intro {
                div {
                    h1 #title { (ui::text(&title)) } p.soft {
                        "You do not need to log in. The link ends " (ui::time(spec.expires.0)) "."
                    }
                }
                @if !spec.message.is_empty() {
                    p.note { small { "Message from " (ui::text(&spec.name)) } br; (ui::text(&spec.message)) }
                }
                @if stored.is_empty() && let count @ 1.. = visit.count_stored_files() {
                    p { "You have sent " (ui::plural(count, "file")) " through this link before." }
                }
                @if spec.kind == LinkKind::Drop && let Some(left) = left && (left > 0 || visit.has_sent_any()) {
                    @let hint = html! {
                        "Up to " span #left { (ui::count(left)) } " more, of " (size::display(spec.max_size)) " each. "
                        @let patterns = taken_names(&visit.guest.owner, &visit.path);
                        (patterns)
                        @if spec.options.has_subfolders {
                            span.scripted {
                                "You can also drop folders"
                                @if !ui::is_blank(&patterns) { ", whose names follow the same rule" } "."
                            }
                        }
                    };
                    (upload_form(&visit.address, &visit.address, Html::default(), spec.options.has_subfolders, hint))
                }
            }
            @if spec.kind == LinkKind::Drop {
                ul.list { @for (name, proof) in stored { (stored_row(name, proof)) } }
                (queue())
                footer { small { "This link only takes files. Nobody can list, fetch or replace a file through it." } }
            } @else {
                (files(visit, below).await?)
                @if let Some(left) = left {
                    footer { small { "The link allows " (ui::plural(left, "more download")) "." } }
                }
            }
        }
    };
    let class = if spec.kind == LinkKind::Drop { "guest" } else { "guest listing" };
    Ok(bare(visit.call, &title, class, content))
}

fn stored_row(name: &[u8], Stored { size, sha256, .. }: &Stored) -> Html {
    html! {
        li {
            (ui::mark(Tone::Good, Icon::Ok)) div {
                b { (ui::text(path::shown(name))) } small { (size::display(*size)) " stored" } (sum(&hex::encode(sha256)))
            }
        }
    }
}

async fn files(visit: &Visit<'_>, below: &VPath) -> Outcome<Html> {
    let turn = visit.enter().await?;
    let spec = &visit.guest.link.spec;

    if spec.kind != LinkKind::Folder {
        let file = DirEntry { name: visit.path.name().into(), stat: visit.stat_file(&turn).await? };
        let heads = html! { th.name { "Name" } th.n.roomy { "Size" } th.wide { "Changed" } };
        return Ok(table(visit, below, heads, &[file]));
    }

    let path = visit.path.join(below.as_bytes());
    let folder = Folder::read(turn.session(), &path, &visit.call.query, visit.offered_in(&path)).await?;
    Ok(html! {
        @if !below.is_root() { nav.trail aria-label="Folders" { (trail(&visit.address, "All files", below, "/")) } }
        (folder.header())
        @if !folder.rows.is_empty() { (archive_button(visit, below)) }
        (table(visit, below, folder.column_heads(), &folder.rows))
        (folder.footer())
        @if !spec.options.has_subfolders && folder.rows.is_empty() {
            footer { small { "This link does not include subfolders." } }
        }
    })
}

fn archive_button(visit: &Visit<'_>, below: &VPath) -> Html {
    let folder = path::url(&visit.address, below);

    html! { div.selection.row {
        a.button href={ (folder.trim_end_matches('/')) "/?zip=true" } data-file { (Icon::Down) "Download the folder as ZIP" }
        @if visit.guest.link.limits_downloads() { small { "Each file in it counts as a download." } }
    } }
}

fn table(visit: &Visit<'_>, below: &VPath, heads: Html, entries: &[DirEntry]) -> Html {
    html! { table.files {
        thead { tr { (heads) th { span.unseen { "Actions" } } } }
        tbody {
            @for entry in entries {
                @let name = ui::text(path::shown(&entry.name));
                @let address = path::url(&visit.address, &below.join(&entry.name));
                @if entry.stat.kind == FileKind::Directory {
                    tr.dir { (cells(entry, html! { a.name.label href={ (address) "/" } { (Icon::Folder) (name) } })) td {} }
                } @else {
                    tr {
                        (cells(entry, html! { span.label { (Icon::File) (name) } }))
                        td.n {
                            a.button.slim href=(address) data-file aria-label="Download" {
                                (Icon::Down) span.roomy { "Download" }
                            }
                        }
                    }
                }
            }
        }
    } }
}
