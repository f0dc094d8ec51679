//! Authentication with Keystone v2 and v3.

use http::Method;
use serde_json::{Value, json};

use super::settings::SwiftSettings;
use crate::call::{StoreRequest, StoreResponse};

/// The result of a successful login.
#[derive(Clone)]
pub struct AuthToken {
    pub url: String,
    pub token: String,
    /// The username as the service spells it. Other spellings may log in as the same user.
    pub username: String,
    /// The part of that name which all users of the account share.
    pub tenant: String,
}

impl AuthToken {
    /// Identifies the Swift account, whichever proxy it is reached through.
    pub fn account(&self) -> String {
        match self.end_of_url() {
            // Ceph gives all accounts the same URL.
            "v1" => format!("v1/{}", self.tenant),
            account => account.to_owned(),
        }
    }

    pub fn end_of_url(&self) -> &str {
        self.url.rsplit('/').next().unwrap_or_default()
    }
}

pub fn request(settings: &SwiftSettings, password: &str) -> StoreRequest {
    let (tenant, user) = settings.names();
    let named = |text: &str| match text.rsplit_once(&settings.domain_separator) {
        Some((name, domain)) if !domain.eq_ignore_ascii_case("default") => {
            json!({"name": name, "domain": {"name": domain}})
        }
        split => json!({"name": split.map_or(text, |(name, _)| name), "domain": {"id": "default"}}),
    };
    let (path, mut auth, scope) = if settings.auth_version == 2 {
        (
            "tokens",
            json!({"passwordCredentials": {"username": user, "password": password}}),
            ("tenantName", json!(tenant)),
        )
    } else {
        let mut user = named(user);
        user["password"] = password.into();
        let identity = json!({"identity": {"methods": ["password"], "password": {"user": user}}});
        ("auth/tokens", identity, ("scope", json!({"project": named(tenant)})))
    };
    if !tenant.is_empty() {
        auth[scope.0] = scope.1;
    }
    StoreRequest::new(Method::POST, path)
        .header("content-type", "application/json")
        .body(json!({"auth": auth}).to_string())
}

/// Parses a login response. Returns `None` if it is malformed or its catalog has no matching endpoint.
pub fn parse_token(settings: &SwiftSettings, response: &StoreResponse) -> Option<AuthToken> {
    let body: Value = response.json().ok()?;
    let (token, catalog, tenant, user) = match (&body["access"], &body["token"]) {
        (Value::Null, fields) => {
            (response.header("x-subject-token"), &fields["catalog"], &fields["project"], &fields["user"])
        }
        (fields, _) => {
            (fields["token"]["id"].as_str()?, &fields["serviceCatalog"], &fields["token"]["tenant"], &fields["user"])
        }
    };
    let services = catalog.as_array()?.iter().filter(|service| service["type"] == settings.service_type);
    let endpoints = services.filter_map(|service| service["endpoints"].as_array()).flatten();
    let kind = settings.endpoint_type.trim_end_matches("URL");
    let url = endpoints
        .filter(|one| settings.region.is_empty() || one["region"] == settings.region)
        .find_map(|one| if one["interface"] == kind { &one["url"] } else { &one[format!("{kind}URL")] }.as_str())?;
    let spelt = |one: &Value| match one["domain"]["name"].as_str().filter(|_| one["domain"]["id"] != "default") {
        Some(domain) => Some([one["name"].as_str()?, domain].join(&settings.domain_separator)),
        None => one["name"].as_str().map(str::to_owned),
    };
    Some(AuthToken {
        url: url.into(),
        token: token.into(),
        username: [spelt(tenant)?, spelt(user)?].join(&settings.tenant_separator),
        tenant: spelt(tenant)?,
    })
}
