//! Object stores that are configured per user. Encrypts their settings for the admin API, and connects to the stores
//! for sessions.

use std::sync::Arc;

use async_trait::async_trait;
use flotilla_api::{FilesystemError, Filesystems, WithSecret};
use flotilla_model::{Root, SealedSecret, UserSpec};
use flotilla_session::{ExternalUser, LoginUnavailable, UserStorageFactory};
use flotilla_stores::{Swift, SwiftSettings};
use flotilla_vfs::{Storage, VfsError, VfsResult, sample};
use serde_json::{Value, json};

use super::filesystem::{Filesystem, Provider, root_at};
use super::{Location, Stores};
use crate::secrets::Keyring;

const MAX_SETTINGS_BYTES: usize = 16 << 10;
/// The prefix of the storage name for users whose passwords are verified by Swift (`stores.pass_through`).
const PASS_THROUGH_PREFIX: &str = "passed";

pub struct UserStores {
    pub stores: Stores,
    pub keyring: Arc<Keyring>,
    pub cluster_id: String,
}

impl std::fmt::Debug for UserStores {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("UsersStores")
    }
}

impl UserStores {
    fn unsealed(&self, secret: &SealedSecret) -> Result<Filesystem, String> {
        let plain = self
            .keyring
            .open(&self.cluster_id, secret.sealed_as(), &secret.sealed)
            .map_err(|error| error.to_string())?;
        serde_json::from_slice(&plain).map_err(|_| format!("secret {} is of a newer version", secret.name))
    }

    /// Returns the address of a user's object store. It comes from the encrypted settings in `secret`, or from the
    /// node's configuration if Swift verifies the user's password.
    pub fn location(&self, home: &Root, secret: Option<&SealedSecret>) -> Option<Location> {
        if let Some(secret) = secret {
            return Some(self.unsealed(secret).ok()?.location());
        }
        let through = self.stores.section.pass_through.as_ref().filter(|_| self.checks_password(Some(home)))?;
        Some(Location {
            provider: Provider::Swift as u8,
            endpoint: through.swift.auth_url.clone(),
            ..Location::default()
        })
    }

    fn sealed(&self, name: &str, filesystem: &Filesystem) -> Result<Vec<u8>, String> {
        let plain = Some(json!(filesystem).to_string()).filter(|plain| plain.len() <= MAX_SETTINGS_BYTES);
        let plain = plain.ok_or("provider: its settings are longer than 16 KiB")?;
        self.keyring.seal(&self.cluster_id, name, plain.as_bytes()).map_err(|error| error.to_string())
    }
}

#[async_trait]
impl Filesystems for UserStores {
    fn seal(
        &self,
        name: &str,
        input: &Value,
        before: Option<&SealedSecret>,
    ) -> Result<WithSecret<Root>, FilesystemError> {
        let before = before.and_then(|secret| self.unsealed(secret).ok());
        let now = Filesystem::read(input, before.as_ref()).map_err(invalid_field)?;
        let sealed =
            (before.as_ref() != Some(&now)).then(|| self.sealed(name, &now)).transpose().map_err(invalid_field)?;
        let home = now.open(&self.stores).map_err(invalid_field)?.0;
        before.map_or(Ok(()), |before| now.check_passphrase(&before, &self.stores)).map_err(invalid_field)?;
        Ok(WithSecret { record: home, sealed })
    }

    async fn probe(&self, secret: &SealedSecret) -> Result<Option<String>, FilesystemError> {
        let (home, storage) =
            self.unsealed(secret).map_err(FilesystemError::Secret)?.open(&self.stores).map_err(invalid_field)?;
        let read = async {
            Ok(storage.is_root_used(home.path()).await?
                && sample::check_passphrase(&*storage.open_root(home.path(), 0).await?).await?)
        };
        Ok(match read.await {
            Err(VfsError::Undecryptable(why)) => {
                return Err(invalid_field(format!(
                    "cryptconfig.passphrase: it does not fit the files in this store: {why}"
                )));
            }
            Err(VfsError::Denied) => Some("the keys may not list this key_prefix: on S3, allow s3:ListBucket".into()),
            Err(VfsError::NotFound) => {
                Some("the server does not know this place: check the endpoint's port and path".into())
            }
            Err(error) => Some(error.to_string()),
            Ok(_) => storage.check_writable(home.path()).await.err().map(|error| match error {
                VfsError::Denied => {
                    "the keys may only read: uploads need s3:PutObject, s3:DeleteObject and s3:AbortMultipartUpload"
                        .into()
                }
                error => error.to_string(),
            }),
        })
    }

    fn show(&self, secret: &SealedSecret) -> Result<Value, FilesystemError> {
        Ok(self.unsealed(secret).map_err(FilesystemError::Secret)?.redacted())
    }

    fn reseal(&self, secret: &SealedSecret) -> Result<Vec<u8>, FilesystemError> {
        self.unsealed(secret)
            .and_then(|settings| self.sealed(secret.sealed_as(), &settings))
            .map_err(FilesystemError::Secret)
    }
}

#[async_trait]
impl UserStorageFactory for UserStores {
    fn open(&self, filesystem: &SealedSecret) -> VfsResult<Arc<dyn Storage>> {
        let opened = self.unsealed(filesystem).and_then(|settings| settings.open(&self.stores));
        opened.map(|(_, storage)| storage).map_err(VfsError::StorageRefused)
    }

    fn checks_password(&self, home: Option<&Root>) -> bool {
        let is_passed = |home: &Root| {
            home.path().is_empty() && home.storage.as_str().split('-').next() == Some(PASS_THROUGH_PREFIX)
        };
        self.stores.section.pass_through.is_some() && home.is_none_or(is_passed)
    }

    async fn log_in(&self, username: &str, password: &str) -> Result<Option<ExternalUser>, LoginUnavailable> {
        let Some(through) = &self.stores.section.pass_through else { return Ok(None) };
        let settings = SwiftSettings { username: username.to_owned(), ..through.swift.clone() };
        let swift = Swift::new(settings, password, self.stores.clients()?.unrestricted.clone())?;
        let Some((url, username)) = swift.identify().await.map_err(|error| error.to_string())? else { return Ok(None) };
        // A user name cannot contain a colon.
        let username = flotilla_auth::name::username(&username.replace(':', "+")).map_err(|error| error.to_string())?;
        // Identify the home by the Swift account only, because nodes may reach it through different proxies.
        let home = root_at(PASS_THROUGH_PREFIX, &[url.rsplit('/').next().unwrap_or_default()], "")?;
        let storage =
            self.stores.storage(home.storage.as_str(), Box::new(swift), "", through.upload_part_size, None)?;
        let spec = UserSpec {
            max_sessions: through.max_sessions,
            quota_size: through.quota_size,
            quota_files: through.quota_files,
            description: "added at its first login through Swift".into(),
            ..UserSpec::new(home)
        };
        Ok(Some(ExternalUser { username, spec, storage }))
    }
}

/// Converts a `field: reason` message into an invalid-field error. A message without a field name is reported for the
/// field `provider`.
fn invalid_field(message: String) -> FilesystemError {
    let (field, reason) = message.split_once(": ").unwrap_or(("provider", &message));
    FilesystemError::InvalidField { field: field.into(), reason: reason.into() }
}
