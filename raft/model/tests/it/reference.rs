//! A reference model of logins and sessions, written from the protocol's promises and independently of the state
//! machine.
//!
//! It has no log indices or tables, only users, a set of sessions, and processes that are alive or dead. To decide
//! whether a change reduces a user's access, it tries every path, permission and address from small, fixed lists.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::level::PRECISE_CUTS;
use flotilla_model::*;

/// All client addresses that the reference model considers.
pub const ADDRESSES: [&str; 4] = ["192.0.2.1/32", "192.0.2.2/32", "192.0.2.3/32", "192.0.2.4/32"];
/// All paths at which the reference model compares permissions.
pub const PATHS: [&str; 8] = ["/", "/a", "/b", "/ab", "/a/a", "/a/b", "/a/b/c", "/b/a/x"];
/// The public keys that the random tests assign to users.
pub const KEYS: [&str; 3] = [
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJwRXsLPCBr9ZfOTYLRZUcSRjBmhvQSVrJHVAvNwPXV1 one",
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJwRXsLPCBr9ZfOTYLRZUcSRjBmhvQSVrJHVAvNwPXV2 two",
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJwRXsLPCBr9ZfOTYLRZUcSRjBmhvQSVrJHVAvNwPXV3 three",
];

#[derive(Clone, Debug)]
pub struct RefUser {
    pub spec: UserSpec,
    /// Distinguishes this user from an earlier one of the same name.
    pub identity: u64,
    /// A version number that changes whenever a field that logins depend on changes.
    pub login_state: u64,
    /// The index of the last log entry that terminated all of this user's sessions at once.
    pub cut_in_entry: u64,
}

#[derive(Clone, Debug)]
pub struct RefSession {
    pub username: Username,
    pub method: String,
    pub slots: u32,
    pub cut: bool,
    /// The log entry in which the session was opened.
    pub entry: u64,
}

/// The version of a user against which a node verified a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct View {
    pub identity: u64,
    pub login_state: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Opened,
    NoUser,
    Changed,
    Disabled,
    Expired,
    Full(u32),
}

/// The sessions that a user change must cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CutAll {
    Must,
    /// Only the sessions opened with a revoked credential.
    OfCredentials,
    May,
    MustNot,
}

#[derive(Clone, Debug, Default)]
pub struct Reference {
    pub users: BTreeMap<Username, RefUser>,
    pub sessions: BTreeMap<SessionId, RefSession>,
    /// The sessions whose `CloseSession` was applied before their `OpenSession`.
    pub closed_before: BTreeSet<SessionId>,
    pub feature_level: u32,
    counter: u64,
}

