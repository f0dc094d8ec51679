//! Merges a user's groups into the user's own values, as SFTPGo does (protocol rule 18.1).

mod origins;

pub use origins::Inherited;

use crate::record::extensible::is_default;
use crate::{
    FilePatterns, GroupSpec, MemberOf, Membership, Mount, Name, Refusal, Retention, Root, State, UserSpec, Username,
    rights,
};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Replaces `%username%` and `%role%` in one pass, so a placeholder within a name stays text.
pub fn fill(text: &str, username: &Username, role: Option<&Name>) -> String {
    replace(text, username.as_str(), role.map_or("", Name::as_str))
}

/// Returns whether a path differs between users.
pub fn has_placeholder(text: &str) -> bool {
    text.contains("%username%") || text.contains("%role%")
}

fn replace(text: &str, username: &str, role: &str) -> String {
    text.split("%username%").map(|part| part.replace("%role%", role)).collect::<Vec<_>>().join(username)
}

/// Returns the values in force for a user who was created at `created_at`, in Unix milliseconds. `group` finds a group
/// by name. Fails if a placeholder cannot be replaced.
pub fn merge<'a>(
    username: &Username,
    created_at: u64,
    own: &UserSpec,
    group: impl Fn(&Name) -> Option<&'a GroupSpec>,
) -> Result<UserSpec, Refusal> {
    let (member, mut spec) = (Member { username, role: own.role.as_ref(), created_at }, own.clone());
    for (membership, group) in in_order(&own.groups, group) {
        member.inherit(&mut spec, membership, group)?;
    }
    Ok(spec)
}

/// Returns the groups that apply: the primary one, then the secondary ones.
fn in_order<'a, 'm>(
    memberships: &'m [MemberOf],
    group: impl Fn(&Name) -> Option<&'a GroupSpec>,
) -> impl Iterator<Item = (&'m MemberOf, &'a GroupSpec)> {
    let of_kind = |kind| memberships.iter().filter(move |one| one.membership == kind);
    let ordered = of_kind(Membership::Primary).chain(of_kind(Membership::Secondary));
    ordered.filter_map(move |one| Some((one, group(&one.group).filter(|group| group.is_active)?)))
}

impl State {
    pub(crate) fn group_spec(&self, name: &Name) -> Option<&GroupSpec> {
        self.groups.get(name).map(|row| &row.spec)
    }

    /// Returns the groups from which a user with these memberships inherits.
    pub(crate) fn active_groups<'a>(
        &'a self,
        memberships: &'a [MemberOf],
    ) -> impl Iterator<Item = (&'a MemberOf, &'a GroupSpec)> {
        in_order(memberships, |name| self.group_spec(name))
    }

    /// Makes the merged list of denied login methods deny what the user's own list and each group's list deny.
    pub(crate) fn correct_denied_methods(&self, own: &UserSpec, merged: &mut UserSpec) {
        if self.feature_level() >= crate::level::DENIALS_ONLY_CLOSE {
            let filters = self.active_groups(&own.groups).map(|(_, group)| &group.settings.filters);
            let lists = filters.chain([&own.filters]).map(|filters| &filters.denied_login_methods[..]);
            crate::LoginMethods::correct_join(&mut merged.filters.denied_login_methods, lists);
        }
    }
}

struct Member<'a> {
    username: &'a Username,
    role: Option<&'a Name>,
    created_at: u64,
}

