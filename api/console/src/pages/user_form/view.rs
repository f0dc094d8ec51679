//! Renders the inputs of a user's, a group's or a folder's form, and the folded sections that hold them.

use std::collections::BTreeMap;

use flotilla_api::ApiError;
use flotilla_api::human::settings::Row;
use flotilla_api::service::records::generic::RecordPolicy;
use flotilla_model::{FolderSpec, GroupSpec, Name, RecordKind, RoleSpec};
use maud::{Html, html};
use parking_lot::Mutex;

use super::conflict::Conflict;
use super::rows::Records;
use super::settings::label;
use super::{amounts, store};
use crate::context::Context;
use crate::fields::Fields;
use crate::pages::records;
use crate::ui::{self, Field, Form, Icon};

/// The most records of one kind that are offered as a list.
const MAX_LISTED: usize = 200;

/// The stored values that stand beside their inputs. A folder without an entry has `None`.
pub type StoredValues = BTreeMap<String, Option<String>>;

pub struct SettingsForm<'a> {
    pub cx: &'a Context,
    pub form: Form<'a>,
    pub(super) records: Records,
    pub stored: StoredValues,
    /// The values that the user has from its groups.
    pub inherited: Vec<(Row, Name)>,
    pub(super) store_test: Html,
    conflict: Html,
    /// The values of the inputs that were rendered since the last section.
    summary: Mutex<Vec<String>>,
}

impl<'a> SettingsForm<'a> {
    pub async fn new(cx: &'a Context, values: &'a Fields, error: Option<&'a ApiError>) -> SettingsForm<'a> {
        let (groups, folders) = (names::<GroupSpec>(cx).await, names::<FolderSpec>(cx).await);
        SettingsForm {
            cx,
            form: Form::new(values, error),
            records: Records { groups, folders, roles: names::<RoleSpec>(cx).await },
            stored: StoredValues::new(),
            inherited: Vec::new(),
            store_test: if cx.form.has(store::TEST) {
                store::test(cx).await
            } else {
                html! {}
            },
            conflict: html! {},
            summary: Mutex::default(),
        }
    }

    pub fn show_conflict(&mut self, conflict: &Conflict) {
        (self.stored, self.conflict) = (conflict.stored(), html! { (conflict) });
    }

    /// Renders the form below a bar with its title and its buttons, which stays in view.
    pub fn wrap(&self, action: String, title: &str, button: &str, cancel: String, content: Html) -> Html {
        // Enter presses the form's first button, so that must be the one that saves.
        html! { form.form.settings method="post" action=(action) {
            div.savebar {
                h1 { (ui::text(title)) }
                div.row { (self.cx.submit("main", button)) a.button href=(cancel) { "Cancel" } }
            }
            (self.cx.form_tokens()) (self.form.problem()) (self.conflict) (content)
        } }
    }

    /// Renders a section that shows its values in one line until it is opened. `otherwise` stands for no value.
    pub fn fold(&self, id: &str, title: &str, otherwise: &str, content: Html) -> Html {
        let values = std::mem::take(&mut *self.summary.lock());
        // An error, the focus and a stored value must be in view.
        let text = content.clone().into_string();
        let is_open = [" autofocus", r#"class="stored""#].iter().any(|mark| text.contains(mark));
        html! { details.fold open[is_open] {
            summary {
                b { (title) }
                @if values.is_empty() { span.soft { (otherwise) } } @else { span { (ui::text(values.join(" · "))) } }
                (Icon::Open)
            }
            div.pad.form id=(id) { (content) }
        } }
    }

    /// Renders a card that is always open.
    pub fn card(&self, id: &str, content: Html) -> Html {
        self.summary.lock().clear();
        html! { div.card.form.basics id=(id) { (content) } }
    }

    pub(super) fn summarize(&self, text: String) {
        self.summary.lock().push(text);
    }

    /// Adds the values that an input or a list has from groups to the section's line.
    pub(super) fn summarize_inherited(&self, name: &str, prefix: &str) {
        self.inherited_of(name).for_each(|(row, group)| self.summarize(format!("{prefix}{} from {group}", row.text)));
    }

    fn inherited_of(&self, name: &str) -> impl Iterator<Item = &(Row, Name)> {
        self.inherited.iter().filter(move |(row, _)| row.field == name)
    }

    /// Begins an input whose value reads as `shown` in the section's line.
    fn field_shown_as<'b>(&'b self, name: &'b str, hint: &str, shown: &str) -> Field<'b> {
        let prefix = format!("{}: ", label(name));
        let is_replaced = name == "home_dir" && self.inherited_of(name).next().is_some();
        if !shown.is_empty() && !is_replaced {
            self.summarize(format!("{prefix}{}", shown.replace('\n', ", ")));
        }
        self.summarize_inherited(name, &prefix);
        self.form.field(name, label(name)).autocomplete("off").hint(html! { (self.notes(name)) (hint) })
    }

    pub fn field<'b>(&'b self, name: &'b str, hint: &str) -> Field<'b> {
        self.field_shown_as(name, hint, self.form.values.get(name))
    }

    /// Renders a choice. The section's line names any option but the first.
    pub fn choice(&self, name: &str, hint: &str, options: &[(&str, &str)]) -> Html {
        let chosen = options.iter().skip(1).find(|(value, _)| *value == self.form.values.get(name));
        self.field_shown_as(name, hint, chosen.map_or("", |(_, label)| label)).select(options)
    }

    pub fn limit(&self, name: &str, hint: &str) -> Html {
        self.field(name, hint).placeholder(self.no_limit(name)).text()
    }

    /// Renders a size or a rate. The first of the units is the default.
    pub fn amount(&self, name: &str, hint: &str, units: &[&str]) -> Html {
        let chosen = self.form.values.all(&format!("{name}.unit")).first().copied().unwrap_or(units[0]);
        let (number, unit) = amounts::split(self.form.values.get(name), chosen);
        let shown = if number.is_empty() { String::new() } else { format!("{number} {unit}") };
        self.field_shown_as(name, hint, &shown).placeholder(self.no_limit(name)).amount(number, unit, units)
    }

    fn no_limit(&self, name: &str) -> &'static str {
        if self.inherited_of(name).next().is_some() { "As the group says" } else { "No limit" }
    }

    /// Renders the stored value of a setting if it must stand beside the input, and what the groups add to it.
    pub(super) fn notes(&self, name: &str) -> Html {
        let stored = match (name, self.stored.get(name).map(|text| text.as_deref().unwrap_or_default())) {
            (_, None) => Html::default(),
            (_, Some("")) => stored_value("not set"),
            ("denied_login_methods" | "denied_protocols", Some(denied)) => stored_value(&format!("not {denied}")),
            (_, Some(text)) => stored_value(&text.replace('\t', " · ")),
        };
        html! { (stored) @for (row, group) in self.inherited_of(name) {
            span.inherited { @if row.key.is_empty() { "In force: " } @else { "Also in force: " } (ui::code(&row.text)) " from " (records::link(self.cx, RecordKind::Group, group)) }
        } }
    }
}

/// Returns all names of one kind of record, if the caller may list them and they are few.
pub async fn names<S: RecordPolicy>(cx: &Context) -> Option<Vec<String>> {
    let (_, records) = cx.service.records_after::<S>(&cx.caller, None, MAX_LISTED + 1, true).await.ok()?;
    (records.len() <= MAX_LISTED).then(|| records.iter().map(|record| record.name.to_string()).collect())
}

pub(super) fn stored_value(text: &str) -> Html {
    html! { span.stored { b { "Stored now: " } @for line in text.lines() { (ui::code(line)) br; } } }
}
