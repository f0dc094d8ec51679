//! The concerns about imports whose revocations do not arrive.

use flotilla_api::Verb;
use flotilla_api::clock::wall_ms;
use flotilla_api::sources::imports::Importer;
use flotilla_model::WallTime;
use maud::html;

use super::attention::{Concern, Finding, fold};
use crate::context::Context;
use crate::ui::{self, Tone};

pub(super) fn concerns(cx: &Context) -> Finding {
    cx.caller.authorize(Verb::Import)?;
    // A cluster that is too old for imports has none.
    let Ok(state) = Importer::new(&cx.service).import_state(&cx.caller) else { return Ok(Vec::new()) };
    let url = ui::url("/background", &[]);

    let mut sources = Vec::new();
    for name in state.sources().map(|source| &source.name) {
        let (what, why) = if state.import_has_stopped(name, WallTime(wall_ms())) {
            ("has stopped", "No revocation arrives until it runs again.")
        } else if let Some(failure) = state.import_failure(name) {
            ("fails", failure.reason.as_str())
        } else {
            continue;
        };
        let title = html! { "The import from " (ui::code(name)) " " (what) };
        sources.push(Concern::new(Tone::Bad, title, ui::text(why), ("See imports", url.clone())));
    }

    let users = state.suspended_users().map(|row| {
        let title = html! { (cx.user_link(row.username.as_str())) " is suspended by an import" };
        Concern::new(Tone::Bad, title, ui::text(&row.reason), ("See imports", url.clone()))
    });

    let count = sources.len();
    let mut all = fold(sources.into_iter(), count, "Imports", url.clone());
    all.extend(fold(users, state.suspended_users().count(), "Suspended users", url.clone()));
    Ok(all)
}
