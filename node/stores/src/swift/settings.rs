//! The settings of a Swift account.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SwiftSettings {
    /// The URL of the authentication service.
    pub auth_url: String,
    /// The authentication API: 1 for Swift's own, 2 or 3 for Keystone.
    pub auth_version: u8,
    /// `ACCOUNT:USER` for version 1, `TENANT.USER` for 2, or `PROJECT@DOMAIN.USER@DOMAIN` for 3.
    pub username: String,
    /// The separator between the tenant or project and the user in a login name.
    pub tenant_separator: String,
    /// The separator before a domain in a login name.
    pub domain_separator: String,
    /// The region. Empty means the first in Keystone's catalog.
    pub region: String,
    /// The type of the service in Keystone's catalog.
    pub service_type: String,
    /// The endpoint in Keystone's catalog: `public`, `internal` or `admin`.
    pub endpoint_type: String,
    /// The storage policy of new containers. Containers with another policy are hidden.
    pub storage_policy: String,
    /// Hides the `.part` folders of large files from listings.
    pub hide_part_dir: bool,
}

impl Default for SwiftSettings {
    fn default() -> Self {
        SwiftSettings {
            auth_url: String::new(),
            auth_version: 1,
            username: String::new(),
            tenant_separator: ".".into(),
            domain_separator: "@".into(),
            region: String::new(),
            service_type: "object-store".into(),
            endpoint_type: "public".into(),
            storage_policy: String::new(),
            hide_part_dir: false,
        }
    }
}

impl SwiftSettings {
    /// Splits the username into the tenant, which may be empty, and the user.
    pub(super) fn names(&self) -> (&str, &str) {
        self.username.split_once(&self.tenant_separator).unwrap_or(("", &self.username))
    }

    /// Returns the part of the username that all users of one Swift account share.
    pub fn tenant(&self) -> &str {
        let separator = if self.auth_version == 1 { ":" } else { &self.tenant_separator };
        self.username.split(separator).next().unwrap_or_default()
    }
}
