//! The pages for the life of a file, a user at some time, and totals by day.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_api::clock::wall_ms;
use flotilla_api::human::{change, date};
use flotilla_api::service::activity::events::{DayTotal, EventSearch};
use flotilla_api::{ApiError, Code};
use flotilla_archive::DAY_MS;
use maud::{Html, ToHtml, html};

use super::coverage::Coverage;
use super::search::doubt;
use super::{Entry, TIME_EXAMPLES, Timeline, page, parse_search};
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::Outcome;
use crate::ui::{self, Form, Icon};

const DEFAULT_DAYS: u64 = 14;
const MAX_TOTALS: usize = 400;

pub async fn file(cx: Arc<Context>) -> Outcome {
    let fields = |form: &Form<'_>| {
        html! {
            (form.field("user", "User").required().text())
            (form.field("path", "Path, as the user sees it").placeholder("/in/invoice.csv").required().text())
            (form.field("until", "The file there at (UTC)").placeholder("now").text())
        }
    };
    Ok(page(&cx, "The life of one file, over renames and deliveries, and across users.", fields, life(&cx).await))
}

async fn life(cx: &Context) -> Result<Html, ApiError> {
    let path = cx.query("path");
    if path.is_empty() {
        return Ok(prompt(
            "Name a user and a path",
            "You will see who sent the file, who fetched it and where it went.",
        ));
    }
    let mut search = EventSearch { path: path.to_owned(), ..parse_search(cx)? };
    search.until_time = cx.visit.query.number("until_ms")?.unwrap_or(search.until_time);
    let (_, life) = cx.service.file_life(&cx.caller, search, false).await?;
    // Any user who sees the file may have lost an event of it.
    let from_time = life.events.first().map_or(0, |event| event.timestamp);
    let mut coverage = Coverage::new(cx, from_time);
    coverage.missing = life.missing;
    coverage.warnings.extend(doubt(cx, &EventSearch { from_time, ..Default::default() }).await);
    coverage.warnings.extend(life.truncated.then(|| "The file has more events. Search for its name.".to_html()));
    let timeline = Timeline { entries: life.events.iter().map(|event| Entry::of(cx, event, true)).collect(), coverage };
    Ok(ui::card(ui::text(path), html! { small { "Oldest first" } }, timeline.render("")))
}

pub async fn past_user(cx: Arc<Context>) -> Outcome {
    let fields = |form: &Form<'_>| {
        html! {
            (form.field("user", "User").required().text())
            (form.field("time", "As of (UTC)").placeholder(TIME_EXAMPLES).required().text())
        }
    };
    Ok(page(&cx, "A user's settings as of an earlier time.", fields, past_settings(&cx).await))
}

async fn past_settings(cx: &Context) -> Result<Html, ApiError> {
    let Some(time) = cx.visit.query.parse("time", date::parse_until)? else {
        return Ok(prompt("Name a user and a time", "You will see the settings of that time beside those of today."));
    };
    let name = parse_search(cx)?.username;
    let then = match cx.service.past_user(&cx.caller, &name, time, false).await {
        Err(error) if error.code == Code::NotFound && !cx.caller.has_quorum() => {
            return Ok(html! { section.card.lone { (Coverage::new(cx, time).nothing_found("")) } });
        }
        found => found?.1,
    };
    let now = cx.service.user(&cx.caller, &name, false).await.ok().map(|(_, user)| {
        let set = user.spec().as_changes().into_iter().map(|change| (change.field, change.after));
        let mut fields = BTreeMap::from_iter(set);
        fields.entry("status".to_owned()).or_insert_with(|| "0".to_owned());
        fields
    });
    let link = html! { a href=(ui::url("/history", &[("user", &name), ("kind", "changes")])) { "All changes" } };
    let content = html! {
        (comparison(&then, now.as_ref()))
        footer.small { "Empty settings are left out. The history holds no passwords, so they are not compared." }
    };
    Ok(ui::card(html! { (cx.user_link(&name)) " as of " (ui::time(time)) }, link, content))
}

