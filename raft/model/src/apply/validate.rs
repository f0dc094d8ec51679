//! Validates lengths, counts and paths in a command.
//!
//! Apply does not trust the proposer. The API layer checks more, and gives better messages.

use std::collections::{BTreeMap, BTreeSet};

use super::Scope;
use crate::level::IMPORTS;
use crate::{Filters, MemberOf, Membership, Permission, Refusal, State, UserPatch, UserSpec};

mod rules;

pub(super) use rules::{merged, mountable, mounts, movable, rules, stored_size};

const MAX_KEYS: usize = 64;
const MAX_KEY: usize = 8_192;
const MAX_PERMISSION_PATHS: usize = 256;
/// The maximum number of groups per user. Each costs an index row.
const MAX_GROUPS: usize = 8;
const MAX_PATH: usize = 1_024;
pub(super) const MAX_LIST: usize = 256;
pub(super) const MAX_TEXT: usize = 4_096;
const MAX_SEALED: usize = 64 * 1024;
/// The prefixes of the known password hash formats.
const HASH_PREFIXES: [&str; 27] = [
    "$wp$",
    "$salted-",
    "$argon2",
    "$2",
    "$1$",
    "$apr1$",
    "$5$",
    "$6$",
    "$y$",
    "$7$",
    "$scrypt$",
    "$pbkdf2",
    "$P$",
    "$H$",
    "argon2$",
    "bcrypt$",
    "bcrypt_sha256$",
    "pbkdf2_sha1$",
    "pbkdf2_sha256$",
    "scrypt$",
    "md5$",
    "sha1$",
    "{CRYPT}",
    "{MD5}",
    "{SMD5}",
    "{SHA",
    "{SSHA",
];

type CheckResult = Result<(), Refusal>;

pub(super) fn invalid(field: &str, why: impl std::fmt::Display) -> Refusal {
    Refusal::Invalid(format!("{field}: {why}"))
}

/// Checks that `text` is within the length bounds, in bytes, and contains no NUL.
pub(super) fn text(field: &str, text: &str, min: usize, max: usize) -> CheckResult {
    if text.len() < min {
        return Err(invalid(field, "it is empty"));
    }
    if text.len() > max {
        return Err(invalid(field, format_args!("it is longer than {max} bytes")));
    }
    if text.contains('\0') {
        return Err(invalid(field, "it contains NUL"));
    }
    // A plain-text password must never enter the log. This covers users and admins, from any proposer.
    if field == "password" && !is_hash(text) {
        return Err(invalid(field, "what is to be stored is no hash of a known kind"));
    }
    Ok(())
}

fn is_hash(text: &str) -> bool {
    let of_mysql = |digits: &str| digits.len() == 40 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    HASH_PREFIXES.iter().any(|head| text.starts_with(head)) || text.strip_prefix('*').is_some_and(of_mysql)
}

/// Truncates `text` to at most `max` bytes, at a character boundary.
pub(super) fn shortened(text: &str, max: usize) -> String {
    text[..text.floor_char_boundary(max)].to_owned()
}

/// Checks the size of a sealed secret.
pub(super) fn sealed(sealed: &[u8]) -> CheckResult {
    if sealed.len() > MAX_SEALED { Err(invalid("sealed", "it is longer than 64 KiB")) } else { Ok(()) }
}

/// Validates an actor, which holds an admin's name and address.
pub(super) fn actor(actor: &str, feature_level: u32) -> CheckResult {
    text("actor", actor, 0, if feature_level >= IMPORTS { 512 } else { 256 })
}

pub(super) fn list(field: &str, items: &[String], max: usize, longest: usize) -> CheckResult {
    if items.len() > max {
        return Err(invalid(field, format_args!("more than {max} entries")));
    }
    items.iter().try_for_each(|item| text(field, item, 1, longest))
}

pub(super) fn user(spec: &UserSpec) -> CheckResult {
    password(spec.password_hash.as_deref())?;
    public_keys(&spec.public_keys)?;
    permissions(&spec.permissions)?;
    filters(&spec.filters)?;
    descriptions(&spec.email, &spec.description, &spec.additional_info)?;
    rules(&spec.rules)?;
    groups(&spec.groups)
}

