//! Lists admins, tokens, API keys, open logins and roles, each in a card with its own pages.

use std::cmp::Reverse;
use std::sync::Arc;

use flotilla_api::clock::wall_ms;
use flotilla_api::service::callers::api_keys::ApiKeyView;
use flotilla_api::service::request::rows::PageRequest;
use flotilla_model::{Admin, AdminSpec, LogIndex, Person, Record, RoleSpec, Status, Token, TokenKind};
use maud::{Html, html};

use super::{is_open_login, permissions, role, secrets};
use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::ui::{self, Icon, Tone};

const ROWS: usize = 25;

pub async fn show(cx: Arc<Context>) -> Outcome {
    let (_, admins) = cx.service.records::<AdminSpec>(&cx.caller, page(&cx, "admins"), false).await?;
    let (_, roles) = cx.service.records::<RoleSpec>(&cx.caller, page(&cx, "roles"), false).await?;
    let (_, keys) = cx.service.api_keys(&cx.caller, page(&cx, "keys"), false).await?;
    let (_, tokens) = cx.service.list_tokens(&cx.caller).await?;
    let new = html! { a.button.main href=(ui::url("/admins/new", &[])) { (Icon::Plus) "New admin" } };
    let content = html! {
        (ui::heading("Admins", "The people and programs that may manage this cluster.", new))
        div.split {
            div.stack { (admins_card(&cx, &admins)) (tokens_card(&cx, &tokens)) (keys_card(&cx, &keys)) }
            div.stack { (logins_card(&cx, &tokens)) (roles_card(&cx, &roles)) }
        }
    };
    Ok(Page::new("Admins", content).into())
}

/// Returns the number of rows to skip, from the query parameter `list`.
fn offset(cx: &Context, list: &str) -> usize {
    cx.query(list).parse::<u32>().unwrap_or_default() as usize
}

/// Requests one row more than a card shows, to learn whether there is a next page.
fn page(cx: &Context, list: &str) -> PageRequest {
    PageRequest { offset: offset(cx, list), limit: ROWS + 1, ..PageRequest::default() }
}

/// Renders a card's `rows` with links to its other pages, or else `empty`. `found` counts from the first shown row on.
fn paged(cx: &Context, list: &str, found: usize, rows: Html, empty: Html) -> Html {
    let offset = offset(cx, list);
    let url = |offset: usize| cx.url_with(&[(list, &offset.to_string())]);
    html! {
        @if found == 0 && offset == 0 { (empty) } @else { (rows) }
        @if offset > 0 || found > ROWS {
            footer.row {
                @if offset > 0 { a.button.slim href=(url(offset.saturating_sub(ROWS))) { "Previous " (list) } }
                @if found > ROWS { a.button.slim href=(url(offset + ROWS)) { "More " (list) } }
            }
        }
    }
}

fn admins_card(cx: &Context, admins: &[Arc<Admin>]) -> Html {
    let rows = html! { @for admin in admins.iter().take(ROWS) { (admin_row(cx, admin)) } };
    let columns = [("Name", ""), ("State", ""), ("Permissions", "wide"), ("Role", "wide"), ("", "")];
    ui::card("Admins", "", paged(cx, "admins", admins.len(), ui::table("Admins", &columns, rows), html! {}))
}

fn admin_row(cx: &Context, admin: &Admin) -> Html {
    let (name, AdminSpec { status, permissions, role, .. }) = (admin.name.as_str(), &admin.spec);
    let (tone, state) = if *status == Status::Enabled { (Tone::Good, "Enabled") } else { (Tone::Soft, "Disabled") };
    html! {
        tr {
            td { (link("/admins/edit", name)) @if cx.caller.admin() == Some(&admin.name) { " " span.pill { "You" } } }
            td { (ui::pill(tone, state)) }
            (permissions_cell(permissions))
            td.wide { @if let Some(role) = role { (ui::text(role)) } @else { span.soft { "All users" } } }
            td.n { (edit_button("/admins/edit", name)) }
        }
    }
}

fn tokens_card(cx: &Context, all: &[Arc<Token>]) -> Html {
    let tokens = Vec::from_iter(all.iter().filter(|row| row.kind == TokenKind::Standing).skip(offset(cx, "tokens")));
    let rows = html! {
        @for token in tokens.iter().take(ROWS) {
            tr {
                td { b { (ui::text(&token.name)) } (person(token.person.as_ref())) }
                (permissions_cell(&token.permissions))
                td.wide { (ui::day(token.created_at)) }
                td { (expiry(token.expires_at)) }
                td.n { (revoke_button(cx, "/admins/token/delete", "Revoke", &token.name, &token.name, token.revision)) }
            }
        }
    };
    let columns = [("Name", ""), ("Permissions", "wide"), ("Created", "wide"), ("Expires", ""), ("", "")];
    let empty = ui::empty(Icon::Key, "No tokens yet", secrets::TOKEN_PURPOSE, "");
    let content = paged(cx, "tokens", tokens.len(), ui::table("Tokens", &columns, rows), empty);
    ui::card("Tokens", new_button("/admins/token/new", "New token"), content)
}

