//! The page of a link, as a guest sees it. It shows nothing of the owner's account.

use axum::response::Response;
use flotilla_auth::size;
use flotilla_html::{self as ui, Icon, Tone};
use flotilla_model::LinkKind;
use flotilla_session::{DirEntry, FileError, Files};
use maud::{Markup, html};

use super::folder::{Folder, facts};
use super::{bare, problem, queue, secret_field, sum, upload_form, with_status};
use crate::failure::{Failure, Outcome};
use crate::guest::{Visit, is_offered};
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

/// Renders the page, with the files that a form has just brought.
pub(crate) async fn show(visit: &Visit<'_>, stored: &[(Vec<u8>, Stored)]) -> Outcome {
    let (link, spec) = (&visit.guest.link, &visit.guest.link.spec);
    let left = link.uses_left().map(|left| (left as usize).saturating_sub(stored.len()));
    let title = format!("{} {}", if spec.kind == LinkKind::Drop { "Send files to" } else { "Files from" }, spec.name);
    let content = html! {
        section.card aria-labelledby="title" {
            div.intro {
                div {
                    h1 #title { (ui::text(&title)) } p.soft {
                        "You need no account. The link ends " (ui::time(spec.expires.0)) "."
                    }
                }
                @if !spec.message.is_empty() {
                    p.note { small { "Message from " (ui::text(&spec.name)) } br; (ui::text(&spec.message)) }
                }
                @if spec.kind == LinkKind::Drop && let Some(left @ 1..) = left {
                    @let hint = html! {
                        "Up to " span #left { (ui::count(left)) } " more, of " (size::display(spec.max_size)) " each"
                    };
                    (upload_form(&visit.address, &visit.address, Markup::default(), hint))
                }
            }
            @if spec.kind == LinkKind::Drop {
                ul.list { @for (name, proof) in stored { (stored_row(name, proof)) } }
                (queue())
                footer { small { "This link only takes files. Nobody can list, fetch or replace a file through it." } }
            } @else {
                (files(visit).await?)
                @if let Some(left) = left {
                    footer { small { "The link allows " (ui::plural(left, "more download")) "." } }
                }
            }
        }
    };
    Ok(bare(visit.call, &title, "guest", content))
}

fn stored_row(name: &[u8], Stored { size, sha256 }: &Stored) -> Markup {
    html! {
        li {
            (ui::mark(Tone::Good, Icon::Ok)) div {
                b { (ui::text(path::shown(name))) } small { (size::display(*size)) " stored" } (sum(sha256))
            }
        }
    }
}

async fn files(visit: &Visit<'_>) -> Outcome<Markup> {
    let (turn, query) = (visit.enter().await?, &visit.call.query);
    if visit.guest.link.spec.kind == LinkKind::Folder {
        let folder = Folder::read(turn.session(), &visit.path, query, is_offered).await?;
        return Ok(html! { (folder.header(query)) (table(visit, &folder.rows)) (folder.footer(query)) });
    }
    let stat = match turn.session().stat(&visit.path.absolute()).await {
        Err(FileError::NotFound | FileError::Denied | FileError::NotAllowed(_)) => return Err(crate::guest::ended()),
        stat => stat?,
    };
    visit.check_version(&stat).map(|()| table(visit, &[DirEntry { name: visit.path.name().into(), stat }]))
}

fn table(visit: &Visit<'_>, entries: &[DirEntry]) -> Markup {
    html! { table.files {
        thead { tr { th { "Name" } th.n { "Size" } th.wide { "Changed" } th { span.unseen { "Actions" } } } }
        tbody {
            @for entry in entries { tr {
                td { (Icon::File) (ui::text(path::shown(&entry.name))) } (facts(entry))
                td.n { a.button.slim href={ (visit.address) "/" (path::encode(&entry.name)) } data-file { "Download" } }
            } }
        }
    } }
}