/// Renders the settings of then, beside those of now if the caller can see the user.
fn comparison(then: &BTreeMap<String, String>, now: Option<&BTreeMap<String, String>>) -> Html {
    let value = |fields: &BTreeMap<String, String>, field: &str| {
        let json = fields.get(field).filter(|json| *json != "0" || field == "status");
        change::display(field, &change::parse(json.map_or("", String::as_str)))
    };
    let rows = html! {
        @for field in BTreeSet::from_iter(then.keys().chain(now.into_iter().flat_map(BTreeMap::keys))) {
            @let old = value(then, field);
            tr {
                th scope="row" { (ui::code(field)) }
                td.prose { (ui::text(&old)) }
                @if let Some(new) = now.map(|now| value(now, field)) {
                    td.prose.soft { @if new == old { (ui::text(new)) } @else { ins { (ui::text(new)) } } }
                }
            }
        }
    };
    let columns = [("Setting", ""), ("Then", ""), ("Now", "")];
    ui::table("Settings", &columns[..2 + usize::from(now.is_some())], rows)
}

pub async fn totals(cx: Arc<Context>) -> Outcome {
    let fields = |form: &Form<'_>| {
        html! {
            (form.field("user", "User").text())
            (form.field("from", "From (UTC)").placeholder(&format!("{DEFAULT_DAYS}d")).text())
            (form.field("until", "Until (UTC)").placeholder("now").text())
        }
    };
    Ok(page(&cx, "Logins and transfers by day and user.", fields, totals_card(&cx).await))
}

async fn totals_card(cx: &Context) -> Result<Html, ApiError> {
    let mut search = parse_search(cx)?;
    if search.from_time == 0 {
        let end = if search.until_time == 0 { wall_ms() } else { search.until_time };
        search.from_time = end.saturating_sub(DEFAULT_DAYS * DAY_MS);
    }
    search.from_time -= search.from_time % DAY_MS;
    let (found, doubt) = futures::join!(cx.service.totals(&cx.caller, search.clone(), false), doubt(cx, &search));
    let (mut found, mut coverage) = (found?.1, Coverage::new(cx, search.from_time));
    coverage.missing = found.missing;
    coverage.warnings.extend(doubt);
    if found.totals.len() > MAX_TOTALS {
        let all = ui::count(found.totals.len());
        coverage.warnings.push(html! { "These are " (MAX_TOTALS) " of " (all) " rows. Choose a user or other days." });
    }
    let volume = |total: &DayTotal| total.bytes_uploaded.saturating_add(total.bytes_downloaded);
    found.totals.sort_by(|one, other| (&other.day, volume(other)).cmp(&(&one.day, volume(one))));
    found.totals.truncate(MAX_TOTALS);
    let content = html! {
        @if found.totals.is_empty() { (coverage.nothing_found("No logins or transfers")) }
        @else { (totals_table(cx, &found.totals)) }
        (coverage.footer(""))
    };
    Ok(ui::card("Totals", html! { small { "Days are in UTC" } }, content))
}

fn totals_table(cx: &Context, totals: &[DayTotal]) -> Html {
    let sums = ["Logins", "Uploads", "Uploaded", "Downloads", "Downloaded", "Failures"].map(|title| (title, "n"));
    let rows = html! {
        @for total in totals {
            @let events = [("user", total.username.as_str()), ("from", &total.day), ("until", &total.day)];
            tr {
                td { a href=(ui::url("/history", &events)) { (total.day) } }
                td { (cx.user_link(&total.username)) }
                td.n { (ui::count(total.logins)) }
                td.n { (ui::count(total.uploads)) }
                td.n { (ui::bytes(total.bytes_uploaded)) }
                td.n { (ui::count(total.downloads)) }
                td.n { (ui::bytes(total.bytes_downloaded)) }
                td.n { (ui::count(total.failures)) }
            }
        }
    };
    ui::table("Totals by day", &[[("Day", ""), ("User", "")].as_slice(), &sums].concat(), rows)
}

pub(super) fn prompt(title: &str, text: &str) -> Html {
    html! { section.card.lone { (ui::empty(Icon::Find, title, text, "")) } }
}
