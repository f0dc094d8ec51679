//! The settings of an S3 bucket. They use SFTPGo's names where those exist.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::base_url;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct S3Settings {
    /// The bucket's name.
    pub bucket: String,
    /// The bucket's region. Empty means us-east-1.
    pub region: String,
    /// The server's URL. Empty means AWS.
    pub endpoint: String,
    /// Puts the bucket in the URL's path instead of its host name. An endpoint with an IP address implies it.
    pub force_path_style: bool,
    /// How the node logs in. `static` uses `access_key` and the secret, and `node` uses AWS's usual chain. Empty keys
    /// never select the node's own credentials.
    pub credentials: Credentials,
    /// The id of a static key.
    pub access_key: String,
    /// A role to assume with the credentials.
    pub role_arn: String,
    /// The external id that the role's trust policy demands.
    pub external_id: String,
    /// Accepts the charges of a requester-pays bucket.
    pub requester_pays: bool,
    /// The storage class of new files.
    pub storage_class: String,
    /// The canned ACL of new files.
    pub acl: String,
    /// Server-side encryption: `AES256` or `aws:kms`.
    pub encryption: String,
    /// The key for `aws:kms`.
    pub kms_key_id: String,
    /// Stores the times that clients set, as the metadata `mtime`. That costs a HEAD request for each listed file, and
    /// often a copy. The store must check `If-Match`. rclone needs this setting or `--size-only`, or else each sync
    /// finds every file changed.
    pub keep_times: bool,
    /// Gives all parts of an upload the same size, for stores that demand it.
    pub equal_parts: bool,
    /// Sends no conditional requests. By default, a node tests which conditions the store checks.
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

    pub(super) fn is_aws(&self) -> bool {
        self.endpoint.is_empty() || self.endpoint.contains(".amazonaws.")
    }

    /// Refuses the settings that need AWS's own services, if the bucket is at Google.
    pub(super) fn check_for_google(&self) -> Result<(), String> {
        if !is_google(&self.endpoint) {
            return Ok(());
        }

        let has_aws_role = matches!(self.credentials, Credentials::Ec2 | Credentials::Ecs | Credentials::WebIdentity);
        if has_aws_role || !self.role_arn.is_empty() {
            let key = if has_aws_role { "credentials" } else { "role_arn" };
            return Err(format!("{key}: Google takes no role here: give an HMAC key as access_key and its secret"));
        }
        if self.encryption.starts_with("aws:") || !self.kms_key_id.is_empty() {
            return Err("encryption: Google knows no key of AWS: give the bucket a default key in Cloud KMS".into());
        }
        Ok(())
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
            "" => format!("https://s3.{region}.{}", aws_domain(region)),
            endpoint => base_url("endpoint", endpoint)?,
        };
        let is_address = |host: &str| host.starts_with('[') || host.parse::<std::net::Ipv4Addr>().is_ok();
        let has_no_name = endpoint.parse::<http::Uri>().is_ok_and(|url| url.host().is_some_and(is_address));
        // A wildcard certificate does not cover a bucket name with dots.
        Ok(match self.force_path_style || has_no_name || bucket.contains('.') || is_google(&endpoint) {
            true => format!("{endpoint}/{bucket}"),
            false => endpoint.replacen("://", &format!("://{bucket}."), 1),
        })
    }
}

/// Returns whether an S3 endpoint belongs to Google Cloud Storage.
pub fn is_google(endpoint: &str) -> bool {
    let Ok(url) = endpoint.trim().to_ascii_lowercase().parse::<http::Uri>() else { return false };
    url.host().is_some_and(|host| host.ends_with(".googleapis.com"))
}

fn aws_domain(region: &str) -> &'static str {
    match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cloud_gets_its_own_address() {
        let cases = [
            ("eu-west-1", "", "https://b.s3.eu-west-1.amazonaws.com"),
            ("cn-north-1", "", "https://b.s3.cn-north-1.amazonaws.com.cn"),
            ("eusc-de-east-1", "", "https://b.s3.eusc-de-east-1.amazonaws.eu"),
            ("", "https://Storage.GoogleAPIs.com/", "https://Storage.GoogleAPIs.com/b"),
        ];

        for (region, endpoint, url) in cases {
            let settings = S3Settings {
                bucket: "b".into(),
                region: region.into(),
                endpoint: endpoint.into(),
                ..Default::default()
            };
            assert_eq!(settings.url().unwrap(), url);
            assert_eq!(settings.is_aws(), endpoint.is_empty());
        }
    }
}
