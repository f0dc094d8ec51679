//! The inputs for an own object store. Their text in the settings is the JSON of the API's `filesystem` field.

use flotilla_api::ApiError;
use flotilla_model::RecordKind;
use maud::{Html, html};
use serde_json::{Map, Value, json};

use super::settings::Settings;
use super::view::SettingsForm;
use crate::context::Context;
use crate::fields::{Fields, Parse};
use crate::ui::{self, Tone};

/// The button that asks for the form again, with the result of a test.
pub const TEST: &str = "test_store";
const PROVIDER: &str = "store.provider";
const PASSPHRASE: &str = "store.passphrase";
/// The settings that have no input of their own.
const FURTHER: &str = "store.further";
const DEFAULT_PREFIX: &str = "store.default_prefix";
const SECRETS: [&str; 6] = ["access_secret", "account_key", "sas_url", "client_secret", "password", "root_cap"];

struct Provider {
    number: &'static str,
    title: &'static str,
    table: &'static str,
    /// The key, the label and the hint of each input.
    inputs: &'static [(&'static str, &'static str, &'static str)],
}

const PROVIDERS: [Provider; 4] = [
    Provider {
        number: "1",
        title: "S3",
        table: "s3config",
        inputs: &[
            ("bucket", "Bucket", ""),
            ("key_prefix", "Folder in the bucket", "Empty gives a folder of its own. / is the whole bucket."),
            ("region", "Region", "Such as eu-west-1."),
            ("endpoint", "Endpoint", "A URL. Empty means AWS. Google is https://storage.googleapis.com."),
            ("access_key", "Access key", ""),
            ("access_secret", "Secret key", ""),
        ],
    },
    Provider {
        number: "3",
        title: "Azure",
        table: "azblobconfig",
        inputs: &[
            ("container", "Container", ""),
            ("key_prefix", "Folder in the container", "Empty gives a folder of its own. / is the whole container."),
            ("account_name", "Storage account", ""),
            ("account_key", "Account key", ""),
            ("sas_url", "SAS URL, in place of the key", ""),
            ("client_secret", "Client secret, in place of the key", ""),
        ],
    },
    Provider {
        number: "100",
        title: "Swift",
        table: "swiftconfig",
        inputs: &[
            ("auth_url", "Keystone URL", ""),
            ("key_prefix", "Container and folder", "Empty shows all containers."),
            ("region", "Region", ""),
            ("username", "Project and user", "Such as project:user."),
            ("password", "Swift password", ""),
        ],
    },
    Provider {
        number: "101",
        title: "Tahoe-LAFS",
        table: "tahoeconfig",
        inputs: &[
            ("endpoint", "Gateway URL", ""),
            ("key_prefix", "Folder below the root", ""),
            ("root_cap", "Root capability", ""),
        ],
    },
];

impl Provider {
    fn field(&self, key: &str) -> String {
        format!("store.{}.{key}", self.table)
    }

    /// Returns whether an empty `key_prefix` means a folder with the record's name.
    fn has_default_prefix(&self) -> bool {
        matches!(self.table, "s3config" | "azblobconfig")
    }

    fn find(number: &str) -> Option<&'static Provider> {
        PROVIDERS.iter().find(|provider| provider.number == number)
    }
}

/// Returns the store that a form describes, or `None` if it has no such inputs. An unchanged one is `base` itself.
pub fn read(form: &Fields, base: &str) -> Result<Option<String>, ApiError> {
    let Some(provider) = Provider::find(form.get(PROVIDER)) else {
        return Ok(form.all(PROVIDER).first().map(|_| String::new()));
    };
    let stored: Value = serde_json::from_str(base).unwrap_or_default();
    let further = |text: &str| serde_json::from_str(text).map_err(|error| format!("this is no JSON object: {error}"));
    let mut table: Map<_, _> = form.parse(FURTHER, further).map_err(in_store)?.unwrap_or_default();
    for (key, ..) in provider.inputs {
        let value = match (*key, form.get(&provider.field(key)).trim()) {
            _ if SECRETS.contains(key) => secret(form.get(&provider.field(key)), &stored[provider.table][key]),
            ("key_prefix", "") if provider.has_default_prefix() => default_prefix(form).into(),
            ("key_prefix", "/") | (_, "") => Value::Null,
            (_, text) => text.into(),
        };
        table.extend((!value.is_null()).then(|| ((*key).to_owned(), value)));
    }
    let mut store = json!({"provider": provider.number.parse::<u8>().unwrap_or(0), provider.table: table});
    let passphrase = secret(form.get(PASSPHRASE), &stored["cryptconfig"]["passphrase"]);
    if !passphrase.is_null() {
        store["cryptconfig"] = json!({"passphrase": passphrase});
    }
    Ok(Some(if store == stored { base.to_owned() } else { format!("{store:#}") }))
}

