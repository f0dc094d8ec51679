//! The question before a risky edit of a user, with the command that does the same.

use std::collections::BTreeSet;

use flotilla_api::service::records::preview::Preview;

use super::input::words;
use super::settings::{Settings, is_folder};
use crate::confirm::Question;
use crate::context::Context;
use crate::pages::preview;
use crate::ui;

/// The field that an answer has if the question announced that sessions end.
pub const ENDS_SESSIONS: &str = "ends_sessions";

/// An edit that is not saved yet.
pub struct Edit<'a> {
    pub edited: &'a Settings,
    pub changed: &'a BTreeSet<&'a str>,
}

impl Edit<'_> {
    pub fn question(&self, cx: &Context, preview: &Preview) -> Question {
        let ending = preview.ending_sessions.len();
        Question {
            title: format!("Change {}?", cx.query("name")),
            consequences: preview::render(preview, "home"),
            command: self.command(cx).unwrap_or_default(),
            button: if ending > 0 { format!("Save and end {}", ui::plural(ending, "session")) } else { "Save".into() },
            fields: Vec::from_iter((ending > 0).then(|| (ENDS_SESSIONS, "yes".to_owned()))),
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
