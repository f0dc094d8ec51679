//! The pages for browsers, and the frame around them. Their forms work without the script.

pub mod account;
pub mod browse;
pub mod collection;
mod folder;
pub mod guest;
pub mod links;
pub mod login;
pub mod receipts;
mod selection;
pub mod setup;
pub mod share;
pub mod sign_on;

use axum::response::{IntoResponse, Redirect, Response};
use flotilla_html::{self as ui, CSRF, Field, Fields, Icon, Tone};
use flotilla_model::{PortalRight, User};
use flotilla_session::VPath;
use flotilla_session::login::portal::Holder;
use flotilla_session::rules::patterns::Patterns;
use http::StatusCode;
use maud::{Html, html};

use crate::brand::Brand;
use crate::call::Call;
use crate::failure::Failure;
use crate::path;

const SECTIONS: [(&str, &str, Icon, PortalRight); 3] = [
    ("/browse/", "Files", Icon::Folder, PortalRight::Files),
    ("/receipts", "Receipts", Icon::Clock, PortalRight::Files),
    ("/links", "Links", Icon::Link, PortalRight::Links),
];

/// Renders a page for a user who is logged in.
fn framed(call: &Call, holder: &Holder, title: &str, content: Html) -> Response {
    let current = |address: &str| call.head.uri.path().starts_with(address).then_some("page");
    let body = html! {
        header.bar {
            a.skip href="#main" { "Skip to the content" }
            (call.portal.config.brand.heading())
            nav aria-label="Pages" {
                @for (address, label, icon, right) in SECTIONS {
                    @if holder.user.rules.portal_allows(right) {
                        a href=(address) aria-current=[current(address)] { (icon) (label) }
                    }
                }
            }
            details.menu {
                summary { (ui::text(&holder.user.username)) (Icon::Open) }
                div.card {
                    a href="/account" { "Profile" }
                    form.inline method="post" action="/logout" { (csrf(call)) button { "Log out" } }
                }
            }
        }
        main #main .view { (ui::last_result(&call.cookies)) (content) }
    };
    document(call, title, "portal", body)
}

/// Renders a page without navigation.
fn bare(call: &Call, title: &str, class: &str, content: Html) -> Response {
    let body = html! {
        header { (call.portal.config.brand.heading()) }
        main #main .view { (ui::last_result(&call.cookies)) (content) }
    };
    document(call, title, &format!("bare {class}"), body)
}

fn document(call: &Call, title: &str, class: &str, body: Html) -> Response {
    let brand = &call.portal.config.brand;
    let body = html! { (body) (brand.footer()) };

    let document = brand.site.document(&format!("{title} · {}", brand.title), None, class, body);
    (call.cookies.clear_notice(), axum::response::Html(document)).into_response()
}

/// Renders the page of a request that has failed. A guest has no other page to go to.
pub(crate) fn failure(call: &Call, failure: &Failure, has_start: bool) -> Response {
    let title = match failure.status {
        StatusCode::FORBIDDEN => "Not allowed",
        StatusCode::NOT_FOUND => "Not found",
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => "This is not possible right now",
        _ => "That did not work",
    };
    let content = html! {
        div.card.narrow.form {
            div.verdict { (ui::mark(Tone::Warn, Icon::Warn)) h1 { (title) } }
            p role="alert" { (ui::text(ui::sentence(&failure.text))) }
            @if has_start { div.row { a.button href="/" { "Go to the start" } a.button href="/account" { "Profile" } } }
        }
    };
    with_status(Some(failure), bare(call, title, "", content))
}

/// Renders the page of a request that was not admitted, such as one from a banned address. That browser gets no styles,
/// so the page has only text.
pub(crate) fn turned_away(brand: &Brand, failure: &Failure) -> Response {
    let body = html! {
        main #main .view {
            div.card.narrow.form {
                h1 { "This request is refused" }
                p role="alert" { (ui::text(ui::sentence(&failure.text))) }
            }
        }
        (brand.footer())
    };

    let document = brand.site.document(&format!("Refused · {}", brand.title), None, "bare", body);
    with_status(Some(failure), axum::response::Html(document).into_response())
}

/// Says how many files of a form were stored before the failure.
pub(crate) fn after_files(mut failure: Failure, stored: usize) -> Failure {
    if stored > 0 {
        failure.text =
            format!("the first {} arrived, and the rest did not: {}", ui::plural(stored, "file"), failure.text);
    }
    failure
}