fn keys_card(cx: &Context, keys: &[ApiKeyView]) -> Html {
    let rows = html! {
        @for key in keys.iter().take(ROWS) {
            @let (label, admin) = (if key.input.label.is_empty() { &key.id } else { &key.input.label }, &key.input.admin);
            tr {
                td title=(ui::visible(&key.input.description)) { b { (ui::text(label)) } (person(key.person.as_ref())) }
                td.wide { (ui::code(&key.id)) }
                td.wide { @if admin.is_empty() { "Any who allows it" } @else { (link("/admins/edit", admin)) } }
                td { (expiry(key.input.expires_at)) }
                td.n { (revoke_button(cx, "/admins/key/delete", "Revoke", label, &key.id, key.revision)) }
            }
        }
    };
    let columns = [("Name", ""), ("ID", "wide"), ("Acts as", "wide"), ("Expires", ""), ("", "")];
    let empty = ui::empty(Icon::Key, "No API keys yet", secrets::KEY_PURPOSE, "");
    let content = paged(cx, "keys", keys.len(), ui::table("API keys", &columns, rows), empty);
    ui::card("API keys", new_button("/admins/key/new", "New API key"), content)
}

fn logins_card(cx: &Context, all: &[Arc<Token>]) -> Html {
    let mut logins = Vec::from_iter(all.iter().filter(|token| is_open_login(token)));
    logins.sort_by_key(|login| Reverse(login.revision));
    let rest = logins.get(offset(cx, "logins")..).unwrap_or_default();
    let rows = html! { ul.list { @for login in rest.iter().take(ROWS) { (login_row(cx, login)) } } };
    let empty = ui::empty(Icon::Door, "No open logins", "Logins without a quorum are not listed.", "");
    ui::card("Open logins", html! { small { (ui::count(logins.len())) } }, paged(cx, "logins", rest.len(), rows, empty))
}

fn login_row(cx: &Context, login: &Token) -> Html {
    let admin = login.admin().map_or("", |admin| admin.as_str());
    let left = ui::duration(login.expires_at.saturating_sub(wall_ms()));
    html! {
        li {
            div { b { (ui::text(admin)) (person(login.person.as_ref())) } small { "Since " (ui::time(login.created_at)) " · " (left) " left" } }
            @if cx.caller.token_name() == Some(login.name.as_str()) {
                span.pill { "This browser" }
            } @else {
                (revoke_button(cx, "/admins/login/end", "End", admin, &login.name, login.revision))
            }
        }
    }
}

fn roles_card(cx: &Context, roles: &[Arc<Record<RoleSpec>>]) -> Html {
    let rows = html! {
        ul.list {
            @for role in roles.iter().take(ROWS) {
                li {
                    div { b { (ui::text(&role.name)) } small { (ui::text(&role.spec.description)) } }
                    (edit_button("/admins/role/edit", role.name.as_str()))
                }
            }
        }
    };
    let empty = ui::empty(Icon::Users, "No roles yet", role::PURPOSE, "");
    ui::card("Roles", new_button("/admins/role/new", "New role"), paged(cx, "roles", roles.len(), rows, empty))
}

/// Names the person who has signed on, or who has made a credential.
fn person(person: Option<&Person>) -> Html {
    html! { @if let Some(person) = person { " " span.soft { "(" (ui::text(&person.name)) ")" } } }
}

fn permissions_cell(permissions: &[String]) -> Html {
    html! { td.cut.wide title=(ui::visible(permissions.join(", "))) { (ui::text(permissions::summary(permissions))) } }
}

fn expiry(expires_at: u64) -> Html {
    match expires_at {
        0 => html! { span.soft { "Never" } },
        _ if expires_at <= wall_ms() => ui::pill(Tone::Warn, "Expired"),
        _ => ui::time(expires_at),
    }
}

fn link(path: &str, name: &str) -> Html {
    html! { a.name href=(ui::url(path, &[("name", name)])) { (ui::text(name)) } }
}

fn new_button(path: &str, label: &str) -> Html {
    html! { a.button.slim href=(ui::url(path, &[])) { (Icon::Plus) (label) } }
}

fn edit_button(path: &str, name: &str) -> Html {
    html! { a.button.slim href=(ui::url(path, &[("name", name)])) { "Edit" span.unseen { " " (ui::text(name)) } } }
}

/// Renders the button that revokes the credential `name`, which people know as `label`.
fn revoke_button(cx: &Context, path: &str, verb: &str, label: &str, name: &str, revision: LogIndex) -> Html {
    let text = html! { (verb) span.unseen { " " (ui::text(label)) } };
    cx.post_button(path, &[("name", name), ("label", label), ("revision", &revision.to_string())], "slim", text)
}
