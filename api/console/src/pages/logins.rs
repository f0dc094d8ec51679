//! The Logins page: who was refused and why, and which addresses are held, blocked or safe.

mod causes;
mod held;
mod lists;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use flotilla_api::human::date;
use flotilla_api::service::activity::logins::LoginFilter;
use flotilla_api::{ApiError, Verb};
use flotilla_auth::name::find_login_user;
use flotilla_cluster::login_monitor::{FTP_CLIENT, RefusedLogin};
use flotilla_model::{NodeId, State};
use maud::{Html, html};

pub use self::causes::{address_button, cause, form_of, remedy_button};
use super::history;
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Form, Icon, Tone};

const MAX_ROWS: usize = 50;
const MEMORY: &str = "Each node remembers its latest refusals until it restarts. Older ones are in its log.";

/// The refusals with one name, protocol and cause.
struct Group {
    newest: RefusedLogin,
    times: u64,
    addresses: BTreeSet<IpAddr>,
    /// The user's last login, which is 0 if there was none. It is `None` if no user has the name.
    last_login: Option<u64>,
}

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/logins", Verb::Inspect, show),
        Route::post("/logins/release", Verb::ReleaseAddress, held::release),
        Route::get("/logins/ban", Verb::PutBan, lists::show_new),
        Route::post("/logins/ban", Verb::PutBan, lists::add),
        Route::post("/logins/unban", Verb::DeleteBan, lists::remove),
    ]
}

async fn show(cx: Arc<Context>) -> Outcome {
    cx.caller.authorize(Verb::ListHeldAddresses).or_else(|_| cx.caller.authorize(Verb::ListRefusedLogins))?;
    let (refusals, held, lists) = futures::join!(refusals(&cx), held::card(&cx), lists::card(&cx));
    let fields = |form: &Form<'_>| {
        html! {
            (form.field("user", "User").text())
            (form.field("address", "Address or range").text())
            (form.field("since", "Since (UTC)").placeholder("2h, 7d or 2027-01-31").text())
        }
    };
    let links = html! {
        (super::authorities::link(&cx))
        @if cx.may(Verb::ListUsers) { a.button href=(ui::url("/directories", &[])) { (Icon::Users) "Directories" } }
        @if cx.may(Verb::ReadEvents) {
            @let filter = [("user", cx.query("user")), ("kind", "session_opened")];
            a.button href=(ui::url("/history", &filter)) { (Icon::Clock) "Successful logins" }
        }
    };
    let error = refusals.as_ref().err();
    let content = html! {
        (ui::heading("Logins", "Who was refused, why, and what helps.", links))
        (history::filter_form(&cx, fields, error))
        @if let Ok(refusals) = &refusals { (cx.live("refusals", refusals.clone())) }
        (cx.live("held", held))
        (cx.live("lists", lists))
    };
    Ok(Page::new("Logins", content).with_error(error).into())
}

async fn refusals(cx: &Context) -> Result<Html, ApiError> {
    if !cx.may(Verb::ListRefusedLogins) {
        return Ok(Html::default());
    }
    let [username, address] = ["user", "address"].map(|name| cx.query(name).trim().to_owned());
    let is_filtered = !username.is_empty() || !address.is_empty();
    let since = cx.visit.query.parse("since", date::parse_from)?.unwrap_or(0);
    let report = cx.service.refused_logins(&cx.caller, &LoginFilter { username, address, since }, false).await?;
    let groups = group(&*cx.service.state(false).await?, report.rows);
    let (known, strangers): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| group.last_login.is_some());
    let content = html! {
        @if known.is_empty() { (nothing("No refusal of a user is remembered", &report.unanswered)) }
        (list(cx, &known))
        @if !strangers.is_empty() {
            @let attempts = strangers.iter().map(|group| group.times).sum::<u64>();
            details.folded #strangers open[is_filtered] {
                summary { b { "Strangers: " } (ui::plural(attempts, "attempt")) " with an unknown name, or none" }
                (list(cx, &strangers))
                @if strangers.len() > MAX_ROWS { p.small.pad { (cut_note(strangers.len())) } }
            }
        }
        (footer(cx, known.len(), &report.unanswered, MEMORY))
    };
    Ok(ui::card("Refused logins", "", content))
}

