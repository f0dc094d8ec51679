//! Validates request fields before a change is proposed to Raft. Every error names its field. The state machine
//! validates commands again, because they can come from other sources too.

mod password;

use std::collections::BTreeMap;

use flotilla_auth::Cidr;
use flotilla_auth::name;
use flotilla_model::{Filters, MemberOf, Membership, Name, Permission, Status};

use crate::access::PERMISSIONS;
use crate::clock::wall_ms;
use crate::error::ApiError;
pub use password::PasswordKind;
pub(crate) use password::{Password, is_lock, password, password_length};

/// The largest uid or gid, as in SFTPGo.
const MAX_ID: u32 = i32::MAX as u32;

/// SFTPGo's name for WebDAV, which is not served. Its denial is stored, because clients compare what they read back.
pub(crate) const WEBDAV: &str = "DAV";

pub(crate) fn status(number: u32) -> Result<Status, ApiError> {
    match number {
        0 => Ok(Status::Disabled),
        1 => Ok(Status::Enabled),
        other => Err(ApiError::field("status", format_args!("{other} is neither 0 (disabled) nor 1 (enabled)"))),
    }
}

/// Parses the enabled or disabled status in a partial update that sets it. A missing value is an error.
pub(crate) fn required_status(number: Option<u32>) -> Result<Status, ApiError> {
    status(number.ok_or_else(|| ApiError::field("status", "must be either disabled or enabled"))?)
}

pub(crate) fn id(field: &str, number: u32) -> Result<u32, ApiError> {
    if number > MAX_ID {
        return Err(ApiError::field(field, format_args!("{number} is more than {MAX_ID}")));
    }
    Ok(number)
}

/// Normalizes each entry to one `authorized_keys` line. An entry may end in a newline or be in RFC 4716 format.
pub(crate) fn public_keys(given: Vec<String>) -> Result<Vec<String>, ApiError> {
    let key = |(position, text): (usize, &String)| {
        let bad =
            |why: &dyn std::fmt::Display| ApiError::field("public_keys", format_args!("key {}: {why}", position + 1));
        let lines = flotilla_auth::key::file::read(text).map_err(|error| bad(&error))?;
        let [line] = <[String; 1]>::try_from(lines).map_err(|_| bad(&"several lines: one key per entry"))?;
        flotilla_auth::PublicKey::parse_line(&line).map_err(|error| bad(&error))?;
        Ok(line)
    };
    given.iter().enumerate().map(key).collect()
}

pub(crate) fn permissions(named: BTreeMap<String, Vec<String>>) -> Result<BTreeMap<String, Vec<Permission>>, ApiError> {
    if !named.contains_key("/") {
        return Err(ApiError::field("permissions", "an entry for \"/\" is required, for example {\"/\": [\"*\"]}"));
    }
    let parse = |path: &str, name: &str| {
        let unknown = || {
            let known: Vec<&str> = Permission::NAMES.iter().map(|(_, name)| *name).collect();
            ApiError::field("permissions", format_args!("{path}: {name:?} is not a permission: {}", known.join(", ")))
        };
        Permission::parse(name).ok_or_else(unknown)
    };
    let mut read = BTreeMap::new();
    for (path, names) in named {
        let held = names.iter().map(|name| parse(&path, name)).collect::<Result<_, _>>()?;
        if read.insert(folder(&path)?, held).is_some() {
            return Err(ApiError::field("permissions", format_args!("{path}: the folder is listed twice")));
        }
    }
    Ok(read)
}

/// Normalizes a folder path, removing trailing and repeated slashes.
pub(in crate::service) fn folder(path: &str) -> Result<String, ApiError> {
    let names: Vec<&str> = path.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
    if !path.starts_with('/') || names.contains(&"..") {
        return Err(ApiError::field("permissions", format_args!("{path:?} is not an absolute path")));
    }
    Ok(format!("/{}", names.join("/")))
}

pub(crate) fn filters(filters: Filters) -> Result<Filters, ApiError> {
    let allowed_ip = networks("filters.allowed_ip", &filters.allowed_ip)?;
    let denied_ip = networks("filters.denied_ip", &filters.denied_ip)?;
    crate::service::records::login_methods::check_names(&filters.denied_login_methods)?;
    let served = Vec::from_iter(filters.denied_protocols.iter().filter(|name| *name != WEBDAV).cloned());
    one_of("filters.denied_protocols", &served, &crate::Protocol::FILTER_NAMES)?;
    Ok(Filters { allowed_ip, denied_ip, ..filters })
}

pub(in crate::service) fn one_of(field: &str, given: &[String], known: &[&str]) -> Result<(), ApiError> {
    match given.iter().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(ApiError::field(field, format_args!("{name:?} is none of {}", known.join(", ")))),
        None => Ok(()),
    }
}

/// Validates addresses and CIDR networks. IPv4-mapped ones are converted to IPv4, to match client addresses.
pub(crate) fn networks(field: &str, given: &[String]) -> Result<Vec<String>, ApiError> {
    let none = |text: &str| {
        ApiError::field(field, format_args!("{text:?} is neither an address nor a network like 192.0.2.0/24"))
    };
    let read = |text: &String| match text.parse::<Cidr>() {
        Ok(mapped) if mapped.is_ipv4() && text.contains(':') => Ok(mapped.to_string()),
        Ok(_) => Ok(text.clone()),
        Err(_) => Err(none(text)),
    };
    given.iter().map(read).collect()
}

/// Checks that there is at least one permission and that all are known.
pub(crate) fn admin_permissions(given: &[String]) -> Result<(), ApiError> {
    if given.is_empty() {
        return Err(ApiError::field("permissions", "none given; \"*\" is all"));
    }
    one_of("permissions", given, &PERMISSIONS)
}

/// Parses group memberships, each given as a group name and a type: 1 (primary), 2 (secondary) or 3 (plain).
pub(crate) fn memberships(given: &[(String, u32)]) -> Result<Vec<MemberOf>, ApiError> {
    let parse = |(name, kind): &(String, u32)| {
        let group =
            name::record_name(name).map_err(|error| ApiError::field("groups", format_args!("{name:?}: {error}")))?;
        let membership = match kind {
            1 => Membership::Primary,
            2 => Membership::Secondary,
            3 => Membership::Plain,
            other => {
                let why = format_args!("{name}: type {other} is none of 1 (primary), 2 (secondary), 3 (membership)");
                return Err(ApiError::field("groups", why));
            }
        };
        Ok(MemberOf { group, membership })
    };
    given.iter().map(parse).collect()
}

/// Parses a record name. An empty text gives `None`.
pub(crate) fn optional_name(field: &str, text: &str) -> Result<Option<Name>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    name::record_name(text).map(Some).map_err(|error| ApiError::field(field, error.reason))
}

/// Refuses an expiry time in the past for a new token or key. Such a time was often given in seconds instead of
/// milliseconds.
pub(crate) fn future_expiry(expires_at: u64) -> Result<(), ApiError> {
    if expires_at == 0 || expires_at > wall_ms() {
        return Ok(());
    }
    let at = crate::human::date::rfc3339(expires_at);
    Err(ApiError::field("expires_at", format_args!("{at} is in the past: use milliseconds since 1970, or 0 for never")))
}

/// Parses a request's `hash` field, which holds the SHA-256 hash of a secret such as a token. Fails unless it has 32
/// bytes.
pub(crate) fn hash(bytes: &[u8]) -> Result<[u8; 32], ApiError> {
    bytes.try_into().map_err(|_| ApiError::field("hash", "not 32 bytes: the SHA-256 of the secret"))
}
