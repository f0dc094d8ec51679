//! Carries the access to SFTPGo's web client and user API over to the portal.
//!
//! SFTPGo gives that access to everybody, and filters of users and groups take it away. The same filters hold here. So
//! each user gets all rights, unless the import leaves a restriction behind.

use anyhow::Result;
use flotilla_model::PortalRight;
use serde_json::{Value, json};

use crate::catalog::Catalog;
use crate::mapping::Mapping;
use crate::row::{Outcome, Row};

/// The names for `--without` that can keep a user out of the web client.
const RESTRICTIONS: [&str; 7] = [
    "groups",
    "filters",
    "filters.web_client",
    "filters.denied_protocols",
    "filters.denied_login_methods",
    "filters.two_factor_protocols",
    "filters.totp_config",
];
const ALLOW_LIST: i64 = 1;
const HTTP_BIT: i64 = 8;

/// Returns the names of the rights that each user gets, and the plan's note about them.
pub(crate) fn rights(catalog: &Catalog, mapping: &Mapping) -> (Vec<&'static str>, String) {
    if let Some(why) = obstacle(catalog, mapping) {
        return (Vec::new(), format!("access to SFTPGo's web client and user API is not carried over: {why}"));
    }

    let keeps_its_limits = |right: &PortalRight| match right {
        PortalRight::Links => !mapping.excludes("filters.max_shares_expiration"),
        PortalRight::Password => !mapping.excludes("filters.password_strength"),
        PortalRight::Files | PortalRight::Keys | PortalRight::Codes => true,
    };
    let rights = Vec::from_iter(PortalRight::ALL.into_iter().filter(keeps_its_limits).map(PortalRight::name));
    let note = format!(
        "users get the portal ({}) as far as their filters allow; write-disabled closes all of it",
        rights.join(", ")
    );
    (rights, note)
}

fn obstacle(catalog: &Catalog, mapping: &Mapping) -> Option<String> {
    if !mapping.web_access {
        return Some("--web-access opens the portal to those who had it".into());
    }
    if catalog.has_only_users {
        return Some("a query does not read the allow list".into());
    }
    if catalog.has_http_allow_list {
        return Some("the portal has no allow list; `--without ip_lists` opens it to all addresses".into());
    }
    let lost = RESTRICTIONS.into_iter().find(|name| mapping.excludes(name))?;
    Some(format!("`--without {lost}` drops what restricts it"))
}

pub(crate) fn grant(row: &mut Row, rights: &[&str]) -> Result<()> {
    if let Outcome::User(user) = &mut row.outcome
        && !rights.is_empty()
    {
        let mut record: Value = serde_json::from_str(&user.json)?;
        record["filters"]["portal"] = json!(rights);
        user.json = record.to_string();
    }
    Ok(())
}

/// Returns whether an entry of `ip_lists` is in the allow list for HTTP. The mask 0 means all protocols.
pub(crate) fn is_http_allow_list(list: i64, protocols: i64) -> bool {
    list == ALLOW_LIST && (protocols == 0 || protocols & HTTP_BIT != 0)
}