impl Member<'_> {
    fn inherit(&self, spec: &mut UserSpec, membership: &MemberOf, group: &GroupSpec) -> Result<(), Refusal> {
        let refusal = |why| Refusal::Invalid(format!("groups: group {}: {why}", membership.group));
        let is_primary = membership.membership == Membership::Primary;
        if is_primary {
            self.inherit_home(spec, group).map_err(refusal)?;
            self.inherit_limits(spec, group);
        }
        self.inherit_paths(spec, group, is_primary).map_err(refusal)?;
        join_lists(spec, group);
        spec.rules.shrink();
        Ok(())
    }

    fn inherit_home(&self, spec: &mut UserSpec, group: &GroupSpec) -> Result<(), String> {
        // A user's own store wins, because its keys would be dropped with the home.
        if let Some(home) = group.home.as_ref().filter(|_| !spec.home.is_on_own_store()) {
            spec.home = Root::new(home.storage.clone(), &self.path(home.path())?).map_err(|error| error.to_string())?;
        }
        if let Some(at_top) = group.settings.permissions.get("/") {
            spec.permissions.insert("/".into(), at_top.clone());
        }
        if spec.rules.start_directory.is_empty() {
            spec.rules.start_directory = self.path(&group.rules.start_directory)?;
        }
        Ok(())
    }

    fn inherit_limits(&self, spec: &mut UserSpec, GroupSpec { settings, rules, .. }: &GroupSpec) {
        unless_set(&mut spec.max_sessions, settings.max_sessions);
        unless_set(&mut spec.quota_size, settings.quota_size);
        unless_set(&mut spec.quota_files, settings.quota_files);
        unless_set(&mut spec.upload_bandwidth, settings.upload_bandwidth);
        unless_set(&mut spec.download_bandwidth, settings.download_bandwidth);
        unless_set(&mut spec.filters.max_upload_file_size, settings.filters.max_upload_file_size);
        unless_set(&mut spec.rules.total_upload_bandwidth, rules.total_upload_bandwidth);
        unless_set(&mut spec.rules.total_download_bandwidth, rules.total_download_bandwidth);
        unless_set(&mut spec.rules.require_ftp_tls, rules.require_ftp_tls);
        unless_set(&mut spec.rules.external_auth_cache_seconds, rules.external_auth_cache_seconds);
        if !spec.rules.transfer_quota.is_limited() && rules.transfer_quota.is_limited() {
            spec.rules.transfer_quota = rules.transfer_quota;
        }
        if settings.expires_in > 0 {
            unless_set(&mut spec.expiration_date, self.created_at + u64::from(settings.expires_in) * DAY_MS);
        }
    }

    /// Adds the group's entries whose paths are still free. Only the primary group has a say on `/`.
    fn inherit_paths(&self, spec: &mut UserSpec, group: &GroupSpec, is_primary: bool) -> Result<(), String> {
        let applies = |path: &str| is_primary || path != "/";
        for (path, permissions) in &group.settings.permissions {
            spec.permissions.entry(self.permission_path(path)?).or_insert_with(|| permissions.clone());
        }
        for mount in &group.virtual_folders {
            let mount = Mount {
                virtual_path: self.path(&mount.virtual_path)?,
                subpath: self.path(&mount.subpath)?,
                ..mount.clone()
            };
            add(&mut spec.rules.mounts, mount, |mount| &mount.virtual_path);
        }
        for rule in group.rules.file_patterns.iter().filter(|rule| applies(&rule.path)) {
            let rule = FilePatterns { path: self.path(&rule.path)?, ..rule.clone() };
            add(&mut spec.rules.file_patterns, rule, |rule| &rule.path);
        }
        for rule in group.rules.retention.iter().filter(|rule| applies(&rule.path)) {
            let rule = Retention { path: self.path(&rule.path)?, ..rule.clone() };
            add(&mut spec.rules.retention, rule, |rule| &rule.path);
        }
        Ok(())
    }

    fn path(&self, template: &str) -> Result<String, String> {
        Ok(replace(template, self.username.as_str(), self.role_for(template)?))
    }

    /// Fills in the path of a permission, which is a pattern. A `*` in a name must not match other names.
    fn permission_path(&self, template: &str) -> Result<String, String> {
        let escape = |letter: String| if rights::is_pattern(&letter) { format!("\\{letter}") } else { letter };
        let escaped = |name: &str| name.chars().map(String::from).map(escape).collect::<String>();
        Ok(replace(template, &escaped(self.username.as_str()), &escaped(self.role_for(template)?)))
    }

    /// Returns the text for `%role%`. An empty one would turn a path into the folder above all roles.
    fn role_for(&self, template: &str) -> Result<&str, String> {
        match self.role {
            None if template.contains("%role%") => Err(format!("{template} needs a role, and the user has none")),
            role => Ok(role.map_or("", Name::as_str)),
        }
    }
}

/// Adds the values on which every group has a say.
fn join_lists(spec: &mut UserSpec, group: &GroupSpec) {
    let filters = &group.settings.filters;
    join(&mut spec.filters.allowed_ip, &filters.allowed_ip);
    join(&mut spec.filters.denied_ip, &filters.denied_ip);
    join(&mut spec.filters.denied_login_methods, &filters.denied_login_methods);
    join(&mut spec.filters.denied_protocols, &filters.denied_protocols);
    join(&mut spec.rules.access_times, &group.rules.access_times);
    join(&mut spec.rules.two_factor_protocols, &group.rules.two_factor_protocols);
    spec.rules.allow_certificates |= group.rules.allow_certificates;
    unless_set(&mut spec.rules.upload_mode, group.rules.upload_mode.clone());
    unless_set(&mut spec.rules.ftp_upload_end, group.rules.ftp_upload_end.clone());
    unless_set(&mut spec.rules.ftp_tls_reuse, group.rules.ftp_tls_reuse.clone());
    unless_set(&mut spec.rules.ftp_ascii, group.rules.ftp_ascii.clone());
    join(&mut spec.rules.ftp_data_addresses, &group.rules.ftp_data_addresses);
    join(&mut spec.rules.portal, &group.rules.portal);
    join(&mut spec.rules.web_client, &group.rules.web_client);
}

fn unless_set<T: Default + PartialEq>(own: &mut T, inherited: T) {
    if is_default(own) {
        *own = inherited;
    }
}

fn join<T: Clone + PartialEq>(list: &mut Vec<T>, more: &[T]) {
    more.iter().for_each(|item| add(list, item.clone(), |item| item));
}

/// Adds an item unless the list has one with the same key.
fn add<T, K: PartialEq>(list: &mut Vec<T>, item: T, key: fn(&T) -> &K) {
    if list.iter().all(|other| key(other) != key(&item)) {
        list.push(item);
    }
}