fn with_status(failure: Option<&Failure>, page: Response) -> Response {
    (failure.map_or(StatusCode::OK, |failure| failure.status), failure.map(Failure::headers), page).into_response()
}

/// Renders why a form was refused.
fn problem(failure: Option<&Failure>) -> Html {
    html! {
        @if let Some(failure) = failure {
            div role="alert" tabindex="-1" autofocus {
                (ui::notice(Tone::Bad, ui::text(ui::sentence(&failure.text)), ""))
            }
        }
    }
}

/// Leads to a page that shows the result of a change once.
fn done(call: &Call, result: &str, to: &str) -> Response {
    (call.cookies.set_notice(false, result), Redirect::to(to)).into_response()
}

fn csrf(call: &Call) -> Html {
    ui::hidden([(CSRF, call.cookies.csrf_token().as_str())])
}

fn field<'a>(values: &'a Fields, name: &'a str, label: &'a str) -> Field<'a> {
    Field::new(name, label, values.get(name), None, false)
}

/// Renders an input that never shows what was posted.
fn secret_field<'a>(name: &'a str, label: &'a str) -> Field<'a> {
    Field::new(name, label, "", None, false)
}

/// Renders the form that uploads files to `action`. The script sends each to an address below `target` instead.
fn upload_form(action: &str, target: &str, tokens: Html, takes_folders: bool, hint: Html) -> Html {
    html! {
        form #upload .drop method="post" action=(action) enctype="multipart/form-data" data-target=(target) {
            (tokens)
            b.scripted { "Drop files here" }
            input #chosen type="file" name="filenames" multiple required aria-label="Files to upload";
            div.row.scripted {
                button.button.main type="button" data-choose { "Choose files" }
                @if takes_folders {
                    button.button type="button" data-choose-folder { "Choose a folder" }
                    input #chosen-folder type="file" webkitdirectory hidden;
                }
            }
            button.button.main.unscripted { "Upload" }
            small { (hint) }
        }
    }
}

/// Renders a folder's name, behind links to the folders above it. Their addresses begin with `base` and end in `end`.
fn trail(base: &str, top: &str, folder: &VPath, end: &str) -> Html {
    let name = |path: &VPath| ui::text(if path.is_root() { top.to_owned() } else { path::shown(path.name()) });
    let above = Vec::from_iter(path::ancestors(folder).skip(1));

    html! {
        @for parent in above.iter().rev() {
            a href={ (path::url(base, parent)) @if !parent.is_root() { (end) } } { (name(parent)) }
            span aria-hidden="true" { " / " }
        }
        (name(folder))
    }
}

/// Renders the patterns of the names that a folder takes, or else of those that it does not take. Patterns that hide
/// names stay hidden too.
fn taken_names(user: &User, folder: &VPath) -> Html {
    let entry = Patterns::new(user, false).entry_in(folder).filter(|entry| !entry.hides);
    let (text, patterns) = match entry {
        Some(entry) if !entry.allowed.is_empty() => ("This folder takes", &entry.allowed),
        Some(entry) if !entry.denied.is_empty() => ("This folder does not take", &entry.denied),
        _ => return Html::default(),
    };
    html! {
        (text) @for (at, pattern) in patterns.iter().enumerate() {
            (if at > 0 { ", " } else { " " }) (ui::code(pattern))
        }
        ". "
    }
}

/// Renders a checksum, which shows after a click.
fn sum(sha256: &str) -> Html {
    html! { details.sum { summary { "Checksum" } code { b { "SHA-256" } " " span { (sha256) } } } }
}

/// Renders the list of the script's uploads, and the pattern of its rows.
fn queue() -> Html {
    html! {
        section #queue .card hidden aria-label="Uploads" {
            header { h2 { "Uploads" } small role="status" {} }
            div.row.conflicts hidden {
                small {}
                button.button.slim.replace-all { "Replace all" }
                button.button.slim.skip-all { "Skip all" }
            }
            div.row.logged-out hidden {
                small { "Log in again in another tab, and then come back." }
                a.button.slim href="" target="_blank" { "Log in" }
                button.button.slim.repeat-all { "Try all again" }
            }
            ul.list.queue {}
            template { li {
                span.mark.lead { (Icon::Up) } (ui::mark(Tone::Good, Icon::Ok)) (ui::mark(Tone::Bad, Icon::Bad))
                div {
                    div.between {
                        b { bdi {} } span.row { button.button.slim.yes hidden {} button.button.slim.no { "Cancel" } }
                    }
                    (ui::meter(0, 0, 1)) small.state {} small.remark {} (sum(""))
                }
            } }
        }
    }
}
