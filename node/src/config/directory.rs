//! The `[[directory]]` sections, which name the hooks and servers that check logins.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Config;
use super::check::ProblemCollector;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DirectorySection {
    /// The name by which users refer to the directory. It must be the same on all nodes.
    pub name: String,
    /// What checks the logins.
    pub kind: DirectoryKind,
    /// The absolute path of a program, or an HTTP or HTTPS URL. For `tahoe`, the URL of Tahoe's account server.
    #[serde(default, serialize_with = "super::actions::without_login")]
    pub hook: String,
    /// The program's arguments.
    #[serde(default)]
    pub args: Vec<String>,
    /// File with the program's environment, one `NAME=value` per line. Lines are literal, and the program inherits no
    /// other variables.
    pub env_file: Option<PathBuf>,
    /// File with extra HTTP headers, one `Name: value` per line.
    pub headers_file: Option<PathBuf>,
    /// The certificates to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// Calls an HTTPS URL through the proxy in `HTTPS_PROXY`.
    #[serde(default)]
    pub use_proxy: bool,
    /// The only kind of credential that an `external-auth` hook is asked about. The other kind is checked against the
    /// stored user. With `publickey`, the answer's `password` is stored.
    pub scope: Option<Scope>,
    /// Takes only `true`. An `external-auth` hook that checks keys always gets a valid certificate as the public key.
    pub checks_certificates: Option<bool>,
    /// Lets an `external-auth` program accept a known user's password by printing nothing, as in SFTPGo. Any password
    /// then logs in whenever the program fails in silence.
    #[serde(default)]
    pub empty_answer_accepts: bool,
    /// Lets an `ldap` directory only check the users that name it. It then takes no `home_below`, `after_import`,
    /// `groups`, `allowed_…`, `ldap.key_attribute` or `ldap.require_group`.
    #[serde(default)]
    pub credentials_only: bool,
    /// Counts a hook's exit code or HTTP error as a wrong credential. Set it for a hook that has no other way to say
    /// no, or else guessers are never banned.
    #[serde(default)]
    pub failure_is_refusal: bool,
    /// Asks a `pre-login` hook only about unknown names. Its users become ordinary users.
    #[serde(default)]
    pub new_users_only: bool,
    /// The source name of an import whose rows must arrive first. The directory creates no user before that import's
    /// first run, after a failed run, or while a refused row has no user.
    pub after_import: Option<String>,
    /// The time for an answer, from 1 to 5 seconds.
    #[serde(default = "max_timeout_seconds")]
    pub timeout_seconds: u64,
    /// How long the directory's answer stays valid for open sessions, links and logins to the portal, from 1 to 86,400
    /// seconds. The default [depends on the kind](revocation.md).
    pub recheck_seconds: Option<u64>,
    /// The folder inside which the homes must lie, by default under the user's name. Keep other users' homes out of it.
    /// Without it, only stores can be homes.
    #[serde(default)]
    pub home_below: String,
    /// The stores that a hook may give: `ENDPOINT[/BUCKET[/PREFIX]]`, `s3://BUCKET[/PREFIX]` for AWS,
    /// `https://ACCOUNT.blob.core.windows.net[/CONTAINER[/PREFIX]]` for Azure, or `*`.
    #[serde(default)]
    pub allowed_stores: Vec<String>,
    /// The virtual folders that a hook may mount, or `*`. A user may keep those that it already has.
    #[serde(default)]
    pub allowed_folders: Vec<String>,
    /// The groups that a hook may give, or `*`. A user may keep those that it already has.
    #[serde(default)]
    pub allowed_groups: Vec<String>,
    /// The roles that a hook may give, or `*`. A user may keep the one that it already has.
    #[serde(default)]
    pub allowed_roles: Vec<String>,
    /// The groups of the users of `ldap` or `tahoe`.
    #[serde(default)]
    pub groups: Vec<GroupMapping>,
    /// For `tahoe`, the URL of the gateway's web API.
    #[serde(default)]
    pub gateway: String,
    /// The server of an `ldap` directory.
    pub ldap: Option<LdapSection>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DirectoryKind {
    ExternalAuth,
    PreLogin,
    Tahoe,
    Ldap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    Password,
    PublicKey,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GroupMapping {
    /// A group of the cluster.
    pub name: String,
    /// The DN of the LDAP group whose members join. Without it, all users join.
    pub member_of: Option<String>,
    /// The first such group that a user joins is the primary group. All others are secondary.
    #[serde(default)]
    pub primary: bool,
    /// Treats the LDAP group as empty if the server does not show it. Otherwise logins fail while the LDAP group is
    /// missing, unless the cluster's group has only folders.
    #[serde(default)]
    pub optional: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct LdapSection {
    /// `ldaps://HOST`, or `ldap://HOST` for StartTLS.
    pub url: String,
    /// Up to three replicas of the server. They are asked in order if it fails. All share one timeout.
    pub fallback_urls: Vec<String>,
    /// Sends passwords to an `ldap://` server in the clear, without StartTLS.
    pub plaintext: bool,
    /// The DN of the service account that searches for users. Without it, the search is anonymous.
    pub bind_dn: String,
    /// File with the password of `bind_dn`.
    pub bind_password_file: Option<PathBuf>,
    /// The entry below which users are searched.
    pub base_dn: String,
    /// The search filter, which must find at most one entry. `%username%` stands for the login name. Users must not be
    /// able to change an attribute that the filter compares with it.
    pub filter: String,
    /// The attribute that names the user in the cluster. Users must not be able to change it.
    pub username_attribute: String,
    /// The attribute with the user's public keys, such as `sshPublicKey`.
    pub key_attribute: Option<String>,
    /// The attribute that identifies an entry after a rename, such as `ipaUniqueID`. Default: `entryUUID`,
    /// `objectGUID` or `nsUniqueId`. After you change it, run `flotilla directory link` for each user.
    pub id_attribute: Option<String>,
    /// Refuses a user whom no `member_of` matches, even if one of the directory's `groups` is for all users. A user who
    /// would join no group is always refused.
    pub require_group: Option<bool>,
}

impl Default for LdapSection {
    fn default() -> Self {
        let (url, plaintext, bind_dn, bind_password_file, base_dn, key_attribute) = Default::default();
        let (filter, username_attribute) = ("(uid=%username%)".into(), "uid".into());
        let (fallback_urls, id_attribute, require_group) = Default::default();
        LdapSection {
            url,
            fallback_urls,
            plaintext,
            bind_dn,
            bind_password_file,
            base_dn,
            filter,
            username_attribute,
            key_attribute,
            id_attribute,
            require_group,
        }
    }
}

/// A login has 8 seconds, and must still store the answer and open its session.
fn max_timeout_seconds() -> u64 {
    5
}

/// A key, whether its value is acceptable, and the remedy if not.
type Requirement = (&'static str, bool, &'static str);

pub(super) fn check(config: &Config, found: &mut ProblemCollector<'_>) {
    let mut names = BTreeSet::new();
    for (number, section) in config.directory.iter().enumerate() {
        let home = Path::new(&section.home_below);
        let needs_homes = section.kind == DirectoryKind::Ldap || !section.home_below.is_empty();
        let has_homes = needs_homes && !section.credentials_only;
        let is_stored = home.is_absolute() && config.storage.iter().any(|storage| home.starts_with(&storage.path));
        let mut all = vec![
            ("name", names.insert(&section.name), "give each directory its own name"),
            ("home_below", !has_homes || is_stored, "give a folder in a [[storage]]"),
        ];
        all.extend(section.requirements());
        all.extend(section.ldap.iter().flat_map(LdapSection::requirements));
        for (key, _, remedy) in all.into_iter().filter(|(_, holds, _)| !holds) {
            found.note(&format!("directory[{number}].{key}"), "is missing or does not fit", remedy);
        }

        if section.credentials_only {
            for (key, _, remedy) in
                section.requirements_of_credentials_only().into_iter().filter(|(_, holds, _)| !holds)
            {
                found.note(&format!("directory[{number}].{key}"), "would have no effect", remedy);
            }
        }
    }
}

fn url_with(text: &str, schemes: [&str; 2]) -> Option<http::Uri> {
    text.parse().ok().filter(|url: &http::Uri| url.scheme_str().is_some_and(|scheme| schemes.contains(&scheme)))
}

impl DirectorySection {
    pub fn url(&self) -> Option<http::Uri> {
        url_with(&self.hook, ["http", "https"])
    }

    /// Returns whether the section has groups, and gives none of them to all users.
    pub(super) fn has_only_mapped_groups(&self) -> bool {
        !self.groups.is_empty() && self.groups.iter().all(|group| group.member_of.is_some())
    }

    /// Returns the DNs of which a person must be a member of one, or none if everybody is admitted.
    pub fn admitting_groups(&self) -> Vec<String> {
        let requires_group = self.ldap.as_ref().is_some_and(|ldap| ldap.require_group == Some(true));
        if !requires_group && !self.has_only_mapped_groups() {
            return Vec::new();
        }

        // Only a primary group sets the quota and the permissions for `/`. Its leaver would get all of them.
        let needs_primary = self.has_only_mapped_groups() && self.groups.iter().any(|group| group.primary);
        let admitting = self.groups.iter().filter(|group| group.primary || !needs_primary);
        admitting.filter_map(|group| group.member_of.clone()).collect()
    }

    pub(super) fn has_hook_for_keys(&self) -> bool {
        self.kind == DirectoryKind::ExternalAuth && self.scope != Some(Scope::Password)
    }

    pub(super) fn has_program_for_passwords(&self) -> bool {
        self.kind == DirectoryKind::ExternalAuth && self.scope != Some(Scope::PublicKey) && self.url().is_none()
    }

    fn requirements(&self) -> Vec<Requirement> {
        use DirectoryKind::{ExternalAuth, Ldap, PreLogin, Tahoe};
        let (kind, is_hook) = (self.kind, matches!(self.kind, ExternalAuth | PreLogin));
        let has_hook = self.url().is_some() || (is_hook && self.hook.starts_with('/'));
        let has_gateway = url_with(&self.gateway, ["http", "https"]).is_some();
        let requires_group = self.ldap.as_ref().is_some_and(|ldap| ldap.require_group == Some(true));
        let uses_member_of = self.groups.iter().any(|group| group.member_of.is_some());
        let checks_keys = self.has_hook_for_keys();
        let is_interval = self.recheck_seconds.is_none_or(|seconds| (1..=86_400).contains(&seconds));
        let is_source = self.after_import.as_deref().is_none_or(|name| flotilla_auth::name::record_name(name).is_ok());
        vec![
            ("name", flotilla_model::StorageName::parse(&self.name).is_ok(), "use lower-case letters, digits, - and _"),
            ("hook", has_hook != (kind == Ldap), "give a URL, or a hook's absolute path; ldap takes neither"),
            ("ldap", self.ldap.is_some() == (kind == Ldap), "give it for the kind ldap, and for no other"),
            ("gateway", has_gateway == (kind == Tahoe), "give a URL for the kind tahoe, and for no other"),
            ("scope", self.scope.is_none() || kind == ExternalAuth, "only external-auth takes it"),
            (
                "checks_certificates",
                self.checks_certificates != Some(true) || checks_keys,
                "only external-auth for keys takes it",
            ),
            (
                "empty_answer_accepts",
                !self.empty_answer_accepts || self.has_program_for_passwords(),
                "only an external-auth program for passwords takes it",
            ),
            ("new_users_only", !self.new_users_only || kind == PreLogin, "only pre-login takes it"),
            ("groups", self.groups.is_empty() || !is_hook, "a hook names the groups itself: see allowed_groups"),
            ("groups", !uses_member_of || kind == Ldap, "only ldap takes member_of"),
            (
                "ldap.require_group",
                uses_member_of || !requires_group || self.credentials_only,
                "give groups with member_of",
            ),
            ("after_import", is_source, "give the name of an import's source"),
            ("timeout_seconds", (1..=max_timeout_seconds()).contains(&self.timeout_seconds), "give 1 to 5"),
            ("recheck_seconds", is_interval, "give 1 to 86400"),
            ("recheck_seconds", self.recheck_seconds.is_none() || !self.new_users_only, "new_users_only takes none"),
        ]
    }

    /// Refuses each setting that the directory would ignore. An operator may count on it to keep somebody out.
    fn requirements_of_credentials_only(&self) -> Vec<Requirement> {
        // No other kind can say without a credential whether a person is active, so the row's keys could not work.
        let (DirectoryKind::Ldap, Some(ldap)) = (&self.kind, &self.ldap) else {
            return vec![("credentials_only", false, "only ldap takes it")];
        };

        const NO_USERS: &str = "remove it: with credentials_only, the directory creates no user";
        const NO_RIGHTS: &str = "remove it: with credentials_only, the directory gives no group, key or other right";
        vec![
            ("home_below", self.home_below.is_empty(), NO_USERS),
            ("after_import", self.after_import.is_none(), NO_USERS),
            ("groups", self.groups.is_empty(), NO_RIGHTS),
            ("allowed_groups", self.allowed_groups.is_empty(), NO_RIGHTS),
            ("allowed_folders", self.allowed_folders.is_empty(), NO_RIGHTS),
            ("allowed_roles", self.allowed_roles.is_empty(), NO_RIGHTS),
            ("allowed_stores", self.allowed_stores.is_empty(), NO_RIGHTS),
            ("ldap.key_attribute", ldap.key_attribute.is_none(), NO_RIGHTS),
            (
                "ldap.require_group",
                ldap.require_group != Some(true),
                "with credentials_only, let ldap.filter demand the group",
            ),
        ]
    }
}

impl LdapSection {
    fn requirements(&self) -> Vec<Requirement> {
        let is_filter = self.filter.contains("%username%") && ldap3::parse_filter(&self.filter).is_ok();
        let is_url = |url: &String| url_with(url, ["ldap", "ldaps"]).is_some();
        let are_replicas = self.fallback_urls.len() <= 3 && self.fallback_urls.iter().all(is_url);
        vec![
            ("ldap.url", is_url(&self.url), "give ldaps://HOST or ldap://HOST"),
            ("ldap.fallback_urls", are_replicas, "give up to three of ldaps://HOST or ldap://HOST"),
            ("ldap.base_dn", !self.base_dn.is_empty(), "give the DN below which the users are"),
            ("ldap.filter", is_filter, "give a filter like (uid=%username%)"),
            (
                "ldap.bind_dn",
                self.bind_dn.is_empty() == self.bind_password_file.is_none(),
                "give it with bind_password_file",
            ),
        ]
    }
}
