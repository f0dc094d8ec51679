//! Decides whether a change to a user reduces the user's access, and so must terminate sessions (protocol rule 3.1).

use crate::LoginMethods;
use crate::level::ACCOUNTS;
use crate::level::DENIED_WEBDAV;
use crate::level::PRECISE_CUTS;
use crate::record::session::key_text;
use crate::rights::{Permissions, has_patterns};
use crate::{CutReason, Permission, Status, User, WallTime};
use crate::{Filters, NO_OPEN_LINKS, PortalRight, Protocol, Rule, Rules};

/// Returns whether the change touches a field that logins depend on. If so, a login in progress that was verified
/// against the old record is refused.
pub(super) fn concerns_logins(before: &User, after: &User) -> bool {
    before.status != after.status
        || before.expiration_date != after.expiration_date
        || before.password_hash != after.password_hash
        || before.public_keys != after.public_keys
        || before.filters != after.filters
        || before.rules != after.rules
}

/// The credentials that a change revokes.
pub(super) struct RevokedCredentials<'a> {
    pub password: bool,
    /// Lines of `authorized_keys`.
    pub keys: Vec<&'a str>,
}

/// Returns the revoked credentials, if the change revokes nothing else. Sessions opened with other credentials
/// continue.
pub(super) fn credentials_alone<'a>(
    before: &'a User,
    after: &User,
    wall: WallTime,
    feature_level: u32,
) -> Option<RevokedCredentials<'a>> {
    let (password_hash, public_keys) = (before.password_hash.clone(), before.public_keys.clone());
    let all_else = User { password_hash, public_keys, ..after.clone() };
    let takes_more = lowers_sessions(before, after) || reason(before, &all_else, wall, feature_level).is_some();
    if feature_level < PRECISE_CUTS || takes_more {
        return None;
    }
    let is_left = |line: &str| after.public_keys.iter().any(|left| key_text(left) == key_text(line));
    Some(RevokedCredentials {
        password: before.password_hash.is_some() && before.password_hash != after.password_hash,
        keys: before.public_keys.iter().map(String::as_str).filter(|line| !is_left(line)).collect(),
    })
}

/// Returns the reason why changing a user from `before` to `after` terminates the user's sessions, or `None` if they
/// may continue.
pub(super) fn reason(before: &User, after: &User, wall: WallTime, feature_level: u32) -> Option<CutReason> {
    if before.status == Status::Enabled && after.status == Status::Disabled {
        return Some(CutReason::UserDisabled);
    }
    if revokes_credentials(before, after) {
        return Some(CutReason::CredentialChanged);
    }
    let expires = before.expiration_date != after.expiration_date && after.expired(wall);
    // A session creates files with the owner that it was opened with.
    let owner = |user: &User| (user.uid, user.gid);
    let is_another_owner = feature_level >= PRECISE_CUTS && owner(before) != owner(after);
    // A shorter list of denied methods can close a login in two steps.
    let methods = |user: &User| LoginMethods::at_level(&user.filters, feature_level);
    let loses_method = feature_level >= ACCOUNTS && !methods(after).covers(methods(before));
    // A folder's path may contain `%role%`.
    let moves_mounts = before.role != after.role && !before.rules.mounts.is_empty();
    let takes = expires
        || loses_method
        || moves_mounts
        || is_another_owner
        || before.home != after.home
        || narrows_filters(before, after, feature_level)
        || narrows_rules(&before.rules, &after.rules)
        || narrows_permissions(&before.permissions, &after.permissions, feature_level);
    takes.then_some(CutReason::UserChanged)
}

pub(super) fn lowers_sessions(before: &User, after: &User) -> bool {
    lowers(u64::from(before.max_sessions), u64::from(after.max_sessions))
}

/// Returns whether a limit is lowered. 0 means unlimited.
fn lowers(before: u64, after: u64) -> bool {
    after != 0 && (before == 0 || after < before)
}

fn revokes_credentials(before: &User, after: &User) -> bool {
    let password = before.password_hash.is_some() && before.password_hash != after.password_hash;
    password || lacks(&after.public_keys, &before.public_keys)
}

/// Returns whether any item of `wanted` is missing from `list`.
fn lacks<T: PartialEq>(list: &[T], wanted: &[T]) -> bool {
    wanted.iter().any(|item| !list.contains(item))
}

/// Returns whether a list allows less than before. An empty list allows everything.
fn allows_less<T: PartialEq>(before: &[T], after: &[T]) -> bool {
    !after.is_empty() && (before.is_empty() || lacks(after, before))
}

fn narrows_rules(before: &Rules, after: &Rules) -> bool {
    before != after && after.all().iter().any(|rule| narrows_rule(rule, before, after))
}

