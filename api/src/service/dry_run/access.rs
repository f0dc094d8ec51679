//! Answers whether a user may log in and do something in a folder, and names the rule that decides. The verdicts come
//! from the functions that sessions use.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use flotilla_model::command::OpenSession;
use flotilla_model::{Amount, Command, CommandId, Filters, LogIndex, LoginMethods, Permission, Refusal, State, User};
use flotilla_session::login::filters::{LoginAttempt, LoginForbidden, check_login, matching_range};
use flotilla_session::rules::{LocalTime, TimeZone, rights};
use flotilla_session::{HomeStorage, Protocol, VPath};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::apply_to_clone;
use super::rules;
use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{Caller, Service, wall_ms};

/// What to check. Each field may be empty.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessQuestion {
    /// The client's IP address. It is required if the user has address rules.
    pub address: String,
    /// `password` or `publickey`. By default either will do.
    pub method: String,
    /// A permission for one operation, such as `upload` or `delete_files`. The default is `list` if a folder is given.
    pub permission: String,
    /// The folder as the user sees it. The default is `/`. Without folder and permission, only the login is checked.
    pub folder: String,
    /// `SSH` (the default) or `FTP`.
    pub protocol: String,
    /// A name in the folder, to check against the file patterns.
    pub file: String,
}

/// The result of an access check.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct AccessAnswer {
    /// Whether every finding allows it.
    pub allowed: bool,
    pub findings: Vec<Finding>,
    #[serde(skip)]
    pub log_index: LogIndex,
}

/// The result of one step of an access check.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Finding {
    /// `login`, `credential`, `session`, `storage`, `mount`, `permission`, `pattern` or `transfer`.
    pub check: &'static str,
    pub allowed: bool,
    /// The rule that decides, in words.
    pub rule: String,
}

/// The rule that allows a step, or the one that refuses it.
pub(super) type Verdict = Result<String, String>;

/// Returns the permissions that an operation can need. The others stand for several of these, or have no effect.
pub fn operations() -> impl Iterator<Item = Permission> {
    use Permission::{Any, Copy, Delete, Rename};
    Permission::NAMES.into_iter().map(|(one, _)| one).filter(|one| !matches!(one, Any | Delete | Rename | Copy))
}

impl Service {
    /// Returns whether the user has a password and may use it over FTP. Its state and address rules are not checked.
    pub fn admits_over_ftp(&self, user: &User) -> bool {
        credential(user, "password", self.home_storage(user)).is_ok()
            && !user.filters.denied_login_methods.iter().any(|denied| denied == "password")
            && !user.filters.denied_protocols.iter().any(|denied| denied == Protocol::Ftp.filter_name())
    }

    fn home_storage(&self, user: &User) -> HomeStorage {
        self.core.as_ref().map(|core| core.home_storage(user)).unwrap_or_default()
    }

    /// Checks a login and one operation. It touches no files, so it sees no symlinks or missing folders. It
    /// does not check listeners, bans, storage quotas or hooks.
    pub async fn check_access(
        &self,
        caller: &Caller,
        username: &str,
        question: &AccessQuestion,
    ) -> Result<AccessAnswer, ApiError> {
        caller.authorize(Verb::GetUser)?;
        let (state, user) = self.find(caller, username, false).await?;
        let home = self.home_storage(&user);
        let local_time = self.core.as_ref().map_or_else(|| LocalTime::now(&TimeZone::UTC), |core| core.local_time());
        let (address, protocol) = (question.address(&user.filters)?, question.protocol()?);
        let login_by =
            |method| login(&user, LoginAttempt { address, protocol, method, wall_ms: wall_ms(), local_time });
        let merit = |method: &&'static str| (credential(&user, method, home).is_ok(), login_by(*method).is_ok());
        let method = question.methods(protocol).max_by_key(merit);
        let method = method.ok_or_else(|| ApiError::field("method", "it is neither password nor publickey"))?;

        let operation = question.operation()?;
        let operation = operation.as_ref();
        let (storage, mount) = operation.and_then(|asked| self.check_mount(&state, &user, asked)).unzip();
        let storage = storage.unwrap_or(home);
        let verdicts = [
            ("login", Some(login_by(method))),
            ("credential", Some(credential(&user, method, home))),
            ("credential", crate::service::login_methods::later_steps(&state, &user, protocol, home)),
            ("session", session(&state, &user, protocol, method)),
            ("storage", home.is_refused.then(|| Err(format!("this node cannot use storage {}", user.home.storage)))),
            ("mount", mount),
            ("permission", operation.map(|(wanted, folder)| permission(&user, storage, *wanted, folder))),
            ("pattern", operation.and_then(|it| rules::pattern(&user, storage.case_folding, it, &question.file))),
            ("transfer", operation.and_then(|(wanted, _)| rules::transfer(&state, &user, *wanted))),
        ];
        let findings = Vec::from_iter(verdicts.into_iter().filter_map(|(check, verdict)| {
            verdict.map(|verdict| Finding { check, allowed: verdict.is_ok(), rule: verdict.unwrap_or_else(|why| why) })
        }));
        Ok(AccessAnswer { allowed: findings.iter().all(|one| one.allowed), findings, log_index: state.applied_index() })
    }
}