/// Groups refusals by name, protocol and cause. Both the rows and the groups are newest first.
fn group(state: &State, rows: Vec<(NodeId, RefusedLogin)>) -> Vec<Group> {
    let mut groups = BTreeMap::new();
    for (_, mut login) in rows {
        let user = find_login_user(state, &login.username);
        login.username = user.map_or(login.username, |user| user.username.to_string());
        let group =
            groups.entry((login.username.clone(), login.protocol(), login.cause.clone())).or_insert_with(|| Group {
                newest: login.clone(),
                times: 0,
                addresses: BTreeSet::new(),
                last_login: user.map(|user| state.activity(&user.username).last_login),
            });
        group.times += login.times;
        group.addresses.insert(login.address);
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_by_key(|group| Reverse(group.newest.at));
    groups
}

fn list(cx: &Context, groups: &[Group]) -> Html {
    html! { ul.list.refusals { @for group in groups.iter().take(MAX_ROWS) { (item(cx, group)) } } }
}

fn item(cx: &Context, Group { newest, times, addresses, last_login }: &Group) -> Html {
    let (name, cause, is_user) = (&newest.username, cause(&newest.cause), last_login.is_some());
    let is_over = cx.may(Verb::GetUser) && *last_login > Some(newest.at);
    html! {
        li {
            (ui::mark(if is_user && !is_over { Tone::Bad } else { Tone::Soft }, Icon::Bad))
            div {
                p {
                    @if is_user { (cx.user_link(name)) }
                    @else if name.is_empty() { "No name" }
                    @else { (ui::code(name)) }
                    ": " (cause.words) @if *times > 1 { ", " (ui::plural(times, "time")) } " "
                    @if is_over { (ui::pill(Tone::Good, "Logged in since")) }
                }
                small { "Reason: " (ui::text(&newest.reason)) ". " (cause.remedy) }
                small {
                    "Last attempt: " (ui::time(newest.at)) ". " (origin(newest))
                    @if addresses.len() > 1 { ". " (ui::count(addresses.len())) " addresses in all." }
                }
            }
            @if is_user { (remedy_button(cx, name, newest)) }
        }
    }
}

/// Renders the address, method, protocol and client of a refused login.
pub fn origin(login: &RefusedLogin) -> Html {
    let client = login.client.strip_prefix(FTP_CLIENT).unwrap_or(login.client.trim_start_matches("SSH-2.0-"));
    html! {
        "From " (ui::code(login.address)) (history::method(&login.method)) " over " (login.protocol())
        @if !client.is_empty() { ", with " (ui::text(client.trim_start_matches(' '))) }
    }
}

/// Renders a sentence that names the nodes whose `rows` are missing, if there are any.
pub fn silent_nodes(cx: &Context, nodes: &[NodeId], rows: &str) -> Option<Html> {
    let names = Vec::from_iter(nodes.iter().map(|node| cx.service.node_name(*node))).join(", ");
    (!nodes.is_empty()).then(|| html! { "No answer from " (ui::text(names)) ", so " (rows) " may be missing." })
}

/// Renders an empty list. It gets the title `proven` only if all nodes answered.
fn nothing(proven: &str, silent: &[NodeId]) -> Html {
    let (icon, title) =
        if silent.is_empty() { (Icon::Ok, proven) } else { (Icon::Warn, "None on the nodes that answer") };
    ui::empty(icon, title, "", "")
}

fn footer(cx: &Context, rows: usize, silent: &[NodeId], note: &str) -> Html {
    html! {
        footer.small {
            @if let Some(warning) = silent_nodes(cx, silent, "entries") { p.warn { (Icon::Warn) " " (warning) } }
            p { @if rows > MAX_ROWS { (cut_note(rows)) " " } (note) }
        }
    }
}

fn cut_note(rows: usize) -> String {
    format!("These are {MAX_ROWS} of {}. Search to find others.", ui::count(rows))
}