/// Returns whether `rule`, which is one of `after`, takes access away.
fn narrows_rule(rule: &Rule, before: &Rules, after: &Rules) -> bool {
    match rule {
        Rule::Mounts(mounts) => !before.mounts.iter().all(|was| mounts.iter().any(|mount| mount.covers(was))),
        Rule::FilePatterns(patterns) => !patterns.is_empty() && before.file_patterns != *patterns,
        Rule::AccessTimes(periods) => allows_less(&before.access_times, periods),
        Rule::TransferQuota(quota) => {
            let was = before.transfer_quota;
            lowers(was.upload_bytes, quota.upload_bytes)
                || lowers(was.download_bytes, quota.download_bytes)
                || lowers(was.total_bytes, quota.total_bytes)
        }
        Rule::TwoFactorProtocols(protocols) => lacks(&before.two_factor_protocols, protocols),
        Rule::AllowCertificates(is_allowed) => before.allow_certificates && !*is_allowed,
        Rule::RequireFtpTls(is_required) => !before.require_ftp_tls && *is_required,
        Rule::CheckedBy(directory) => before.checked_by != *directory,
        Rule::FtpDataAddresses(ranges) => lacks(ranges, &before.ftp_data_addresses),
        Rule::FtpTlsReuse(reuse) => {
            before.ftp_tls_reuse != *reuse && (before.ftp_tls_reuse == "optional" || reuse == "required")
        }
        // This arm also covers the rights that `web_client` denies.
        Rule::Portal(_) => {
            before.portal_rights().any(|right| !after.portal_allows(right))
                || before.admits_guests_anywhere() && !after.admits_guests_anywhere()
        }
        Rule::WebClient(_) => {
            before.portal_allows(PortalRight::Links)
                && !before.web_client_has(NO_OPEN_LINKS)
                && after.web_client_has(NO_OPEN_LINKS)
        }
        // These rules do not decide what a session may reach.
        Rule::StartDirectory(_)
        | Rule::TotalUploadBandwidth(_)
        | Rule::TotalDownloadBandwidth(_)
        | Rule::Retention(_)
        | Rule::ExternalAuthCacheSeconds(_)
        | Rule::UploadMode(_)
        | Rule::FtpUploadEnd(_)
        | Rule::FtpAscii(_) => false,
    }
}

fn narrows_filters(before: &User, after: &User, feature_level: u32) -> bool {
    let before = &before.filters;
    let Filters { allowed_ip, denied_ip, denied_login_methods, denied_protocols, max_upload_file_size } =
        &*after.filters;

    allows_less(&before.allowed_ip, allowed_ip)
        || lacks(&before.denied_ip, denied_ip)
        || lacks(&before.denied_login_methods, denied_login_methods)
        || denies_more_protocols(&before.denied_protocols, denied_protocols, feature_level)
        || lowers(before.max_upload_file_size, *max_upload_file_size)
}

fn denies_more_protocols(before: &[String], after: &[String], feature_level: u32) -> bool {
    if feature_level < DENIED_WEBDAV {
        return lacks(before, after);
    }
    Protocol::ALL.into_iter().any(|protocol| protocol.is_in(after) && !protocol.is_in(before))
}

/// Returns whether any path has a permission in `before` that it lacks in `after`. Only the paths listed in the two
/// maps need checking, because all other paths inherit from them.
fn narrows_permissions(before: &Permissions, after: &Permissions, feature_level: u32) -> bool {
    if feature_level >= PRECISE_CUTS && [before, after].into_iter().any(has_patterns) {
        return may_narrow(before, after);
    }
    before.keys().chain(after.keys()).any(|path| bits(effective(before, path)) & !bits(effective(after, path)) != 0)
}

/// Returns whether any path may lose a permission, for permission maps that contain wildcard patterns.
///
/// The check is conservative, and does not work out which patterns overlap. It returns `false` only if each new entry
/// allows everything that any old entry did, and each remaining entry everything that a removed entry did.
fn may_narrow(before: &Permissions, after: &Permissions) -> bool {
    let any = before.values().fold(0, |any, list| any | bits(list));
    let all = after.values().fold(u32::MAX, |all, list| all & bits(list));
    let loses = |was: u32, is: u32| was & !is != 0;
    let removed_or_changed =
        before.iter().any(|(path, list)| loses(bits(list), after.get(path).map_or(all, |list| bits(list))));
    removed_or_changed || after.iter().any(|(path, list)| !before.contains_key(path) && loses(any, bits(list)))
}

/// Returns the permissions of `path`, or of its nearest ancestor that has an entry.
fn effective<'a>(permissions: &'a Permissions, path: &str) -> &'a [Permission] {
    let mut at = path;
    loop {
        if let Some(list) = permissions.get(at) {
            return list;
        }
        match at.rfind('/') {
            None | Some(0) => return permissions.get("/").map_or(&[], Vec::as_slice),
            Some(slash) => at = &at[..slash],
        }
    }
}

/// Converts permissions to a bit set. `*`, `delete` and `rename` expand to the permissions that they include.
pub(super) fn bits(list: &[Permission]) -> u32 {
    let bit = |permission: Permission| 1_u32 << permission as u32;
    list.iter().fold(0, |bits, permission| {
        bits | match permission {
            Permission::Any => Permission::NAMES.iter().fold(0, |all, (each, _)| all | bit(*each)),
            Permission::Delete => bit(Permission::Delete) | bit(Permission::DeleteFiles) | bit(Permission::DeleteDirs),
            Permission::Rename => bit(Permission::Rename) | bit(Permission::RenameFiles) | bit(Permission::RenameDirs),
            other => bit(*other),
        }
    })
}