impl AccessQuestion {
    fn address(&self, filters: &Filters) -> Result<IpAddr, ApiError> {
        match self.address.trim() {
            "" if filters.allowed_ip.is_empty() && filters.denied_ip.is_empty() => Ok(Ipv4Addr::UNSPECIFIED.into()),
            "" => Err(ApiError::field("address", "this user has address rules, so give the client's address")),
            text => text.parse().map_err(|_| ApiError::field("address", "it is not an address like 192.0.2.7")),
        }
    }

    fn protocol(&self) -> Result<Protocol, ApiError> {
        match self.protocol.to_ascii_uppercase().as_str() {
            "" | "SSH" | "SFTP" => Ok(Protocol::Ssh),
            "FTP" | "FTPS" if self.method == "publickey" => Err(ApiError::field("method", "FTP has no login by key")),
            "FTP" | "FTPS" => Ok(Protocol::Ftp),
            _ => Err(ApiError::field("protocol", "it is neither SSH nor FTP")),
        }
    }

    fn methods(&self, protocol: Protocol) -> impl Iterator<Item = &'static str> {
        let offered =
            LoginMethods::BASIC.into_iter().filter(move |method| protocol == Protocol::Ssh || *method == "password");
        offered.filter(|method| self.method.is_empty() || self.method == *method)
    }

    fn operation(&self) -> Result<Option<(Permission, VPath)>, ApiError> {
        if self.file.contains('/') || self.file.len() > 255 {
            return Err(ApiError::field("file", "give a name of at most 255 bytes, without its folder"));
        }
        let wanted = match self.permission.as_str() {
            "" if self.folder.is_empty() && self.file.is_empty() => return Ok(None),
            "" => Permission::List,
            name => operations().find(|one| one.name() == name).ok_or_else(|| {
                let known = Vec::from_iter(operations().map(Permission::name)).join(", ");
                ApiError::field("permission", format_args!("{name:?} is none of {known}"))
            })?,
        };
        Ok(Some((wanted, VPath::parse(self.folder.as_bytes()).map_err(|error| ApiError::field("folder", error))?)))
    }
}

fn login(user: &User, attempt: LoginAttempt) -> Verdict {
    let address = attempt.address;
    let Filters { allowed_ip, denied_ip, .. } = &*user.filters;
    let range = match (matching_range(denied_ip, address), matching_range(allowed_ip, address)) {
        (Some(range), _) => format!("{range} is denied"),
        (None, Some(range)) => format!("{range} is allowed"),
        (None, None) if allowed_ip.is_empty() => "no address rule applies".to_owned(),
        (None, None) => format!("the allowed addresses are {}", allowed_ip.join(", ")),
    };
    match check_login(user, attempt) {
        Ok(()) => Ok(format!("user is enabled, and {range}")),
        Err(why @ LoginForbidden::Address(_)) => Err(format!("{why}: {range}")),
        Err(why) => Err(why.to_string()),
    }
}

fn credential(user: &User, method: &str, home: HomeStorage) -> Verdict {
    let has_password = user.password_hash.is_some();
    match method {
        _ if !user.rules.checked_by.is_empty() => {
            Ok(format!("directory {} decides, and was not asked", user.rules.checked_by))
        }
        "password" if home.checks_password => Ok("the user's store checks the password".into()),
        "password" if has_password => Ok("user has a password".into()),
        "password" => Err("user has no password".into()),
        _ if !user.public_keys.is_empty() => Ok("user has a public key".into()),
        _ if user.rules.allow_certificates => Ok("user may present a certificate".into()),
        _ if has_password || home.checks_password => Err("user has no public key".into()),
        _ => Err("user has neither a public key nor a password".into()),
    }
}

/// Opens a session in a clone of the state. Returns `None` for a refusal that [`login`] reports.
fn session(state: &State, user: &User, protocol: Protocol, method: &str) -> Option<Verdict> {
    /// A command number that no node has reached.
    const UNUSED: u64 = u64::MAX / 2;
    let Some(node) = state.nodes().find(|node| node.alive) else { return Some(Err("no node has a lease".into())) };
    let id = CommandId::Node { node: node.id, epoch: node.last_epoch, number: UNUSED, answered_below: UNUSED };
    let open = OpenSession {
        username: user.username.clone(),
        incarnation: user.incarnation,
        credential_revision: user.credential_revision,
        remote: String::new(),
        protocol: protocol.name().into(),
        method: method.into(),
        ahead: Amount::ZERO,
        handshake: None,
    };
    let usage = match user.max_sessions {
        0 => "there is no session limit".to_owned(),
        limit => format!("{} of {limit} sessions are in use", state.slots_in_use(&user.username)),
    };
    match apply_to_clone(state, id, Command::OpenSession(open)) {
        Ok(_) => Some(Ok(usage)),
        Err(Refusal::UserDisabled { .. } | Refusal::UserExpired { .. }) => None,
        Err(Refusal::SessionLimitReached { .. }) => Some(Err(usage)),
        Err(refusal) => Some(Err(refusal.to_string())),
    }
}

fn permission(user: &Arc<User>, home: HomeStorage, wanted: Permission, folder: &VPath) -> Verdict {
    match rights::explain(Arc::clone(user), home.case_folding, folder, wanted) {
        (true, entry) => Ok(format!("the entry for {entry} allows {}", wanted.name())),
        (false, entry) => Err(format!("the entry for {entry} does not allow {}", wanted.name())),
    }
}
