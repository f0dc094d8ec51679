//! The settings of an Azure container. They use SFTPGo's names where those exist.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const TIERS: [&str; 4] = ["Hot", "Cool", "Cold", "Archive"];

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AzureSettings {
    /// The storage account. A SAS URL can name it instead.
    pub account_name: String,
    /// The container. A SAS URL can name it instead.
    pub container: String,
    /// The end of the account's host name, or the account's URL. Empty means blob.core.windows.net.
    pub endpoint: String,
    /// The endpoint is the URL of an emulator, which has the account in its paths.
    pub use_emulator: bool,
    /// [How the node logs in](store-providers.md#azure). Empty keys never select the node's own identity.
    pub credentials: AzureCredentials,
    /// The Entra tenant of a client secret or a workload identity.
    pub tenant_id: String,
    /// The application of a client secret or a workload identity, or a user-assigned managed identity.
    pub client_id: String,
    /// The tier of new files: Hot, Cool, Cold or Archive. Empty means the account's default.
    pub access_tier: String,
    /// Accepts files above 5,000 MiB. Such a file cannot be read during its CLOSE, and **a failure then loses the old
    /// file too**.
    pub unsafe_large_files: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AzureCredentials {
    #[default]
    Static,
    ClientSecret,
    ManagedIdentity,
    WorkloadIdentity,
    Node,
}

#[derive(Clone, Default)]
pub struct AzureSecrets {
    pub account_key: String,
    pub sas_url: String,
    pub client_secret: String,
}

impl AzureSettings {
    /// Tells which kind of secret a storage's `secret_file` holds.
    pub fn secrets_from(&self, secret: &str) -> AzureSecrets {
        let mut secrets = AzureSecrets::default();
        if self.credentials == AzureCredentials::ClientSecret {
            secrets.client_secret = secret.to_owned();
        } else if secret.contains('&') {
            // Base64 has no such sign, and each SAS has several fields.
            secrets.sas_url = secret.to_owned();
        } else {
            secrets.account_key = secret.to_owned();
        }
        secrets
    }

    /// Returns the tier in Azure's spelling, or an empty text for none.
    pub(super) fn tier(&self) -> Result<&'static str, String> {
        let given = self.access_tier.trim();
        match TIERS.into_iter().find(|tier| tier.eq_ignore_ascii_case(given)) {
            Some(tier) => Ok(tier),
            None if given.is_empty() => Ok(""),
            None => Err("access_tier: give Hot, Cool, Cold or Archive".into()),
        }
    }
}
