//! The settings of an S3 bucket. They use SFTPGo's names where those exist.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::base_url;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct S3Settings {
    pub bucket: String,
    /// The bucket's region. Empty means us-east-1.
    pub region: String,
    /// The server's URL. Empty means AWS.
    pub endpoint: String,
    /// Put the bucket in the URL's path instead of its host name. Implied if the endpoint is an IP address.
    pub force_path_style: bool,
    pub credentials: Credentials,
    pub access_key: String,
    /// A role to assume with the credentials.
    pub role_arn: String,
    pub storage_class: String,
    pub acl: String,
    /// Server-side encryption: `AES256` or `aws:kms`.
    pub encryption: String,
    pub kms_key_id: String,
    /// Store the modification times that clients set as metadata. This costs a HEAD request for each listed file.
    pub keep_times: bool,
    /// Use one part size throughout, instead of growing the parts of large files.
    pub equal_parts: bool,
    /// Do not probe for or send conditional requests.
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

    /// R2 would refuse unequal parts only at the end of an upload.
    pub(super) fn has_equal_parts(&self) -> bool {
        self.equal_parts || self.endpoint.contains(".r2.cloudflarestorage.com")
    }

    /// Returns the bucket's URL. An error begins with the name of the invalid setting.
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
        // A wildcard certificate does not cover a bucket name with dots.
        Ok(match self.force_path_style || has_no_name || bucket.contains('.') {
            true => format!("{endpoint}/{bucket}"),
            false => endpoint.replacen("://", &format!("://{bucket}."), 1),
        })
    }
}
