//! The trait for operations that need the cluster's secret keys. The node implements it, so those keys never enter this
//! crate.

use async_trait::async_trait;
use flotilla_auth::Secret;
use flotilla_model::{Command, PasswordDigest};

use crate::error::{ApiError, Code};

/// A public SSH host key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostKeyView {
    pub algorithm: String,
    /// The key's fingerprint in OpenSSH's format, `SHA256:…`.
    pub fingerprint: String,
    /// The public key in OpenSSH's format, `ALGORITHM BASE64`.
    pub public_key: String,
    /// Whether the key is only announced, until the present key of its type is retired.
    pub is_next: bool,
}

impl From<HostKeyView> for flotilla_proto::admin::v1::HostKey {
    fn from(HostKeyView { algorithm, fingerprint, public_key, is_next }: HostKeyView) -> Self {
        Self { algorithm, fingerprint, public_key, next: is_next }
    }
}

/// A change of the cluster's host keys.
pub enum HostKeyChange {
    /// Replaces all keys by new ones.
    Rotate,
    Import(ImportedHostKeys),
    /// Generates keys of these types, or of all types that are in use.
    Add(Vec<String>),
    /// Removes the keys with these fingerprints.
    Retire(Vec<String>),
}

/// Host keys to import from another server.
pub struct ImportedHostKeys {
    pub private_keys: Vec<Secret>,
    /// Whether to also remove the existing host keys whose algorithms are not among the imported keys.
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

    /// Returns the host keys after a change, and the Raft command that installs them. It may compute for seconds.
    fn new_host_keys(&self, change: &HostKeyChange) -> Result<(Command, Vec<HostKeyView>), VaultError>;

    /// Returns the encrypted key that a user import needs to compute password digests.
    ///
    /// `before` holds the existing key, if any. Otherwise a new key is generated. The result is encrypted with the
    /// current cluster key, for storage as the secret called `name`.
    fn sealed_key(&self, name: &str, before: Option<&[u8]>) -> Result<Vec<u8>, VaultError>;

    fn marker(&self, name: &str, sealed_key: &[u8]) -> Result<PasswordMarker, VaultError>;

    /// Generates a new cluster key and sends it to the members. Returns the Raft command that stores the secrets
    /// re-encrypted with it.
    ///
    /// A majority of the members must have the key first, because losing it loses the secrets.
    async fn rotate_cluster_key(&self) -> Result<Command, VaultError>;

    /// Returns the Raft command after which no join secret that `node` may know admits anybody. With `is_kept`, the
    /// command only records that the node knows them. Returns `None` if there is nothing to change.
    async fn retire_join_secrets(
        &self,
        _node: flotilla_model::NodeId,
        _is_kept: bool,
    ) -> Result<Option<Command>, VaultError> {
        Ok(None)
    }

    /// Returns whether this node has a join secret that a removal has retired.
    async fn has_retired_join_secret(&self) -> bool {
        false
    }
}

/// Why an operation on the cluster's keys failed.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    /// The host keys in the request cannot be used.
    #[error("{0}")]
    InvalidKeys(String),
    /// The node could not read, encrypt or distribute a key.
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