/// Validates the fields that a patch sets, as [`user`] does.
pub(super) fn patch(patch: &UserPatch) -> CheckResult {
    patch.password_hash.as_ref().map_or(Ok(()), |hash| password(hash.as_deref()))?;
    patch.public_keys.as_deref().map_or(Ok(()), public_keys)?;
    patch.permissions.as_ref().map_or(Ok(()), permissions)?;
    patch.filters.as_ref().map_or(Ok(()), filters)?;
    let or_empty = |text: &Option<String>| text.clone().unwrap_or_default();
    descriptions(&or_empty(&patch.email), &or_empty(&patch.description), &or_empty(&patch.additional_info))?;
    rules(&patch.rules.iter().cloned().collect())?;
    patch.groups.as_deref().map_or(Ok(()), groups)
}

/// Validates a password hash.
pub(super) fn password(hash: Option<&str>) -> CheckResult {
    hash.map_or(Ok(()), |hash| text("password", hash, 1, 512))
}

fn public_keys(keys: &[String]) -> CheckResult {
    list("public_keys", keys, MAX_KEYS, MAX_KEY)?;
    if keys.iter().any(|key| key.contains('\n')) {
        return Err(invalid("public_keys", "one key per entry"));
    }
    Ok(())
}

pub(super) fn descriptions(email: &str, description: &str, additional_info: &str) -> CheckResult {
    text("email", email, 0, 320)?;
    text("description", description, 0, MAX_TEXT)?;
    text("additional_info", additional_info, 0, MAX_TEXT)
}

fn groups(groups: &[MemberOf]) -> CheckResult {
    if groups.len() > MAX_GROUPS {
        return Err(invalid("groups", format_args!("more than {MAX_GROUPS} entries")));
    }
    let names: BTreeSet<_> = groups.iter().map(|one| &one.group).collect();
    if names.len() < groups.len() {
        return Err(invalid("groups", "a group stands twice"));
    }
    if groups.iter().filter(|one| one.membership == Membership::Primary).count() > 1 {
        return Err(invalid("groups", "more than one primary group (type 1)"));
    }
    Ok(())
}

/// Checks that a user's groups and role exist.
pub(super) fn references(state: &State, spec: &UserSpec) -> CheckResult {
    if let Some(one) = spec.groups.iter().find(|one| state.groups.get(&one.group).is_none()) {
        return Err(invalid("groups", format_args!("group {} does not exist", one.group)));
    }
    match spec.role.as_ref().filter(|role| state.roles.get(role).is_none()) {
        Some(role) => Err(invalid("role", format_args!("role {role} does not exist"))),
        None => Ok(()),
    }
}

/// Checks that no token has this hash. Two tokens with the same text could not be distinguished.
pub(super) fn new_hash(scope: &Scope<'_>, hash: &[u8; 32]) -> CheckResult {
    match scope.state.token_by_hash(hash) {
        Some(_) => Err(invalid("hash", "another token has it")),
        None => Ok(()),
    }
}

pub(super) fn filters(filters: &Filters) -> CheckResult {
    list("allowed_ip", &filters.allowed_ip, MAX_LIST, 64)?;
    list("denied_ip", &filters.denied_ip, MAX_LIST, 64)?;
    list("denied_login_methods", &filters.denied_login_methods, 16, 64)?;
    list("denied_protocols", &filters.denied_protocols, 16, 64)
}

fn permissions(permissions: &BTreeMap<String, Vec<Permission>>) -> CheckResult {
    if !permissions.contains_key("/") {
        return Err(invalid("permissions", "/ is missing"));
    }
    permission_paths("permissions", permissions)
}

pub(super) fn permission_paths(field: &str, permissions: &BTreeMap<String, Vec<Permission>>) -> CheckResult {
    if permissions.len() > MAX_PERMISSION_PATHS {
        return Err(invalid(field, format_args!("more than {MAX_PERMISSION_PATHS} paths")));
    }
    for (path, list) in permissions {
        if !is_canonical(path) {
            return Err(invalid(field, "a path is not absolute and canonical"));
        }
        if list.len() > Permission::NAMES.len() {
            return Err(invalid(field, "a permission stands twice"));
        }
    }
    Ok(())
}

pub(super) fn is_canonical(path: &str) -> bool {
    let parts = path.strip_prefix('/').map(|rest| rest.split('/'));
    let is_name = |part: &str| !part.is_empty() && part != "." && part != ".." && !part.contains('\0');
    path.len() <= MAX_PATH && (path == "/" || parts.is_some_and(|mut parts| parts.all(is_name)))
}
