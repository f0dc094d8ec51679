//! A record's settings as the texts of the form. Comparing two sets of texts tells what an admin has changed.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_api::human::{date, size};
use flotilla_api::{ApiError, Service};
use flotilla_model::{State, Status, UserSpec, Username};

use super::{amounts, grid, lists, protocols, rules, store};
use crate::fields::Fields;
use crate::ui;

pub use flotilla_api::human::settings::label;

/// The inputs that show a stored setting other than a rule.
const INPUTS: &str = "public_keys quota_size quota_files max_upload_file_size upload_bandwidth download_bandwidth \
    max_sessions status expiration_date denied_login_methods denied_protocols allowed_ip denied_ip home_dir filesystem \
    uid gid role email description additional_info groups expires_in mapped_path";
/// The inputs with one address or range on each line.
const ADDRESS_LISTS: [&str; 3] = ["allowed_ip", "denied_ip", "ftp_data_addresses"];

fn inputs() -> impl Iterator<Item = &'static str> {
    INPUTS.split(' ').chain(rules::INPUTS.split(' '))
}

/// Returns whether two admins' changes of a setting are merged line by line.
pub fn merges_by_line(key: &str) -> bool {
    key == "public_keys" || ADDRESS_LISTS.contains(&key) || lists::ALL.iter().any(|list| list.name == key)
}

/// Returns whether a key of [`Settings`] is a row of the grid.
pub fn is_folder(key: &str) -> bool {
    key.starts_with('/')
}

/// The text of each input by its name, and the comma-separated permissions of each folder by its path.
#[derive(Clone, Default)]
pub struct Settings(pub BTreeMap<String, String>);

impl Settings {
    /// Returns the texts of a user's own values, which `user` holds.
    pub fn of_user(service: &Service, state: &State, name: &Username, user: &UserSpec) -> Settings {
        let home = one_line(&service.home_dir(&user.home));
        Settings::of_spec(user).with_place("home_dir", home, service.filesystem_shown(state, name))
    }

    /// Adds the settings of an own store, or else the path in the input `name`.
    pub fn with_place(self, name: &str, path: String, store: Option<serde_json::Value>) -> Settings {
        self.with([store.map_or((name, path), |store| ("filesystem", format!("{store:#}")))])
    }

