//! `[[receiver]]` and `[mail]`: where the notices of automations may go.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::actions::without_login;
use super::check::ProblemCollector;
use super::{ActionsSection, Config};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReceiverSection {
    /// The name that an automation's `--call` gives.
    pub name: String,
    /// The roles whose admins may use it. Admins without a role always may.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The absolute path of a program, or an HTTP or HTTPS URL.
    #[serde(serialize_with = "without_login")]
    pub hook: String,
    /// File with extra HTTP headers, one `Name: value` per line.
    pub headers_file: Option<PathBuf>,
    /// The certificates to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// Calls an HTTPS URL through the proxy in `HTTPS_PROXY`.
    #[serde(default)]
    pub use_proxy: bool,
    /// Requests are signed with the secret in this file.
    pub secret_file: Option<PathBuf>,
    /// How long a call is retried.
    #[serde(default = "retry_seconds")]
    pub retry_seconds: u32,
    /// The timeout of a call, from 1 to 300 seconds.
    #[serde(default = "timeout_seconds")]
    pub timeout_seconds: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MailSection {
    /// The SMTP server, as `HOST` or `HOST:PORT`. The default port follows `tls`: 587, 465 or 25.
    pub server: String,
    #[serde(default)]
    pub tls: MailTls,
    /// The certificates to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The login at the server. It needs `password_file` and TLS.
    #[serde(default)]
    pub username: String,
    /// File with the password of `username`.
    pub password_file: Option<PathBuf>,
    /// The sender, such as `Flotilla <sftp@example.com>`.
    pub from: String,
    /// The name with which the node greets the server. Empty: the host's full name, or else its address.
    #[serde(default)]
    pub helo_name: String,
    /// The domains that mail may go to. `*.example.com` allows subdomains, and `*` allows all.
    pub allowed_domains: Vec<String>,
    /// How long a mail is retried.
    #[serde(default = "retry_seconds")]
    pub retry_seconds: u32,
}

/// How the connection to the mail server is encrypted. The certificate is always verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MailTls {
    #[default]
    Starttls,
    Implicit,
    None,
}

fn retry_seconds() -> u32 {
    ActionsSection::default().retry_seconds
}

fn timeout_seconds() -> u64 {
    ActionsSection::default().timeout_seconds
}

impl ReceiverSection {
    /// Returns the keys that it shares with `[actions]`.
    pub fn delivery(&self) -> ActionsSection {
        let ReceiverSection { hook, headers_file, ca_file, use_proxy, secret_file, timeout_seconds, .. } = self.clone();
        ActionsSection { hook, headers_file, ca_file, use_proxy, secret_file, timeout_seconds, ..Default::default() }
    }
}

impl MailSection {
    pub fn host_and_port(&self) -> Option<(String, u16)> {
        let server = self.server.parse::<http::uri::Authority>().ok().filter(|_| !self.server.contains('@'))?;
        let port = match self.tls {
            _ if server.host() != self.server => server.port_u16()?,
            MailTls::Starttls => 587,
            MailTls::Implicit => 465,
            MailTls::None => 25,
        };
        Some((server.host().trim_matches(['[', ']']).to_owned(), port))
    }

    fn check(&self, found: &mut ProblemCollector<'_>) {
        if self.host_and_port().is_none() {
            found.note("mail.server", format!("{:?} is no address", self.server), "give HOST or HOST:PORT");
        }
        if self.from.parse::<lettre::message::Mailbox>().is_err() {
            found.note("mail.from", format!("{:?} is no address", self.from), "give one such as \"sftp@example.com\"");
        }
        if self.allowed_domains.is_empty() || self.allowed_domains.iter().any(|domain| domain.contains(['@', ' ', ',']))
        {
            found.note("mail.allowed_domains", "is no list of domains", "give one such as [\"example.com\"]");
        }
        if !self.helo_name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.:[]".contains(&byte)) {
            found.note("mail.helo_name", "is no host name", "give one such as \"sftp.example.com\"");
        }
        if self.username.is_empty() == self.password_file.is_some() {
            found.note("mail.password_file", "a login needs both username and password_file", "give both, or neither");
        }
        if self.password_file.is_some() && self.tls == MailTls::None {
            found.note("mail.tls", "the password would be sent in the clear", "give \"starttls\" or \"implicit\"");
        }
    }
}

pub(super) fn check(config: &Config, found: &mut ProblemCollector<'_>) {
    config.mail.iter().for_each(|mail| mail.check(found));
    for (number, receiver) in config.receiver.iter().enumerate() {
        let key = |field| format!("receiver[{number}].{field}");
        let is_repeated = config.receiver[..number].iter().any(|other| other.name == receiver.name);
        if is_repeated || !(1..=64).contains(&receiver.name.len()) {
            found.note(&key("name"), "is empty, too long or given twice", "give each its own, of 1 to 64 bytes");
        }
        if !receiver.hook.starts_with('/') && receiver.delivery().url().is_none() {
            found.note(&key("hook"), "is neither a program nor a URL", "give an absolute path, or http:// or https://");
        }
        if !(1..=300).contains(&receiver.timeout_seconds) {
            found.note(&key("timeout_seconds"), "is out of range", "give 1 to 300; 30 is usual");
        }
    }
}
