//! Answers whether a user may log in and do something in a folder, and names the rule that decides. The verdicts come
//! from the functions that sessions use.

use std::net::{IpAddr, Ipv4Addr};

use flotilla_model::Status::Disabled;
use flotilla_model::command::OpenSession;
use flotilla_model::{
    Amount, Cidr, Command, CommandId, Filters, LogIndex, LoginMethods, Permission, PortalRight, Refusal, SIGN_ON,
    State, User,
};
use flotilla_session::credentials::directory::DirectoryVerdict;
use flotilla_session::login::filters::{LoginAttempt, address_allowed, check_portal_right, login_ruling, setup_ruling};
use flotilla_session::rules::{LocalTime, Operation, Ruling, Source, TimeZone};
use flotilla_session::{HomeStorage, Protocol, VPath};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{apply_to_clone, limits, upload};
use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::human::permissions::operations;
use crate::service::records::login_methods::later_steps;
use crate::service::records::preview::flaws_of_user;
use crate::service::{Caller, Service};

/// What to check. Each field may be empty.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessQuestion {
    /// The client's IP address. It is required if the user has address rules.
    pub address: String,
    /// `password`, `publickey`, or `sign-on` for the portal. By default any will do.
    pub method: String,
    /// A permission for one operation, such as `upload` or `delete_files`. The default is `list` if a folder is given.
    pub permission: String,
    /// The folder as the user sees it. The default is `/`. Without folder and permission, only the login is checked.
    pub folder: String,
    /// `SSH` (the default), `FTP`, or `HTTP` for the portal.
    pub protocol: String,
    /// A name in the folder, to check against the file patterns and the stored files.
    pub file: String,
    /// Checks FTP without TLS.
    pub no_tls: bool,
}

/// The result of an access check.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct AccessAnswer {
    /// Whether every finding allows it.
    pub allowed: bool,
    pub findings: Vec<Finding>,
    /// The user's settings that have no effect, and a ban on its last address if no address was given.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Whether one of the warnings is that ban.
    #[serde(skip)]
    pub is_barred_lately: bool,
    #[serde(skip)]
    pub log_index: LogIndex,
}

/// The result of one step of an access check.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Finding {
    /// `listener`, `ban`, `login`, `credential`, `session`, `storage`, `mount`, `permission`, `pattern`, `name`,
    /// `size`, `mode`, `quota` or `transfer`.
    pub check: &'static str,
    pub allowed: bool,
    /// The rule that decides, in words.
    pub rule: String,
    /// Where the rule is set: `user`, `group`, `folder`, `ban`, `directory`, `listener` or `cluster`.
    pub source: &'static str,
    /// The name of that group, folder or directory.
    pub source_name: String,
}

impl Finding {
    fn of(check: &'static str, ruling: &Ruling) -> Finding {
        let (source, name) = ruling.source.words();
        Finding { check, allowed: ruling.allows, rule: ruling.to_string(), source, source_name: name.to_owned() }
    }
}

