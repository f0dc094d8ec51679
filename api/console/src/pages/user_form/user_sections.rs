//! Renders the form for a new or an existing user.

use flotilla_api::Verb;
use flotilla_api::service::records::presets::PRESETS;
use maud::{Html, html};

use super::view::SettingsForm;
use super::{lists, stays_open};
use crate::ui;

impl SettingsForm<'_> {
    pub fn for_new_user(&self, title: &str, note: &str) -> Html {
        let (cx, form) = (self.cx, &self.form);
        let name = form.field("username", "Name").required().autocomplete("off");
        let name = if stays_open(cx) { name } else { name.autofocus() };
        let mut presets = Vec::from(PRESETS.map(|preset| (preset.name, preset.title, preset.summary)));
        presets.push(("", "Custom", "Only what the permissions below allow."));
        let basics = html! {
            p.soft { (note) }
            div.columns {
                div.form {
                    (name.text())
                    (form.field("password", "Password").hint("It may stay empty if there is a key.").password())
                }
                (self.keys())
            }
            (form.choices("preset", "What the user may do", &presets))
        };
        let storages =
            Vec::from_iter(cx.service.storage_folders().iter().map(|(name, _)| (name.as_str(), name.as_str())));
        let home = || {
            html! {
                (form.field("storage", "Storage").select(&storages))
                (self.field("home_dir", "A full path. Empty means the user's name in that storage.").text())
            }
        };
        let content = html! {
            (self.card("login", basics))
            (self.sections("These rows are added to the choice above, and win over it.", "As chosen above", home))
        };
        let back = ui::url(if cx.may(Verb::ListUsers) { "/users" } else { "/" }, &[]);
        self.wrap(ui::url(cx.path, &[("copy", cx.query("copy"))]), title, "Create user", back, content)
    }

    /// `notice` stands above the inputs.
    pub fn for_edit(&self, name: &str, notice: Html) -> Html {
        let (form, has_password) = (&self.form, self.form.values.has("has_password"));
        let hint = if has_password { "Empty keeps the current one." } else { "The user has none." };
        let basics = html! { div.columns {
            (self.keys())
            div.form {
                (form.field("password", "New password").hint(hint).password())
                @if has_password { (form.checkbox("remove_password", "yes", "Remove the password")) }
            }
        } };
        let home = || self.field("home_dir", "A full path in a storage. Changing it moves no files.").text();
        let content = html! {
            (ui::hidden(["base", "revision", "has_password"].map(|name| (name, form.values.get(name)))))
            (notice)
            (self.card("login", basics))
            (self.sections("Clear a path to remove its row.", "None", home))
        };
        let [action, back] = [self.cx.path, "/user"].map(|path| ui::url(path, &[("name", name)]));
        self.wrap(action, &format!("Edit {name}"), "Save changes", back, content)
    }

    fn keys(&self) -> Html {
        let hint = "Paste them as they came: from a .pub file, from PuTTYgen or from a mail.";
        self.field("public_keys", hint).placeholder("ssh-ed25519 AAAA…").textarea(5)
    }

    /// Renders the folded sections. `home` renders the inputs that place the home.
    fn sections(&self, permissions_hint: &str, no_permissions: &str, home: impl Fn() -> Html) -> Html {
        let is_tenant = self.cx.caller.role().is_some();
        let make_folders = self.form.checkbox("make_folders", "yes", "Make these folders if they are missing");
        let login = || {
            html! {
                (self.choice("status", "", &[("enabled", "Enabled"), ("disabled", "Disabled")]))
                (self.expiry())
                @if !is_tenant { (self.field("checked_by", "A directory's name.").placeholder("None").text()) }
            }
        };
        html! { div.card.folds {
            (self.list(&lists::GROUPS, "None"))
            (self.permissions(permissions_hint, no_permissions, make_folders))
            (self.list(&lists::MOUNTS, "None"))
            (self.limits_and_rules(login))
            (self.fold("home", "Home", "A folder with the user's name", html! { div.columns {
                (home())
                (self.start_folder())
                @for name in ["uid", "gid"] { (self.field(name, "").placeholder("The service's").text()) }
            } }))
            @if !is_tenant { (self.store(self.cx.query("name"))) }
            (self.fold("about", "About", "No role, e-mail or description", self.about()))
        } }
    }

    /// Offers a calendar, unless the user expires in the middle of a day.
    fn expiry(&self) -> Html {
        let is_day = [0, "2030-01-31".len()].contains(&self.form.values.get("expiration_date").len());
        self.field("expiration_date", "In UTC. Empty means never.").input(if is_day { "date" } else { "text" })
    }

    fn about(&self) -> Html {
        html! { div.columns {
            @if self.cx.caller.role().is_none() { (self.role()) }
            (self.field("email", "Automations can send mail to it.").text())
            (self.field("description", "").textarea(2))
            (self.field("additional_info", "").textarea(2))
        } }
    }

    fn role(&self) -> Html {
        let field = self.field("role", "Admins of this role can see the user.");
        let Some(roles) = &self.records.roles else { return field.text() };
        let roles = roles.iter().map(|role| (role.as_str(), role.as_str()));
        field.select(&Vec::from_iter([("", "None")].into_iter().chain(roles)))
    }
}
