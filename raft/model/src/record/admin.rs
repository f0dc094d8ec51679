//! Administrators of the cluster. Each authenticates with a password or an API key.

use serde::{Deserialize, Serialize};

use super::change::JsonText;
use crate::command::{Command, Delete, Put};
use crate::index::Referrer;
use crate::table::Table;
use crate::{Name, Record, RecordKind, Spec, State, Status};

pub type Admin = Record<AdminSpec>;

/// The caller-supplied fields of an admin.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminSpec {
    pub status: Status,
    /// An argon2id PHC string. In an update, `None` retains the stored hash.
    pub password_hash: Option<String>,
    /// The permissions, by SFTPGo's names. `*` grants all.
    pub permissions: Vec<String>,
    pub email: String,
    pub description: String,
    pub additional_info: String,
    /// If set, the admin can see and change only users of this role.
    pub role: Option<Name>,
    /// The addresses and networks that the admin may connect from. An empty list allows all.
    pub allow_list: Vec<String>,
    /// Whether an API key that names no admin may act for this one.
    pub allow_api_key_auth: bool,
}

impl std::fmt::Debug for AdminSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.fields().into_iter().filter(|(name, _)| *name != "password")).finish()
    }
}

impl Spec for AdminSpec {
    const KIND: RecordKind = RecordKind::Admin;
    const TABLE: u8 = 20;

    fn fields(&self) -> Vec<(&'static str, String)> {
        vec![
            ("status", self.status.shown()),
            ("password", super::change::secret(&self.password_hash)),
            ("permissions", self.permissions.shown()),
            ("email", self.email.shown()),
            ("description", self.description.shown()),
            ("additional_info", self.additional_info.shown()),
            ("role", self.role.shown()),
            ("filters.allow_list", self.allow_list.shown()),
            ("filters.allow_api_key_auth", self.allow_api_key_auth.shown()),
        ]
    }
    fn references(&self) -> Vec<(RecordKind, Name)> {
        self.role.iter().map(|role| (RecordKind::Role, role.clone())).collect()
    }
    fn referrer(name: &Name) -> Referrer {
        Referrer::Admin(name.clone())
    }
    fn put(put: Put<Self>) -> Command {
        Command::PutAdmin(put)
    }
    fn delete(delete: Delete) -> Command {
        Command::DeleteAdmin(delete)
    }
    fn table(state: &State) -> &Table<Admin> {
        &state.admins
    }
    fn table_mut(state: &mut State) -> &mut Table<Admin> {
        &mut state.admins
    }
}
