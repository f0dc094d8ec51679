//! The table of users, for the list and for the top bar's search.

use flotilla_api::service::records::user_search::{FoundUsers, SortKey, UserOrder, UserQuery, UserState, UserSummary};
use flotilla_api::{ApiError, Verb};
use flotilla_model::Name;
use maud::{Html, html};

use super::bulk;
use crate::context::Context;
use crate::ui::{self, Icon, Tone};

/// A page of users.
pub struct Listing {
    pub found: FoundUsers,
    /// The number of sessions of each user.
    sessions: Vec<usize>,
}

impl Listing {
    pub async fn find(cx: &Context, query: &UserQuery) -> Result<Listing, ApiError> {
        let (state, found) = cx.service.find_users(&cx.caller, query, false).await?;
        let sessions = found.users.iter().map(|user| state.user_sessions(&user.username).count()).collect();
        Ok(Listing { found, sessions })
    }

    /// Renders the table with headings that sort it, and with checkboxes if the caller can act on the rows.
    pub fn full_table(&self, cx: &Context) -> Html {
        self.table(cx, bulk::is_offered(cx), |title, class, key| sorting_heading(cx, title, class, key))
    }

    pub fn plain_table(&self, cx: &Context) -> Html {
        self.table(cx, false, |title, class, _| html! { th scope="col" class=(class) { (title) } })
    }

    fn table(&self, cx: &Context, with_ticks: bool, heading: impl Fn(&str, &str, SortKey) -> Html) -> Html {
        html! {
            div.scroll tabindex="0" role="group" aria-label="Users" { table.users {
                thead { tr {
                    @if with_ticks { th.tick scope="col" { (bulk::tick_all()) } }
                    (heading("Name", "", SortKey::Name))
                    th.wide scope="col" { "Groups and role" }
                    (heading("Quota", "", SortKey::Quota))
                    @if cx.may(Verb::ListSessions) { th.n.wide scope="col" { "Sessions" } }
                    (heading("Last login", "wide", SortKey::LastLogin))
                    (heading("Expires", "wide", SortKey::Expiry))
                } }
                tbody { @for (user, sessions) in self.found.users.iter().zip(&self.sessions) {
                    tr { @if with_ticks { td.tick { (bulk::tick(user)) } } (cells(cx, user, *sessions)) }
                } }
            } }
        }
    }
}

/// Renders a heading that sorts by `key`, or reverses the order if it is the current one.
fn sorting_heading(cx: &Context, title: &str, class: &str, key: SortKey) -> Html {
    // A search without an order puts its best matches first.
    let default = cx.query("q").is_empty().then(UserOrder::default);
    let current = cx.query("sort").parse().ok().or(default).filter(|order: &UserOrder| order.key == key);
    let descending = current.map_or(matches!(key, SortKey::Quota | SortKey::LastLogin), |order| !order.descending);
    let url = cx.url_with(&[("sort", &UserOrder { key, descending }.to_string()), ("after", "")]);
    let shown = |order: UserOrder| if order.descending { ("descending", Icon::Down) } else { ("ascending", Icon::Up) };
    let (direction, icon) = current.map(shown).unzip();
    html! {
        th scope="col" class=(class) aria-sort=[direction] {
            a href=(url) { (title) @if let Some(icon) = icon { (icon) } }
        }
    }
}

fn cells(cx: &Context, user: &UserSummary, sessions: usize) -> Html {
    html! {
        th scope="row" {
            (cx.user_link(user.username.as_str()))
            @if user.state != UserState::Enabled { " " (state_pill(user.state)) }
            @if !user.email.is_empty() { " " small.wide { (ui::text(&user.email)) } }
        }
        td.wide.tags {
            (ui::text(Vec::from_iter(user.groups.iter().map(Name::as_str)).join(", ")))
            @if let Some(role) = &user.role { " " span.pill { "role: " (ui::text(role)) } }
        }
        td { (quota(user)) }
        @if cx.may(Verb::ListSessions) {
            td.n.wide { @if !cx.caller.has_quorum() { (ui::unknown()) } @else if sessions > 0 { (ui::count(sessions)) } }
        }
        td.wide { @if user.last_login != 0 { (ui::time(user.last_login)) } }
        td.wide { @if user.expiration_date != 0 { (ui::day(user.expiration_date)) } }
    }
}

pub fn state_pill(state: UserState) -> Html {
    match state {
        UserState::Enabled => ui::pill(Tone::Good, "Enabled"),
        UserState::Disabled => ui::pill(Tone::Soft, "Disabled"),
        UserState::Expired => ui::pill(Tone::Bad, "Expired"),
        UserState::Moving => ui::pill(Tone::Warn, "Moving"),
    }
}

/// Renders the use of the fuller limit.
fn quota(user: &UserSummary) -> Html {
    let Some(percent) = user.quota_percent else { return html! {} };
    let (taken, limit, label) = match user.is_limited_by_files() {
        true => (user.taken_files, user.quota_files, html! { (ui::plural(user.quota_files, "file")) }),
        false => (user.taken_size, user.quota_size, ui::bytes(user.quota_size)),
    };
    html! {
        @if user.is_counted || taken > 0 {
            (ui::meter(taken, 0, limit))
            @if !user.is_counted { "At least " }
            (ui::percent(percent)) span.soft.wide { " of " (label) }
        } @else {
            span.soft { "Not counted" span.wide { " yet, limit " (label) } }
        }
    }
}
