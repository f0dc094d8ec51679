//! What an operator says of a Swift account.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SwiftSettings {
    pub auth_url: String,
    /// 1: Swift's own. 2 or 3: Keystone.
    pub auth_version: u8,
    /// `ACCOUNT:USER`, `TENANT.USER` or `PROJECT@DOMAIN.USER@DOMAIN`, by the version.
    pub username: String,
    pub tenant_separator: String,
    pub domain_separator: String,
    /// Empty: the first in Keystone's catalog.
    pub region: String,
    pub service_type: String,
    /// `public`, `internal` or `admin`.
    pub endpoint_type: String,
    /// New containers get this policy, and those of another are hidden.
    pub storage_policy: String,
    /// Listings leave out the `.part` folders of large files.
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
    /// The tenant, which may be empty, and the user.
    pub(super) fn names(&self) -> (&str, &str) {
        self.username.split_once(&self.tenant_separator).unwrap_or(("", &self.username))
    }

    /// The same for all users of one Swift account.
    pub fn tenant(&self) -> &str {
        let separator = if self.auth_version == 1 { ":" } else { &self.tenant_separator };
        self.username.split(separator).next().unwrap_or_default()
    }
}
