//! Credential sources for a bucket. reqsign fetches and renews credentials with our HTTP client and cryptography.

use aws_lc_rs::{digest, hmac};
use bytes::Bytes;
use reqsign_aws_v4::*;
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{Context, Error, FileRead, HttpSend, OsEnv, Signer};

use super::settings::{Credentials, S3Secrets, S3Settings};
use crate::http::Http;

pub fn context(http: &Http) -> Context {
    let machine = Machine(http.clone());
    Context::new().with_env(OsEnv).with_file_read(machine.clone()).with_crypto(machine.clone()).with_http_send(machine)
}

/// Builds the request signer. Returns `None` for anonymous access.
pub fn signer(
    settings: &S3Settings,
    secrets: &S3Secrets,
    context: &Context,
) -> Result<Option<Signer<Credential>>, String> {
    let (region, keys) =
        (settings.region(), StaticCredentialProvider::new(&settings.access_key, &secrets.access_secret));
    let keys = if secrets.session_token.is_empty() { keys } else { keys.with_session_token(&secrets.session_token) };
    let signer = Signer::new(context.clone(), keys, RequestSigner::new("s3", region));
    let signer = match settings.credentials {
        Credentials::Static if settings.access_key.is_empty() || secrets.access_secret.is_empty() => {
            return Err("access_key: give it and its secret, or say where credentials come from".into());
        }
        Credentials::Static => signer,
        Credentials::Node => signer.with_credential_provider(chain(context)),
        Credentials::Ec2 => signer.with_credential_provider(IMDSv2CredentialProvider::new()),
        Credentials::Ecs => signer.with_credential_provider(ECSCredentialProvider::new()),
        Credentials::WebIdentity => signer.with_credential_provider(
            AssumeRoleWithWebIdentityCredentialProvider::new().with_region(region.into()).with_regional_sts_endpoint(),
        ),
        Credentials::Anonymous => return Ok(None),
    };
    if settings.role_arn.is_empty() {
        return Ok(Some(signer));
    }
    let for_sts = signer.clone().with_request_signer(RequestSigner::new("sts", region));
    let role =
        AssumeRoleCredentialProvider::new(settings.role_arn.clone(), for_sts).with_role_session_name("flotilla".into());
    Ok(Some(signer.with_credential_provider(role.with_region(region.into()).with_regional_sts_endpoint())))
}

/// Builds AWS's usual chain. It ends at the role that the environment names, because reqsign would answer that role's
/// failure with the machine's role.
fn chain(context: &Context) -> DefaultCredentialProvider {
    let is_set = |name| context.env_var(name).is_some_and(|value| !value.is_empty());
    let chain = DefaultCredentialProvider::builder();

    if is_set("AWS_WEB_IDENTITY_TOKEN_FILE") && is_set("AWS_ROLE_ARN") {
        chain.no_ecs().no_imds().build()
    } else if is_set("AWS_CONTAINER_CREDENTIALS_FULL_URI") || is_set("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
        chain.no_imds().build()
    } else {
        chain.build()
    }
}

#[derive(Clone)]
struct Machine(Http);

impl std::fmt::Debug for Machine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Machine")
    }
}

fn failed(error: impl ToString) -> Error {
    Error::unexpected(error.to_string())
}

impl HttpSend for Machine {
    async fn http_send(&self, request: http::Request<Bytes>) -> Result<http::Response<Bytes>, Error> {
        self.0.send(request, 1 << 20).await.map_err(failed)
    }
}

impl FileRead for Machine {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>, Error> {
        tokio::fs::read(path).await.map_err(|error| failed(&error).with_source(error))
    }
}

impl CryptoProvider for Machine {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20], Error> {
        digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input).as_ref().try_into().map_err(failed)
    }

    fn sha256(&self, input: &[u8]) -> Result<[u8; 32], Error> {
        digest::digest(&digest::SHA256, input).as_ref().try_into().map_err(failed)
    }

    fn hmac_sha1(&self, _key: &[u8], _input: &[u8]) -> Result<[u8; 20], Error> {
        Err(failed("signature version 4 uses no HMAC-SHA1"))
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32], Error> {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input).as_ref().try_into().map_err(failed)
    }
}
