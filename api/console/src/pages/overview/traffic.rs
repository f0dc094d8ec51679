//! The Overview's cards for the past traffic and the fastest transfers.

use std::cmp::Reverse;

use flotilla_api::clock::wall_ms;
use flotilla_api::service::nodes::monitor::{LiveSession, MeteredTransfer, Rates, Span, Traffic, TrafficPoint};
use flotilla_cluster::report::INTERVALS;
use maud::{Html, html};

use super::Facts;
use crate::context::Context;
use crate::pages::sessions::file_cell;
use crate::ui::{self, Icon, chart};

const PERIODS: [(&str, Span); 3] = [("15 min", Span::QuarterHour), ("1 h", Span::Hour), ("24 h", Span::Day)];
const MAX_TRANSFERS: usize = 5;
const COLUMNS: [(&str, &str); 6] =
    [("User", ""), ("File", ""), ("Node", "wide"), ("Moved", "n wide"), ("Trend", "n wide"), ("Rate", "n")];

pub(super) fn chart_card(cx: &Context, facts: &Facts) -> Option<Html> {
    let (traffic, current) = (facts.traffic()?, facts.status.as_ref().ok()?.activity.rates());
    let chosen = Span::parse(cx.query("period")).unwrap_or_default();
    let tabs = PERIODS.map(|(label, span)| (label, cx.url_with(&[("period", span.name())]), span == chosen));
    Some(html! {
        section.card.tall.traffic {
            header {
                h2 { "Traffic" }
                span.small { span.up { (Icon::Up) } " Uploads" }
                span.small { span.down { (Icon::Down) } " Downloads" }
                (ui::tabs("Period", tabs))
            }
            (plot(finest_points(traffic, chosen), current))
        }
    })
}

/// Returns the points of `chosen`, or those of a shorter span if that reaches back to the nodes' start.
fn finest_points(traffic: &Traffic, chosen: Span) -> &[TrafficPoint] {
    let fits = |span: &Span| *span == chosen || (traffic.points(*span).len() as u64) < INTERVALS - 1;
    traffic.points(Span::ALL.into_iter().find(fits).unwrap_or(chosen))
}

fn plot(past: &[TrafficPoint], current: Option<Rates>) -> Html {
    let Some(current) = current.filter(|_| !past.is_empty()) else {
        return ui::empty(Icon::Clock, "No figures yet", "The chart begins ten seconds after a node's start.", "");
    };
    // The nodes of a new cluster start a moment apart, which is no gap worth a note.
    let past =
        if matches!(past, [first, second, ..] if first.is_partial && !second.is_partial) { &past[1..] } else { past };
    let points = past.iter().map(|point| (point.ended_at, point.sum.rates)).chain([(wall_ms(), current)]);
    html! {
        (chart::traffic(&Vec::from_iter(points)))
        @if let Some(last) = past.iter().rfind(|point| point.is_partial) {
            footer.small {
                "Up to " (ui::clock(last.ended_at)) ", the chart lacks nodes that started later or do not report."
            }
        }
    }
}

pub(super) fn transfers_card(cx: &Context, facts: &Facts) -> Html {
    let mut all = Vec::from_iter(facts.transfers());
    all.sort_by_key(|(_, one)| Reverse(one.rate));
    let link = html! {
        @if all.is_empty() { a href=(ui::url("/sessions", &[])) { "Sessions" } }
        @else { a href=(ui::url("/sessions", &[("show", "transfers")])) { "All " (ui::count(all.len())) } }
    };
    let rows = html! { @for (session, transfer) in all.iter().take(MAX_TRANSFERS) { (row(cx, session, transfer)) } };
    let is_complete = facts.knows_transfers() && cx.caller.has_quorum();
    let content = html! {
        @if !all.is_empty() {
            (ui::table("Fastest transfers", &COLUMNS, rows))
        } @else if is_complete {
            (ui::empty(Icon::Sessions, "No transfer is running", "Uploads and downloads appear here.", ""))
        }
        @if !is_complete { footer.small { "The transfers of nodes that do not report are unknown." } }
    };
    ui::card("Fastest transfers", link, content)
}

fn row(cx: &Context, session: &LiveSession, one: &MeteredTransfer) -> Html {
    html! {
        tr {
            td { (cx.user_link(session.session.username.as_str())) }
            (file_cell(one, 0))
            td.wide { (ui::text(&session.node_name)) }
            td.n.wide { (ui::bytes(one.transfer.size)) }
            td.n.wide { (chart::spark(if one.transfer.upload { "up" } else { "down" }, &one.recent_rates)) }
            td.n { (ui::rate(one.rate)) }
        }
    }
}
