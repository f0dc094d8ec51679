//! The question before an edit that ends sessions, leaves a home or deletes files.

use std::collections::BTreeSet;

use flotilla_api::service::dry_run::UpdatePreview;
use maud::html;

use super::input::words;
use super::settings::{Settings, is_folder, label};
use crate::confirm::Question;
use crate::context::Context;
use crate::pages::in_force::retention_warning;
use crate::ui;

/// The field that an answer has if the question announced that sessions end.
pub const ENDS_SESSIONS: &str = "ends_sessions";

/// An edit that is not saved yet.
pub struct Edit<'a> {
    pub base: &'a Settings,
    pub edited: &'a Settings,
    pub changed: &'a BTreeSet<&'a str>,
    pub leaves_home: bool,
    pub deletes_files: bool,
}

impl Edit<'_> {
    pub fn question(&self, cx: &Context, preview: &UpdatePreview) -> Question {
        let (ends_sessions, sessions) = (preview.ending_sessions > 0, ui::plural(preview.ending_sessions, "session"));
        let labels = Vec::from_iter(self.changed.iter().copied().map(label)).join(", ");
        let consequences = html! {
            @if ends_sessions {
                p { "This ends " b { (sessions) } " of " (preview.open_sessions) " now, with any running transfers." }
            }
            @if self.leaves_home { p {
                b { "The files stay in the old home." } " Only a move brings them along."
                @if !self.base.get("filesystem").is_empty() { " The old store's keys and passphrase are not kept." }
            } }
            @if self.deletes_files { (retention_warning()) }
            @if let Some(removals) = &preview.retention { p {
                "The next run would remove " @if !removals.error.is_empty() { "at least " }
                b { (ui::plural(removals.files, "file")) } "."
            } }
            @for warning in &preview.warnings { p { (ui::text(ui::sentence(warning))) } }
            p.soft { "Changed: " (ui::text(labels)) }
        };
        Question {
            title: format!("Change {}?", cx.query("name")),
            consequences,
            command: self.command(cx).unwrap_or_default(),
            button: match (ends_sessions, self.leaves_home) {
                (true, _) => format!("Save and end {sessions}"),
                (_, true) => "Change the home".to_owned(),
                _ => "Change the retention".to_owned(),
            },
            fields: Vec::from_iter(ends_sessions.then(|| (ENDS_SESSIONS, "yes".to_owned()))),
            ..Question::default()
        }
    }

    /// Returns the arguments of the command that does the same, if one command can.
    fn command(&self, cx: &Context) -> Option<Vec<String>> {
        let start = |verb: &str| Vec::from(["user", verb, cx.query("name")].map(str::to_owned));
        if self.changed.iter().all(|key| *key == "password") {
            let removal = cx.form.has("remove_password").then(|| "--no-password".to_owned());
            return Some(start("passwd").into_iter().chain(removal).collect());
        }
        let mut command = start("update");
        for key in self.changed.iter().filter(|key| !is_folder(key)) {
            command.extend(options(key, self.edited.get(key).trim())?);
        }
        if self.changed.iter().copied().any(is_folder) {
            command.extend(repeated("permission", self.edited.folders().map(|(path, held)| format!("{path}={held}"))));
        }
        Some(command)
    }
}

/// Returns the options of `flotilla user update` that give an input this text, if there are any.
fn options(name: &str, text: &str) -> Option<Vec<String>> {
    let list = || if text.is_empty() { vec![String::new()] } else { words(text) };
    Some(match (name, text) {
        _ if super::rules::mask(name).is_some() => return None,
        ("password" | "role" | "groups", _) | ("public_keys" | "filesystem" | "home_dir", "") => return None,
        ("status", "enabled") => vec!["--enable".into()],
        ("status", _) => vec!["--disable".into()],
        ("public_keys", _) => repeated("key_file", ["FILE"]),
        ("filesystem", _) => repeated("filesystem_file", ["FILE"]),
        ("denied_login_methods", _) => repeated("denied_login_method", list()),
        ("denied_protocols", _) => repeated("denied_protocol", list()),
        ("allowed_ip" | "denied_ip", _) => repeated(name, list()),
        ("email" | "description" | "additional_info", _) => repeated(name, [text]),
        (_, "") => repeated(name, ["0"]),
        _ => repeated(name, [text]),
    })
}

fn repeated(option: &str, values: impl IntoIterator<Item = impl Into<String>>) -> Vec<String> {
    values.into_iter().flat_map(|value| [format!("--{}", option.replace('_', "-")), value.into()]).collect()
}
