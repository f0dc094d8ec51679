//! The cards with a user's permissions, login and home.

use flotilla_api::Verb;
use flotilla_model::{Activity, KeyFingerprint, Permission, User};
use maud::{Markup, html};

use super::edit_url;
use super::usage::Usage;
use crate::context::Context;
use crate::ui::{self, Icon};

const MAX_ITEMS: usize = 20;
const COLUMNS: [(&str, Permission); 5] = [
    ("List", Permission::List),
    ("Download", Permission::Download),
    ("Upload", Permission::Upload),
    ("Overwrite", Permission::Overwrite),
    ("Delete", Permission::Delete),
];

pub fn permissions(cx: &Context, user: &User) -> Markup {
    let columns = [[("Folder", "")].as_slice(), &COLUMNS.map(|(title, _)| (title, ""))].concat();
    let rows = html! { @for (folder, held) in user.permissions.iter().take(MAX_ITEMS) { (folder_row(folder, held)) } };
    let content = html! {
        div.rights { (ui::table("Permissions by folder", &columns, rows)) }
        @if user.permissions.len() > MAX_ITEMS { footer { (rest(user.permissions.len())) } }
    };
    card(cx, user, "Permissions", content)
}

fn folder_row(folder: &str, held: &[Permission]) -> Markup {
    let has_all = held.contains(&Permission::Any);
    let others = held.iter().filter(|one| COLUMNS.iter().all(|(_, column)| column != *one));
    let others = Vec::from_iter(others.map(|one| one.name())).join(", ");
    html! {
        tr {
            th scope="row" { (ui::code(folder)) }
            @for (_, permission) in COLUMNS {
                td {
                    @if has_all || held.contains(&permission) { (Icon::Ok.labelled("good", "allowed")) }
                    @else if permission == Permission::Delete && held.contains(&Permission::DeleteFiles) { "files" }
                    @else { (Icon::Dash.labelled("soft", "not allowed")) }
                }
            }
        }
        @if !others.is_empty() {
            tr { td.small.further colspan="6" { "Also " @if has_all { "everything else" } @else { (others) } } }
        }
    }
}

pub fn login(cx: &Context, user: &User, last: &Activity) -> Markup {
    let filters = &user.filters;
    let denied = [filters.denied_login_methods.as_slice(), &filters.denied_protocols].concat();
    let content = html! {
        dl.facts.pad {
            @for line in user.public_keys.iter().take(MAX_ITEMS) { dt { "Key" } dd { (key(line, last)) } }
            @if user.public_keys.is_empty() { dt { "Key" } dd.soft { "None" } }
            @if user.public_keys.len() > MAX_ITEMS { dt { "Keys" } dd { (rest(user.public_keys.len())) } }
            dt { "Password" } @if user.password_hash.is_some() { dd { "Set" } } @else { dd.soft { "None" } }
            dt { "Allowed from" }
            @if filters.allowed_ip.is_empty() { dd.soft { "Anywhere" } } @else { dd { (list(&filters.allowed_ip)) } }
            @if !filters.denied_ip.is_empty() { dt { "Denied from" } dd { (list(&filters.denied_ip)) } }
            @if !denied.is_empty() { dt { "May not use" } dd { (list(&denied)) } }
            dt { "Expires" } dd { (time_or(user.expiration_date, "Never")) }
            dt { "Last login" } dd { (time_or(last.last_login, "None recorded")) }
        }
    };
    card(cx, user, "Login", content)
}

fn key(line: &str, last: &Activity) -> Markup {
    let (fingerprint, mut words) = (KeyFingerprint::of(line), line.splitn(3, ' '));
    let about = Vec::from_iter([words.next(), words.nth(1)].into_iter().flatten()).join(", ");
    let used = fingerprint.and_then(|key| last.keys.get(&key).copied());
    html! {
        @if let Some(fingerprint) = fingerprint { (ui::code(fingerprint)) }
        small { (ui::text(about)) }
        small { "Last use: " (time_or(used.unwrap_or(0), "none recorded")) }
    }
}

pub fn home(cx: &Context, user: &User, usage: &Usage, last: &Activity) -> Markup {
    let (name, largest) = ([("name", user.username.as_str())], user.filters.max_upload_file_size);
    let content = html! {
        dl.facts.pad {
            dt { "Folder" } dd { (ui::code(&usage.home_dir)) }
            dt { "Storage" } dd { (ui::text(&user.home.storage)) }
            @if largest > 0 { dt { "File size" } dd { "Up to " (ui::bytes(largest)) } }
            @for (label, limit) in [("Uploads", user.upload_bandwidth), ("Downloads", user.download_bandwidth)] {
                @if limit > 0 { dt { (label) } dd { "Up to " (ui::count(limit)) " " span.soft { "KB/s" } } }
            }
            dt { "Last upload" } dd { (time_or(last.last_upload, "None recorded")) }
            @if usage.kept.0 > 0 {
                dt { "Kept" }
                dd { a href=(ui::url("/background", &[])) { (ui::plural(usage.kept.0, "interrupted upload")) } }
            }
        }
        div.row.pad {
            (cx.post_button("/background/scan", &name, "slim", "Count again"))
            @if cx.may(Verb::StartMove) { a.button.slim href=(ui::url("/background/move", &name)) { "Move…" } }
        }
    };
    card(cx, user, "Home", content)
}

/// Renders a card with a link to the form's section of the same name.
fn card(cx: &Context, user: &User, title: &str, content: Markup) -> Markup {
    let section = title.to_lowercase();
    let url = edit_url(user.username.as_str(), &section);
    let link = html! { @if cx.may(Verb::UpdateUser) { a href=(url) { "Edit" span.unseen { " " (section) } } } };
    ui::card(title, link, content)
}

fn list(items: &[String]) -> Markup {
    html! { @for item in items.iter().take(MAX_ITEMS) { p { (ui::code(item)) } } (rest(items.len())) }
}

/// Says how many of `count` items are not shown.
fn rest(count: usize) -> Markup {
    html! { @if count > MAX_ITEMS { small { "And " (ui::count(count - MAX_ITEMS)) " more" } } }
}

fn time_or(ms: u64, otherwise: &str) -> Markup {
    html! { @if ms == 0 { span.soft { (otherwise) } } @else { (ui::time(ms)) } }
}