fn in_store(error: ApiError) -> ApiError {
    ApiError::field("filesystem", error.message.replace(FURTHER, "further settings"))
}

/// An empty input keeps the stored secret.
fn secret(typed: &str, stored: &Value) -> Value {
    if typed.is_empty() { stored.clone() } else { json!({"status": "Plain", "payload": typed}) }
}

fn default_prefix(form: &Fields) -> String {
    let name = [DEFAULT_PREFIX, "username", "name"].into_iter().find(|name| form.has(name)).unwrap_or_default();
    format!("{}/", form.get(name).trim())
}

pub fn write(text: &str, form: &mut Fields) {
    let store: Value = serde_json::from_str(text).unwrap_or_default();
    let Some(provider) = Provider::find(&store["provider"].to_string()) else { return };
    let mut table = store[provider.table].as_object().cloned().unwrap_or_default();
    form.push(PROVIDER, provider.number);
    for (key, ..) in provider.inputs {
        let value = table.remove(*key).unwrap_or_default();
        let absent = if *key == "key_prefix" && provider.has_default_prefix() { "/" } else { "" };
        form.push(&provider.field(key), value.as_str().or(value["payload"].as_str()).unwrap_or(absent));
    }
    form.push(PASSPHRASE, store["cryptconfig"]["passphrase"]["payload"].as_str().unwrap_or_default());
    form.push(FURTHER, if table.is_empty() { String::new() } else { format!("{:#}", Value::Object(table)) });
}

/// Tries the store in the posted form, and renders the result.
pub async fn test(cx: &Context) -> Html {
    let kind = [RecordKind::Group, RecordKind::Folder].into_iter().find(|kind| cx.path[1..].starts_with(kind.word()));
    let owner = [cx.query("name"), cx.form.get("username"), cx.form.get("name")].into_iter().find(|it| !it.is_empty());
    let tested = async {
        let text = read(&cx.form, Settings::decode(cx.form.get("base")).get("filesystem"))?.unwrap_or_default();
        let owner = owner.ok_or_else(|| ApiError::invalid("give a name first"))?.trim();
        cx.service.test_store(&cx.caller, kind, owner, &serde_json::from_str(&text).unwrap_or_default()).await
    };
    let (tone, text) = match tested.await {
        Ok(None) => (Tone::Good, "The store answers, and accepts these keys. Nothing is saved yet.".to_owned()),
        Ok(Some(problem)) => (Tone::Bad, ui::sentence(&problem)),
        Err(error) => (Tone::Bad, ui::sentence(error.message.trim_start_matches("filesystem."))),
    };
    html! { div role="status" tabindex="-1" autofocus { (ui::notice(tone, ui::text(text), "")) } }
}

impl SettingsForm<'_> {
    /// Renders the section. `default_prefix` names the folder in a bucket. If it is empty, the typed name does.
    pub fn store(&self, default_prefix: &str) -> Html {
        let (form, chosen) = (&self.form, Provider::find(self.form.values.get(PROVIDER)));
        let providers = [("", "None")].into_iter().chain(PROVIDERS.iter().map(|one| (one.number, one.title)));
        let keeps = if self.cx.path.ends_with("/edit") { "Empty keeps a stored one." } else { "" };
        if let Some(provider) = chosen {
            let place = provider.inputs[..2].iter().map(|(key, ..)| form.values.get(&provider.field(key)));
            self.summarize(format!("{} {}", provider.title, Vec::from_iter(place).join(" ")));
        }
        let content = html! { div.form.store {
            @if let Some(error) = form.error_within("filesystem") {
                div role="alert" tabindex="-1" autofocus { (ui::notice(Tone::Bad, ui::text(error), "")) }
            }
            (self.store_test) (ui::hidden([(DEFAULT_PREFIX, default_prefix)]))
            div.columns { (form.field(PROVIDER, "Kind of store").hint("It replaces the path.").select(&Vec::from_iter(providers))) }
            @for provider in &PROVIDERS { div.columns data-provider=(provider.number) {
                @for (key, label, hint) in provider.inputs {
                    @let name = provider.field(key);
                    @if SECRETS.contains(key) { (form.field(&name, label).hint(keeps).password()) }
                    @else { (form.field(&name, label).hint(hint).autocomplete("off").text()) }
                }
            } }
            div.form data-provider="any" {
                div.columns {
                    (form.field(PASSPHRASE, "Passphrase").hint(html! { "It encrypts the files, and cannot be changed. " (keeps) }).password())
                    (form.field(FURTHER, "Further settings (JSON)").placeholder(r#"{"force_path_style": true}"#).textarea(1))
                }
                div.row { button.button name=(TEST) value="yes" formnovalidate { "Test the store" } }
            }
        } };
        self.fold("store", "Object store", "None", content)
    }
}
