//! The section `sign_on` of the console or the portal.

use std::collections::BTreeMap;
use std::path::PathBuf;

use openidconnect::url::{Host, Url};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Logins through an identity provider, by OpenID Connect.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The provider's issuer URL, exactly as the provider spells it.
    pub issuer: String,
    /// The id under which the provider knows this site.
    pub client_id: String,
    /// File with the client's secret. It is read at each login.
    pub client_secret_file: PathBuf,
    /// The claim that names a person. Only the provider's admins may be able to change it.
    pub name_claim: String,
    /// The scopes to ask for, beside `openid`.
    #[serde(default = "default_scopes")]
    pub scopes: Vec<String>,
    /// The value that each of these claims must have, or hold in its list. An example is `{ hd = "example.com" }`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub require: BTreeMap<String, String>,
    /// Only for the console. The first entry that matches a person chooses the admin.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub admins: Vec<AdminRule>,
    /// How long a login lasts before the provider is asked again, from 5 to 86,400 seconds.
    #[serde(default = "default_login_seconds")]
    #[schemars(range(min = 5, max = 86_400))]
    pub login_seconds: u32,
    /// PEM file of the CAs to trust for the provider, in place of the system's.
    pub ca_file: Option<PathBuf>,
    /// Reaches the provider through the proxy in `HTTPS_PROXY`.
    #[serde(default)]
    pub use_proxy: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdminRule {
    /// A claim such as `groups`. Dots reach nested claims, as in `realm_access.roles`.
    pub claim: String,
    /// The value that the claim must have, or hold in its list.
    pub value: String,
    /// The existing admin whose permissions and role the person gets.
    pub admin: String,
}

fn default_scopes() -> Vec<String> {
    vec!["profile".into(), "email".into()]
}

fn default_login_seconds() -> u32 {
    3_600
}

/// Returns whether nobody on the network can read or change what is sent to this URL.
pub fn is_secure_url(text: &str) -> bool {
    let Ok(url) = Url::parse(text) else { return false };
    let is_loopback = match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        Some(Host::Domain(name)) => name == "localhost",
        None => false,
    };

    let has_login = !url.username().is_empty() || url.password().is_some();
    !has_login && (url.scheme() == "https" || url.scheme() == "http" && is_loopback)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_secure_only_on_loopback() {
        for good in ["https://id.example.com/realms/a", "http://127.0.0.1:9000", "http://[::1]/", "http://localhost"] {
            assert!(is_secure_url(good), "{good}");
        }
        for bad in ["http://id.example.com", "http://127.0.0.1.example.com", "http://127.0.0.1@a.example", "id", ""] {
            assert!(!is_secure_url(bad), "{bad}");
        }
        assert!(!is_secure_url("javascript:alert(1)"));
    }
}
