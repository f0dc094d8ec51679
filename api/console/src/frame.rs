//! The frame around every page: the document, the navigation, the top bar and the outage banner.

use axum::response::{IntoResponse, Response};
use flotilla_api::service::nodes::summary::Summary;
use maud::{Html, html};

use crate::context::Context;
use crate::reply::Page;
use crate::ui::{self, Icon, Tone};
use crate::visit::Visit;
use crate::{BASE, assets};

/// The path, label, icon and shortcut key of each page in the navigation, in groups.
const SECTIONS: [&[(&str, &str, Icon, char)]; 2] = [
    &[
        ("/", "Overview", Icon::Overview, 'o'),
        ("/users", "Users", Icon::Users, 'u'),
        ("/groups", "Groups", Icon::Group, 'r'),
        ("/folders", "Folders", Icon::Folder, 'f'),
        ("/sessions", "Sessions", Icon::Sessions, 's'),
        ("/logins", "Logins", Icon::Door, 'l'),
        ("/history", "History", Icon::Clock, 'h'),
        ("/automations", "Automations", Icon::Bolt, 't'),
        ("/background", "Background", Icon::Work, 'b'),
    ],
    &[
        ("/cluster", "Cluster", Icon::Nodes, 'c'),
        ("/admins", "Admins", Icon::Key, 'a'),
        ("/maintenance", "Maintenance", Icon::Box, 'm'),
    ],
];

pub fn with_login(cx: &Context, page: Page) -> Response {
    let summary = cx.service.summary(&cx.caller);
    let is_live = !cx.parts.lock().is_empty() && !is_post(cx);
    let body = html! {
        aside.rail aria-label="Flotilla" {
            a.skip href="#main" { "Skip to the content" }
            (ui::brand("Flotilla"))
            nav aria-label="Pages" { div data-part="navigation" { (navigation(cx, &summary)) } }
        }
        div {
            (top_bar(cx, is_live))
            main #main .view {
                div data-part="outage" role="status" { (outage(cx, &summary)) }
                (ui::last_result(&cx.visit.cookies))
                div data-part="page" data-layout=(layout(cx, &page)) { (page.content) }
            }
            (shortcuts(cx))
        }
    };
    document(&cx.visit, &page, "framed", body)
}

pub fn without_login(visit: &Visit, page: Page) -> Response {
    let body = html! {
        header { (ui::brand("Flotilla")) }
        main #main .view {
            (ui::last_result(&visit.cookies))
            (page.content)
        }
    };
    document(visit, &page, "bare", body)
}

fn document(visit: &Visit, page: &Page, class: &str, body: Html) -> Response {
    let document = assets::SITE.document(&format!("{} · Flotilla", page.title), visit.cookies.theme(), class, body);
    // The header lets the script tell the console's pages from a proxy's error pages.
    (page.status, [("flotilla-page", "1")], visit.cookies.clear_notice(), axum::response::Html(document))
        .into_response()
}

/// Describes what a page depends on outside its live parts. When this changes, the script replaces the whole page.
pub fn layout(cx: &Context, page: &Page) -> String {
    let parts = Vec::from_iter(cx.parts.lock().keys().copied()).join(" ");
    format!("{} {} {parts}", page.status.as_u16(), cx.caller.has_quorum())
}

fn is_post(cx: &Context) -> bool {
    cx.form.iter().next().is_some()
}

fn may_open(cx: &Context, path: &str) -> bool {
    use flotilla_api::Verb::*;
    // These pages open for everyone, and show a card for each permission.
    match path {
        "/logins" => cx.may(ListRefusedLogins) || cx.may(ListHeldAddresses),
        "/background" => [ListScans, ListMoves, ListActions, ListUploads].into_iter().any(|verb| cx.may(verb)),
        _ => crate::route_table().any(|route| (route.0, route.1) == ("GET", path) && cx.may(route.2)),
    }
}

