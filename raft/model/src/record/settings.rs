//! Cluster-wide settings, storages, secrets and admin tokens.

use serde::{Deserialize, Serialize};

use super::change::{self, Fields, JsonText};
use super::extensible::extensible;
use crate::{LogIndex, LogTime, Name, NodeId, Person, StorageName};

/// The cluster's identity and settings. They exist from the first entry on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// A random UUID as text. It distinguishes this cluster from old peers and foreign storages.
    pub cluster_id: String,
    /// The feature level, which selects the state machine's behaviour regardless of the program's version.
    pub feature_level: u32,
    /// The number of events retained for watchers.
    pub event_window: u64,
    /// The number of replies retained for repeated requests.
    pub request_window: u64,
    /// The largest node id ever assigned. Ids are not reused, so an id up to this one without a row was removed.
    pub last_node: NodeId,
    /// The tokens with which new nodes can join. Their number is bounded, and expired ones are removed when a token is
    /// created.
    pub join_tokens: Vec<JoinToken>,
    pub revision: LogIndex,
}

/// A token that admits one new node. The cluster stores only its hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// SHA-256 of the token's secret.
    pub hash: [u8; 32],
    pub expires: LogTime,
    /// The node that the token admitted, with its key. The same key may retry.
    pub redeemed: Option<(NodeId, Vec<u8>)>,
}

/// A file storage that a node has registered with the cluster. A marker file on the storage ties it to this cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storage {
    pub name: StorageName,
    /// A random UUID as text. A marker file on the storage holds this id and the cluster id.
    pub storage_id: String,
    /// The only node that may write the marker file that ties the storage to this cluster. The node reports when it has
    /// written the file.
    pub marker_by: NodeId,
    pub marker_written: bool,
    pub revision: LogIndex,
}

/// A secret sealed with the cluster key before it entered the log (host keys, CA key …).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedSecret {
    pub name: String,
    pub sealed: Vec<u8>,
    pub revision: LogIndex,
}

/// The sealed settings of a group's or a folder's own store, if a command changes them. Apply moves them into a
/// [`SealedSecret`], which lasts as long as the record stays on that store.
pub type NewSecret = Option<Vec<u8>>;

impl SealedSecret {
    /// The name prefix of users' secrets. It sorts after the names of the cluster's own secrets.
    pub(crate) const OF_USERS: &str = "~";

    pub fn name_for(username: &crate::Username) -> String {
        format!("{}{username}", SealedSecret::OF_USERS)
    }

    /// Returns the name of the secret for a group's or a folder's own store.
    pub fn name_for_record(kind: crate::RecordKind, name: &Name) -> String {
        format!("{}/{}:{name}", SealedSecret::OF_USERS, kind.word())
    }

    /// Returns the name of the secret for the second storage in a move of the user's files. It cannot collide with
    /// another user's secret, because no user name contains a slash.
    pub(crate) fn name_for_move(username: &crate::Username) -> String {
        format!("{}/move", SealedSecret::name_for(username))
    }

    /// Returns the name that the secret's encryption is bound to.
    ///
    /// During a move, the secrets of a user's old and new storage are bound to the same name, because the state machine
    /// swaps them and cannot re-encrypt.
    pub fn sealed_as(&self) -> &str {
        let of_move = self.name.strip_suffix("/move").filter(|_| self.name.starts_with(SealedSecret::OF_USERS));
        of_move.or(crate::SavedSecret::original(&self.name)).unwrap_or(&self.name)
    }
}

impl std::fmt::Debug for SealedSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SealedSecret").field("name", &self.name).field("bytes", &self.sealed.len()).finish()
    }
}

/// A bearer token for administration. Only its hash is known to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    pub name: String,
    /// SHA-256 of the token's text.
    pub hash: [u8; 32],
    /// Admin permissions, SFTPGo's names; `*` = all.
    pub permissions: Vec<String>,
    /// Unix milliseconds; 0 = never.
    pub expires_at: u64,
    pub kind: TokenKind,
    /// Unix milliseconds.
    pub created_at: u64,
    pub updated_at: u64,
    pub revision: LogIndex,
    /// The person who has signed on, or who has made this token with another one.
    pub person: Option<Person>,
}

extensible!(Token: [name + person] hash permissions expires_at kind created_at updated_at revision);

const LOGIN: &str = "login:";
const API_KEY: &str = "key:";

/// The kind of a token, which determines the source of its permissions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenKind {
    /// A named token with its own permissions.
    Standing,
    /// A token from an admin's login, by password or by sign-on. Each call has the admin's current permissions.
    Login { admin: Name },
    /// An API key as in SFTPGo. Each API call acts for an admin, with that admin's current permissions. If `admin` is
    /// `None`, the caller names an admin, which must allow API keys.
    ApiKey { id: Name, label: String, description: String, admin: Option<Name> },
    /// Stands for the [`JoinToken`] with the same hash, which a person has made. Its deletion revokes that token. It
    /// permits no call.
    Join,
}

impl Token {
    pub fn login_name(admin: &Name, hash: &[u8; 32]) -> String {
        format!("{LOGIN}{admin}:{}", mark(hash))
    }

    pub(crate) fn join_name(hash: &[u8; 32]) -> String {
        format!("join:{}", mark(hash))
    }

    pub fn api_key_name(id: &Name) -> String {
        format!("{API_KEY}{id}")
    }

    /// Returns whether `name` is a generated name of a login token or an API key.
    pub(crate) fn is_generated_name(name: &str) -> bool {
        name.starts_with(LOGIN) || name.starts_with(API_KEY)
    }

    pub(crate) fn fields(&self) -> Fields {
        let mut fields = vec![("permissions", self.permissions.shown()), ("expires_at", self.expires_at.shown())];
        if let TokenKind::ApiKey { label, description, admin, .. } = &self.kind {
            fields.extend([("name", label.shown()), ("description", description.shown()), ("admin", admin.shown())]);
        }
        let hash: String = self.hash.iter().map(|byte| format!("{byte:02x}")).collect();
        fields.push(("key", change::secret(&Some(hash))));
        fields
    }

    /// Returns the person who has made this token. A login has none, because it stands for the person and ends by itself.
    pub fn maker(&self) -> Option<&Person> {
        self.person.as_ref().filter(|_| matches!(self.kind, TokenKind::Standing | TokenKind::ApiKey { .. }))
    }

    /// Returns the admin that the token belongs to.
    pub fn admin(&self) -> Option<&Name> {
        match &self.kind {
            TokenKind::Standing | TokenKind::Join | TokenKind::ApiKey { admin: None, .. } => None,
            TokenKind::Login { admin } | TokenKind::ApiKey { admin: Some(admin), .. } => Some(admin),
        }
    }
}

fn mark(hash: &[u8; 32]) -> String {
    hash[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}
