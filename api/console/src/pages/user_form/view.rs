//! Renders the form for a new or an existing user.

use std::collections::BTreeMap;

use flotilla_api::service::presets::PRESETS;
use flotilla_api::service::records::RecordPolicy;
use flotilla_api::{ApiError, Verb};
use flotilla_model::{FolderSpec, GroupSpec, RoleSpec};
use maud::{Markup, html};

use super::settings::label;
use super::{grid, lists, rows};
use crate::context::Context;
use crate::fields::Fields;
use crate::ui::{self, Field, Form};

/// The most records of one kind that are offered as a list. With more, the admin types the name.
const MAX_LISTED: usize = 200;

/// The stored values that stand beside their inputs. A folder without an entry has `None`.
pub type StoredValues = BTreeMap<String, Option<String>>;

pub struct SettingsForm<'a> {
    pub cx: &'a Context,
    pub form: Form<'a>,
    /// All roles, if the caller may list them and they are few.
    roles: Option<Vec<String>>,
    /// The names of groups and folders, for the inputs that take one.
    suggestions: Markup,
    pub stored: StoredValues,
}

impl<'a> SettingsForm<'a> {
    pub async fn new(cx: &'a Context, values: &'a Fields, error: Option<&'a ApiError>) -> SettingsForm<'a> {
        let roles = names::<RoleSpec>(cx).await.filter(|roles| roles.len() <= MAX_LISTED);
        let (groups, folders) = (suggestions::<GroupSpec>(cx).await, suggestions::<FolderSpec>(cx).await);
        let suggestions = html! { (groups) (folders) };
        SettingsForm { cx, form: Form::new(values, error), roles, suggestions, stored: StoredValues::new() }
    }

    pub fn for_new_user(self) -> Markup {
        let (cx, form) = (self.cx, &self.form);
        let name = form.field("username", "Name").required().autocomplete("off");
        let name = if form.values.has(grid::ADD_ROW) { name } else { name.autofocus() };
        let mut presets = Vec::from(PRESETS.map(|preset| (preset.name, preset.title, preset.summary)));
        presets.push(("", "Custom", "Only what the rows below allow. One of them must be for /."));
        let storages =
            Vec::from_iter(cx.service.storage_folders().iter().map(|(name, _)| (name.as_str(), name.as_str())));
        let login = html! {
            div.columns {
                div.form {
                    (name.text())
                    (form.field("password", "Password").hint("It may stay empty if there is a key.").password())
                }
                (self.keys())
            }
            (form.choices("preset", "Preset", &presets))
            div.row { (cx.submit("main", "Create user")) small { "All that follows is optional." } }
        };
        let home = html! { div.columns {
            (form.field("storage", "Storage").select(&storages))
            (self.field("home_dir", "Empty means the user's name in that storage. Else give a full path.").text())
        } };
        let back = ui::url(if cx.may(Verb::ListUsers) { "/users" } else { "/" }, &[]);
        let content = html! {
            (section("login", "Login", login))
            (self.permissions("These rows are added to the preset, and win over it.", self.make_folders()))
            (self.further_sections(home))
            div.row { (cx.submit("", "Create with these settings")) a.button href=(back) { "Cancel" } }
        };
        self.wrap(ui::url(cx.path, &[("copy", cx.query("copy"))]), content)
    }

    pub fn for_edit(mut self, name: &str, stored: StoredValues) -> Markup {
        self.stored = stored;
        let (cx, form, has_password) = (self.cx, &self.form, self.form.values.has("has_password"));
        let hint = if has_password { "Empty keeps the current one." } else { "The user has none." };
        let login = html! { div.columns {
            (self.keys())
            div.form {
                (form.field("password", "New password").hint(hint).password())
                @if has_password { (form.checkbox("remove_password", "yes", "Remove the password")) }
            }
        } };
        let home = self.field("home_dir", "A full path in a storage. Changing it moves no files.").text();
        // Enter presses the form's first button, so Save must come before "Add a row".
        let content = html! {
            (ui::hidden(["base", "revision", "has_password"].map(|name| (name, form.values.get(name)))))
            div.row.savebar {
                (cx.submit("main", "Save changes")) a.button href=(ui::url("/user", &[("name", name)])) { "Cancel" }
            }
            (section("login", "Login", login))
            (self.permissions("Clear a path to remove its row.", self.make_folders()))
            (self.further_sections(home))
        };
        self.wrap(ui::url(cx.path, &[("name", name)]), content)
    }

    pub fn wrap(&self, action: String, content: Markup) -> Markup {
        html! { form.form method="post" action=(action) {
            (self.cx.form_tokens()) (self.form.problem()) (content) (self.suggestions)
        } }
    }

    pub fn field<'b>(&'b self, name: &'b str, hint: &str) -> Field<'b> {
        self.form.field(name, label(name)).autocomplete("off").hint(html! { (self.stored_note(name)) (hint) })
    }

    /// Renders the stored value of a setting, if it must stand beside the input.
    pub(super) fn stored_note(&self, name: &str) -> Markup {
        match (name, self.stored.get(name).map(|text| text.as_deref().unwrap_or_default())) {
            (_, None) => Markup::default(),
            (_, Some("")) => stored_value("not set"),
            ("denied_login_methods" | "denied_protocols", Some(denied)) => stored_value(&format!("not {denied}")),
            (_, Some(text)) => stored_value(&text.replace('\t', " · ")),
        }
    }

    fn keys(&self) -> Markup {
        self.field("public_keys", "One per line, as in a .pub file.").placeholder("ssh-ed25519 AAAA…").textarea(5)
    }

    fn make_folders(&self) -> Markup {
        self.form.checkbox("make_folders", "yes", "Make these folders if they are missing")
    }

    fn further_sections(&self, home: Markup) -> Markup {
        let is_tenant = self.cx.caller.role().is_some();
        let login = html! {
            (self.field("status", "").select(&[("enabled", "Enabled"), ("disabled", "Disabled")]))
            (self.field("expiration_date", "In UTC, such as 2030-01-31.").placeholder("Never expires").text())
            @if !is_tenant { (self.field("checked_by", "A directory's name.").placeholder("None").text()) }
        };
        let home = html! {
            (home)
            (self.start_folder())
            div.columns { @for name in ["uid", "gid"] { (self.field(name, "").placeholder("The service's").text()) } }
            @if !is_tenant { (self.store("The user's own object store")) }
        };
        html! { div.halves {
            (self.list(&lists::GROUPS))
            (self.list(&lists::MOUNTS))
            (self.limits_and_rules(login))
            (section("home", "Home", home))
            (section("about", "About", self.about()))
        } }
    }

    fn about(&self) -> Markup {
        html! { div.columns {
            @if self.cx.caller.role().is_none() { (self.role()) }
            (self.field("email", "No mail is sent.").text())
            (self.field("description", "").textarea(2))
            (self.field("additional_info", "").textarea(2))
        } }
    }

    fn role(&self) -> Markup {
        let field = self.field("role", "Admins of this role can see the user.");
        let Some(roles) = &self.roles else { return field.text() };
        let roles = roles.iter().map(|role| (role.as_str(), role.as_str()));
        field.select(&Vec::from_iter([("", "None")].into_iter().chain(roles)))
    }
}

/// Returns the first names of one kind of record, if the caller may list them.
async fn names<S: RecordPolicy>(cx: &Context) -> Option<Vec<String>> {
    let (_, records) = cx.service.records_after::<S>(&cx.caller, None, MAX_LISTED + 1, true).await.ok()?;
    Some(records.iter().map(|record| record.name.to_string()).collect())
}

async fn suggestions<S: RecordPolicy>(cx: &Context) -> Markup {
    let names = names::<S>(cx).await.unwrap_or_default();
    html! { datalist id=(rows::suggestions_id(S::KIND)) { @for name in names { option value=(name) {} } } }
}

pub fn section(id: &str, title: &str, content: Markup) -> Markup {
    html! { section.card id=(id) { header { h2 { (title) } } div.pad.form { (content) } } }
}

pub(super) fn stored_value(text: &str) -> Markup {
    html! { span.stored { b { "Stored now: " } @for line in text.lines() { (ui::code(line)) br; } } }
}
