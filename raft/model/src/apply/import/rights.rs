//! Subtracts what a source has taken away from the rights of a user or a group (protocol rule 3.5).
//!
//! Each function here has three values: `own` is stored in the cluster, `last` is what the source said before, and
//! `now` is what it says now. A right is revoked if `last` gives it and `now` does not.

pub(super) mod lists;
mod mounts;
mod patterns;
mod permissions;

use self::lists::{revoke_allowed, revoke_denied, revoke_granted};
use crate::rights::Permissions;
use crate::{Filters, GroupSettings, GroupSpec, MemberOf, Rule, Rules, TransferQuota, UserSpec};

/// The fields that decide access, in one form for users and groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::apply) struct Rights {
    /// A user's expiry date, or a group's `expires_in`. 0 means never.
    pub expiry: u64,
    pub permissions: Permissions,
    pub filters: Filters,
    pub groups: Vec<MemberOf>,
    /// They include a group's mounts.
    pub rules: Rules,
}

impl Rights {
    pub fn of_user(user: &UserSpec) -> Rights {
        let UserSpec {
            expiration_date,
            permissions,
            filters,
            groups,
            rules,
            // `row_outcome` revokes these.
            status: _,
            password_hash: _,
            public_keys: _,
            // Nothing can be subtracted from these, so `retained` only compares them.
            home: _,
            role: _,
            // These give no access.
            uid: _,
            gid: _,
            max_sessions: _,
            quota_size: _,
            quota_files: _,
            upload_bandwidth: _,
            download_bandwidth: _,
            email: _,
            description: _,
            additional_info: _,
        } = user.clone();
        Rights { expiry: expiration_date, permissions, filters, groups, rules }
    }

    pub fn into_user(self, rest: UserSpec) -> UserSpec {
        let Rights { expiry, permissions, filters, groups, mut rules } = self;
        rules.shrink();
        UserSpec { expiration_date: expiry, permissions, filters, groups, rules, ..rest }
    }

    pub fn of_group(group: &GroupSpec) -> Rights {
        let GroupSpec { settings, virtual_folders, mut rules, description: _, is_active: _, home: _, new_secret: _ } =
            group.clone();
        let GroupSettings {
            expires_in,
            permissions,
            filters,
            home_dir: _,
            max_sessions: _,
            quota_size: _,
            quota_files: _,
            upload_bandwidth: _,
            download_bandwidth: _,
        } = settings;
        rules.mounts = virtual_folders;
        Rights { expiry: expires_in.into(), permissions, filters, groups: Vec::new(), rules }
    }

    pub fn into_group(self, rest: GroupSpec) -> GroupSpec {
        let Rights { expiry, permissions, filters, groups: _, mut rules } = self;
        let virtual_folders = std::mem::take(&mut rules.mounts);
        rules.shrink();

        let expires_in = u32::try_from(expiry).unwrap_or(u32::MAX);
        let settings = GroupSettings { expires_in, permissions, filters, ..rest.settings.clone() };
        GroupSpec { settings, virtual_folders, rules, ..rest }
    }

    /// Returns the rights with the source's revocations, and with none of its other changes.
    pub fn narrowed(mut self, last: &Rights, now: &Rights) -> Rights {
        self.revoke(last, now);
        self
    }

    /// Removes the revoked rights as far as the fields can express that. Returns the fields that had any.
    fn revoke(&mut self, last: &Rights, now: &Rights) -> Vec<&'static str> {
        let Rights { expiry, permissions, filters, groups, rules } = self;
        let Filters { allowed_ip, denied_ip, denied_login_methods, denied_protocols, max_upload_file_size } = filters;
        let was = &last.filters;
        let is = &now.filters;

        // A membership is no right itself. What the group gives shows in the values in force.
        revoke_granted(groups, &last.groups, &now.groups);

