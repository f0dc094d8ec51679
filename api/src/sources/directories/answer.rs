//! What a directory says about a user, in a form that all kinds of directories share.

use flotilla_auth::{PublicKey, key};
use flotilla_model::Username;
use serde_json::Value;

/// What a directory says about a user.
#[derive(Clone)]
pub struct Answer {
    /// The name for a new record.
    pub username: Username,
    /// A JSON object in the format of `POST /users`.
    pub fields: Value,
    /// Whether omitted fields lose their stored values.
    pub is_whole: bool,
    /// Whether the directory has accepted the credential. If not, the node checks it against the resulting user.
    pub is_vouched: bool,
    /// The JSON object over which `fields` are laid for a new user.
    pub defaults: Value,
    /// Whether the directory is a hook that is asked about each key.
    pub checks_keys: bool,
    /// Whether the directory is a hook that vouches for keys, and leaves passwords to the stored user.
    pub leaves_passwords: bool,
    pub entry: Option<Entry>,
    /// What was doubtful or left out. Each is a sentence for the operator.
    pub warnings: Vec<String>,
}

/// A user's entry on an LDAP server.
#[derive(Clone)]
pub struct Entry {
    pub dn: String,
    /// The id that outlasts a rename, or empty if the server shows none.
    pub id: String,
    pub names: Vec<Username>,
    /// The other names by which the filter finds the entry, such as mail addresses.
    pub aliases: Vec<Username>,
    /// The time of its creation as RFC 4517 writes it, or empty.
    pub created: String,
    pub member_of: Vec<String>,
    /// The cluster's groups of which the server cannot say whether the user is a member, each with the reason.
    pub undecided_groups: Vec<(String, String)>,
}

impl Answer {
    pub fn new(username: Username, fields: Value, defaults: Value) -> Answer {
        let (is_whole, is_vouched, checks_keys, leaves_passwords, entry, warnings) = Default::default();
        let mut answer =
            Answer { username, fields, is_whole, is_vouched, defaults, checks_keys, leaves_passwords, entry, warnings };
        answer.drop_unusable_keys();
        answer
    }

    pub(super) fn entry_id(&self) -> Option<&str> {
        self.entry.as_ref().map(|entry| entry.id.as_str())
    }

    /// Gives each key an item of its own, and leaves out those that REST would refuse. They must not block the rest.
    fn drop_unusable_keys(&mut self) {
        let Some(items) = self.fields.get_mut("public_keys").and_then(Value::as_array_mut) else { return };
        let (mut usable, mut first_error) = (Vec::new(), None);
        for text in items.iter().map(|item| item.as_str().unwrap_or_default()).filter(|text| !text.trim().is_empty()) {
            let lines = key::file::read(text).unwrap_or_else(|_| vec![String::new()]);
            for line in lines {
                match PublicKey::parse_line(&line) {
                    Ok(_) => usable.push(line.into()),
                    Err(error) => first_error = first_error.or(Some(error)),
                }
            }
        }
        *items = usable;
        self.warnings.extend(first_error.map(|error| format!("an unusable key is left out: {error}")));
    }
}
