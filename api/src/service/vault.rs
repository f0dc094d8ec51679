//! The interface to the holder of the cluster's keys. Those keys never enter this crate.

use async_trait::async_trait;
use flotilla_auth::Secret;
use flotilla_model::{Command, PasswordDigest};

use crate::error::{ApiError, Code};

/// A public SSH host key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostKeyView {
    pub algorithm: String,
    /// As OpenSSH shows it: `SHA256:…`.
    pub fingerprint: String,
    /// `ALGORITHM BASE64`.
    pub public_key: String,
}

/// Host keys to import from another server.
pub struct ImportedHostKeys {
    pub private_keys: Vec<Secret>,
    /// Whether to drop existing keys of other types.
    pub only: bool,
    pub allow_rsa: bool,
}

/// A function that computes keyed digests of passwords.
pub type PasswordMarker = Box<dyn Fn(&[u8]) -> PasswordDigest + Send + Sync>;

/// Performs the operations that need this node's copy of the cluster's keys.
#[async_trait]
pub trait Vault: Send + Sync + 'static {
    /// Returns the SHA-256 hash of the cluster CA's certificate.
    fn ca_fingerprint(&self) -> [u8; 32];

    /// Returns the public host keys in this node's applied state.
    fn host_keys(&self) -> Result<Vec<HostKeyView>, VaultError>;

    /// Seals the imported host keys, or newly generated ones, and returns the command that installs them.
    fn new_host_keys(&self, brought: Option<&ImportedHostKeys>) -> Result<(Command, Vec<HostKeyView>), VaultError>;

    /// Seals a key for password marks under `name` with the current cluster key. It reuses the key in `before`, or
    /// generates one.
    fn sealed_key(&self, name: &str, before: Option<&[u8]>) -> Result<Vec<u8>, VaultError>;

    fn marker(&self, name: &str, sealed_key: &[u8]) -> Result<PasswordMarker, VaultError>;

    /// Generates a cluster key, distributes it, and returns the command that stores the secrets sealed with it.
    ///
    /// A majority of the members must have the key first, because losing it loses the secrets.
    async fn rotate_cluster_key(&self) -> Result<Command, VaultError>;
}

/// Why an operation on the cluster's keys failed.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    /// The host keys in the request cannot be used.
    #[error("{0}")]
    InvalidKeys(String),
    /// The node could not read, seal or distribute a key.
    #[error("{0}")]
    Internal(String),
}

impl From<VaultError> for ApiError {
    fn from(error: VaultError) -> Self {
        match error {
            VaultError::InvalidKeys(reason) => ApiError::invalid(reason),
            VaultError::Internal(reason) => ApiError::new(Code::Internal, reason),
        }
    }
}
