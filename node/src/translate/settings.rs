//! Reads a JSON or INI file into flat settings. Reading a setting removes it, so the unread ones remain.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::Value;

const MAX_SETTINGS: usize = 5_000;
const MAX_KEY_BYTES: usize = 200;

pub struct Settings {
    /// Keys are in lower case, as in `sftpd.bindings.0.port`. A list of plain values is joined by commas.
    values: BTreeMap<String, String>,
    /// The file's folder, from which relative paths start.
    pub folder: PathBuf,
}

impl Settings {
    pub fn of_json(text: &str, folder: &Path) -> Result<Settings> {
        let top: serde_json::Map<String, Value> = serde_json::from_str(text).context("it is not valid JSON")?;

        let mut settings = Settings { values: BTreeMap::new(), folder: folder.to_owned() };
        for (key, value) in &top {
            settings.flatten(key, value)?;
        }
        Ok(settings)
    }

    fn flatten(&mut self, key: &str, value: &Value) -> Result<()> {
        ensure!(key.len() <= MAX_KEY_BYTES, "a key is longer than {MAX_KEY_BYTES} bytes");
        let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);

        match value {
            Value::Null => {}
            Value::Object(fields) => {
                for (name, field) in fields {
                    self.flatten(&format!("{key}.{name}"), field)?;
                }
            }
            Value::Array(items) if items.iter().any(Value::is_object) => {
                for (number, item) in items.iter().enumerate() {
                    self.flatten(&format!("{key}.{number}"), item)?;
                }
            }
            Value::Array(items) => self.insert(key, &Vec::from_iter(items.iter().map(plain)).join(","))?,
            other => self.insert(key, &plain(other))?,
        }
        Ok(())
    }

    /// Reads the dialect of Python's `ConfigParser`.
    pub fn of_ini(text: &str, folder: &Path) -> Result<Settings> {
        let mut parser = configparser::ini::Ini::new();
        parser.set_multiline(true);
        parser.set_inline_comment_symbols(Some(&[]));
        let text = text.replace("\r\n", "\n").replace('\r', "\n").replace('\t', " ");
        let mut sections = parser.read(text).map_err(|error| anyhow!(error))?;
        let defaults = sections.remove("default").unwrap_or_default();

        let mut settings = Settings { values: BTreeMap::new(), folder: folder.to_owned() };
        for (section, own) in sections {
            // This entry shows a section that has no settings.
            settings.insert(&format!("{section}."), "")?;

            let mut all = defaults.clone();
            all.extend(own);
            for (name, value) in all {
                let value = value.with_context(|| format!("a line in the section {section:?} has no ="))?;
                // A setting that is indented by mistake would vanish in the value above it.
                let hides_setting = value.lines().skip(1).any(|line| line.contains('=') || line.contains(": "));
                ensure!(!hides_setting, "the setting below {name:?} is indented");

                let before_comment = value.split(" ;").next().unwrap_or_default();
                settings.insert(&format!("{section}.{name}"), before_comment.trim())?;
            }
        }
        Ok(settings)
    }

    fn insert(&mut self, key: &str, value: &str) -> Result<()> {
        ensure!(self.values.len() < MAX_SETTINGS, "it has more than {MAX_SETTINGS} settings");

        let key = key.to_lowercase().escape_debug().to_string();
        flotilla_auth::text::check_length(value).map_err(|why| anyhow!("{key}: {why}"))?;
        ensure!(!self.has(&key), "{key} is set twice");

        self.values.insert(key, value.to_owned());
        Ok(())
    }

    /// Adds or replaces a setting. The key is in lower case.
    pub fn set(&mut self, key: &str, value: &str) -> Result<()> {
        self.values.remove(key);
        self.insert(key, value)
    }

    /// Returns one section's settings, without its name in their keys. Other sections keep their names.
    pub fn into_section(self, section: &str) -> Settings {
        let prefix = format!("{section}.");
        let mut values = BTreeMap::new();
        for (key, value) in self.values {
            values.insert(key.strip_prefix(&prefix).unwrap_or(&key).to_owned(), value);
        }
        Settings { values, folder: self.folder }
    }

    pub fn has(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    pub fn is_number_or_flag(&self, key: &str) -> bool {
        self.values.get(key).is_some_and(|value| value.parse::<i64>().is_ok() || value.parse::<bool>().is_ok())
    }

    pub fn has_section(&self, section: &str) -> bool {
        let prefix = format!("{section}.");
        self.values.keys().any(|key| key.starts_with(&prefix))
    }

    /// Returns the keys of the objects in a list, such as `sftpd.bindings.0`.
    pub fn items(&self, list: &str) -> Vec<String> {
        (0..).map(|number| format!("{list}.{number}")).take_while(|item| self.has_section(item)).collect()
    }

    /// Takes a setting. An empty one counts as absent.
    pub fn text(&mut self, key: &str) -> Option<String> {
        self.values.remove(key).filter(|value| !value.trim().is_empty())
    }

    pub fn list(&mut self, key: &str) -> Vec<String> {
        let text = self.text(key).unwrap_or_default();
        text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    pub fn number<T: FromStr>(&mut self, key: &str) -> Result<Option<T>> {
        let Some(text) = self.text(key) else { return Ok(None) };
        text.trim().parse().map(Some).map_err(|_| anyhow!("{key}: {text:?} is not a number in its range"))
    }

    pub fn flag(&mut self, key: &str) -> Result<Option<bool>> {
        let Some(text) = self.text(key) else { return Ok(None) };
        match text.trim().to_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Ok(Some(true)),
            "false" | "no" | "off" | "0" => Ok(Some(false)),
            _ => bail!("{key}: {text:?} is neither true nor false"),
        }
    }

    pub fn path(&mut self, key: &str) -> Option<String> {
        self.text(key).map(|path| self.absolute(&path))
    }

    pub fn absolute(&self, path: &str) -> String {
        self.folder.join(path).display().to_string()
    }

    /// Takes the name of a file, and returns the file's text.
    pub fn content(&mut self, key: &str) -> Result<Option<String>> {
        let Some(path) = self.path(key) else { return Ok(None) };
        flotilla_auth::text::read_small(Path::new(&path)).map(Some).with_context(|| format!("{key}: {path}"))
    }

    pub fn into_rest(self) -> BTreeMap<String, String> {
        self.values
    }
}
