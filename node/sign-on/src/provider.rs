//! Speaks OpenID Connect with one provider: discovery, the code flow with PKCE, and UserInfo.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use base64::prelude::*;
use http::{Request, StatusCode, header};
use openidconnect::core::{
    CoreAuthPrompt, CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod, CoreJsonWebKeySet, CoreProviderMetadata,
};
use openidconnect::url::form_urlencoded;
use openidconnect::{
    AsyncHttpClient, ClientId, CsrfToken, HttpResponse, IssuerUrl, JsonWebKeySetUrl, Nonce, PkceCodeChallenge,
    PkceCodeVerifier, RedirectUrl, Scope,
};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::attempt::Attempt;
use crate::id_token::{self, ALGORITHMS, Expected};
use crate::refusal::{Cause, Refusal, described};
use crate::settings::Settings;
use crate::transport::{BoundedClient, Transport};

const METADATA_LIFETIME: Duration = Duration::from_secs(60);
/// How long a failed discovery is reused, so that visitors do not flood a provider that is down.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
const GOOGLE: &str = "https://accounts.google.com";
/// How the addresses of Entra's keys end.
const ENTRA_KEYS: [&str; 2] = ["/discovery/keys", "/discovery/v2.0/keys"];

type Discovery = Result<Arc<CoreProviderMetadata>, Refusal>;

/// The two fields of the token endpoint's answer that a login uses. Providers give the others many types.
#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    access_token: Option<String>,
}

/// A person whose ID token has passed all checks.
pub(crate) struct Identified {
    pub subject: String,
    pub claims: Map<String, Value>,
    /// Serves one call of UserInfo, and is dropped with the request.
    pub access_token: String,
}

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
        let metadata = CoreProviderMetadata::clone(&*self.metadata(METADATA_LIFETIME).await?);
        let client = CoreClient::from_provider_metadata(metadata, ClientId::new(self.settings.client_id.clone()), None);
        let client = client.set_redirect_uri(self.callback.clone());

        let state = CsrfToken::new(attempt.state.clone());
        let nonce = Nonce::new(attempt.nonce.clone());
        let challenge = PkceCodeChallenge::from_code_verifier_sha256(&PkceCodeVerifier::new(attempt.verifier.clone()));
        let scopes = self.settings.scopes.iter().filter(|scope| *scope != "openid").cloned().map(Scope::new);

        let mut request = client.authorize_url(CoreAuthenticationFlow::AuthorizationCode, || state, || nonce);
        if asks_again {
            request = request.add_prompt(prompt_of(&self.settings.issuer));
        }

        let (url, ..) = request.add_scopes(scopes).set_pkce_challenge(challenge).url();
        self.http.check_url(url.as_str()).map_err(|_| Cause::NoAnswer.because("its login page does not use HTTPS"))?;
        Ok(url.into())
    }

    /// Exchanges a code for the person's subject and claims.
    pub async fn identify(&self, attempt: &Attempt, code: &str) -> Result<Identified, Refusal> {
        let metadata = self.metadata(METADATA_LIFETIME).await?;
        let Tokens { id_token, access_token } = self.redeem(&metadata, attempt, code).await?;

        let expected = Expected {
            issuer: &self.settings.issuer,
            client_id: &self.settings.client_id,
            nonce: &attempt.nonce,
            unix_seconds: UNIX_EPOCH.elapsed().unwrap_or(Duration::MAX).as_secs_f64(),
        };
        let mut verified = id_token::verify(&id_token, metadata.jwks(), &expected);
        if verified.is_err() {
            // The provider may have changed its key since the last discovery.
            verified = id_token::verify(&id_token, self.metadata(Duration::ZERO).await?.jwks(), &expected);
        }

        let (subject, claims) =
            verified.map_err(|why| Cause::NoAnswer.because(format_args!("the ID token is refused: {why}")))?;
        Ok(Identified { subject, claims, access_token: access_token.unwrap_or_default() })
    }

    /// Returns no claims if the provider has no such endpoint. An answer about another subject fails.
    pub async fn user_info(&self, subject: &str, access_token: &str) -> Result<Map<String, Value>, Refusal> {
        let metadata = self.metadata(METADATA_LIFETIME).await?;
        let Some(url) = metadata.userinfo_endpoint() else { return Ok(Map::new()) };

        let request = Request::get(url.as_str()).header(header::AUTHORIZATION, format!("Bearer {access_token}"));
        let answer = self.send("UserInfo", request, Vec::new()).await?;
        if answer.status() != StatusCode::OK {
            return Err(Cause::NoAnswer.because(format_args!("UserInfo has answered {}", answer.status())));
        }

        let claims: Map<String, Value> =
            serde_json::from_slice(answer.body()).map_err(|error| failed("UserInfo", &error))?;
        if claims.get("sub").and_then(Value::as_str) != Some(subject) {
            return Err(Cause::NoAnswer.because("UserInfo has answered about another sub"));
        }
        Ok(claims)
    }

    /// Tries all that needs no person. A provider refuses a wrong secret differently from an unknown code.
    pub async fn check(&self) -> Result<(), Refusal> {
        let attempt = Attempt::new("");
        self.authorization_url(&attempt, false).await?;

        let metadata = self.metadata(METADATA_LIFETIME).await?;
        let has_algorithm =
            ALGORITHMS.iter().any(|ours| metadata.id_token_signing_alg_values_supported().contains(ours));
        if !has_algorithm || metadata.jwks().keys().is_empty() {
            return Err(Cause::NoAnswer.because("the provider has no signing key for RSA, ES256, ES384 or EdDSA"));
        }

        match self.redeem(&metadata, &attempt, &attempt.state).await {
            Err(refusal) if refusal.cause == Cause::WrongCode => Ok(()),
            Err(refusal) => Err(refusal),
            Ok(_) => Err(Cause::NoAnswer.because("the provider has accepted a code that it never gave")),
        }
    }

    async fn secret(&self) -> Result<String, Refusal> {
        let file = self.settings.client_secret_file.clone();
        let read =
            tokio::task::spawn_blocking(move || flotilla_auth::secret_file::read("client_secret_file", &file)).await;

        let secret = read.map_err(|error| Cause::NoAnswer.because(error))?;
        let secret = secret.map_err(|error| Cause::NoAnswer.because(format_args!("{error:#}")))?;
        Ok(secret.trim().to_owned())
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

        let discovery = self.discover().await;
        *latest = Some((Instant::now(), discovery.clone()));
        discovery
    }

    async fn discover(&self) -> Discovery {
        let found = CoreProviderMetadata::discover_async(self.issuer.clone(), &self.http).await;
        let metadata = found.map_err(|error| failed("discovery", &error))?;

        let mut url = metadata.jwks_uri().url().clone();
        if url.query().is_some() || !ENTRA_KEYS.iter().any(|end| url.path().ends_with(end)) {
            return Ok(Arc::new(metadata));
        }

        // Entra shows an application's own signing key only to those who name that application.
        url.query_pairs_mut().append_pair("appid", &self.settings.client_id);
        let own = CoreJsonWebKeySet::fetch_async(&JsonWebKeySetUrl::from_url(url), &self.http).await;
        let own = own.map(|own| own.keys().clone()).unwrap_or_default();

        let keys = CoreJsonWebKeySet::new([own, metadata.jwks().keys().clone()].concat());
        Ok(Arc::new(metadata.set_jwks(keys)))
    }

    /// Asks the token endpoint (RFC 6749, 4.1.3).
    async fn redeem(&self, metadata: &CoreProviderMetadata, attempt: &Attempt, code: &str) -> Result<Tokens, Refusal> {
        const STEP: &str = "the request for a token";
        let url =
            metadata.token_endpoint().ok_or_else(|| Cause::NoAnswer.because("discovery names no token endpoint"))?;
        let mut request = Request::post(url.as_str()).header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");

        let secret = self.secret().await?;
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("code_verifier", &attempt.verifier),
            ("redirect_uri", &self.callback),
        ];

        let methods = metadata.token_endpoint_auth_methods_supported();
        if methods.is_none_or(|methods| methods.contains(&CoreClientAuthMethod::ClientSecretBasic)) {
            request = request.header(header::AUTHORIZATION, basic_login(&self.settings.client_id, &secret));
        } else {
            fields.extend([("client_id", self.settings.client_id.as_str()), ("client_secret", &secret)]);
        }

        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        let answer = self.send(STEP, request, form.into_bytes()).await?;
        if answer.status() != StatusCode::OK {
            return Err(refusal_of_code(&answer));
        }
        serde_json::from_slice(answer.body()).map_err(|error| failed(STEP, &error))
    }

    async fn send(&self, step: &str, head: http::request::Builder, body: Vec<u8>) -> Result<HttpResponse, Refusal> {
        let request = head.header(header::ACCEPT, "application/json").body(body);
        let request = request.map_err(|error| failed(step, &error))?;
        self.http.call(request).await.map_err(|error| failed(step, &error))
    }
}

