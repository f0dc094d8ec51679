//! The `[portal]` section and its validation.

use std::path::PathBuf;

use anyhow::Context;
use flotilla_api::{AddressHeader, TrustedProxies};
use flotilla_portal::{Accent, Brand, Logo, NoColour};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Listen;
use super::check::ProblemCollector;

const MAX_CONTACT_CHARACTERS: usize = 300;

/// The portal for partners. Timeouts, penalties and connection limits are those of `[sftp]`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PortalSection {
    /// The listeners. The portal is off without one.
    pub listen: Vec<Listen>,
    /// The certificate of the listeners. It is required unless all listeners are on loopback.
    pub tls: Option<PortalTlsSection>,
    /// The address that partners and guests open, such as `https://files.example.com`. Default: that of the request.
    pub public_url: String,
    /// The addresses or ranges of proxies that must name each client, in `proxy_header`.
    pub trusted_proxies: Vec<String>,
    /// `proxy-protocol` for proxies that pass TCP through, or `x-forwarded-for` for HTTP proxies.
    pub proxy_header: AddressHeader,
    /// The name on every page.
    pub title: String,
    /// The absolute path of a PNG, JPEG, WebP or SVG image of at most 1 MiB. Pages show it on white.
    pub logo_file: PathBuf,
    /// The colour of the bar, the buttons and the links, such as `#0a66b2`. Pages darken or lighten it as far as text needs.
    pub accent_color: String,
    /// A line of plain text on every page that says whom to ask, of at most 300 characters.
    pub contact: String,
    /// How long a login lasts, from 1 to 720 hours.
    #[schemars(range(min = 1, max = 720))]
    pub login_hours: u32,
    /// How long a new link may last, from 1 to 3,650 days.
    #[schemars(range(min = 1, max = 3_650))]
    pub max_link_days: u32,
    /// [Single sign-on](sign-on.md) for the portal.
    pub sign_on: Option<flotilla_sign_on::Settings>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PortalTlsSection {
    /// PEM chain of the certificate, leaf first.
    pub certificate_file: PathBuf,
    /// PEM private key of that certificate, without a passphrase. Only its owner may read it.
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
            logo_file: PathBuf::new(),
            accent_color: String::new(),
            contact: String::new(),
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

    /// Reads the logo's file.
    pub fn brand(&self) -> anyhow::Result<Brand> {
        let logo = self.logo().context("portal.logo_file")?;
        Ok(Brand::new(self.title.clone(), self.contact.clone(), logo, self.accent()?))
    }

    pub(super) fn logo(&self) -> anyhow::Result<Option<Logo>> {
        let file = &self.logo_file;
        if file.as_os_str().is_empty() {
            return Ok(None);
        }

        // The service has another working folder than the operator's `config check`.
        anyhow::ensure!(file.is_absolute(), "{} is not an absolute path", file.display());
        Logo::read(file).map(Some).with_context(|| file.display().to_string())
    }

    fn accent(&self) -> Result<Option<Accent>, NoColour> {
        if self.accent_color.is_empty() { Ok(None) } else { self.accent_color.parse().map(Some) }
    }

    pub(super) fn check(&self, found: &mut ProblemCollector<'_>) {
        if let Err(error) = self.accent() {
            found.note("portal.accent_color", error.to_string(), "give one such as \"#0a66b2\"");
        }
        if self.contact.chars().count() > MAX_CONTACT_CHARACTERS {
            found.note("portal.contact", "it is too long", format!("give at most {MAX_CONTACT_CHARACTERS} characters"));
        }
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
