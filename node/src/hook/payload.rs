//! The payload of a hook call, as JSON or as environment variables.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use flotilla_model::{Automation, FileEvent};
use flotilla_session::OpenFlags;
use flotilla_session::events::actions::HookCall;
use flotilla_session::events::notices::Notice;
use rustix::fs::OFlags;
use serde_json::Value;

use super::FileLocator;
use crate::stores::Location;

/// The texts of a file operation that a tenant's automation sends. The others name places outside the user's view.
const TENANT_FIELDS: &str = "action username virtual_path virtual_target_path protocol ip session_id role link";

/// The details of a file operation that are sent to the hook, as pairs of JSON field name and value.
#[derive(Default)]
pub struct HookPayload {
    texts: Vec<(&'static str, OsString)>,
    numbers: Vec<(&'static str, u64)>,
    /// Whether FTP used TLS. Other protocols lack this field.
    tls: Option<bool>,
}

impl HookPayload {
    pub fn of(&HookCall { action, event, id, flags, staged, moved_to }: &HookCall<'_>, places: &FileLocator) -> Self {
        let storage_of = |path: &[u8]| {
            let (base, store) = places.of(event, path).map(|(base, store)| (Some(base), store)).unwrap_or_default();
            (base, (store.provider != 0).then(|| PathBuf::from(&store.key_prefix)), store)
        };
        let (base, prefix, store) = storage_of(&event.path);
        let (target_base, target_prefix, target_store) = storage_of(&event.target);
        let is_across = !event.target.is_empty() && event.mount_of(&event.path) != event.mount_of(&event.target);
        let target_store = if is_across { target_store } else { Location::default() };
        let bytes = |path: &[u8]| PathBuf::from(OsString::from_vec(path.to_vec()));
        let in_storage = |path: &[u8]| {
            let (root, path) = event.locate(path);
            Some(Path::new(root.path()).join(bytes(path.strip_prefix(b"/")?)))
        };
        let (own, target) = (in_storage(&event.path), in_storage(&event.target));
        let file = staged.map(bytes).or(own.clone());
        let join = |top: &Option<PathBuf>, path: &Option<PathBuf>| {
            top.as_ref().zip(path.as_ref()).map(|(top, path)| top.join(path).into()).unwrap_or_default()
        };
        let texts = [
            ("action", action.into()),
            ("username", event.username.as_str().into()),
            ("path", join(&base, &file)),
            ("final_path", join(&base, &own.filter(|_| staged.is_some()))),
            ("target_path", join(&target_base, &target)),
            ("key", join(&prefix, &file)),
            ("target_key", join(&target_prefix, &target)),
            ("virtual_path", OsString::from_vec(event.path.clone())),
            ("virtual_target_path", OsString::from_vec(event.target.clone())),
            ("ssh_cmd", event.command.as_str().into()),
            ("bucket", store.bucket.into()),
            ("endpoint", store.endpoint.into()),
            ("target_bucket", target_store.bucket.into()),
            ("target_endpoint", target_store.endpoint.into()),
            ("protocol", event.protocol().name.into()),
            ("ip", event.address.as_str().into()),
            ("session_id", event.session.to_string().into()),
            ("role", event.role.as_ref().map_or("", |role| role.as_str()).into()),
        ];
        let numbers = [
            ("file_size", event.size),
            ("elapsed", event.elapsed_ms),
            ("fs_provider", store.provider.into()),
            ("status", event.status as u64),
            ("open_flags", bits(flags)),
            ("timestamp", event.at_ms.saturating_mul(1_000_000)),
            ("id", id.unwrap_or_default().hook_id),
            ("event_number", id.unwrap_or_default().event_number),
        ];
        let link = event.protocol().link.map(|id| ("link", id.to_string().into()));
        let moved_to = (!moved_to.is_empty()).then(|| ("moved_to", OsString::from_vec(moved_to.to_vec())));
        HookPayload {
            texts: texts.into_iter().chain(link).chain(moved_to).collect(),
            numbers: numbers.into(),
            tls: event.protocol().tls,
        }
    }

    /// Returns the fields of the file operation that caused a notice, and those of the automation.
    pub fn of_notice(automation: &Automation, notice: &Notice, places: &FileLocator) -> Self {
        let (report, id) = (&notice.report, Some(notice.id));
        let of = |event: &FileEvent| Self::of(&HookCall { id, ..HookCall::new(event.verb.name(), event) }, places);
        let mut payload = notice.cause.as_ref().map(of).unwrap_or_default();
        if notice.cause.is_none() {
            payload.texts.push(("username", report.username.as_ref().map_or("", |name| name.as_str()).into()));
            let (id, number, time) =
                (notice.id.hook_id, notice.id.event_number, notice.at_ms.saturating_mul(1_000_000));
            payload.numbers.extend([("id", id), ("event_number", number), ("timestamp", time)]);
        }

        let copied = (&notice.copied_file, ["copied_path", "copied_key", "copied_bucket"]);
        let moved = (&notice.moved_file, ["moved_path", "moved_key", "moved_bucket"]);
        for (file, fields) in [copied, moved] {
            let place = file.as_ref().map(of).unwrap_or_default();
            let values = ["path", "key", "bucket"].map(|name| place.text(name));
            payload.texts.extend(fields.into_iter().zip(values));
        }

        if automation.spec.owner.is_some() {
            payload.texts.retain(|(name, _)| TENANT_FIELDS.split(' ').any(|allowed| allowed == *name));
        }
        payload.texts.extend([
            ("automation", automation.name.as_str().into()),
            ("trigger", automation.spec.trigger.word().into()),
            ("outcome", notice.outcome.into()),
            ("file", OsString::from_vec(report.path.clone())),
            ("copied_to", OsString::from_vec(report.copied_to.clone())),
            ("moved_to", OsString::from_vec(report.moved_to.clone())),
            ("reason", report.reason.as_str().into()),
        ]);
        payload.numbers.push(("due_at", report.due));
        payload
    }

    fn text(&self, field: &str) -> OsString {
        self.texts.iter().find(|(name, _)| *name == field).map(|(_, text)| text.clone()).unwrap_or_default()
    }

    pub fn json(&self) -> String {
        let texts = self.texts.iter().filter(|(_, text)| !text.is_empty());
        let texts = texts.flat_map(|(name, text)| json_fields(name, text));
        let texts = texts.chain(self.tls.map(|tls| ("tls".into(), tls.into())));
        texts
            .chain(self.numbers.iter().map(|&(name, number)| (name.into(), number.into())))
            .collect::<Value>()
            .to_string()
    }

    pub fn variables(&self, product: &str) -> impl Iterator<Item = (String, OsString)> {
        let numbers = self.numbers.iter().map(|&(name, number)| (name, number.to_string().into()));
        let tls = self.tls.map(|tls| ("tls", tls.to_string().into()));
        self.texts.iter().cloned().chain(tls).chain(numbers).map(move |(name, value)| match name {
            "action" => (format!("{product}_ACTION"), value),
            _ => (format!("{product}_ACTION_{}", name.replace("target_path", "target").to_uppercase()), value),
        })
    }
}

/// Returns the JSON fields for one text.
///
/// A text that is not UTF-8 is escaped as in the history. That could also be a valid file name, so its bytes follow in
/// the field `NAME_base64`.
fn json_fields(name: &str, text: &OsStr) -> Vec<(String, Value)> {
    match text.to_str() {
        Some(text) => vec![(name.into(), text.into())],
        None => vec![
            (name.into(), flotilla_archive::text::path(text.as_bytes()).into()),
            (format!("{name}_base64"), BASE64_STANDARD.encode(text.as_bytes()).into()),
        ],
    }
}

/// Converts the flags to those of `open(2)`.
fn bits(flags: OpenFlags) -> u64 {
    let mut bits = OFlags::empty();
    bits.set(if flags.read { OFlags::RDWR } else { OFlags::WRONLY }, flags.write);
    bits.set(OFlags::APPEND, flags.append);
    bits.set(OFlags::CREATE, flags.create);
    bits.set(OFlags::TRUNC, flags.truncate);
    bits.set(OFlags::EXCL, flags.exclusive);
    bits.bits().into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_that_are_not_utf8_stay_distinct_and_others_stay_unchanged() {
        let sent = |name: &[u8]| Value::from_iter(json_fields("path", OsStr::from_bytes(name)));
        assert_eq!(sent(b"/\xff"), json!({"path": r"/\xff", "path_base64": "L/8="}));
        assert_eq!(sent(b"/\xfe"), json!({"path": r"/\xfe", "path_base64": "L/4="}));
        for name in [r"/\xff", "/é\u{fffd}"] {
            assert_eq!(sent(name.as_bytes()), json!({"path": name}));
        }
    }
}