impl Reference {
    pub fn count(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    pub fn view(&self, username: &Username) -> Option<View> {
        self.users.get(username).map(|user| View { identity: user.identity, login_state: user.login_state })
    }

    pub fn slots_of(&self, username: &Username) -> u32 {
        self.sessions.values().filter(|session| session.username == *username).map(|session| session.slots).sum()
    }

    /// Returns the expected outcome of a login that was verified against `view`.
    pub fn judge(&self, username: &Username, view: View, wall: u64) -> Verdict {
        let Some(user) = self.users.get(username) else { return Verdict::NoUser };
        if self.view(username) != Some(view) {
            Verdict::Changed
        } else if user.spec.status == Status::Disabled {
            Verdict::Disabled
        } else if user.spec.expiration_date != 0 && user.spec.expiration_date <= wall {
            Verdict::Expired
        } else if self.is_full(username) {
            Verdict::Full(self.slots_of(username))
        } else {
            Verdict::Opened
        }
    }

    pub fn is_full(&self, username: &Username) -> bool {
        let limit = self.users.get(username).map_or(0, |user| user.spec.max_sessions);
        limit != 0 && self.slots_of(username) >= limit
    }

    /// Removes the sessions of a node whose process has ended.
    pub fn end_node(&mut self, node: NodeId) {
        self.sessions.retain(|id, _| id.node != node);
        self.closed_before.retain(|id| id.node != node);
    }

    /// Terminates all sessions of a user. Returns the nodes of the sessions that were not terminated already.
    pub fn cut_all(&mut self, username: &Username, entry: u64) -> BTreeSet<NodeId> {
        let mut nodes = BTreeSet::new();
        for (id, session) in self.sessions.iter_mut().filter(|(_, session)| session.username == *username) {
            if !session.cut {
                nodes.insert(id.node);
            }
            session.cut = true;
        }
        if let Some(user) = self.users.get_mut(username) {
            user.cut_in_entry = entry;
        }
        nodes
    }

    /// Terminates the sessions that logged in with the old password or a removed key, and returns their nodes. A
    /// session whose key is unknown ends if any key is removed.
    pub fn cut_of_credentials(&mut self, username: &Username, before: &UserSpec, after: &UserSpec) -> BTreeSet<NodeId> {
        let gone: Vec<&String> = before.public_keys.iter().filter(|key| !after.public_keys.contains(key)).collect();
        let is_gone = |method: &str| match method {
            "password" => before.password_hash.is_some() && before.password_hash != after.password_hash,
            "publickey" => !gone.is_empty(),
            // Every user's initial key is too short to be identified.
            by_key => gone.iter().any(|key| [by_key, "publickey"].contains(&method_of_key(key).as_str())),
        };
        let mut nodes = BTreeSet::new();
        let going_on = self.sessions.iter_mut().filter(|(_, session)| session.username == *username && !session.cut);
        for (id, session) in going_on.filter(|(_, session)| is_gone(&session.method)) {
            session.cut = true;
            nodes.insert(id.node);
        }
        nodes
    }

    /// Ends the newest sessions until the rest fits the user's limit.
    pub fn cut_newest(&mut self, username: &Username) -> BTreeSet<NodeId> {
        let limit = self.users[username].spec.max_sessions;
        let mut nodes = BTreeSet::new();
        loop {
            let going_on = || self.sessions.iter().filter(|(_, s)| s.username == *username && !s.cut);
            if going_on().map(|(_, session)| session.slots).sum::<u32>() <= limit {
                return nodes;
            }
            let newest = going_on().max_by_key(|(id, session)| (session.entry, **id)).map(|(id, _)| *id).unwrap();
            nodes.insert(newest.node);
            self.sessions.get_mut(&newest).unwrap().cut = true;
        }
    }

    /// Returns whether the user's home would overlap another illegally.
    pub fn overlaps(&self, username: &Username, spec: &UserSpec) -> bool {
        let others = || self.users.iter().filter(|(name, _)| *name != username).map(|(_, user)| &user.spec);
        let limited_root = |root: &Root| {
            others().chain([spec]).any(|other| other.home == *root && (other.quota_size != 0 || other.quota_files != 0))
        };
        others().any(|other| {
            let nested = lies_in(other.home.path(), spec.home.path()) || lies_in(spec.home.path(), other.home.path());
            nested && (limited_root(&other.home) || limited_root(&spec.home))
        })
    }
}

fn lies_in(inner: &str, outer: &str) -> bool {
    let parts = |path: &str| -> Vec<String> { path.split('/').filter(|p| !p.is_empty()).map(str::to_owned).collect() };
    let (inner, outer) = (parts(inner), parts(outer));
    inner.len() > outer.len() && inner[..outer.len()] == outer[..]
}

/// Returns which sessions must end because the change from `before` to `after` reduces the user's access.
pub fn takes_away(before: &UserSpec, after: &UserSpec, wall: u64, feature_level: u32) -> CutAll {
    let disabled = before.status == Status::Enabled && after.status == Status::Disabled;
    let password = before.password_hash.is_some() && after.password_hash != before.password_hash;
    let key = before.public_keys.iter().any(|key| !after.public_keys.contains(key));
    let moved = before.home != after.home;
    let expired =
        after.expiration_date != before.expiration_date && after.expiration_date != 0 && after.expiration_date <= wall;
    let permission = PATHS.iter().any(|path| {
        Permission::NAMES.iter().any(|(wanted, _)| allows(before, path, *wanted) && !allows(after, path, *wanted))
    });
    let address = ADDRESSES.iter().any(|address| lets_in(before, address) && !lets_in(after, address));
    let denied = |lists: fn(&Filters) -> &Vec<String>| {
        lists(&after.filters).iter().any(|item| !lists(&before.filters).contains(item))
    };
    let method = denied(|filters| &filters.denied_login_methods) || denied(|filters| &filters.denied_protocols);
    let is_precise = feature_level >= PRECISE_CUTS;
    let owner = is_precise && (before.uid, before.gid) != (after.uid, after.gid);
    if disabled || owner || moved || expired || permission || address || method {
        CutAll::Must
    } else if password || key {
        if is_precise { CutAll::OfCredentials } else { CutAll::Must }
    } else if before.filters != after.filters {
        // Address lists may be compared as text, so an unnecessary cut is allowed.
        CutAll::May
    } else {
        CutAll::MustNot
    }
}

/// Returns whether a field that logins depend on has changed.
pub fn concerns_logins(before: &UserSpec, after: &UserSpec) -> bool {
    before.status != after.status
        || before.password_hash != after.password_hash
        || before.public_keys != after.public_keys
        || before.expiration_date != after.expiration_date
        || before.filters != after.filters
}

fn allows(spec: &UserSpec, path: &str, wanted: Permission) -> bool {
    let nearest = spec.permissions.iter().filter(|(folder, _)| *folder == path || lies_in(path, folder));
    let (_, list) = nearest.max_by_key(|(folder, _)| folder.len()).unwrap();
    list.iter().any(|held| match held {
        Permission::Any => true,
        Permission::Delete => matches!(wanted, Permission::Delete | Permission::DeleteFiles | Permission::DeleteDirs),
        Permission::Rename => matches!(wanted, Permission::Rename | Permission::RenameFiles | Permission::RenameDirs),
        held => *held == wanted,
    })
}

fn lets_in(spec: &UserSpec, address: &str) -> bool {
    let named = |list: &[String]| list.iter().any(|item| item == address);
    !named(&spec.filters.denied_ip) && (spec.filters.allowed_ip.is_empty() || named(&spec.filters.allowed_ip))
}
