//! Merges an outdated form with the current record, and shows what both admins have changed.

use std::collections::BTreeSet;

use flotilla_api::human::protocols;
use flotilla_api::human::settings::login_methods;
use maud::{Html, ToHtml, html};

use super::input::words;
use super::settings::{Settings, is_folder, label, merges_by_line};
use super::view::StoredValues;
use crate::pages::preview::value;
use crate::ui::{self, Tone};

/// What the error of a conflict says.
pub const ADVICE: &str = "the form now has your changes on top of the current settings. Review it and save again";

pub struct Conflict {
    /// The settings that the form began with.
    pub base: Settings,
    pub edited: Settings,
    pub current: Settings,
}

impl Conflict {
    pub fn merged(&self) -> Settings {
        self.edited.rebased(&self.base, &self.current)
    }

    /// Returns the stored value of all that either side has changed.
    pub fn stored(&self) -> StoredValues {
        self.changed().into_iter().map(|key| (key.to_owned(), self.current.0.get(key).cloned())).collect()
    }

    fn changed(&self) -> BTreeSet<&str> {
        &self.current.differences(&self.base) | &self.edited.differences(&self.base)
    }

    fn row(&self, key: &str) -> Html {
        let [theirs, yours] = [&self.current, &self.edited].map(|side| side.differences(&self.base).contains(key));
        let shown = |side: &Settings| match (key, side.get(key)) {
            // A typed secret stays out of the table.
            ("filesystem", text) if !text.is_empty() => value("A store"),
            ("denied_login_methods", denied) => value(&login_methods(&words(denied))),
            ("denied_protocols", denied) => value(&protocols::denied(&words(denied))),
            (_, text) => value(text),
        };
        html! { tr {
            th scope="row" { @if is_folder(key) { "Permissions of " (ui::code(key)) } @else { (label(key)) } }
            td { (shown(&self.base)) }
            @for (side, has_changed) in [(&self.current, theirs), (&self.edited, yours)] {
                td { @if has_changed { (shown(side)) } @else { span.soft { "Unchanged" } } }
            }
            td { @match (theirs, yours) {
                (true, true) if merges_by_line(key) => (ui::pill(Tone::Good, "Both")),
                (true, true) if self.edited.0.get(key) != self.current.0.get(key) => (ui::pill(Tone::Warn, "Yours replaces theirs")),
                (true, false) => "Theirs",
                _ => "Yours",
            } }
        } }
    }
}

impl ToHtml for Conflict {
    fn append_html_to(&self, output: &mut maud::Output) {
        let columns = ["Setting", "Before", "The other admin", "You", "The form now has"].map(|title| (title, ""));
        let rows = html! { @for key in self.changed() { (self.row(key)) } };
        output.push(ui::card(
            "Both changes",
            "",
            html! { div.comparison { (ui::table("Both changes", &columns, rows)) } },
        ));
    }
}
