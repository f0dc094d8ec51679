//! The four figures at the top of the Overview.

use flotilla_api::Verb;
use flotilla_api::service::nodes::monitor::{Interval, Rates, Span};
use maud::{Html, html};

use super::Facts;
use crate::context::Context;
use crate::pages::sessions::user_count;
use crate::ui::{self, chart};

/// The number of past intervals in a sparkline.
const SPARK_INTERVALS: usize = 30;

pub(super) fn card(cx: &Context, facts: &Facts) -> Html {
    html! {
        section.card.figures aria-label="Figures" {
            (sessions(cx, facts)) (rate(facts, true)) (rate(facts, false)) (refusals(cx, facts))
        }
    }
}

/// Renders a figure. `value` is its number and its unit.
fn figure(title: &str, value: Option<(String, String)>, spark: Html, note: &str) -> Html {
    html! {
        div {
            p.small { (title) }
            p.figure {
                @if let Some((number, unit)) = value { b { (number) } " " span { (unit) } (spark) }
                @else { b { (ui::unknown()) } }
            }
            p.small { (note) }
        }
    }
}

/// Draws a figure's last minutes, up to its `current` value.
fn spark(facts: &Facts, class: &str, current: Option<u64>, of: impl Fn(Interval) -> u64) -> Html {
    let points = facts.traffic().map(|traffic| traffic.points(Span::QuarterHour)).unwrap_or_default();
    let recent = &points[points.len().saturating_sub(SPARK_INTERVALS)..];
    chart::spark(class, &Vec::from_iter(recent.iter().map(|point| of(point.sum)).chain(current)))
}

fn sessions(cx: &Context, facts: &Facts) -> Html {
    let (count, note) = match (&facts.sessions, &facts.status) {
        // Without a quorum, the log cannot record that sessions have ended.
        _ if !cx.caller.has_quorum() => (None, "without a quorum".to_owned()),
        (Ok(all), _) => (Some(all.len() as u64), format!("of {}", ui::plural(user_count(all), "user"))),
        (_, Ok(status)) => (Some(status.activity.nodes.iter().map(|node| node.sessions).sum()), "open now".to_owned()),
        _ => (None, String::new()),
    };
    let value = count.map(|count| (ui::count(count), String::new()));
    figure("Sessions", value, spark(facts, "soft", count, |past| past.sessions), &note)
}

fn rate(facts: &Facts, is_upload: bool) -> Html {
    let (title, class) = if is_upload { ("Uploads", "up") } else { ("Downloads", "down") };
    let of = |rates: Rates| if is_upload { rates.upload } else { rates.download };
    let running = || facts.transfers().filter(|(_, one)| one.transfer.upload == is_upload);
    let current = match &facts.status {
        Ok(status) => status.activity.rates().map(of),
        Err(_) => facts.knows_transfers().then(|| running().map(|(_, one)| one.rate).sum()),
    };
    let usual =
        if facts.knows_transfers() { format!("{} running", ui::count(running().count())) } else { "now".into() };
    let value = current.map(ui::size_parts).map(|(number, unit)| (number, unit + "/s"));
    figure(title, value, spark(facts, class, current, |past| of(past.rates)), &coverage(facts).unwrap_or(usual))
}

/// Says how many nodes a sum covers, unless it covers all.
fn coverage(facts: &Facts) -> Option<String> {
    let nodes = &facts.status.as_ref().ok()?.activity.nodes;
    let known = nodes.iter().filter(|node| node.rates.is_some()).count();
    (known < nodes.len()).then(|| format!("from {known} of {}", ui::plural(nodes.len(), "node")))
}

fn refusals(cx: &Context, facts: &Facts) -> Html {
    let Some(traffic) = facts.traffic() else {
        return html! { @if cx.may(Verb::ListRefusedLogins) { (refused_users(facts)) } };
    };
    let is_known = facts.status.as_ref().is_ok_and(|status| status.activity.rates().is_some());
    let count = traffic.refused_last_hour;
    let value = is_known.then(|| (ui::count(count.all), "in 1 h".to_owned()));
    let note = coverage(facts).unwrap_or_else(|| format!("{} of known users", ui::count(count.of_known_users)));
    figure("Refused logins", value, spark(facts, "soft", None, |past| past.refused_logins), &note)
}

/// Counts users instead of attempts, for a caller who may not see the totals of all users.
fn refused_users(facts: &Facts) -> Html {
    let users = facts.refused.as_ref().ok().and_then(Option::as_ref);
    let value = users.map(|users| (ui::count(users.len()), "in 1 h".to_owned()));
    let back = users.map(|users| users.iter().filter(|user| user.has_logged_in_since).count());
    let note = coverage(facts).or(back.map(|back| format!("{back} logged in since")));
    figure("Refused users", value, html! {}, &note.unwrap_or_default())
}