/// Returns the prompt that makes a provider ask who the person is. Google lacks `login`, and some others refuse
/// `select_account`.
fn prompt_of(issuer: &str) -> CoreAuthPrompt {
    if issuer == GOOGLE { CoreAuthPrompt::SelectAccount } else { CoreAuthPrompt::Login }
}

/// RFC 6749, 2.3.1 encodes both parts as in a form.
fn basic_login(client_id: &str, secret: &str) -> String {
    let parts = [client_id, secret].map(|part| String::from_iter(form_urlencoded::byte_serialize(part.as_bytes())));
    format!("Basic {}", BASE64_STANDARD.encode(parts.join(":")))
}

fn refusal_of_code(answer: &HttpResponse) -> Refusal {
    let body: Value = serde_json::from_slice(answer.body()).unwrap_or_default();
    let description = body["error_description"].as_str().unwrap_or_default();

    match body["error"].as_str() {
        Some("invalid_grant") => Cause::WrongCode.because(format_args!("the provider refuses the code: {description}")),
        Some(error) => Cause::NoAnswer.because(format_args!(
            "the provider refuses this client, so check client_id and its secret: {error} {description}"
        )),
        None => Cause::NoAnswer.because(format_args!("the request for a token has failed: {}", answer.status())),
    }
}

fn failed(step: &str, error: &dyn std::error::Error) -> Refusal {
    Cause::NoAnswer.because(format_args!("{step} has failed: {}", described(error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_google_is_asked_to_offer_its_accounts() {
        assert_eq!(prompt_of("https://accounts.google.com").as_ref(), "select_account");
        assert_eq!(prompt_of("https://id.example.com").as_ref(), "login");
    }
}
