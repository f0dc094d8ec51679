//! What administration asks of the holder of the cluster's keys. The keys themselves never come here.

use async_trait::async_trait;
use flotilla_auth::Secret;
use flotilla_model::{Command, PasswordMark};

/// A public SSH host key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostKeyView {
    pub algorithm: String,
    /// As OpenSSH shows it: `SHA256:…`.
    pub fingerprint: String,
    /// `ALGORITHM BASE64`.
    pub public_key: String,
}

/// Host keys of another server.
pub struct BroughtKeys {
    pub private_keys: Vec<Secret>,
    /// Present keys of other types are dropped.
    pub only: bool,
    pub allow_rsa: bool,
}

/// Makes keyed digests.
pub type Marker = Box<dyn Fn(&[u8]) -> PasswordMark + Send + Sync>;

/// One per node.
#[async_trait]
pub trait Vault: Send + Sync + 'static {
    /// SHA-256 of the cluster CA's certificate.
    fn ca_fingerprint(&self) -> [u8; 32];

    /// The host keys in the log, as far as this node has applied it.
    fn host_keys(&self) -> Result<Vec<HostKeyView>, String>;

    /// The host keys that were brought, or else new ones, sealed: the command that puts them in the place of those that are there now.
    fn new_host_keys(&self, brought: Option<&BroughtKeys>) -> Result<(Command, Vec<HostKeyView>), String>;

    /// A key for marks, sealed under this name with today's cluster key: the one that was sealed before, or else a new one.
    fn sealed_key(&self, name: &str, before: Option<&[u8]>) -> Result<Vec<u8>, String>;

    fn marker(&self, name: &str, sealed_key: &[u8]) -> Result<Marker, String>;

    /// Makes a new cluster key, gives it to the members, and seals all secrets with it: the command that puts them.
    /// A majority of the members must have the key first, since whoever loses it loses the secrets.
    async fn rotate_cluster_key(&self) -> Result<Command, String>;
}