        let mut fields = vec![
            ("expiration_date", lower(expiry, last.expiry, now.expiry)),
            ("permissions", permissions::revoke(permissions, &last.permissions, &now.permissions)),
            ("allowed_ip", revoke_allowed(allowed_ip, &was.allowed_ip, &is.allowed_ip)),
            ("denied_ip", revoke_denied(denied_ip, &was.denied_ip, &is.denied_ip)),
            (
                "denied_login_methods",
                lists::revoke_methods(denied_login_methods, &was.denied_login_methods, &is.denied_login_methods),
            ),
            ("denied_protocols", revoke_denied(denied_protocols, &was.denied_protocols, &is.denied_protocols)),
            ("max_upload_file_size", lower(max_upload_file_size, was.max_upload_file_size, is.max_upload_file_size)),
        ];
        for rule in now.rules.all() {
            fields.push((rule.name(), revoke_rule(rules, &last.rules, &rule)));
        }
        fields.into_iter().filter_map(|(field, had_any)| had_any.then_some(field)).collect()
    }
}

/// Returns the fields in which `own` has a revoked right. All three arguments are values in force.
pub(in crate::apply) fn retained(own: &UserSpec, last: &UserSpec, now: &UserSpec) -> Vec<&'static str> {
    let mut fields = Rights::of_user(own).revoke(&Rights::of_user(last), &Rights::of_user(now));
    if own.home == last.home && last.home != now.home {
        fields.push("home_dir");
    }
    if own.role.is_some() && own.role == last.role && last.role != now.role {
        fields.push("role");
    }
    fields
}

/// Returns whether `own` had a right that the source has revoked in this rule.
fn revoke_rule(own: &mut Rules, last: &Rules, now: &Rule) -> bool {
    match now {
        Rule::Mounts(now) => mounts::revoke(&mut own.mounts, &last.mounts, now),
        Rule::FilePatterns(now) => patterns::revoke(&mut own.file_patterns, &last.file_patterns, now),
        Rule::AccessTimes(now) => revoke_allowed(&mut own.access_times, &last.access_times, now),
        Rule::TransferQuota(now) => lower_transfer(&mut own.transfer_quota, &last.transfer_quota, now),
        Rule::TwoFactorProtocols(now) => revoke_denied(&mut own.two_factor_protocols, &last.two_factor_protocols, now),
        Rule::AllowCertificates(now) => !*now && impose(&mut own.allow_certificates, &last.allow_certificates, now),
        Rule::RequireFtpTls(now) => *now && impose(&mut own.require_ftp_tls, &last.require_ftp_tls, now),
        Rule::CheckedBy(now) => !now.is_empty() && impose(&mut own.checked_by, &last.checked_by, now),
        Rule::FtpDataAddresses(now) => revoke_granted(&mut own.ftp_data_addresses, &last.ftp_data_addresses, now),
        Rule::FtpTlsReuse(now) => now != "optional" && impose(&mut own.ftp_tls_reuse, &last.ftp_tls_reuse, now),
        Rule::Portal(now) => revoke_granted(&mut own.portal, &last.portal, now),
        Rule::WebClient(now) => revoke_denied(&mut own.web_client, &last.web_client, now),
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

/// Replaces the source's former value by its new one. Returns whether that changes `own`.
fn impose<T: Clone + PartialEq>(own: &mut T, last: &T, now: &T) -> bool {
    let is_due = last != now && *own == *last;
    if is_due {
        own.clone_from(now);
    }
    is_due
}

/// Lowers a limit that the source has lowered. 0 means unlimited. Returns whether that changes `own`.
fn lower(own: &mut u64, last: u64, now: u64) -> bool {
    let is_above = |limit: u64| now != 0 && (limit == 0 || limit > now);
    let is_due = is_above(last) && is_above(*own);
    if is_due {
        *own = now;
    }
    is_due
}

fn lower_transfer(own: &mut TransferQuota, last: &TransferQuota, now: &TransferQuota) -> bool {
    let TransferQuota { upload_bytes, download_bytes, total_bytes, monthly: _ } = own;
    let lowered = [
        lower(upload_bytes, last.upload_bytes, now.upload_bytes),
        lower(download_bytes, last.download_bytes, now.download_bytes),
        lower(total_bytes, last.total_bytes, now.total_bytes),
    ];
    lowered.contains(&true)
}
