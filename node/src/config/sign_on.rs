//! Validates `[admin.sign_on]` and `[portal.sign_on]`.

use std::ops::RangeInclusive;

use flotilla_sign_on::{Settings, is_secure_url};

use super::Config;
use super::check::ProblemCollector;
use super::portal::is_site_address;

/// A shorter login could end before its first page, and the browser would go round and round.
const LOGIN_SECONDS: RangeInclusive<u32> = 5..=86_400;

/// The settings of one site that is served.
#[derive(Clone, Copy)]
pub struct SignOnSection<'a> {
    pub key: &'static str,
    pub settings: &'a Settings,
    pub public_url: &'a str,
}

impl Config {
    pub fn console_sign_on(&self) -> Option<SignOnSection<'_>> {
        if !self.admin.console {
            return None;
        }

        let settings = self.admin.sign_on.as_ref()?;
        Some(SignOnSection { key: "admin.sign_on", settings, public_url: &self.admin.public_url })
    }

    pub fn portal_sign_on(&self) -> Option<SignOnSection<'_>> {
        let portal = self.served_portal()?;
        Some(SignOnSection {
            key: "portal.sign_on",
            settings: portal.sign_on.as_ref()?,
            public_url: &portal.public_url,
        })
    }

    pub fn sign_on_sections(&self) -> impl Iterator<Item = SignOnSection<'_>> {
        self.console_sign_on().into_iter().chain(self.portal_sign_on())
    }
}

pub(super) fn check(config: &Config, found: &mut ProblemCollector<'_>) {
    for section in config.sign_on_sections() {
        section.check(found);
    }

    let Some(portal) = config.portal_sign_on() else { return };
    if !portal.settings.admins.is_empty() {
        found.note("portal.sign_on.admins", "the portal has no admins", "bind its users with `flotilla sign-on bind`");
    }

    let site = |section: SignOnSection<'_>| section.public_url.trim_end_matches('/').to_ascii_lowercase();
    if !portal.public_url.is_empty() && config.console_sign_on().map(site) == Some(site(portal)) {
        let what = "the portal has this address too, and one of the two would get the other's logins";
        found.note("admin.public_url", what, "give the console a host name or a port of its own");
    }
}

pub(super) fn warn(config: &Config, found: &mut ProblemCollector<'_>) {
    if config.console_sign_on().is_some_and(|section| section.settings.admins.is_empty()) {
        found.note("admin.sign_on.admins", "it is empty, so nobody can sign on", "see docs/sign-on.md");
    }
}

impl SignOnSection<'_> {
    fn check(self, found: &mut ProblemCollector<'_>) {
        let SignOnSection { key, settings, public_url } = self;
        if !is_site_address(public_url) || !is_secure_url(public_url) {
            let what = format!(
                "sign-on needs the site's address, with HTTPS unless it is on loopback, and has {public_url:?}"
            );
            found.note(&key.replace("sign_on", "public_url"), what, "give https://HOST or https://HOST:PORT");
        }

        let mut note = |name: &str, what: String, remedy: &str| found.note(&format!("{key}.{name}"), what, remedy);
        if !is_secure_url(&settings.issuer) || settings.issuer.contains(['?', '#', ' ']) {
            note("issuer", format!("{:?} is no issuer's URL", settings.issuer), "give https://HOST/PATH");
        }
        if settings.issuer.contains("/.well-known/") {
            note(
                "issuer",
                "this is the address of the provider's document".into(),
                "leave out /.well-known/ and the rest",
            );
        }
        if !LOGIN_SECONDS.contains(&settings.login_seconds) {
            note("login_seconds", format!("{} is out of range", settings.login_seconds), "give 5 to 86400");
        }
        for (name, value) in [("client_id", &settings.client_id), ("name_claim", &settings.name_claim)] {
            if value.is_empty() || value.trim() != value {
                note(name, "it is empty, or has a space at one end".into(), "see docs/sign-on.md");
            }
        }

        for (number, rule) in settings.admins.iter().enumerate() {
            if let Err(error) = flotilla_auth::name::record_name(&rule.admin) {
                note(&format!("admins[{number}].admin"), error.to_string(), "name an admin");
            }
            // A provider may send an empty claim for everybody who has no value.
            if rule.claim.is_empty() || rule.value.is_empty() {
                note(&format!("admins[{number}]"), "its claim or its value is empty".into(), "give both");
            }
        }
    }
}
