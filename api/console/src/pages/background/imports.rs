//! Lists the sources of imported users, each with its latest run.

use std::cmp::Reverse;

use flotilla_api::clock::wall_ms;
use flotilla_api::sources::imports::Importer;
use flotilla_model::{Phase, Source, State, WallTime};
use maud::{Html, html};

use super::{Content, ROWS, cut_note};
use crate::context::Context;
use crate::ui::{self, Icon, Tone};

pub fn list(cx: &Context) -> Content {
    let state = Importer::new(&cx.service).import_state(&cx.caller)?;
    let mut sources = Vec::from_iter(state.sources().map(|source| (source, state.imported_count(&source.name))));
    if sources.is_empty() {
        let text = html! { code { "flotilla import" } " brings users from another server or a database." };
        return Ok(ui::empty(Icon::Users, "No imports yet", text, ""));
    }
    sources.sort_by_key(|(source, _)| Reverse(source.run));
    Ok(html! {
        ul.list { @for (source, users) in sources.iter().take(ROWS) {
            (row(&state, source, *users))
        } }
        (cut_note(ROWS, sources.len(), "flotilla import list"))
    })
}

fn row(state: &State, source: &Source, users: u32) -> Html {
    let failure = state.import_failure(&source.name);
    let has_stopped = state.import_has_stopped(&source.name, WallTime(wall_ms()));
    let suspended = state.suspended_users().filter(|row| row.source == source.name).count();
    let counts = &source.counts;
    html! {
        li {
            div {
                b { (ui::text(&source.name)) } " " span.small { (ui::plural(users, "user")) }
                small { "Last run " (ui::time(source.begun_at)) }
                small {
                    (ui::count(counts.created)) " of " (ui::count(source.to_create)) " created, "
                    (ui::count(counts.changed)) " changed"
                    @if counts.undone + counts.left > 0 {
                        ", " (ui::count(counts.undone)) " undone, " (ui::count(counts.left)) " left by the undo"
                    }
                }
                @if suspended > 0 { small { (ui::plural(suspended, "user")) " suspended" } }
                @if let Some(failure) = failure {
                    small { "First failure " (ui::time(failure.since)) ": " (ui::text(&failure.reason)) }
                }
            }
            @match source.phase {
                _ if has_stopped => (ui::pill(Tone::Bad, "Stopped")),
                _ if failure.is_some() => (ui::pill(Tone::Bad, "Failed")),
                Phase::Staging | Phase::Changing => (ui::pill(Tone::Warn, "Not finished")),
                Phase::Done => (ui::pill(Tone::Good, "Done")),
                Phase::Undoing { .. } | Phase::UndoingRecords { .. } => (ui::pill(Tone::Warn, "Undoing")),
                Phase::Undone => (ui::pill(Tone::Soft, "Undone")),
            }
        }
    }
}
