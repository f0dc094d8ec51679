//! Offers the users, groups, roles, folders and receivers that an automation may name.

use flotilla_api::Verb;
use flotilla_api::access::RecordAction;
use flotilla_api::service::request::rows::PageRequest;
use flotilla_model::{FolderSpec, GroupSpec, RoleSpec, Spec};
use maud::{Html, html};

use crate::context::Context;
use crate::pages::records;
use crate::pages::user_form::grid::ADD_ROW;
use crate::ui::{Form, Icon};

const MAX_OFFERED: usize = 500;
/// The number of empty inputs after a list's names.
const SPARE_INPUTS: usize = 2;

/// The names that the caller may see. A list that it may not read is empty, and its input still takes any name.
pub struct Pickers {
    user_suggestions: Html,
    groups: Vec<String>,
    roles: Vec<String>,
    folders: Vec<String>,
    receivers: Vec<String>,
}

impl Pickers {
    pub async fn load(cx: &Context) -> Pickers {
        let is_tenant = cx.caller.role().is_some();
        let roles = [names::<RoleSpec>(cx).await].into_iter().filter(|_| !is_tenant).flatten().collect();
        let folders = [names::<FolderSpec>(cx).await].into_iter().filter(|_| !is_tenant).flatten().collect();

        Pickers {
            user_suggestions: records::user_suggestions(cx, "known-users", Vec::new()).await,
            groups: names::<GroupSpec>(cx).await,
            roles,
            folders,
            receivers: cx.service.receivers(&cx.caller),
        }
    }

    /// Renders the lists that the inputs refer to.
    pub fn suggestions(&self) -> Html {
        html! {
            (self.user_suggestions)
            datalist #known-groups { @for name in &self.groups { option value=(name) {} } }
            datalist #known-targets { @for name in &self.folders { option value={ "folder:" (name) "/%username%" } {} } }
        }
    }

    /// Renders the input of a field, if it has names to offer.
    pub fn input(&self, form: &Form<'_>, field: &str, label: &str, hint: &str) -> Option<Html> {
        let offered = match field {
            "users" => return Some(list(form, field, label, hint, "known-users")),
            "groups" => return Some(list(form, field, label, hint, "known-groups")),
            "copy_to" | "move_to" => return Some(form.field(field, label).hint(hint).suggesting("known-targets")),
            "role" => &self.roles,
            "folder" => &self.folders,
            "call" => &self.receivers,
            _ => return None,
        };
        if offered.is_empty() || offered.len() == MAX_OFFERED {
            return None;
        }

        let named = offered.iter().map(|name| (name.as_str(), name.as_str()));
        Some(form.field(field, label).hint(hint).select(&Vec::from_iter([("", "None")].into_iter().chain(named))))
    }
}

async fn names<S: Spec + flotilla_api::service::records::generic::RecordPolicy>(cx: &Context) -> Vec<String> {
    if !cx.may(Verb::Record(RecordAction::List, S::KIND)) {
        return Vec::new();
    }

    let page = PageRequest { limit: MAX_OFFERED, ..PageRequest::default() };
    let rows = cx.service.records::<S>(&cx.caller, page, true).await.map(|(_, rows)| rows);
    rows.unwrap_or_default().iter().map(|row| row.name.to_string()).collect()
}

/// Renders one input for each name, and some empty ones.
fn list(form: &Form<'_>, field: &str, label: &str, hint: &str, suggestions: &str) -> Html {
    let names = super::form::lines(form.values, field);
    let values = names.iter().map(String::as_str).chain([""; SPARE_INPUTS]);

    html! { fieldset.field.names {
        legend { (label) }
        @for (at, value) in values.enumerate() {
            input type="text" name=(field) value=(value) list=(suggestions) autocomplete="off" autocapitalize="off"
                spellcheck="false" aria-label={ (label) ", entry " (at + 1) };
        }
        small { @if let Some(error) = form.error_at(field) { b.bad { (crate::ui::text(error)) } " " } (hint) }
        div { button.button.slim name=(ADD_ROW) value=(field) formnovalidate { (Icon::Plus) "More " (field) } }
    } }
}
