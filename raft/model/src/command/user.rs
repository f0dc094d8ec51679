//! Commands that create, change and delete users.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, Name, Root, UserPatch, UserSpec, Username};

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

/// Replaces the whole record, as REST's PUT does. With `keep_password`, a spec without a hash retains the stored one.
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

/// Any of the commands on a user.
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

/// A user change that atomically also stores the settings and secrets of the user's own storage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithFilesystem {
    pub change: UserChange,
    pub sealed: Vec<u8>,
}

/// A user change by an admin with a role. It is limited to that role's users, and to homes that the role owns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantChange {
    pub role: Name,
    pub change: UserChange,
}

/// A [`TenantChange`] that also reports whether the user's new home folder is empty. The proposing node checks the
/// folder, because the state machine cannot read files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InspectedTenantChange {
    pub change: TenantChange,
    /// The last log index that the proposing node had applied before it found the new home folder missing or empty.
    /// `None` if the folder has content or could not be inspected.
    pub free_at: Option<LogIndex>,
}

/// Reports that a former home is missing or empty, so that a user with `role` may get it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseHome {
    pub home: Root,
    pub role: Option<Name>,
    /// The last log index that the proposing node had applied before it looked.
    pub free_at: LogIndex,
}