type Rulings = Vec<(&'static str, Option<Ruling>)>;

impl Service {
    /// Returns whether the user has a password and may use it over FTP. Its state and address rules are not checked.
    pub fn admits_over_ftp(&self, user: &User) -> bool {
        credential(user, "password", self.home_storage(user)).allows
            && !user.filters.denied_login_methods.iter().any(|denied| denied == "password")
            && !user.filters.denied_protocols.iter().any(|denied| denied == Protocol::Ftp.filter_name())
    }

    fn home_storage(&self, user: &User) -> HomeStorage {
        self.core.as_ref().map(|core| core.home_storage(user)).unwrap_or_default()
    }

    /// Checks a login and one operation. It changes no files, and ignores symlinks and missing folders. It asks an
    /// LDAP server about the name, but no hook.
    ///
    /// It does not know the client's SSH algorithms or FTP quirks. A ban decides only if the caller gives an address.
    pub async fn check_access(
        &self,
        caller: &Caller,
        username: &str,
        question: &AccessQuestion,
    ) -> Result<AccessAnswer, ApiError> {
        caller.authorize(Verb::GetUser)?;
        let (state, user) = self.find(caller, username, false).await?;
        let by_directory = self.directory_ruling(caller, &user).await;
        let mut rulings = self.login_rulings(caller, &state, &user, question, by_directory)?;
        if let Some((wanted, folder)) = &question.operation()? {
            let (storage, failure) = self.storage_at(&state, &user, folder);
            let (name, case_folding) = (question.file.as_bytes(), storage.case_folding);
            let operation = Operation { state: &state, user: &user, wanted: *wanted, folder, name, case_folding };
            let taken_name = self.taken_name(&operation).await;
            rulings.extend([
                ("login", files_in_portal(&state, &user, question.protocol()?)),
                ("mount", failure.or_else(|| operation.mount())),
                ("permission", Some(operation.permission())),
                ("pattern", operation.pattern()),
                ("name", taken_name),
                ("size", upload::largest_size(&operation)),
                ("mode", self.upload_mode(&operation, storage, question.protocol()?)),
                ("quota", limits::quota(&operation)),
                ("transfer", limits::transfer(&state, &user, *wanted)),
            ]);
        }
        let findings =
            Vec::from_iter(rulings.iter().filter_map(|(check, ruling)| Some(Finding::of(check, ruling.as_ref()?))));
        let (mut warnings, mut is_barred_lately) = (flaws_of_user(&state, &user, self.storage_folders()), false);
        warnings.extend(self.flaws_of_upload_mode(&state, &user));
        if question.protocol.is_empty() && state.binding(&user.username).is_some() {
            warnings.push("this answer is for SSH: the user's sign-on counts only with the protocol HTTP".into());
        }
        if question.address.trim().is_empty() {
            let (addresses, protocol) = (self.last_addresses(caller, &user).await, question.protocol()?);
            let barred = self.barred_address(caller, &state, addresses.into_iter().map(|address| (address, protocol)));
            is_barred_lately = barred.is_some();
            warnings.extend(
                barred.map(|(_, ruling)| format!("the user last came from an address that is refused: {ruling}")),
            );
        }
        let allowed = findings.iter().all(|one| one.allowed);
        Ok(AccessAnswer { allowed, findings, warnings, is_barred_lately, log_index: state.applied_index() })
    }

    fn login_rulings(
        &self,
        caller: &Caller,
        state: &State,
        user: &User,
        question: &AccessQuestion,
        by_directory: Option<Ruling>,
    ) -> Result<Rulings, ApiError> {
        let home = self.home_storage(user);
        let local_time = self.core.as_ref().map_or_else(|| LocalTime::now(&TimeZone::UTC), |core| core.local_time());
        let (address, protocol) = (question.address(&user.filters)?, question.protocol()?);
        let has_tls = !question.no_tls && self.ftp.is_none_or(|offer| offer.with_tls);
        let attempt = |method| LoginAttempt {
            address,
            protocol,
            method,
            wall_ms: wall_ms(),
            local_time,
            has_tls,
            is_free_of_address_rules: false,
        };
        let login_by = |method| login_ruling(state, user, attempt(method));
        let credential_for = |method| match method {
            SIGN_ON => self.sign_on_ruling(state, user),
            _ => credential(user, method, home),
        };
        let merit = |method: &&'static str| (credential_for(*method).allows, login_by(*method).allows);
        let method = question.methods(protocol, state.binding(&user.username).is_some()).max_by_key(merit);
        let unknown = || ApiError::field("method", "it is neither password nor publickey, nor sign-on with HTTP");
        let method = method.ok_or_else(unknown)?;
        let is_given = !question.address.trim().is_empty();
        let refused_storage = || Source::Cluster.refuses(format!("this node cannot use storage {}", user.home.storage));
        Ok(vec![
            ("listener", self.listener_ruling(protocol, has_tls)),
            ("ban", self.address_ruling(caller, state, address, protocol).filter(|_| is_given)),
            ("login", Some(login_by(method))),
            ("credential", (method == SIGN_ON && by_directory.is_some()).then(|| credential_for(method))),
            ("credential", Some(by_directory.unwrap_or_else(|| credential_for(method)))),
            ("credential", store_in_portal(user, protocol, home)),
            ("credential", unfinished_setup(state, user, protocol, method)),
            ("credential", later_steps(state, user, protocol, home)),
            ("session", session(state, user, protocol, method)),
            ("storage", home.is_refused.then(refused_storage)),
        ])
    }

    /// Returns what a login would make of the user's LDAP entry, if the caller may see what directories say.
    async fn directory_ruling(&self, caller: &Caller, user: &User) -> Option<Ruling> {
        caller.authorize(Verb::CheckDirectories).ok()?;
        let directory = self.directories_for(Some(user)).into_iter().find(|directory| directory.has_entries())?;
        let finding = self.core.as_ref()?.look_up(directory, user.username.as_str()).await?;

        let name = directory.name();
        let source = Source::Directory(name.into());
        match finding.verdict {
            Ok(DirectoryVerdict::Accepted(_)) => {
                Some(source.allows(format!("directory {name} knows the user, and checks its credential")))
            }
            Ok(DirectoryVerdict::Refused(why)) => Some(source.refuses(why)),
            Ok(_) => None,
            Err(why) => Some(source.refuses(format!("directory {name} gives no usable answer: {why}"))),
        }
    }

    /// Returns the storage that holds a folder, and the reason if it is a mount that this node cannot open.
    fn storage_at(&self, state: &State, user: &User, folder: &VPath) -> (HomeStorage, Option<Ruling>) {
        let Some((mount, _)) = user.rules.mount_of(&folder.absolute()) else { return (self.home_storage(user), None) };
        match state.resolve_mount(&user.username, user.role.as_ref(), mount) {
            Err(refusal) => (HomeStorage::default(), Some(Source::User.refuses(refusal.to_string()))),
            Ok(target) => {
                let storage = self.core.as_ref().map(|core| core.storage_of(&target.root)).unwrap_or_default();
                let (folder, at) = (&mount.folder, &mount.virtual_path);
                let rule = format!("folder {folder} is mounted at {at}, and this node cannot use its storage");
                (storage, storage.is_refused.then(|| Source::Cluster.refuses(rule)))
            }
        }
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
            "" | "SSH" | "SFTP" if self.no_tls => Err(ApiError::field("no_tls", "it needs the protocol FTP")),
            "" | "SSH" | "SFTP" => Ok(Protocol::Ssh),
            "FTP" | "FTPS" if self.method == "publickey" => Err(ApiError::field("method", "FTP has no login by key")),
            "FTP" | "FTPS" => Ok(Protocol::Ftp),
            "HTTP" | "HTTPS" if self.no_tls => Err(ApiError::field("no_tls", "it needs the protocol FTP")),
            "HTTP" | "HTTPS" if self.method == "publickey" => {
                Err(ApiError::field("method", "HTTP has no login by key"))
            }
            "HTTP" | "HTTPS" => Ok(Protocol::Http),
            _ => Err(ApiError::field("protocol", "it is none of SSH, FTP and HTTP")),
        }
    }

    fn methods(&self, protocol: Protocol, has_binding: bool) -> impl Iterator<Item = &'static str> {
        let offered =
            LoginMethods::BASIC.into_iter().filter(move |method| protocol == Protocol::Ssh || *method == "password");
        let may_sign_on = protocol == Protocol::Http && (has_binding || self.method == SIGN_ON);
        offered.chain(may_sign_on.then_some(SIGN_ON)).filter(|method| self.method.is_empty() || self.method == *method)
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

/// Returns a rule that refuses an enabled user, if no method, protocol and address lets it in at any time of the week.
pub(in crate::service) fn obstacle_to_all_logins(state: &State, user: &User) -> Option<Ruling> {
    const SAMPLES: [[u8; 4]; 3] = [[9, 9, 9, 9], [10, 0, 0, 1], [203, 0, 113, 1]];
    let allowed = user.filters.allowed_ip.iter().filter_map(|text| Some(text.parse::<Cidr>().ok()?.address()));
    let mut addresses = allowed.chain(SAMPLES.map(IpAddr::from));
    let address = addresses.find(|address| address_allowed(&user.filters, *address)).unwrap_or(SAMPLES[0].into());
    let local_time = user.rules.access_times.first().map(LocalTime::start_of).unwrap_or_default();
    let (home, wall_ms) = (HomeStorage::default(), wall_ms());
    let obstacle = |(protocol, method)| {
        let attempt = LoginAttempt {
            address,
            protocol,
            method,
            wall_ms,
            local_time,
            has_tls: true,
            is_free_of_address_rules: false,
        };
        let credential = match state.sign_on_obstacle(user) {
            _ if method != SIGN_ON => credential(user, method, home),
            Some(why) => Source::User.refuses(why),
            None => Source::User.allows("user has a binding for sign-on"),
        };
        let rulings = [credential, login_ruling(state, user, attempt)];
        let mut rulings = rulings.into_iter().chain(later_steps(state, user, protocol, home)).enumerate();
        rulings.find(|(_, ruling)| !ruling.allows)
    };
    let ways = Protocol::ALL.into_iter().rev().flat_map(|protocol| match protocol {
        Protocol::Ssh => vec![(protocol, "password"), (protocol, "publickey")],
        Protocol::Http if state.binding(&user.username).is_some() => vec![(protocol, "password"), (protocol, SIGN_ON)],
        Protocol::Ftp | Protocol::Http => vec![(protocol, "password")],
    });
    let obstacles: Vec<_> = ways.map(obstacle).collect::<Option<_>>()?;
    // The way that gets furthest is the one that the user has.
    obstacles.into_iter().max_by_key(|(step, _)| *step).map(|(_, ruling)| ruling).filter(|_| user.status != Disabled)
}

/// Refuses an operation in the portal to a user who may only log in there.
fn files_in_portal(state: &State, user: &User, protocol: Protocol) -> Option<Ruling> {
    let may_log_in = protocol == Protocol::Http && user.rules.portal_rights().next().is_some();
    check_portal_right(user, PortalRight::Files).err().filter(|_| may_log_in).map(|why| why.ruling(state, user))
}

/// Refuses a login that needs a password which may only begin a setup.
fn unfinished_setup(state: &State, user: &User, protocol: Protocol, method: &str) -> Option<Ruling> {
    let methods = LoginMethods::over_ssh(&user.filters);
    let code_suffices = state.needs_code(user, protocol.filter_name()) && methods.key_then_prompt;
    let needs_password = method == "password" || methods.has_two_steps() && !code_suffices;
    setup_ruling(state, user, protocol == Protocol::Http).filter(|_| needs_password)
}

fn store_in_portal(user: &User, protocol: Protocol, home: HomeStorage) -> Option<Ruling> {
    let is_refused = protocol == Protocol::Http && home.checks_password && user.password_hash.is_none();
    is_refused.then(|| Source::User.refuses("the portal takes no password that a store checks"))
}

/// Returns whether no password, key, certificate or directory can admit the user.
pub(in crate::service) fn lacks_credential(user: &User) -> bool {
    !["password", "publickey"].iter().any(|method| credential(user, method, HomeStorage::default()).allows)
}

fn credential(user: &User, method: &str, home: HomeStorage) -> Ruling {
    let (has_password, directory) = (user.password_hash.is_some(), &user.rules.checked_by);
    match method {
        _ if !directory.is_empty() => {
            Source::Directory(directory.clone()).allows(format!("directory {directory} decides, and was not asked"))
        }
        "password" if home.checks_password => Source::User.allows("the user's store checks the password"),
        "password" if has_password => Source::User.allows("user has a password"),
        "password" => Source::User.refuses("user has no password"),
        _ if !user.public_keys.is_empty() => Source::User.allows("user has a public key"),
        _ if user.rules.allow_certificates => Source::User.allows("user may present a certificate"),
        _ if has_password || home.checks_password => Source::User.refuses("user has no public key"),
        _ => Source::User.refuses("user has neither a public key nor a password"),
    }
}

/// Opens a session in a clone of the state. Returns `None` for a refusal that the login's ruling reports.
fn session(state: &State, user: &User, protocol: Protocol, method: &str) -> Option<Ruling> {
    /// A command number that no node has reached.
    const UNUSED: u64 = u64::MAX / 2;
    let Some(node) = state.nodes().find(|node| node.alive) else {
        return Some(Source::Cluster.refuses("no node has a lease"));
    };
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
    let source = Source::of(state, user, |spec| spec.max_sessions);
    match apply_to_clone(state, id, Command::OpenSession(open)) {
        Ok(_) => Some(source.allows(usage)),
        Err(Refusal::UserDisabled { .. } | Refusal::UserExpired { .. } | Refusal::UserChanged { .. }) => None,
        Err(Refusal::SessionLimitReached { .. }) => Some(source.refuses(usage)),
        Err(refusal) => Some(Source::Cluster.refuses(refusal.to_string())),
    }
}
