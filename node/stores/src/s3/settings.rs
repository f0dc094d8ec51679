//! What an operator says of a bucket, in SFTPGo's words where it has some.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::base_url;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct S3Settings {
    pub bucket: String,
    /// Empty: us-east-1.
    pub region: String,
    /// Empty: AWS.
    pub endpoint: String,
    /// The bucket is named in the path, not in the host. An endpoint that is an address implies it.
    pub force_path_style: bool,
    pub credentials: Credentials,
    pub access_key: String,
    /// A role that is assumed with those credentials.
    pub role_arn: String,
    pub storage_class: String,
    pub acl: String,
    /// Encryption by the server: `AES256` or `aws:kms`.
    pub encryption: String,
    pub kms_key_id: String,
    /// Times that clients set are stored as metadata. That costs a HEAD for each listed file.
    pub keep_times: bool,
    /// Parts do not grow in large files.
    pub equal_parts: bool,
    /// No condition is probed or sent with a change.
    pub no_conditions: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Credentials {
    #[default]
    Static,
    Node,
    Ec2,
    Ecs,
    WebIdentity,
    Anonymous,
}

#[derive(Clone, Default)]
pub struct S3Secrets {
    pub access_secret: String,
    pub session_token: String,
    pub sse_customer_key: String,
}

impl S3Settings {
    pub(super) fn region(&self) -> &str {
        if self.region.is_empty() { "us-east-1" } else { &self.region }
    }

    /// The bucket's URL. An error begins with the key that is wrong.
    pub(super) fn url(&self) -> Result<String, String> {
        let (bucket, region) = (&self.bucket, self.region());
        for (key, name) in [("bucket", bucket.as_str()), ("region", region)] {
            let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
            if !is_plain || !name.starts_with(char::is_alphanumeric) {
                return Err(format!("{key}: give a name of letters, digits and . - _"));
            }
        }
        let endpoint = match self.endpoint.as_str() {
            "" => format!("https://s3.{region}.amazonaws.com{}", if region.starts_with("cn-") { ".cn" } else { "" }),
            endpoint => base_url("endpoint", endpoint)?,
        };
        let is_address = |host: &str| host.starts_with('[') || host.parse::<std::net::Ipv4Addr>().is_ok();
        let has_no_name = endpoint.parse::<http::Uri>().is_ok_and(|url| url.host().is_some_and(is_address));
        // A wildcard certificate covers no name with dots.
        Ok(match self.force_path_style || has_no_name || bucket.contains('.') {
            true => format!("{endpoint}/{bucket}"),
            false => endpoint.replacen("://", &format!("://{bucket}."), 1),
        })
    }
}
