//! The payload of a hook call, as JSON or as environment variables.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use flotilla_session::OpenFlags;
use flotilla_session::actions::HookCall;
use rustix::fs::OFlags;
use serde_json::Value;

use super::FileLocator;

/// The details of a file operation that are sent to the hook, as pairs of JSON field name and value.
pub(super) struct HookPayload {
    texts: [(&'static str, OsString); 16],
    numbers: [(&'static str, u64); 7],
}

impl HookPayload {
    pub fn of(&HookCall { action, event, id, flags, staged }: &HookCall<'_>, places: &FileLocator) -> Self {
        let (base, store) = places.of(event).map(|(base, store)| (Some(base), store)).unwrap_or_default();
        let prefix = (store.provider != 0).then(|| PathBuf::from(&store.key_prefix));
        let bytes = |path: &[u8]| PathBuf::from(OsString::from_vec(path.to_vec()));
        let in_home = |path: &[u8]| Some(Path::new(event.home.path()).join(bytes(path.strip_prefix(b"/")?)));
        let (own, target) = (in_home(&event.path), in_home(&event.target));
        let file = staged.map(bytes).or(own.clone());
        let join = |top: &Option<PathBuf>, path: &Option<PathBuf>| {
            top.as_ref().zip(path.as_ref()).map(|(top, path)| top.join(path).into()).unwrap_or_default()
        };
        let texts = [
            ("action", action.into()),
            ("username", event.username.as_str().into()),
            ("path", join(&base, &file)),
            ("final_path", join(&base, &own.filter(|_| staged.is_some()))),
            ("target_path", join(&base, &target)),
            ("key", join(&prefix, &file)),
            ("target_key", join(&prefix, &target)),
            ("virtual_path", OsString::from_vec(event.path.clone())),
            ("virtual_target_path", OsString::from_vec(event.target.clone())),
            ("ssh_cmd", event.command.as_str().into()),
            ("bucket", store.bucket.into()),
            ("endpoint", store.endpoint.into()),
            ("protocol", event.protocol.as_str().into()),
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
            ("id", id.unwrap_or_default()),
        ];
        HookPayload { texts, numbers }
    }

    pub fn json(&self) -> String {
        let texts = self.texts.iter().filter(|(_, text)| !text.is_empty());
        let texts = texts.map(|(name, text)| (*name, Value::from(text.to_string_lossy())));
        texts.chain(self.numbers.map(|(name, number)| (name, number.into()))).collect::<Value>().to_string()
    }

    pub fn variables(&self, product: &str) -> impl Iterator<Item = (String, OsString)> {
        let numbers = self.numbers.map(|(name, number)| (name, number.to_string().into()));
        self.texts.iter().cloned().chain(numbers).map(move |(name, value)| match name {
            "action" => (format!("{product}_ACTION"), value),
            _ => (format!("{product}_ACTION_{}", name.replace("target_path", "target").to_uppercase()), value),
        })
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
