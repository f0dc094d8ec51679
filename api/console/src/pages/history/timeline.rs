//! Lists entries by day, with runs of files folded and refused logins merged in.

use std::cmp::Reverse;

use flotilla_api::service::activity::events::EventView;
use flotilla_cluster::login_monitor::RefusedLogin;
use maud::{Html, ToHtml, html};

use super::coverage::Coverage;
use super::deliveries::{Deliveries, remove_job_sessions};
use super::entry::{Entry, address};
use super::{Found, file_entry};
use crate::context::Context;
use crate::ui;

/// The number of similar file events from which they fold into one entry.
const MIN_RUN: usize = 3;

pub struct Timeline {
    pub entries: Vec<Entry>,
    pub coverage: Coverage,
}

impl Timeline {
    /// Describes a page of events. Without `names_users`, sentences leave out the user who acted.
    pub fn of(cx: &Context, found: Found, names_users: bool) -> Timeline {
        let Found { mut page, coverage, names_files, names_kinds } = found;

        if !names_kinds {
            remove_job_sessions(&mut page.events);
        }
        let deliveries = Deliveries::take_from(&mut page.events);

        let oldest = page.events.last().map(|event| event.number);
        let mut entries = Vec::new();
        for run in page.events.chunk_by(file_entry::are_similar) {
            if run.len() >= MIN_RUN && !names_files {
                let may_go_on = page.more && run.last().map(|event| event.number) == oldest;
                entries.push(file_entry::folded(cx, run, may_go_on, names_users).with_notes(deliveries.summary(run)));
            } else {
                entries.extend(
                    run.iter().map(|event| Entry::of(cx, event, names_users).with_notes(deliveries.notes(event))),
                );
            }
        }
        Timeline { entries, coverage }
    }

    /// Merges one user's events and refused logins, which are both newest first, into at most `limit` entries.
    pub fn of_user(cx: &Context, mut found: Found, refusals: &[RefusedLogin], limit: usize) -> Timeline {
        let refusals = Vec::from_iter(refusals.iter().filter(|one| found.coverage.includes(one.at)).take(limit + 1));
        refusals.iter().for_each(|refusal| remove_counted(&mut found.page.events, refusal));
        let Timeline { mut entries, mut coverage } = Timeline::of(cx, found, false);
        entries.extend(refusals.into_iter().map(Entry::of_refusal));
        entries.sort_by_key(|entry| Reverse(entry.at));
        if entries.len() > limit {
            entries.truncate(limit);
            coverage.cut_at(entries.last().map(|entry| entry.at));
        }
        Timeline { entries, coverage }
    }

    /// Renders the content of a card, with `buttons` in its footer.
    pub fn render(&self, buttons: impl ToHtml) -> Html {
        let previous_times = std::iter::once(None).chain(self.entries.iter().map(|entry| Some(entry.at)));
        html! {
            @if self.entries.is_empty() {
                (self.coverage.nothing_found("No event matches"))
            } @else {
                ol.timeline {
                    @for (entry, previous) in self.entries.iter().zip(previous_times) {
                        (ui::day_heading(entry.at, previous))
                        li { (ui::clock(entry.at)) (entry.mark) div { (entry.sentence) " " (entry.notes) } }
                    }
                }
            }
            (self.coverage.footer(buttons))
        }
    }
}

/// Removes the events that a refusal counts already. Both the node and the history record one at the session limit.
fn remove_counted(events: &mut Vec<EventView>, refusal: &RefusedLogin) {
    let mut left = if refusal.cause == "session_limit" { refusal.times } else { 0 };
    events.retain(|event| {
        let is_counted = left > 0 && event.kind == "session_refused" && address(event) == Some(refusal.address);
        left -= u64::from(is_counted);
        !is_counted
    });
}
