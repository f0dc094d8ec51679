//! Field-by-field differences of records, for the history. Values are JSON text of bounded length, and secrets are
//! redacted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Filters, MemberOf, Membership, Mount, Name, Permission, Root, Status, Username};

/// The length in bytes at which a value is truncated.
const MAX_VALUE_BYTES: usize = 64 << 10;
/// The same length below feature level `FULL_HISTORY`, and while the history holds too many long values.
const SHORT_VALUE_BYTES: usize = 512;
const REDACTED: &str = "\"[redacted";

/// A field's value before and after a change. An empty string means that the record did not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldChange {
    pub field: String,
    pub before: String,
    pub after: String,
}

impl FieldChange {
    /// The end of a truncated value. No whole JSON value ends like this.
    pub const CUT: &str = "…";

    /// Returns the total size of the values that lower feature levels would have truncated.
    pub(crate) fn long_bytes(&self) -> usize {
        [self.before.len(), self.after.len()].into_iter().filter(|len| *len > SHORT_VALUE_BYTES + Self::CUT.len()).sum()
    }
}

impl crate::UserSpec {
    /// Returns the fields that are set, as the event of the user's creation would show them.
    pub fn as_changes(&self) -> Vec<FieldChange> {
        changes(None, Some(&self.fields()), true)
    }
}

/// A record's field names with their JSON values. They still contain secrets, so only [`changes`] may read them.
pub(crate) type Fields = Vec<(&'static str, String)>;

/// Returns the fields that differ. For a new or deleted record, these are the fields that are set.
pub(crate) fn changes(before: Option<&Fields>, after: Option<&Fields>, allows_long: bool) -> Vec<FieldChange> {
    let max_bytes = if allows_long { MAX_VALUE_BYTES } else { SHORT_VALUE_BYTES };
    let value = |fields: Option<&Fields>, at: usize| fields.map_or_else(String::new, |fields| fields[at].1.clone());
    let named = before.or(after).into_iter().flatten().enumerate();
    let rows = named.map(|(at, (field, _))| (field, value(before, at), value(after, at)));
    let differing = rows.filter(|(_, before, after)| before != after && !(is_unset(before) && is_unset(after)));
    differing
        .map(|(field, before, after)| FieldChange {
            field: (*field).to_owned(),
            before: shortened(before, max_bytes),
            after: shortened(after, max_bytes),
        })
        .collect()
}

/// Returns whether a JSON value is an empty default.
pub(crate) fn is_unset(shown: &str) -> bool {
    matches!(shown, "" | "0" | "\"\"" | "[]" | "{}" | "null" | "false")
}

fn shortened(text: String, max_bytes: usize) -> String {
    if text.starts_with(REDACTED) {
        return format!("{REDACTED}]\"");
    }
    if text.len() <= max_bytes {
        return text;
    }
    [&text[..text.floor_char_boundary(max_bytes)], FieldChange::CUT].concat()
}

/// Tags a secret field value, so that [`changes`] can compare it but redacts it in the output.
pub(crate) fn secret(hash: &Option<String>) -> String {
    hash.as_ref().map_or_else(|| "null".to_owned(), |hash| format!("{REDACTED} {hash}"))
}

/// Formats a value as JSON text.
pub(crate) trait JsonText {
    fn shown(&self) -> String;
}

macro_rules! plain {
    ($($kind:ty),+) => {
        $(impl JsonText for $kind {
            fn shown(&self) -> String {
                self.to_string()
            }
        })+
    };
}
plain!(bool, u32, u64, i64);

impl JsonText for str {
    fn shown(&self) -> String {
        let mut text = String::with_capacity(self.len() + 2);
        text.push('"');
        for letter in self.chars() {
            match letter {
                '"' => text.push_str("\\\""),
                '\\' => text.push_str("\\\\"),
                '\n' => text.push_str("\\n"),
                other if other.is_control() => text.push_str(&format!("\\u{:04x}", other as u32)),
                other => text.push(other),
            }
        }
        text.push('"');
        text
    }
}

impl JsonText for String {
    fn shown(&self) -> String {
        self.as_str().shown()
    }
}

impl JsonText for Name {
    fn shown(&self) -> String {
        self.as_str().shown()
    }
}

impl JsonText for Username {
    fn shown(&self) -> String {
        self.as_str().shown()
    }
}

impl JsonText for Root {
    fn shown(&self) -> String {
        self.to_string().shown()
    }
}

impl JsonText for Permission {
    fn shown(&self) -> String {
        self.name().shown()
    }
}

impl JsonText for Status {
    fn shown(&self) -> String {
        u32::from(*self == Status::Enabled).shown()
    }
}

impl<T: JsonText> JsonText for Option<T> {
    fn shown(&self) -> String {
        self.as_ref().map_or_else(|| "null".to_owned(), JsonText::shown)
    }
}

impl<T: JsonText> JsonText for Vec<T> {
    fn shown(&self) -> String {
        let items: Vec<String> = self.iter().map(JsonText::shown).collect();
        format!("[{}]", items.join(","))
    }
}

impl<K: JsonText, V: JsonText> JsonText for BTreeMap<K, V> {
    fn shown(&self) -> String {
        let items: Vec<String> = self.iter().map(|(key, value)| format!("{}:{}", key.shown(), value.shown())).collect();
        format!("{{{}}}", items.join(","))
    }
}

impl JsonText for Filters {
    fn shown(&self) -> String {
        let lists = [
            ("allowed_ip", self.allowed_ip.shown()),
            ("denied_ip", self.denied_ip.shown()),
            ("denied_login_methods", self.denied_login_methods.shown()),
            ("denied_protocols", self.denied_protocols.shown()),
            ("max_upload_file_size", self.max_upload_file_size.shown()),
        ];
        object(lists)
    }
}

impl JsonText for MemberOf {
    fn shown(&self) -> String {
        let kind = match self.membership {
            Membership::Primary => 1_u32,
            Membership::Secondary => 2,
            Membership::Plain => 3,
        };
        object([("name", self.group.shown()), ("type", kind.shown())])
    }
}

impl JsonText for Mount {
    fn shown(&self) -> String {
        object([
            ("name", self.folder.shown()),
            ("virtual_path", self.virtual_path.shown()),
            ("quota_size", self.quota_size.shown()),
            ("quota_files", self.quota_files.shown()),
            ("subpath", self.subpath.shown()),
            ("read_only", self.read_only.shown()),
        ])
    }
}

/// Formats the fields that are set as a JSON object.
pub(crate) fn object<const N: usize>(fields: [(&str, String); N]) -> String {
    let set = fields.iter().filter(|(_, value)| !is_unset(value));
    let items: Vec<String> = set.map(|(name, value)| format!("\"{name}\":{value}")).collect();
    format!("{{{}}}", items.join(","))
}
