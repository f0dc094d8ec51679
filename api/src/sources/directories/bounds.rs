//! Confines a directory's answers to the homes, stores, folders, groups and roles that its section allows.

use flotilla_model::{Name, UserSpec};
use flotilla_session::credentials::directory::DirectoryVerdict;
use flotilla_sftpgo::azure::Container;
use serde_json::Value;

use crate::error::ApiError;
use crate::service::Service;

const AZURE: &str = "azblobconfig";

/// What one directory may give. In a list, `*` allows everything.
pub struct DirectoryBounds {
    pub name: String,
    /// Whether the directory's users become ordinary users at their first login.
    pub new_users_only: bool,
    /// Whether the directory creates no user, and stores nothing but links.
    pub credentials_only: bool,
    /// The source whose rows must be imported before the directory creates users.
    pub after_import: Option<Name>,
    /// The fields that a server writes. It is `None` for a hook, which writes all fields.
    pub fields: Option<Vec<&'static str>>,
    /// The folder that holds the homes, or empty if there is none.
    pub home_below: String,
    pub stores: Vec<String>,
    pub folders: Vec<String>,
    pub groups: Vec<String>,
    pub roles: Vec<String>,
}

impl DirectoryBounds {
    /// Returns a refusal whose text continues "directory NAME".
    pub fn refused(&self, why: &str) -> DirectoryVerdict {
        DirectoryVerdict::Refused(format!("directory {} {why}", self.name))
    }

    /// Checks what `after` adds to `before`. `new_store` holds the settings of the user's store, if they change.
    pub(super) fn check(
        &self,
        service: &Service,
        before: Option<&UserSpec>,
        after: &UserSpec,
        new_store: Option<&Value>,
    ) -> Result<(), ApiError> {
        let is_below = || service.root_of(&self.home_below).is_ok_and(|top| top.contains(&after.home));
        match new_store {
            Some(filesystem) => check_store(&self.stores, filesystem)?,
            None if before.is_some_and(|before| before.home == after.home) || is_below() => {}
            None => return Err(outside("home_dir", &service.home_dir(&after.home), "home_below")),
        }
        let groups = after.groups.iter().filter(|one| before.is_none_or(|before| !before.groups.contains(one)));
        check_names("groups", groups.map(|one| &one.group), "allowed_groups", &self.groups)?;
        let mounts = after.rules.mounts.iter();
        let mounts = mounts.filter(|one| before.is_none_or(|before| !before.rules.mounts.contains(one)));
        check_names("virtual_folders", mounts.map(|one| &one.folder), "allowed_folders", &self.folders)?;
        let role = after.role.iter().filter(|_| before.is_none_or(|before| before.role != after.role));
        check_names("role", role, "allowed_roles", &self.roles)
    }
}

fn check_names<'a>(
    field: &str,
    mut names: impl Iterator<Item = &'a Name>,
    key: &str,
    allowed: &[String],
) -> Result<(), ApiError> {
    let forbidden = names.find(|name| !allowed.iter().any(|one| one == "*" || one == name.as_str()));
    forbidden.map_or(Ok(()), |name| Err(outside(field, name.as_str(), key)))
}

/// Checks a store's address, `ENDPOINT/BUCKET/KEY_PREFIX`, against the allowed beginnings.
fn check_store(allowed: &[String], filesystem: &Value) -> Result<(), ApiError> {
    let (table, server) = match filesystem["provider"].as_u64() {
        Some(1) => ("s3config", "endpoint"),
        Some(3) => (AZURE, "endpoint"),
        Some(100) => ("swiftconfig", "auth_url"),
        _ => ("tahoeconfig", "endpoint"),
    };
    let settings = &filesystem[table];
    let credentials = &settings["credentials"];
    if !credentials.is_null() && !matches!(credentials.as_str(), Some("" | "static" | "client-secret")) {
        let field = format!("filesystem.{table}.credentials");
        return Err(ApiError::field(field, "a directory cannot lend the node's identity"));
    }

    let text = |key: &str| settings[key].as_str().unwrap_or_default().trim_matches('/');
    let container = (table == AZURE).then(|| Container::of(settings)).transpose();
    let container = container.map_err(|why| ApiError::field("filesystem.azblobconfig", why))?;
    let (server, bucket) = match &container {
        Some(container) => (container.account_url.as_str(), container.name.as_str()),
        None if text(server).is_empty() => ("s3:/", text("bucket")),
        None => (text(server), text("bucket")),
    };
    let address = Vec::from_iter([server, bucket, text("key_prefix")].into_iter().filter(|part| !part.is_empty()));
    let address = address.join("/") + "/";
    // An entry must name the whole endpoint. Otherwise an endpoint's path could pose as a bucket.
    let covers = |one: &str| address.starts_with(&format!("{one}/")) && one.len() >= server.len();
    if allowed.iter().any(|one| one == "*" || covers(one.trim_end_matches('/'))) {
        return Ok(());
    }
    Err(outside("filesystem", &address, "allowed_stores"))
}

fn outside(field: &str, value: &str, key: &str) -> ApiError {
    ApiError::field(field, format_args!("{value:?} is not within the directory's {key}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_store_must_begin_with_an_allowed_address() {
        let allows = |endpoint: &str, bucket: &str, key_prefix: &str| {
            let settings = json!({"endpoint": endpoint, "bucket": bucket, "key_prefix": key_prefix});
            let allowed = ["https://s3.test/b/in".into(), "s3://c".into()];
            super::check_store(&allowed, &json!({"provider": 1, "s3config": settings})).is_ok()
        };
        assert!(allows("https://s3.test/", "b", "in/ann/") && allows("", "c", ""));
        assert!(!allows("https://s3.test", "b", "") && !allows("https://s3.test", "b", "inner"));
        assert!(!allows("https://s3.test/b/in/../..", "other", "") && !allows("", "cc", ""));
    }

    #[test]
    fn a_container_is_judged_by_the_address_that_its_requests_go_to() {
        let allows = |settings| {
            let allowed = ["https://acme.blob.core.windows.net/in".into()];
            let decoy = json!({"endpoint": allowed[0]});
            super::check_store(&allowed, &json!({"provider": 3, "azblobconfig": settings, "tahoeconfig": decoy}))
                .is_ok()
        };

        assert!(allows(json!({"account_name": "acme", "container": "in"})));
        assert!(allows(json!({"sas_url": "https://acme.blob.core.windows.net/in?sig=x"})));
        assert!(!allows(json!({"account_name": "acme", "container": "inner"})));
        assert!(!allows(json!({"account_name": "acme", "container": "in", "sas_url": "https://other.test/in?sig=x"})));
        assert!(!allows(json!({"account_name": "acme", "container": "in", "credentials": "managed-identity"})));
    }
}
