//! Shows what a change would do: its warnings, the sessions that end, and the values in force before and after.

use flotilla_api::human::examples::example_of_setting;
use flotilla_api::human::settings::label;
use flotilla_api::service::records::preview::Preview;
use flotilla_api::{ApiError, Code};
use maud::{Html, html};

use crate::ui::{self, Tone};

const MAX_CHANGES: usize = 24;

/// Returns a preview, unless the record has changed since the form was shown. The change itself then says so, or finds
/// by its request id that this same form was sent before.
pub fn if_current(preview: Result<Preview, ApiError>) -> Result<Option<Preview>, ApiError> {
    match preview {
        Err(error) if matches!(error.code, Code::RevisionMismatch | Code::AlreadyExists) => Ok(None),
        preview => preview.map(Some),
    }
}

/// Renders a preview. `place` is what may be left behind: a home, or a folder's place.
pub fn render(preview: &Preview, place: &str) -> Html {
    let ending = preview.ending_sessions.len();
    html! {
        @for warning in &preview.warnings { (ui::notice(Tone::Warn, ui::text(ui::warning(warning)), "")) }
        @if ending > 0 { p {
            "This ends " b { (ui::plural(ending, "session")) } " of " (preview.open_sessions)
            " now, with any running transfers."
        } }
        @if preview.leaves_place { p { b { "The files stay in the old " (place) "." } " Only a move brings them along." } }
        @if preview.deletes_files {
            p { b { "Retention deletes files for good." } " That includes old files that are there already." }
        }
        @if let Some(removals) = &preview.retention { p {
            "The next run would remove " @if !removals.error.is_empty() { "at least " }
            b { (ui::plural(removals.files, "file")) } "."
        } }
        @if !preview.changes.is_empty() { (changes(preview)) }
    }
}

fn changes(Preview { changes, .. }: &Preview) -> Html {
    let counts_members = changes.iter().any(|change| change.members > 0);
    let columns = [("In force", ""), ("Before", ""), ("After", ""), ("Members", "n")];
    let rows = html! { @for change in changes.iter().take(MAX_CHANGES) { tr {
        th scope="row" { (label(&change.field)) }
        td { (side(&change.before)) }
        td {
            (side(&change.after))
            @if let Some(example) = example_of_setting(&change.field, &change.after) {
                div.small { "For example, it " (ui::text(&example)) }
            }
            @if !change.group.is_empty() { " " span.origin { "from " (ui::text(&change.group)) } }
        }
        @if counts_members { td.n { (ui::count(change.members)) } }
    } } };
    html! {
        div.comparison { (ui::table("Changed values", &columns[..if counts_members { 4 } else { 3 }], rows)) }
        @if changes.len() > MAX_CHANGES { p.small { "And " (ui::plural(changes.len() - MAX_CHANGES, "more change")) "." } }
    }
}

/// Renders one side of a change. "None" would be false for an entry of a list that has others.
fn side(text: &str) -> Html {
    if text.is_empty() {
        html! { span.soft { "–" } }
    } else {
        value(text)
    }
}

/// Renders a value for a table of comparisons, with one line for each of its lines.
pub fn value(text: &str) -> Html {
    html! {
        @if text.is_empty() { span.soft { "None" } }
        @for line in text.lines() { div { (ui::code(format!("{:.300}", line.replace('\t', " · ")))) } }
    }
}
