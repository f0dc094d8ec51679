//! The `[actions]` section, which configures a program or URL to call on file operations. Its keys are named as in
//! SFTPGo.

use std::collections::BTreeSet;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check::ProblemCollector;

pub const KNOWN_ACTIONS: &str =
    "upload download delete rename mkdir rmdir symlink hardlink truncate ssh_cmd pre-upload pre-download pre-delete";

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ActionsSection {
    /// The events that call the hook, such as `upload`, `pre-upload` and `delete`.
    pub execute_on: BTreeSet<String>,
    /// The events in `execute_on` at which the client waits for the hook. It always waits at `pre-` events.
    pub execute_sync: BTreeSet<String>,
    /// The absolute path of a program, or an HTTP or HTTPS URL.
    #[serde(serialize_with = "without_login")]
    pub hook: String,
    /// File with extra HTTP headers for a URL hook, one `Name: value` per line.
    pub headers_file: Option<PathBuf>,
    /// The certificates to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// Calls an HTTPS URL through the proxy in `HTTPS_PROXY`.
    pub use_proxy: bool,
    /// Runs a synchronous `upload` hook after the file gets its final name. A refusal then also loses the replaced
    /// file.
    pub publish_first: bool,
    /// How long a call that no client waits for is retried.
    pub retry_seconds: u32,
    /// Requests to a URL are signed with the secret in this file.
    pub secret_file: Option<PathBuf>,
    /// The timeout of a hook call, from 1 to 300 seconds. A program that takes longer is killed with its children.
    pub timeout_seconds: u64,
}

impl Default for ActionsSection {
    fn default() -> Self {
        let (execute_on, execute_sync, hook, secret_file) = Default::default();
        ActionsSection {
            execute_on,
            execute_sync,
            hook,
            headers_file: None,
            ca_file: None,
            use_proxy: false,
            publish_first: false,
            retry_seconds: 24 * 3_600,
            secret_file,
            timeout_seconds: 30,
        }
    }
}

/// Keeps a URL's password out of `config show`.
pub(super) fn without_login<S: serde::Serializer>(hook: &str, to: S) -> Result<S::Ok, S::Error> {
    let login = hook.split_once("://").and_then(|(_, rest)| rest.split('/').next()?.rsplit_once('@'));
    to.serialize_str(&login.map_or(hook.to_owned(), |(login, _)| hook.replacen(&format!("{login}@"), "redacted@", 1)))
}

impl ActionsSection {
    pub(super) fn warn(&self, found: &mut ProblemCollector<'_>) {
        let secret = self.secret_file.as_deref().and_then(|file| flotilla_auth::secret_file::read("it", file).ok());
        if secret.is_some_and(|secret| secret.trim().is_empty()) {
            found.note("actions.secret_file", "it is empty, so anybody can sign a call", "put a random text into it");
        }
        if self.ca_file.is_some() && self.url().is_some_and(|url| url.scheme_str() == Some("http")) {
            found.note("actions.ca_file", "it has no effect, because the hook has no TLS", "use an https:// URL");
        }
    }

    pub fn url(&self) -> Option<http::Uri> {
        self.hook.parse().ok().filter(|url: &http::Uri| matches!(url.scheme_str(), Some("http" | "https")))
    }

    pub(super) fn check(&self, found: &mut ProblemCollector<'_>) {
        for unknown in self.execute_on.iter().filter(|action| !KNOWN_ACTIONS.split(' ').any(|known| known == *action)) {
            found.note(
                "actions.execute_on",
                format!("{unknown:?} is not an action"),
                format!("choose from: {KNOWN_ACTIONS}"),
            );
        }
        for alone in self.execute_sync.difference(&self.execute_on) {
            found.note("actions.execute_sync", format!("{alone:?} would never run"), "name it in execute_on too");
        }
        if !self.execute_on.is_empty() && !self.hook.starts_with('/') && self.url().is_none() {
            found.note(
                "actions.hook",
                "is neither a program nor a URL",
                "give an absolute path, or http:// or https://",
            );
        }
        if !(1..=300).contains(&self.timeout_seconds) {
            found.note("actions.timeout_seconds", "is out of range", "give 1 to 300; 30 is usual");
        }
    }
}
