//! The ceilings of a role, and the record of who chose a user's home and access (protocol section 21).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::rights::Permissions;
use crate::{FilePatterns, Retention, Root, UserSpec, Username};

/// The totals that a role's admins may give out to its users. 0 means no ceiling.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ceilings {
    /// The sum of the users' `quota_size`, in bytes.
    pub quota_size: u64,
    /// The sum of the users' `max_sessions`.
    pub sessions: u64,
    /// The sum of the users' total transfer quotas, in bytes.
    pub transfer_size: u64,
}

impl Ceilings {
    /// Returns the space, the sessions and the transfer.
    pub fn amounts(self) -> [u64; 3] {
        [self.quota_size, self.sessions, self.transfer_size]
    }
}

impl crate::User {
    /// Returns the limits that count against [`Ceilings::amounts`]. 0 means unlimited.
    pub fn allotment(&self) -> [u64; 3] {
        [self.quota_size, self.max_sessions.into(), self.rules.transfer_quota.total_bytes]
    }
}

/// How a user came to its home.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HomeChoice {
    /// A tenant's admin or a directory chose it.
    Claimed,
    /// A placeholder led there.
    Template,
    /// An admin without a role gave the user the folder of its name.
    Default,
    /// An admin without a role named the path.
    Named,
}

/// What the record of a user with a role does not show about its authors. Most users need no row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Authorship {
    pub username: Username,
    /// How the user's own home was chosen, if its path does not tell.
    pub home: Option<(Root, HomeChoice)>,
    /// The user's own entries without the edits of its tenant, if those differ.
    pub granted: Option<PathEntries>,
}

/// A name under which a user may have left files in a virtual folder. The row outlasts the user, as the files do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReservedName {
    pub username: Username,
    pub role: Option<crate::Name>,
    /// The last log index at which the user had such a folder.
    pub index: crate::LogIndex,
}

/// A set of users for whom an automation may have filled folders of their names, before it was changed or removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerDelivery {
    pub users: crate::Selector,
    /// The log index of the last such change. A user who was created later is not in the set.
    pub index: crate::LogIndex,
}

/// Marks a user with a role whom an admin without a role has disabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StatusLock {
    pub username: Username,
}

/// A user's own permissions, file patterns and retention rules, by path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PathEntries {
    pub permissions: Permissions,
    pub patterns: BTreeMap<String, FilePatterns>,
    pub retention: BTreeMap<String, Retention>,
}

impl PathEntries {
    pub fn of(spec: &UserSpec) -> Self {
        PathEntries {
            permissions: spec.permissions.clone(),
            patterns: spec.rules.file_patterns.iter().map(|entry| (entry.path.clone(), entry.clone())).collect(),
            retention: spec.rules.retention.iter().map(|rule| (rule.path.clone(), rule.clone())).collect(),
        }
    }

    /// Returns `spec` with these entries in the place of its own.
    pub fn in_spec(&self, spec: &UserSpec) -> UserSpec {
        let mut spec = UserSpec { permissions: self.permissions.clone(), ..spec.clone() };
        spec.rules.file_patterns = self.patterns.values().cloned().collect();
        spec.rules.retention = self.retention.values().cloned().collect();
        spec
    }
}
