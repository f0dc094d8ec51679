//! Lends the cluster key to the verifier of one-time codes.

use std::sync::Arc;

use flotilla_auth::Secret;
use flotilla_model::SealedSecret;
use flotilla_session::login::Sealer;

use crate::secrets::Keyring;

pub(super) struct ClusterSealer {
    pub keyring: Arc<Keyring>,
    pub cluster_id: String,
}

impl Sealer for ClusterSealer {
    fn seal(&self, name: &str, plain: &Secret) -> Result<Vec<u8>, String> {
        self.keyring.seal(&self.cluster_id, name, plain.expose()).map_err(|error| error.to_string())
    }

    fn unseal(&self, secret: &SealedSecret) -> Result<Secret, String> {
        let plain = self.keyring.open(&self.cluster_id, secret.sealed_as(), &secret.sealed);
        plain.map(Secret::new).map_err(|error| error.to_string())
    }
}

impl std::fmt::Debug for ClusterSealer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ClusterSealer")
    }
}
