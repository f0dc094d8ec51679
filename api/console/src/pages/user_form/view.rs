//! Renders the form for a new or an existing user.

use std::collections::BTreeMap;

use flotilla_api::service::presets::PRESETS;
use flotilla_api::{ApiError, Verb};
use flotilla_model::RoleSpec;
use maud::{Markup, html};

use super::grid;
use super::settings::{is_folder, label};
use crate::context::Context;
use crate::fields::Fields;
use crate::ui::{self, Field, Form};

/// The most roles that are offered as a list. With more, the admin types the name.
const MAX_LISTED_ROLES: usize = 200;

/// The stored values that stand beside their inputs. A folder without an entry has `None`.
pub type StoredValues = BTreeMap<String, Option<String>>;

pub struct UserForm<'a> {
    cx: &'a Context,
    form: Form<'a>,
    /// All roles, if the caller may list them and they are few.
    roles: Option<Vec<String>>,
    stored: StoredValues,
}

impl<'a> UserForm<'a> {
    pub async fn new(cx: &'a Context, values: &'a Fields, error: Option<&'a ApiError>) -> UserForm<'a> {
        let roles = cx.service.records_after::<RoleSpec>(&cx.caller, None, MAX_LISTED_ROLES + 1, true).await.ok();
        let roles = roles.map(|(_, roles)| Vec::from_iter(roles.iter().map(|role| role.name.to_string())));
        let roles = roles.filter(|roles| roles.len() <= MAX_LISTED_ROLES);
        UserForm { cx, form: Form::new(values, error), roles, stored: StoredValues::new() }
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
            (self.permissions("These rows are added to the preset, and win over it."))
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
            (self.permissions("Clear a path to remove its row."))
            (self.further_sections(home))
        };
        self.wrap(ui::url(cx.path, &[("name", name)]), content)
    }

    fn wrap(&self, action: String, content: Markup) -> Markup {
        html! { form.form method="post" action=(action) { (self.cx.form_tokens()) (self.form.problem()) (content) } }
    }

    fn field<'b>(&'b self, name: &'b str, hint: &str) -> Field<'b> {
        let stored = self.stored.get(name).map(|text| text.as_deref().filter(|text| !text.is_empty()));
        let stored = stored.map(|text| match (name, text) {
            (_, None) => stored_value("not set"),
            ("denied_login_methods" | "denied_protocols", Some(denied)) => stored_value(&format!("not {denied}")),
            (_, Some(text)) => stored_value(text),
        });
        self.form.field(name, label(name)).autocomplete("off").hint(html! { (stored.unwrap_or_default()) (hint) })
    }

    fn keys(&self) -> Markup {
        self.field("public_keys", "One per line, as in a .pub file.").placeholder("ssh-ed25519 AAAA…").textarea(5)
    }

    fn permissions(&self, hint: &str) -> Markup {
        let note = html! { p.small {
            @for (path, held) in self.stored.iter().filter(|(key, _)| is_folder(key)) {
                @match held.as_deref() {
                    None => { (stored_value(&format!("no row for {path}"))) }
                    Some("") => { (stored_value(&format!("{path} allows nothing"))) }
                    Some(held) => { (stored_value(&format!("{path} allows {held}"))) }
                }
            }
            "A row also covers the folders below it. The deepest row decides alone. " (hint)
        } };
        html! { section.card id="permissions" { header { h2 { "Permissions" } } (grid::render(&self.form, note)) } }
    }

    fn further_sections(&self, home: Markup) -> Markup {
        html! { div.halves {
            (section("limits", "Limits", self.limits()))
            (section("rules", "Login rules", self.login_rules()))
            (section("home", "Home", html! { (home) (self.ownership_and_store()) }))
            (section("about", "About", self.about()))
        } }
    }

    fn limits(&self) -> Markup {
        let limits = [
            ("quota_size", "Such as 50 GiB."),
            ("quota_files", "Folders do not count."),
            ("upload_bandwidth", "For each connection."),
            ("download_bandwidth", "For each connection."),
            ("max_sessions", "At one time, on all nodes together."),
            ("max_upload_file_size", "Such as 500 MiB."),
        ];
        html! { div.columns {
            @for (name, hint) in limits { (self.field(name, hint).placeholder("No limit").text()) }
        } }
    }

    fn login_rules(&self) -> Markup {
        let methods = [("", "Key or password"), ("password", "Key only"), ("publickey", "Password only")];
        html! { div.columns {
            (self.field("allowed_ip", "One per line, such as 192.0.2.0/24.").placeholder("All").textarea(2))
            (self.field("denied_ip", "A denial wins.").placeholder("None").textarea(2))
            (self.field("expiration_date", "In UTC, such as 2030-01-31.").placeholder("Never expires").text())
            (self.field("denied_login_methods", "").select(&methods))
            (self.protocols())
            (self.field("status", "").select(&[("enabled", "Enabled"), ("disabled", "Disabled")]))
        } }
    }

    /// Renders the allowed protocols. The values are the denied ones, and a stored list gets the label of its effect.
    fn protocols(&self) -> Markup {
        let mut options = [("", "SFTP and FTP"), ("FTP", "SFTP only"), ("SSH", "FTP only"), ("SSH,FTP", "None")];
        let denied = self.form.values.get("denied_protocols");
        let effect = |list: &str| ["SSH", "FTP"].map(|protocol| list.contains(protocol));
        options.iter_mut().filter(|(value, _)| effect(value) == effect(denied)).for_each(|(value, _)| *value = denied);
        self.field("denied_protocols", "FTP includes FTPS. It needs a password and a listener.").select(&options)
    }

    fn ownership_and_store(&self) -> Markup {
        let hint = "The JSON of the API's filesystem field, for S3, Swift or Tahoe-LAFS. It replaces the home folder.";
        html! {
            div.columns { @for name in ["uid", "gid"] { (self.field(name, "").placeholder("The service's").text()) } }
            @if self.cx.caller.role().is_none() {
                details open[self.form.values.has("filesystem") || self.stored.contains_key("filesystem")] {
                    summary { "The user's own object store" }
                    div.under { (self.field("filesystem", hint).textarea(8)) }
                }
            }
        }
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

fn section(id: &str, title: &str, content: Markup) -> Markup {
    html! { section.card id=(id) { header { h2 { (title) } } div.pad.form { (content) } } }
}

fn stored_value(text: &str) -> Markup {
    html! { span.stored { b { "Stored now: " } @for line in text.lines() { (ui::code(line)) br; } } }
}