pub fn navigation(cx: &Context, summary: &Summary) -> Html {
    // `/user/edit` belongs to `/users`.
    let section = |path: &'static str| path.split('/').nth(1).map(|name| name.trim_end_matches('s'));
    let page = if cx.path == "/directories" { "/logins" } else { cx.path };
    let count = |path| match path {
        "/users" => summary.users.map(ui::count),
        "/sessions" => summary.sessions.map(ui::count),
        "/cluster" => summary.nodes.map(|(alive, all)| format!("{alive} of {all}")),
        _ => None,
    };
    html! {
        @for group in SECTIONS {
            ul {
                @for &(path, label, icon, key) in group.iter().filter(|(path, ..)| may_open(cx, path)) {
                    @let current = (section(path) == section(page)).then_some("page");
                    li {
                        a href=(ui::url(path, &[])) aria-current=[current] data-key=(key) {
                            (icon) (label) @if let Some(count) = count(path) { " " span { (count) } }
                        }
                    }
                }
            }
        }
    }
}

pub fn outage(cx: &Context, summary: &Summary) -> Html {
    let Some(outage) = &summary.outage else { return html! {} };
    let text = html! {
        b { "No quorum: " (ui::text(&summary.node)) " gets no answer from a majority of the voters." }
        " It refuses logins and changes. "
        @if let Some(time) = outage.state_time { "You see what it knew at about " (ui::clock(time)) ". " }
        @else { "Its state is too old to show more than the status. " }
        @if outage.other_voters.is_empty() { "Check the nodes and the network between them." }
        @else { "Check that these nodes run and can be reached: " (ui::text(outage.other_voters.join(", "))) "." }
    };
    let help = html! {
        @if may_open(cx, "/cluster") { a.button.slim href={ (BASE) "/cluster#lost" } { "If they are lost" } }
    };
    ui::notice(Tone::Bad, text, help)
}

fn top_bar(cx: &Context, is_live: bool) -> Html {
    html! {
        header.top {
            form.find role="search" aria-label="Everything" action=(ui::url("/search", &[])) {
                (Icon::Find)
                input #search name="q" aria-label="Search" placeholder="Find a user, group, file, link, address or key"
                    value=[(cx.path == "/search").then(|| cx.query("q"))] autocomplete="off";
                kbd.scripted { "/" }
            }
            @if is_live {
                span #live .small.scripted {}
                button #pause .button.slim.scripted type="button" { (Icon::Pause) span { "Pause" } }
            }
            (account_menu(cx))
        }
    }
}

fn account_menu(cx: &Context) -> Html {
    let theme = cx.visit.cookies.theme().unwrap_or_default();
    let admin = cx.caller.admin().map_or("", |name| name.as_str());
    html! {
        details #account .menu {
            summary { (ui::text(cx.caller.person().map_or(admin, |person| &person.name))) (Icon::Open) }
            div.card {
                a href=(ui::url("/account", &[])) { "Your profile" }
                button.scripted type="button" data-dialog="shortcuts" { "Keyboard shortcuts" }
                form.tabs method="post" action=(ui::url("/theme", &[])) aria-label="Theme" {
                    (ui::hidden([("next", if is_post(cx) { BASE } else { &cx.visit.target })]))
                    @for (value, label) in [("", "System"), ("light", "Light"), ("dark", "Dark")] {
                        button name="theme" value=(value) aria-current=[(value == theme).then_some("true")] { (label) }
                    }
                }
                form.inline method="post" action=(ui::url("/logout", &[])) { (cx.form_tokens()) button { "Log out" } }
            }
        }
    }
}

fn shortcuts(cx: &Context) -> Html {
    html! {
        dialog #shortcuts .card aria-labelledby="shortcuts-title" {
            form.form method="dialog" {
                h2 #shortcuts-title { "Keyboard shortcuts" }
                dl.facts {
                    dt { kbd { "/" } } dd { "Search" }
                    dt { kbd { "j" } " or " kbd { "k" } } dd { "Next or previous row" }
                    @for (_, label, _, key) in SECTIONS.concat().iter().filter(|(path, ..)| may_open(cx, path)) {
                        dt { kbd { "g" } " then " kbd { (key) } } dd { (label) }
                    }
                    dt { kbd { "?" } } dd { "This list" }
                }
                label.check { input #use-shortcuts type="checkbox"; "Use these shortcuts" }
                div { button.button { "Close" } }
            }
        }
    }
}
