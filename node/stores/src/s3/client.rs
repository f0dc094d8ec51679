//! Builds and signs a bucket's requests, and reads its errors.

use std::sync::atomic::AtomicBool;

use async_trait::async_trait;
use base64::prelude::*;
use bytes::Bytes;
use flotilla_vfs::{VfsError, VfsResult};
use http::{HeaderValue, Method, Request};
use reqsign_aws_v4::Credential;
use sha2::{Digest, Sha256};
use tokio::sync::OnceCell;

use super::probe::ProbedBuckets;
use super::settings::{S3Secrets, S3Settings, is_google};
use super::{credentials, xml};
use crate::call::{Server, StoreRequest, StoreResponse, TRY_AGAIN, md5_of};
use crate::http::Http;
use crate::keys::Keys;
use crate::metadata::{S3_METADATA, STORAGE_CLASS};
use crate::store::{ARCHIVED, Conditions, Draft};

/// A client for one S3 bucket.
pub struct S3 {
    pub(super) settings: S3Settings,
    pub(super) probed: OnceCell<Conditions>,
    pub(super) buckets: ProbedBuckets,
    pub(super) url: String,
    http: Http,
    keys: Option<Keys<Credential>>,
    pub(super) customer_key: Option<[u8; 32]>,
    /// Whether the store supports UploadPartCopy. This is assumed until the store refuses one.
    pub(super) copies_parts: AtomicBool,
    is_google: bool,
}

impl S3 {
    /// Creates a client. `http` connects to the bucket. `for_keys` fetches credentials from the services that the
    /// node's environment names.
    pub fn new(
        settings: S3Settings,
        secrets: &S3Secrets,
        http: Http,
        for_keys: &Http,
        buckets: ProbedBuckets,
    ) -> Result<Self, String> {
        let url = settings.url()?;
        settings.check_for_google()?;
        let keys = credentials::keys(&settings, secrets, for_keys)?;

        // Derive the key as SFTPGo does, so that its files can be read.
        let derive = |key: &[u8]| key.try_into().unwrap_or_else(|_| Sha256::digest(key).into());
        let customer_key = Some(secrets.sse_customer_key.as_bytes()).filter(|key| !key.is_empty()).map(derive);

        // Google has neither conditions nor UploadPartCopy. It also takes only one change of a key in a second, so a
        // probe would delay the first upload by many seconds.
        let is_google = is_google(&settings.endpoint);
        let probed = OnceCell::new_with((settings.no_conditions || is_google).then(Conditions::default));
        let copies_parts = AtomicBool::new(!is_google);
        Ok(S3 { settings, probed, buckets, url, http, keys, customer_key, copies_parts, is_google })
    }

    pub(super) fn probed_conditions(&self) -> Conditions {
        self.probed.get().copied().unwrap_or_default()
    }

    pub(super) fn keyed_request(&self, method: Method, key: &str) -> StoreRequest {
        let call = StoreRequest::new(method, key);
        let Some(key) = self.customer_key else { return call };
        let name = |end| format!("x-amz-server-side-encryption-customer-{end}");
        let call = call.header(&name("algorithm"), "AES256").header(&name("key"), &BASE64_STANDARD.encode(key));
        call.header(&name("key-md5"), &BASE64_STANDARD.encode(md5::Md5::digest(key)))
    }

    /// Builds a request with the ACL and encryption headers. A bucket policy may require them on every object.
    pub(super) fn write_request(&self, method: Method, key: &str) -> StoreRequest {
        self.keyed_request(method, key)
            .header("x-amz-acl", &self.settings.acl)
            .header("x-amz-server-side-encryption", &self.settings.encryption)
            .header("x-amz-server-side-encryption-aws-kms-key-id", &self.settings.kms_key_id)
    }

    pub(super) fn draft_request(&self, method: Method, draft: &Draft) -> StoreRequest {
        self.write_request(method, &draft.key)
            .header(STORAGE_CLASS, &self.settings.storage_class)
            .with_metadata(draft, &S3_METADATA)
    }

    pub(super) fn part(&self, draft: &Draft, number: usize) -> StoreRequest {
        self.keyed_request(Method::PUT, &draft.key).query("partNumber", number + 1).query("uploadId", &draft.id)
    }

    pub(super) fn complete_request(&self, draft: &Draft, tags: &[String]) -> StoreRequest {
        self.keyed_request(Method::POST, &draft.key).query("uploadId", &draft.id).body(xml::parts(tags))
    }
}

