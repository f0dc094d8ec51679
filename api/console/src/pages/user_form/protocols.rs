//! Shows a stored list of protocols as one check box for each protocol, and reads the boxes back.
//!
//! The list's own field holds either the comma-separated list, or [`AS_CHECKED`].

use flotilla_api::human::protocols;
use flotilla_model::Protocol;
use maud::{Html, html};

use super::input::words;
use super::settings::label;
use super::view::SettingsForm;
use crate::fields::Fields;
use crate::ui;

/// The value which says that the boxes hold the list.
const AS_CHECKED: &str = "as-checked";

pub struct ProtocolBoxes {
    pub name: &'static str,
    /// Whether the list names the checked protocols. Otherwise it names the unchecked ones.
    lists_checked: bool,
    hint: &'static str,
    describe: fn(&[String]) -> String,
}

pub const ALLOWED: ProtocolBoxes = ProtocolBoxes {
    name: "denied_protocols",
    lists_checked: false,
    hint: "An unchecked protocol is denied. FTP includes FTPS. The portal also needs a right under Portal.",
    describe: protocols::denied,
};

pub const WITH_CODE: ProtocolBoxes = ProtocolBoxes {
    name: "two_factor_protocols",
    lists_checked: true,
    hint: "Set it up on the user's page. The portal asks for it if any box is checked.",
    describe: protocols::with_code,
};

impl ProtocolBoxes {
    /// Returns the list that a form's boxes give, if it has them. Untouched boxes give `base`, in its own order.
    pub fn read(&self, form: &Fields, base: &str) -> Option<String> {
        if form.get(self.name) != AS_CHECKED {
            return None;
        }

        let checked = form.all(&self.box_name());
        let is_listed = |protocol: &Protocol| checked.contains(&protocol.filter_name()) == self.lists_checked;

        let before = words(base);
        if Protocol::ALL.iter().all(|protocol| is_listed(protocol) == protocol.is_in(&before)) {
            return Some(base.to_owned());
        }

        let listed = Protocol::ALL.into_iter().filter(is_listed).map(Protocol::filter_name);
        Some(Vec::from_iter(listed).join(","))
    }

    pub fn render(&self, view: &SettingsForm<'_>) -> Html {
        let posted = self.read(view.form.values, "");
        let list = words(posted.as_deref().unwrap_or(view.form.values.get(self.name)));

        let prefix = format!("{}: ", label(self.name));
        let description = (self.describe)(&list);
        if !description.is_empty() {
            view.summarize(format!("{prefix}{description}"));
        }
        view.summarize_inherited(self.name, &prefix);

        html! { fieldset.field {
            legend { (label(self.name)) }
            (ui::hidden([(self.name, AS_CHECKED)]))
            @for protocol in Protocol::ALL {
                @let is_checked = protocol.is_in(&list) == self.lists_checked;
                label.check {
                    input type="checkbox" name=(self.box_name()) value=(protocol.filter_name()) checked[is_checked];
                    span { (protocols::label(protocol)) }
                }
            }
            small { (view.notes(self.name)) (self.hint) }
        } }
    }

    fn box_name(&self) -> String {
        format!("{}.checked", self.name)
    }
}
