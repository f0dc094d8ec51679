//! The cards with a user's groups, permissions, rules, login and home.

use flotilla_api::Verb;
use flotilla_api::human::settings::membership;
use flotilla_model::{Activity, GroupSpec, KeyFingerprint, RecordKind, State, User};
use maud::{Html, html};

use super::edit_url;
use super::usage::Usage;
use crate::context::Context;
use crate::pages::in_force::{InForce, MAX_ITEMS, rest};
use crate::pages::{groups, records};
use crate::ui;

/// Renders the cards that say what the user may do where. Those without content are left out.
pub fn rights(cx: &Context, state: &State, user: &User, values: &InForce<'_>) -> Html {
    let cards = [
        ("Groups", "groups", (!user.groups.is_empty()).then(|| memberships(cx, state, user))),
        ("Permissions", "permissions", values.permissions()),
        ("Mounted folders", "virtual_folders", values.mounts()),
        ("File rules", "file_patterns", values.file_rules()),
    ];
    html! { @for (title, section, content) in cards {
        @if let Some(content) = content { (card(cx, user, title, section, content)) }
    } }
}

fn memberships(cx: &Context, state: &State, user: &User) -> Html {
    let is_visible =
        |name| flotilla_api::service::callers::visibility::sees_record(&cx.caller, state, RecordKind::Group, name);
    html! { ul.list { @for one in &user.groups { li {
        @match state.record::<GroupSpec>(&one.group).filter(|_| is_visible(&one.group)) {
            Some(group) => div {
                (records::link(cx, RecordKind::Group, &one.group))
                @if let Some(pill) = groups::pending(state, group) { " " (pill) }
            },
            None => div { (ui::text(&one.group)) },
        }
        span.soft { (membership(one.membership)) }
    } } } }
}

pub fn login(cx: &Context, user: &User, values: &InForce<'_>, last: &Activity) -> Html {
    let content = html! {
        dl.facts.pad {
            @for line in user.public_keys.iter().take(MAX_ITEMS) { dt { "Key" } dd { (key(line, last)) } }
            @if user.public_keys.is_empty() { dt { "Key" } dd.soft { "None" } }
            @if user.public_keys.len() > MAX_ITEMS { dt { "Keys" } dd { (rest(user.public_keys.len())) } }
            dt { "Password" } @if user.password_hash.is_some() { dd { "Set" } } @else { dd.soft { "None" } }
            (values.login_rules())
            dt { "Expires" } dd { (time_or(user.expiration_date, "Never")) (values.origin("expiration_date", None)) }
            dt { "Last login" } dd { (time_or(last.last_login, "None recorded")) }
        }
    };
    card(cx, user, "Login", "login", content)
}

fn key(line: &str, last: &Activity) -> Html {
    let (fingerprint, mut words) = (KeyFingerprint::of(line), line.splitn(3, ' '));
    let about = Vec::from_iter([words.next(), words.nth(1)].into_iter().flatten()).join(", ");
    let used = fingerprint.and_then(|key| last.keys.get(&key).copied());
    html! {
        @if let Some(fingerprint) = fingerprint { (ui::code(fingerprint)) }
        small { (ui::text(about)) }
        small { "Last use: " (time_or(used.unwrap_or(0), "none recorded")) }
    }
}

pub fn home(cx: &Context, user: &User, values: &InForce<'_>, usage: &Usage, last: &Activity) -> Html {
    let name = [("name", user.username.as_str())];
    let content = html! {
        dl.facts.pad {
            dt { "Folder" } dd { (ui::code(&usage.home_dir)) (values.origin("home_dir", None)) }
            dt { "Storage" } dd { (ui::text(&user.home.storage)) }
            (values.limits())
            dt { "Last upload" } dd { (time_or(last.last_upload, "None recorded")) }
            @if usage.kept.0 > 0 {
                dt { "Unfinished" }
                dd { a href=(ui::url("/background", &[])) { (ui::plural(usage.kept.0, "interrupted upload")) } }
            }
        }
        div.row.pad {
            (cx.post_button("/background/scan", &name, "slim", "Count again"))
            (cx.post_button("/user/folders", &name, "slim", "Make missing folders"))
            @if cx.may(Verb::StartMove) { a.button.slim href=(ui::url("/background/move", &name)) { "Move…" } }
        }
    };
    card(cx, user, "Home", "home", content)
}

/// Renders a card with a link to a section of the form.
fn card(cx: &Context, user: &User, title: &str, section: &str, content: Html) -> Html {
    let (url, section) = (edit_url(user.username.as_str(), section), title.to_lowercase());
    let link = html! { @if cx.may(Verb::UpdateUser) { a href=(url) { "Edit" span.unseen { " " (section) } } } };
    ui::card(title, link, content)
}

fn time_or(ms: u64, otherwise: &str) -> Html {
    html! { @if ms == 0 { span.soft { (otherwise) } } @else { (ui::time(ms)) } }
}
