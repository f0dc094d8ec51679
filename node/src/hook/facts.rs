//! What a hook is told, as JSON and as variables of the environment.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use flotilla_session::actions::Call;
use flotilla_session::{OpenFlags, StoragePaths};
use rustix::fs::OFlags;
use serde_json::Value;

/// By their names in JSON.
pub(super) struct Facts {
    texts: [(&'static str, OsString); 13],
    numbers: [(&'static str, u64); 7],
}

impl Facts {
    pub fn of(&Call { action, event, id, flags }: &Call<'_>, paths: &StoragePaths) -> Self {
        let texts = [
            ("action", action.into()),
            ("username", event.username.as_str().into()),
            ("path", paths.of(&event.home, &event.path).into()),
            ("target_path", paths.of(&event.home, &event.target).into()),
            ("virtual_path", OsString::from_vec(event.path.clone())),
            ("virtual_target_path", OsString::from_vec(event.target.clone())),
            ("ssh_cmd", event.command.as_str().into()),
            ("bucket", OsString::new()),
            ("endpoint", OsString::new()),
            ("protocol", event.protocol.as_str().into()),
            ("ip", event.address.as_str().into()),
            ("session_id", event.session.to_string().into()),
            ("role", event.role.as_ref().map_or("", |role| role.as_str()).into()),
        ];
        let numbers = [
            ("file_size", event.size),
            ("elapsed", event.elapsed_ms),
            ("fs_provider", 0),
            ("status", event.status as u64),
            ("open_flags", bits(flags)),
            ("timestamp", event.at_ms.saturating_mul(1_000_000)),
            ("id", id.unwrap_or_default()),
        ];
        Facts { texts, numbers }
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

/// As `open(2)` takes them.
fn bits(flags: OpenFlags) -> u64 {
    let mut bits = OFlags::empty();
    bits.set(if flags.read { OFlags::RDWR } else { OFlags::WRONLY }, flags.write);
    bits.set(OFlags::APPEND, flags.append);
    bits.set(OFlags::CREATE, flags.create);
    bits.set(OFlags::TRUNC, flags.truncate);
    bits.set(OFlags::EXCL, flags.exclusive);
    bits.bits().into()
}
