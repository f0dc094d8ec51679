//! Speaks OpenID Connect with one provider: discovery, the code flow with PKCE, and UserInfo.

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::*;
use openidconnect::core::{
    CoreAuthPrompt, CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod, CoreErrorResponseType, CoreGenderClaim,
    CoreIdToken, CoreJwsSigningAlgorithm, CoreProviderMetadata, CoreTokenResponse,
};
use openidconnect::{
    AdditionalClaims, AuthType, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointMaybeSet, EndpointNotSet,
    EndpointSet, IssuerUrl, Nonce, OAuth2TokenResponse, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl,
    RequestTokenError, Scope, SubjectIdentifier, TokenResponse, UserInfoClaims,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::attempt::Attempt;
use crate::claims::Claims;
use crate::refusal::{Cause, Refusal, described};
use crate::settings::Settings;
use crate::transport::{BoundedClient, Transport};

const METADATA_LIFETIME: Duration = Duration::from_secs(60);
/// How long a failed discovery is reused, so that visitors do not flood a provider that is down.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// RS256, PS256 and ES256. With a symmetric algorithm, the client's secret could sign a token.
const ALGORITHMS: [CoreJwsSigningAlgorithm; 3] = [
    CoreJwsSigningAlgorithm::RsaSsaPkcs1V15Sha256,
    CoreJwsSigningAlgorithm::RsaSsaPssSha256,
    CoreJwsSigningAlgorithm::EcdsaP256Sha256,
];

type Client =
    CoreClient<EndpointSet, EndpointNotSet, EndpointNotSet, EndpointNotSet, EndpointMaybeSet, EndpointMaybeSet>;
type Discovery = Result<Arc<CoreProviderMetadata>, Refusal>;

/// The claims of UserInfo that the standard does not name.
#[derive(Debug, Serialize, Deserialize)]
struct OtherClaims(Map<String, Value>);

impl AdditionalClaims for OtherClaims {}

pub(crate) struct Provider {
    pub settings: Settings,
    pub callback: RedirectUrl,
    issuer: IssuerUrl,
    http: BoundedClient,
    /// The last discovery, with the time of its end. The lock lets only one request ask.
    discovery: Mutex<Option<(Instant, Discovery)>>,
}

impl Provider {
    pub fn new(settings: Settings, callback: String, transport: Box<dyn Transport>) -> Result<Provider, String> {
        let issuer = IssuerUrl::new(settings.issuer.clone()).map_err(|error| format!("issuer: {error}"))?;
        let callback = RedirectUrl::new(callback).map_err(|error| format!("public_url: {error}"))?;
        let http = BoundedClient { transport, is_local: issuer.url().scheme() == "http" };
        Ok(Provider { settings, callback, issuer, http, discovery: Mutex::default() })
    }

    /// Returns the address at which the person logs in.
    pub async fn authorization_url(&self, attempt: &Attempt, asks_again: bool) -> Result<String, Refusal> {
        let client = self.client(&*self.metadata(METADATA_LIFETIME).await?, None);
        let state = CsrfToken::new(attempt.state.clone());
        let nonce = Nonce::new(attempt.nonce.clone());
        let challenge = PkceCodeChallenge::from_code_verifier_sha256(&PkceCodeVerifier::new(attempt.verifier.clone()));
        let scopes = self.settings.scopes.iter().filter(|scope| *scope != "openid").cloned().map(Scope::new);

        let mut request = client.authorize_url(CoreAuthenticationFlow::AuthorizationCode, || state, || nonce);
        if asks_again {
            // Every provider must support `login`, and some refuse `select_account`.
            request = request.add_prompt(CoreAuthPrompt::Login);
        }

        let (url, ..) = request.add_scopes(scopes).set_pkce_challenge(challenge).url();
        self.http.check_url(url.as_str()).map_err(|_| Cause::NoAnswer.because("its login page does not use HTTPS"))?;
        Ok(url.into())
    }

    /// Exchanges a code for the person's subject and claims. The provider's tokens are dropped.
    pub async fn identify(&self, attempt: &Attempt, code: &str) -> Result<(String, Claims), Refusal> {
        let metadata = self.metadata(METADATA_LIFETIME).await?;
        let tokens = self.redeem(&metadata, attempt, code).await?;
        let id_token = tokens.id_token().ok_or_else(|| Cause::NoAnswer.because("the answer has no ID token"))?;

        let subject = match self.verify(&metadata, id_token, attempt) {
            Ok(subject) => subject,
            // The provider may have changed its key since the last discovery.
            Err(_) => self.verify(&*self.metadata(Duration::ZERO).await?, id_token, attempt)?,
        };

        let mut claims = Claims::default();
        claims.add(payload_of(id_token).ok_or_else(|| Cause::NoAnswer.because("the ID token cannot be read"))?);
        if self.settings.needed_claims().any(|name| claims.get(name).is_none()) {
            claims.add(self.user_info(&metadata, &tokens, &subject).await?);
        }
        Ok((subject.into(), claims))
    }

    /// Tries all that needs no person. A provider refuses a wrong secret differently from an unknown code.
    pub async fn check(&self) -> Result<(), Refusal> {
        let attempt = Attempt::new("");
        self.authorization_url(&attempt, false).await?;

        let metadata = self.metadata(METADATA_LIFETIME).await?;
        let has_algorithm =
            ALGORITHMS.iter().any(|ours| metadata.id_token_signing_alg_values_supported().contains(ours));
        if !has_algorithm || metadata.jwks().keys().is_empty() {
            return Err(Cause::NoAnswer.because("the provider has no signing key for RS256, PS256 or ES256"));
        }

        match self.redeem(&metadata, &attempt, &attempt.state).await {
            Err(refusal) if refusal.cause == Cause::WrongCode => Ok(()),
            Err(refusal) => Err(refusal),
            Ok(_) => Err(Cause::NoAnswer.because("the provider has accepted a code that it never gave")),
        }
    }

    async fn secret(&self) -> Result<ClientSecret, Refusal> {
        let file = self.settings.client_secret_file.clone();
        let read =
            tokio::task::spawn_blocking(move || flotilla_auth::secret_file::read("client_secret_file", &file)).await;

        let secret = read.map_err(|error| Cause::NoAnswer.because(error))?;
        let secret = secret.map_err(|error| Cause::NoAnswer.because(format_args!("{error:#}")))?;
        Ok(ClientSecret::new(secret.trim().to_owned()))
    }

    /// Returns the provider's addresses and keys, as they were at most `max_age` ago.
    async fn metadata(&self, max_age: Duration) -> Discovery {
        let arrival = Instant::now();
        let mut latest = self.discovery.lock().await;

        // All requests that have waited for one discovery share its result, so none waits for two.
        if let Some((ended, discovery)) = &*latest
            && arrival <= *ended + if discovery.is_ok() { max_age } else { FAILURE_PAUSE }
        {
            return discovery.clone();
        }

        let found = CoreProviderMetadata::discover_async(self.issuer.clone(), &self.http).await;
        let discovery = found.map(Arc::new).map_err(|error| failed("discovery", &error));
        *latest = Some((Instant::now(), discovery.clone()));
        discovery
    }

    fn client(&self, metadata: &CoreProviderMetadata, secret: Option<ClientSecret>) -> Client {
        let methods = metadata.token_endpoint_auth_methods_supported();
        let takes_basic = methods.is_none_or(|methods| methods.contains(&CoreClientAuthMethod::ClientSecretBasic));

        CoreClient::from_provider_metadata(metadata.clone(), ClientId::new(self.settings.client_id.clone()), secret)
            .set_redirect_uri(self.callback.clone())
            .set_auth_type(if takes_basic { AuthType::BasicAuth } else { AuthType::RequestBody })
    }

    async fn redeem(
        &self,
        metadata: &CoreProviderMetadata,
        attempt: &Attempt,
        code: &str,
    ) -> Result<CoreTokenResponse, Refusal> {
        let client = self.client(metadata, Some(self.secret().await?));
        let request = client.exchange_code(AuthorizationCode::new(code.to_owned()));
        let request = request.map_err(|error| failed("discovery", &error))?;
        let request = request.set_pkce_verifier(PkceCodeVerifier::new(attempt.verifier.clone()));

        request.request_async(&self.http).await.map_err(|error| match &error {
            RequestTokenError::ServerResponse(answer) if *answer.error() == CoreErrorResponseType::InvalidGrant => {
                Cause::WrongCode.because(format_args!("the provider refuses the code: {answer}"))
            }
            RequestTokenError::ServerResponse(answer) => Cause::NoAnswer
                .because(format_args!("the provider refuses this client, so check client_id and its secret: {answer}")),
            _ => failed("the request for a token", &error),
        })
    }

    /// Checks the signature, the issuer, the audience, the expiry and the nonce (OpenID Connect Core, 3.1.3.7).
    fn verify(
        &self,
        metadata: &CoreProviderMetadata,
        token: &CoreIdToken,
        attempt: &Attempt,
    ) -> Result<SubjectIdentifier, Refusal> {
        let client = self.client(metadata, None);
        let verifier = client.id_token_verifier().set_allowed_algs(ALGORITHMS).set_other_audience_verifier_fn(|_| true);
        let claims = token.claims(&verifier, &Nonce::new(attempt.nonce.clone()));
        let claims = claims.map_err(|error| failed("the check of the ID token", &error))?;

        // The library leaves these checks to its caller. Some providers name all clients of a project as audiences.
        if claims.authorized_party().is_some_and(|party| **party != self.settings.client_id) {
            return Err(Cause::NoAnswer.because("the ID token was issued to another client (azp)"));
        }
        if claims.audiences().len() > 1 && claims.authorized_party().is_none() {
            return Err(Cause::NoAnswer.because("the ID token has several audiences, and no azp"));
        }
        Ok(claims.subject().clone())
    }

    /// Returns no claims if the provider has no such endpoint. An answer about another subject fails.
    async fn user_info(
        &self,
        metadata: &CoreProviderMetadata,
        tokens: &CoreTokenResponse,
        subject: &SubjectIdentifier,
    ) -> Result<Map<String, Value>, Refusal> {
        let client = self.client(metadata, None);
        let Ok(request) = client.user_info(tokens.access_token().clone(), Some(subject.clone())) else {
            return Ok(Map::new());
        };

        let answer = request.request_async(&self.http).await;
        let info: UserInfoClaims<OtherClaims, CoreGenderClaim> = answer.map_err(|error| failed("UserInfo", &error))?;
        serde_json::to_value(info).and_then(serde_json::from_value).map_err(|error| failed("UserInfo", &error))
    }
}

/// Returns all claims of a verified token. The library keeps only those of the standard.
fn payload_of(token: &CoreIdToken) -> Option<Map<String, Value>> {
    let payload = BASE64_URL_SAFE_NO_PAD.decode(token.to_string().split('.').nth(1)?.trim_end_matches('=')).ok()?;
    serde_json::from_slice(&payload).ok()
}

fn failed(step: &str, error: &dyn std::error::Error) -> Refusal {
    Cause::NoAnswer.because(format_args!("{step} has failed: {}", described(error)))
}