impl S3 {
    /// Logs the store's error message, which clients do not see. Skips routine errors such as missing keys and failed
    /// conditions.
    fn log_refusal(&self, method: &Method, response: &StoreResponse, fields: &xml::ResponseFields) {
        let (bucket, status, code) = (&self.settings.bucket, response.status, &response.code);
        if !matches!(code.as_str(), "" | "NoSuchKey" | "NoSuchUpload" | "PreconditionFailed" | "InvalidRange") {
            let short = |text: &str| text.chars().take(1_000).collect::<String>();
            let request_id = short(fields.request_id.as_deref().unwrap_or(response.header("x-amz-request-id")));
            let error = short(fields.message.as_deref().unwrap_or_default());
            tracing::warn!(sender = "storage", bucket, %method, status, code, error, request_id, "the store refused a request");
        }
    }
}

#[async_trait]
impl Server for S3 {
    fn http(&self) -> &Http {
        &self.http
    }

    async fn build_request(&self, call: &StoreRequest) -> VfsResult<Request<Bytes>> {
        let (mut head, body) = call.at(&self.url)?.into_parts();
        if self.settings.requester_pays {
            head.headers.insert("x-amz-request-payer", HeaderValue::from_static("requester"));
        }
        if !body.is_empty() || (head.method == Method::PUT && !head.headers.contains_key("x-amz-copy-source")) {
            // Object Lock requires this header.
            let checksum = BASE64_STANDARD.encode(md5_of(body.clone()).await?);
            // AWS's directory buckets refuse it, so they cannot be used.
            head.headers.insert("content-md5", checksum.parse().expect("Base64 fits a header"));
        }
        if let Some(keys) = &self.keys {
            // reqsign takes only ASCII. It also does not join a run of spaces, as the store does before its check.
            let is_signable = |value: &HeaderValue| value.to_str().is_ok_and(|text| !text.contains("  "));
            if !head.headers.values().all(is_signable) {
                return Err(VfsError::Invalid(
                    "the store's settings and the file's metadata must be ASCII, without two spaces in a row",
                ));
            }

            keys.sign(&mut head, &keys.current().await?, None).await?;
        }

        // Without this header, Google unpacks an object that is stored with gzip, and omits its size. The header stays
        // unsigned, because Google changes it before it checks the signature.
        if self.is_google && head.uri.query().is_none() {
            head.headers.insert("accept-encoding", HeaderValue::from_static("gzip"));
        }
        Ok(Request::from_parts(head, body))
    }

    async fn inspect_response(&self, method: &Method, response: &mut StoreResponse) -> VfsResult<bool> {
        // A copy or a complete may fail after its status 200. The body of a successful GET is a user's file.
        if response.status >= 300 || method != Method::GET {
            let fields = xml::response_fields(response);
            response.code = fields
                .code
                .as_deref()
                .unwrap_or_default()
                .chars()
                .filter(char::is_ascii_alphanumeric)
                .take(64)
                .collect();
            self.log_refusal(method, response, &fields);
        }
        let refused = |why: &str| Err(VfsError::StorageRefused(format!("{why} ({})", response.code)));
        match response.code.as_str() {
            "NoSuchBucket" => return refused("the bucket does not exist"),
            "InvalidAccessKeyId" | "SignatureDoesNotMatch" => return refused("the access key or its secret is wrong"),
            "RequestTimeTooSkewed" => return refused("this machine's clock and the store's differ too much"),
            "PermanentRedirect" | "AuthorizationHeaderMalformed" => return refused(&wrong_region(response)),
            "InvalidObjectState" => return Err(ARCHIVED),
            "SlowDown" | "BadDigest" | "IncompleteBody" | "OperationAborted" => response.status = TRY_AGAIN,
            "RequestTimeout" => response.status = 408,
            "PreconditionFailed" => response.status = 412,
            code if !code.is_empty() && response.status == 200 => response.status = 500,
            _ => {}
        }
        // A HEAD response has no error code.
        let has_expired = response.code == "ExpiredToken" || (response.status == 400 && method == Method::HEAD);
        if has_expired && let Some(keys) = &self.keys {
            keys.forget();
        }
        Ok(has_expired)
    }
}

fn wrong_region(response: &StoreResponse) -> String {
    let region = response.header("x-amz-bucket-region");
    let is_name = region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');

    if is_name && (1..=64).contains(&region.len()) {
        format!("the bucket is in another region, so set region to {region}")
    } else {
        "the bucket is in another region".to_owned()
    }
}
