//! Commands of users.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, Name, UserPatch, UserSpec, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateUser {
    pub username: Username,
    pub spec: UserSpec,
}

/// Changes some fields. `expected_revision` makes it conditional.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateUser {
    pub username: Username,
    pub expected_revision: Option<LogIndex>,
    pub patch: UserPatch,
}

/// Replaces the whole record, as REST's PUT does; `password_hash: None` in the spec keeps the stored one if `keep_password`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplaceUser {
    pub username: Username,
    pub expected_revision: Option<LogIndex>,
    pub spec: UserSpec,
    pub keep_password: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteUser {
    pub username: Username,
    pub expected_revision: Option<LogIndex>,
}

/// What can be done to a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserChange {
    Create(CreateUser),
    Update(UpdateUser),
    Replace(ReplaceUser),
    Delete(DeleteUser),
}

impl UserChange {
    pub fn username(&self) -> &Username {
        match self {
            UserChange::Create(CreateUser { username, .. })
            | UserChange::Update(UpdateUser { username, .. })
            | UserChange::Replace(ReplaceUser { username, .. })
            | UserChange::Delete(DeleteUser { username, .. }) => username,
        }
    }
}

impl From<UserChange> for super::Command {
    fn from(change: UserChange) -> Self {
        match change {
            UserChange::Create(create) => Self::CreateUser(create),
            UserChange::Update(update) => Self::UpdateUser(update),
            UserChange::Replace(replace) => Self::ReplaceUser(replace),
            UserChange::Delete(delete) => Self::DeleteUser(delete),
        }
    }
}

/// A change that also stores the settings and secrets of the user's own storage: both, or neither.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithFilesystem {
    pub change: UserChange,
    pub sealed: Vec<u8>,
}

/// A change by an admin with a role: of that role's users alone, in homes that are the role's own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeOfRole {
    pub role: Name,
    pub change: UserChange,
}

/// The same by a node that looked into the home folder that the change gives: only a node can see what lies there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeOfRoleSeen {
    pub change: ChangeOfRole,
    /// The folder is missing or empty, and the node had applied this index before it looked. `None`: there is something in it, or the
    /// node cannot tell.
    pub free_at: Option<LogIndex>,
}