    /// Adds texts, with the line ends that a posted form has.
    pub fn with<'a>(mut self, texts: impl IntoIterator<Item = (&'a str, String)>) -> Settings {
        self.0.extend(
            texts.into_iter().map(|(name, text)| (name.to_owned(), text.replace("\r\n", "\n").replace('\r', "\n"))),
        );
        self
    }

    /// Returns the texts that a browser sends back if nobody touches them, without the home. No number is rounded.
    pub fn of_spec(user: &UserSpec) -> Settings {
        let filters = &user.filters;
        let inputs = [
            ("public_keys", user.public_keys.join("\n")),
            ("quota_size", exact_size(user.quota_size)),
            ("quota_files", number(user.quota_files)),
            ("max_upload_file_size", exact_size(filters.max_upload_file_size)),
            ("upload_bandwidth", number(user.upload_bandwidth)),
            ("download_bandwidth", number(user.download_bandwidth)),
            ("max_sessions", number(user.max_sessions.into())),
            ("status", if user.status == Status::Enabled { "enabled" } else { "disabled" }.to_owned()),
            ("expiration_date", date_text(user.expiration_date)),
            ("denied_login_methods", filters.denied_login_methods.join(",")),
            ("denied_protocols", filters.denied_protocols.join(",")),
            ("allowed_ip", filters.allowed_ip.join("\n")),
            ("denied_ip", filters.denied_ip.join("\n")),
            ("uid", number(user.uid.into())),
            ("gid", number(user.gid.into())),
            ("role", user.role.as_ref().map(ToString::to_string).unwrap_or_default()),
            ("email", one_line(&user.email)),
            ("description", user.description.clone()),
            ("additional_info", user.additional_info.clone()),
        ];
        let folders = user.permissions.iter().map(|(path, held)| {
            (ui::visible(path), grid::in_order(&Vec::from_iter(held.iter().map(|one| one.name()))))
        });
        let rules = user.rules.all().into_iter().flat_map(rules::texts);
        Settings(folders.collect()).with(inputs).with(rules).with(lists::texts(user))
    }

    /// Reads a posted form. An input that it lacks has its text from `base`.
    pub fn of_form(form: &Fields, base: &Settings) -> Result<Settings, ApiError> {
        let mut texts = grid::read(form)?;
        for name in inputs() {
            let posted = form.all(name).first().map(|text| match ADDRESS_LISTS.contains(&name) {
                true => super::input::words(text).join("\n"),
                false => amounts::join(text, form.get(&format!("{name}.unit"))),
            });
            texts.insert(name.to_owned(), posted.unwrap_or_else(|| base.get(name).to_owned()));
        }
        for boxes in [protocols::ALLOWED, protocols::WITH_CODE] {
            if let Some(list) = boxes.read(form, base.get(boxes.name)) {
                texts.insert(boxes.name.to_owned(), list);
            }
        }
        texts.extend(lists::ALL.iter().filter_map(|list| Some((list.name.to_owned(), list.read(form)?))));
        if let Some(store) = store::read(form, base.get("filesystem"))? {
            // A new store takes the place of the path that the form came with.
            for name in ["home_dir", "mapped_path"].into_iter().filter(|name| form.get(name) == base.get(name)) {
                texts.extend((!store.is_empty()).then(|| (name.to_owned(), String::new())));
            }
            texts.insert("filesystem".into(), store);
        }
        Ok(Settings(texts))
    }

    pub fn to_form(&self) -> Fields {
        let mut form = Fields::from_iter(inputs().map(|name| (name, self.get(name))));
        store::write(self.get("filesystem"), &mut form);
        lists::ALL.iter().for_each(|list| list.write(self.get(list.name), &mut form));
        grid::write(self.folders(), &mut form);
        form
    }

    /// Encodes the texts for a hidden field.
    pub fn encode(&self) -> String {
        Fields::from_iter(&self.0).encode()
    }

    pub fn decode(encoded: &str) -> Settings {
        Settings(form_urlencoded::parse(encoded.as_bytes()).into_owned().collect())
    }

    pub fn get(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }

    /// Returns an input's trimmed text. If it shows `stored`, returns that, with any invisible characters.
    pub fn exact_text(&self, name: &str, stored: &str) -> String {
        if self.get(name) == ui::visible(stored) { stored } else { self.get(name).trim() }.to_owned()
    }

    pub fn folders(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().filter(|(key, _)| is_folder(key))
    }

    /// Returns the keys whose texts differ, and the folders that only one side has.
    pub fn differences<'a>(&'a self, other: &'a Settings) -> BTreeSet<&'a str> {
        let keys = self.0.keys().chain(other.0.keys());
        let is_one_sided = |key: &str| is_folder(key) && self.0.contains_key(key) != other.0.contains_key(key);
        keys.map(String::as_str).filter(|key| self.get(key) != other.get(key) || is_one_sided(key)).collect()
    }

    /// Applies the changes from `base` to `self` on top of `current`. Folders and lists merge one by one.
    pub fn rebased(&self, base: &Settings, current: &Settings) -> Settings {
        let mut merged = current.0.clone();
        for key in self.differences(base) {
            match self.0.get(key) {
                Some(own) if merges_by_line(key) => {
                    merged.insert(key.into(), merge_lines(own, base.get(key), current.get(key)))
                }
                Some(own) => merged.insert(key.into(), own.clone()),
                None => merged.remove(key),
            };
        }
        Settings(merged)
    }
}

/// Removes from `own` the lines that `current` has lost since `base`, and appends those that it has gained.
fn merge_lines(own: &str, base: &str, current: &str) -> String {
    let [in_own, in_base, in_current] = [own, base, current].map(|text| BTreeSet::from_iter(text.lines()));
    let retained = own.lines().filter(|line| in_current.contains(line) || !in_base.contains(line));
    let gained = current.lines().filter(|line| !in_base.contains(line) && !in_own.contains(line));
    Vec::from_iter(retained.chain(gained)).join("\n")
}

fn one_line(text: &str) -> String {
    text.replace(['\r', '\n'], "")
}

/// Formats a number for which 0 means "not set".
pub fn number(value: u64) -> String {
    if value == 0 { String::new() } else { value.to_string() }
}

pub fn exact_size(bytes: u64) -> String {
    let decimal =
        [(12, "TB"), (9, "GB"), (6, "MB")].map(|(power, unit)| format!("{} {unit}", bytes / 10_u64.pow(power)));
    let texts = [size::display(bytes)].into_iter().chain(decimal).chain([format!("{bytes} B")]);
    texts.filter(|_| bytes != 0).find(|text| size::parse(text) == Ok(bytes)).unwrap_or_default()
}

/// Formats the end of a day as that day, and any other time to the second.
pub fn date_text(ms: u64) -> String {
    let second = date::display(ms).replace(" UTC", "");
    match second.split(' ').next() {
        _ if ms == 0 => String::new(),
        Some(day) if date::parse(day) == Ok(ms) => day.to_owned(),
        _ => second,
    }
}
