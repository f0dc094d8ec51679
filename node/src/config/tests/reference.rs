//! Checks that the tables of keys in `docs/configuration.md` match the configuration's schema.
//!
//! The doc comment of each field is its text in the manual, so its links are relative to `docs/`.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::config::Config;
use crate::listener_tls::Section;
use crate::reload::is_reloadable;

const WRITE: &str = "FLOTILLA_WRITE_GENERATED";
const MARK: &str = "<!-- The rest of this page is generated: see node/src/config/tests/reference.rs. -->\n";
const HEAD: &str = "| key | default | reload | meaning |\n|---|---|---|---|\n";

struct Reference<'a> {
    schema: &'a Value,
    /// The key under which each type's fields were listed. A second key of that type only refers to the first.
    listed: BTreeMap<&'a str, String>,
    text: String,
}

/// What a key holds.
struct Content<'a> {
    /// The name of its type, if that is one of ours.
    name: &'a str,
    definition: &'a Value,
    is_list: bool,
}

impl<'a> Reference<'a> {
    fn add_sections(&mut self) {
        for (name, field) in self.schema["properties"].as_object().unwrap() {
            let content = self.content_of(field);
            let heading = if content.is_list { format!("[[{name}]]") } else { format!("[{name}]") };

            self.text += &format!("\n### `{heading}`\n{}\n\n{HEAD}", meaning(name, field, &content));
            self.add_fields(name, &content);
        }
    }

    fn add_fields(&mut self, key: &str, table: &Content<'a>) {
        self.listed.insert(table.name, key.to_owned());
        let prefix = if table.is_list { format!("{key}[]") } else { key.to_owned() };
        let required = table.definition["required"].as_array().cloned().unwrap_or_default();

        for (name, field) in table.definition["properties"].as_object().unwrap() {
            let is_required = required.iter().any(|other| other == name);
            self.add_key(&format!("{prefix}.{name}"), field, is_required);
        }
    }

    fn add_key(&mut self, key: &str, field: &'a Value, is_required: bool) {
        let content = self.content_of(field);
        let is_table = content.definition["properties"].is_object();
        let earlier = self.listed.get(content.name).cloned();

        let mut meaning = meaning(key, field, &content);
        if let Some(earlier) = &earlier {
            meaning += &format!(" Its keys are those of `{earlier}`.");
        }

        // A reload compares a list as a whole.
        let whole = key.split("[]").next().unwrap();
        let reload = if is_reloadable(whole, true, &Section::ALL) { "yes" } else { "" };
        let default = if is_required { "required".to_owned() } else { default(field, &content) };
        self.text += &format!("| `{key}` | {default} | {reload} | {meaning} |\n");

        if is_table && earlier.is_none() {
            self.add_fields(key, &content);
        }
    }

    /// Looks through `Option` and `Vec` for a field's type.
    fn content_of(&self, field: &'a Value) -> Content<'a> {
        let value = field["anyOf"].get(0).unwrap_or(field);
        let is_list = value["items"].is_object();
        let item = if is_list { &value["items"] } else { value };

        match item["$ref"].as_str().and_then(|path| path.strip_prefix("#/$defs/")) {
            Some(name) => Content { name, definition: &self.schema["$defs"][name], is_list },
            None => Content { name: "", definition: item, is_list },
        }
    }
}

fn meaning(key: &str, field: &Value, content: &Content<'_>) -> String {
    let description = field["description"].as_str().or(content.definition["description"].as_str());
    let mut text = description.unwrap_or_else(|| panic!("{key} needs a doc comment")).replace('\n', " ");

    let values = content.definition["enum"].as_array().cloned().unwrap_or_default();
    let values = Vec::from_iter(values.iter().map(|value| format!("`{}`", value.as_str().unwrap())));
    if values.iter().any(|value| !text.contains(value)) {
        text += &format!(" Values: {}.", values.join(", "));
    }
    text
}

/// Returns a field's default. An empty default shows as an empty cell.
fn default(field: &Value, content: &Content<'_>) -> String {
    let value = &field["default"];
    let allowed = content.definition["enum"].as_array();

    match value {
        Value::Null | Value::Object(_) => String::new(),
        Value::String(text) if text.is_empty() => String::new(),
        Value::Array(items) if items.is_empty() => String::new(),
        Value::Array(items) if allowed.is_some_and(|all| all.len() == items.len()) => "all".to_owned(),
        _ => format!("`{value}`"),
    }
}

#[test]
fn the_manual_lists_the_keys_of_the_schema() {
    let schema = schemars::schema_for!(Config).to_value();
    let mut reference = Reference { schema: &schema, listed: BTreeMap::new(), text: String::new() };
    reference.add_sections();

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/configuration.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (written_by_hand, _) = page.split_once(MARK).unwrap();
    let current = [written_by_hand, MARK, &reference.text].concat();

    if std::env::var_os(WRITE).is_some() {
        std::fs::write(path, current).unwrap();
    } else {
        assert!(page == current, "docs/configuration.md is out of date: run this test with {WRITE}=1");
    }
}
