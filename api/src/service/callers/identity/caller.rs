//! An authenticated caller: its name in the history, its permissions and the users that it sees.

use std::net::SocketAddr;
use std::sync::Arc;

use flotilla_model::{Admin, LogIndex, Name, NodeId, Person, Session, State, Token, User};

use crate::access::Verb;
use crate::error::{ApiError, Code};

/// An authenticated caller.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The caller's name in the event history, such as `admin NAME` or `admin token NAME`.
    pub name: String,
    pub(super) permissions: Vec<String>,
    /// Restricts the caller to the users of this role.
    pub(crate) role: Option<Name>,
    /// The admin whose permissions apply, or `None` if the caller does not act for one.
    pub(crate) admin: Option<Name>,
    /// The token or API key that authenticated the caller, if any.
    pub(crate) token: Option<Arc<Token>>,
    /// For a password login, the revision of the admin record that the password was checked against.
    pub(crate) verified: Option<LogIndex>,
    pub(crate) source: Option<SocketAddr>,
    /// Whether the request writes many records at once, as loading a dump does.
    pub(crate) in_bulk: bool,
    /// Whether the caller was authenticated against the local state, because no quorum responded.
    pub(crate) without_quorum: bool,
}

impl Caller {
    /// Checks that the caller is authorized for `verb`.
    pub fn authorize(&self, verb: Verb) -> Result<(), ApiError> {
        let Some(permission) = verb.permission() else { return Ok(()) };
        if verb.concerns_all_users() && self.role.is_some() {
            let text = format!("{} has a role, and this concerns the users of all roles", self.name);
            return Err(ApiError::new(Code::Forbidden, text));
        }
        if self.permissions.iter().any(|held| verb.is_allowed_by(held, self.role.is_some())) {
            return Ok(());
        }
        Err(ApiError::new(Code::Forbidden, format!("{} lacks the permission {permission}", self.name)))
    }

    /// Returns whether a quorum confirmed the state that the caller was authenticated against.
    pub fn has_quorum(&self) -> bool {
        !self.without_quorum
    }

    pub fn admin(&self) -> Option<&Name> {
        self.admin.as_ref()
    }

    pub fn role(&self) -> Option<&Name> {
        self.role.as_ref()
    }

    pub fn token_name(&self) -> Option<&str> {
        self.token.as_ref().map(|token| token.name.as_str())
    }

    /// Returns the person who has signed on, or who has made the caller's token.
    pub fn person(&self) -> Option<&Person> {
        self.token.as_ref()?.person.as_ref()
    }

    /// Returns the hash of the caller's token, if what it makes belongs to a person.
    pub(in crate::service) fn maker(&self) -> Option<[u8; 32]> {
        self.token.as_ref().filter(|token| token.person.is_some()).map(|token| token.hash)
    }

    /// Adds the person to the caller's name in the history. A token's own name can look the same, as in `x (ann)`. Only
    /// the event of its creation tells the two apart.
    pub(super) fn naming(self, person: Option<&Person>) -> Caller {
        match person {
            Some(person) => Caller { name: format!("{} ({})", self.name, person.name), ..self },
            None => self,
        }
    }

    pub fn permissions(&self) -> &[String] {
        &self.permissions
    }

    /// Removes all permissions except the one for `verb`.
    pub(in crate::service) fn limited_to(self, verb: Verb) -> Caller {
        let permission = verb.permission().filter(|_| self.authorize(verb).is_ok());
        Caller { permissions: Vec::from_iter(permission.map(str::to_owned)), ..self }
    }

    /// Returns whether this caller may do all that `other` may.
    pub(in crate::service) fn covers(&self, other: &Caller) -> bool {
        let holds = |needed: &String| self.permissions.iter().any(|held| held == "*" || held == needed);
        self.role == other.role && other.permissions.iter().all(holds)
    }

    /// Returns whether the user is visible to the caller.
    pub fn sees(&self, user: &User) -> bool {
        self.role.is_none() || self.role == user.role
    }

    pub(crate) fn sees_session(&self, state: &State, session: &Session) -> bool {
        self.role.is_none() || state.user(&session.username).is_some_and(|user| self.sees(user))
    }

    /// Marks the caller as writing many records under a single request id, as loading a dump does.
    pub(crate) fn in_bulk(self) -> Caller {
        Caller { in_bulk: true, ..self }
    }

    /// Returns the caller under which a directory's answers enter the history.
    pub(crate) fn of_directory(name: &str) -> Caller {
        Caller { name: format!("directory {name}"), permissions: Vec::new(), in_bulk: true, ..local(0, NodeId(0)) }
    }

    /// Formats the caller's name and address as they appear in the cluster's event history.
    pub(crate) fn actor(&self) -> String {
        match self.source {
            Some(source) => format!("{} from {source}", self.name),
            None => self.name.clone(),
        }
    }
}

/// Splits the output of [`Caller::actor`] into name and address. Only remote callers have an address.
pub(crate) fn split_actor(actor: &str) -> (&str, &str) {
    match actor.rsplit_once(" from ") {
        Some((who, source)) if source.parse::<SocketAddr>().is_ok() => (who, source),
        _ => (actor, ""),
    }
}

/// Returns the identity of a client on the node's Unix socket. It has full access, because only root and the node's own
/// Unix user can connect, and they already control the node.
pub(super) fn local(user: u32, node: NodeId) -> Caller {
    Caller {
        name: format!("uid {user} on node {node}"),
        permissions: vec!["*".to_owned()],
        role: None,
        admin: None,
        token: None,
        verified: None,
        source: None,
        in_bulk: false,
        without_quorum: false,
    }
}

pub(super) fn of_admin(admin: &Admin, token: Option<Arc<Token>>, source: Option<SocketAddr>) -> Caller {
    Caller {
        name: format!("admin {}", admin.name),
        permissions: admin.spec.permissions.clone(),
        role: admin.spec.role.clone(),
        admin: Some(admin.name.clone()),
        token,
        verified: None,
        source,
        in_bulk: false,
        without_quorum: false,
    }
}
