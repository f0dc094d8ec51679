//! Checks an ID token (OpenID Connect Core, 3.1.3.7).
//!
//! Only the claims that decide a login must have the standard's types. The library's own check parses all others too,
//! and so refuses the tokens of providers that send `amr` as a text, for example.

use base64::prelude::*;
use openidconnect::core::{CoreJsonWebKeySet, CoreJwsSigningAlgorithm as Algorithm};
use openidconnect::{JsonWebKey, JsonWebKeyId};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The library's asymmetric algorithms. With a symmetric one, the client's secret could sign a token.
pub(crate) const ALGORITHMS: [Algorithm; 9] = [
    Algorithm::RsaSsaPkcs1V15Sha256,
    Algorithm::RsaSsaPkcs1V15Sha384,
    Algorithm::RsaSsaPkcs1V15Sha512,
    Algorithm::RsaSsaPssSha256,
    Algorithm::RsaSsaPssSha384,
    Algorithm::RsaSsaPssSha512,
    Algorithm::EcdsaP256Sha256,
    Algorithm::EcdsaP384Sha384,
    Algorithm::EdDsa,
];

/// What a token must say to belong to this login.
pub(crate) struct Expected<'a> {
    pub issuer: &'a str,
    pub client_id: &'a str,
    pub nonce: &'a str,
    pub unix_seconds: f64,
}

#[derive(Deserialize)]
struct Header {
    alg: Algorithm,
    kid: Option<JsonWebKeyId>,
    crit: Option<Value>,
}

#[derive(Deserialize)]
struct DecidingClaims {
    iss: String,
    sub: String,
    aud: Audience,
    azp: Option<String>,
    exp: f64,
    nonce: String,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Audience {
    One(String),
    Several(Vec<String>),
}

/// Returns the subject and all claims of a token that passes every check.
pub(crate) fn verify(
    token: &str,
    keys: &CoreJsonWebKeySet,
    expected: &Expected<'_>,
) -> Result<(String, Map<String, Value>), String> {
    let [header, payload, signature] = Vec::from_iter(token.split('.'))[..] else {
        return Err("it is no signed token".into());
    };
    check_signature(&parse(header)?, &format!("{header}.{payload}"), &decode(signature)?, keys)?;

    let claims: DecidingClaims = parse(payload)?;
    check_claims(&claims, expected)?;
    Ok((claims.sub, parse(payload)?))
}

fn decode(part: &str) -> Result<Vec<u8>, String> {
    BASE64_URL_SAFE_NO_PAD.decode(part.trim_end_matches('=')).map_err(|error| error.to_string())
}

fn parse<T: DeserializeOwned>(part: &str) -> Result<T, String> {
    serde_json::from_slice(&decode(part)?).map_err(|error| error.to_string())
}

fn check_signature(header: &Header, signed: &str, signature: &[u8], keys: &CoreJsonWebKeySet) -> Result<(), String> {
    if !ALGORITHMS.contains(&header.alg) {
        return Err(format!("its algorithm {:?} is not allowed", header.alg));
    }
    // RFC 7515, 4.1.11: such an extension may change what the signature means.
    if header.crit.is_some() {
        return Err("it has a critical extension".into());
    }

    let mut named = keys.keys().iter().filter(|key| header.kid.is_none() || key.key_id() == header.kid.as_ref());
    if !named.any(|key| key.verify_signature(&header.alg, signed.as_bytes(), signature).is_ok()) {
        return Err("no key of the provider has made its signature".into());
    }
    Ok(())
}

fn check_claims(claims: &DecidingClaims, expected: &Expected<'_>) -> Result<(), String> {
    let audiences = match &claims.aud {
        Audience::One(audience) => std::slice::from_ref(audience),
        Audience::Several(audiences) => audiences,
    };

    if claims.iss != expected.issuer {
        return Err(format!("it has the issuer {}", claims.iss));
    }
    if !audiences.iter().any(|audience| audience == expected.client_id) {
        return Err("it is meant for another audience".into());
    }
    if claims.azp.as_ref().is_some_and(|party| party != expected.client_id) {
        return Err("it was issued to another client (azp)".into());
    }
    // Some providers name all clients of a project as audiences.
    if audiences.len() > 1 && claims.azp.is_none() {
        return Err("it has several audiences, and no azp".into());
    }
    if claims.exp <= expected.unix_seconds {
        return Err("it has expired: compare the clocks".into());
    }
    if claims.nonce != expected.nonce {
        return Err("it has the nonce of another login".into());
    }
    Ok(())
}
