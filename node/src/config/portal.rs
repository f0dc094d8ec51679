//! The `[portal]` section and its validation.

use std::path::PathBuf;

use flotilla_api::{AddressHeader, TrustedProxies};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Listen;
use super::check::ProblemCollector;

/// The portal for partners. Timeouts, penalties and connection limits are those of `[sftp]`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PortalSection {
    /// The listeners. The portal is off without one.
    pub listen: Vec<Listen>,
    /// Required unless all listeners are on loopback.
    pub tls: Option<PortalTlsSection>,
    /// The address that partners and guests open, such as `https://files.example.com`. Default: that of the request.
    pub public_url: String,
    /// The addresses or ranges of proxies that must name each client, in `proxy_header`.
    pub trusted_proxies: Vec<String>,
    /// `proxy-protocol` for proxies that pass TCP through, or `x-forwarded-for` for HTTP proxies.
    pub proxy_header: AddressHeader,
    /// The name on every page.
    pub title: String,
    /// How long a login lasts.
    #[schemars(range(min = 1, max = 720))]
    pub login_hours: u32,
    /// How long a new link may last.
    #[schemars(range(min = 1, max = 3_650))]
    pub max_link_days: u32,
    pub sign_on: Option<flotilla_sign_on::Settings>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PortalTlsSection {
    /// PEM chain of the certificate, leaf first.
    pub certificate_file: PathBuf,
    /// PEM private key of that certificate, readable by its owner only.
    pub key_file: PathBuf,
}

impl Default for PortalSection {
    fn default() -> Self {
        let (public_url, title) = (String::new(), "File exchange".to_owned());
        PortalSection {
            listen: Vec::new(),
            tls: None,
            public_url,
            trusted_proxies: Vec::new(),
            proxy_header: AddressHeader::default(),
            title,
            login_hours: 12,
            max_link_days: 30,
            sign_on: None,
        }
    }
}

impl PortalSection {
    pub fn proxies(&self) -> anyhow::Result<TrustedProxies> {
        Ok(TrustedProxies { addresses: super::sftp::ranges(&self.trusted_proxies)?, header: self.proxy_header })
    }

    pub(super) fn check(&self, found: &mut ProblemCollector<'_>) {
        if let Some(open) = self.listen.iter().find(|listen| self.tls.is_none() && !listen.address.ip().is_loopback()) {
            let what = format!("missing, but {} is not on loopback", open.address);
            found.note("portal.tls", what, "give certificate_file and key_file");
        }
        if !self.public_url.is_empty() && !is_site_address(&self.public_url) {
            let what = format!("{:?} is not the address of a whole site", self.public_url);
            found.note("portal.public_url", what, "give https://HOST or https://HOST:PORT");
        }
        for (key, value, most) in
            [("portal.login_hours", self.login_hours, 720), ("portal.max_link_days", self.max_link_days, 3_650)]
        {
            if !(1..=most).contains(&value) {
                found.note(key, format!("{value} is out of range"), format!("give 1 to {most}"));
            }
        }
    }
}

/// Returns whether a URL has a scheme and a host, and no path.
pub fn is_site_address(url: &str) -> bool {
    let host = ["https://", "http://"].iter().find_map(|scheme| url.strip_prefix(scheme));
    host.and_then(|host| flotilla_console::PublicAddress::parse(host.trim_end_matches('/'))).is_some()
}
