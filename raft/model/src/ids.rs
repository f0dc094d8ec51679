//! The model's identifiers, names and units. They are validated once, when they are parsed.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Index of an entry in the Raft log. Revisions of records are log indices too.
pub type LogIndex = u64;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    };
}

number!(
    /// The id of a node. The log assigns it and never reuses it.
    NodeId
);
number!(
    /// The id of one lease of a node, which is the log index of the node's registration. It is the fencing token for
    /// all work under that lease.
    Epoch
);
number!(
    /// Replicated time in milliseconds: the largest value that a leader has logged. It times intervals, but mutual
    /// exclusion never depends on it.
    LogTime
);
number!(
    /// Unix milliseconds on the proposing leader's wall clock. It serves only policy, such as dates that people set.
    WallTime
);
number!(
    /// The id of a quota account. It is the log index at which the account was created, or the next free number if that
    /// is taken.
    AccountId
);

/// An external caller's request id. It is a UUIDv7, so ids sort by time.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub u128);

impl RequestId {
    /// Returns the Unix milliseconds in the id's first 48 bits.
    pub fn unix_ms(self) -> u64 {
        (self.0 >> 80) as u64
    }
}

/// A digest of a request's content. It detects a different request under the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestDigest(pub [u8; 16]);

impl fmt::Debug for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RequestId({:032x})", self.0)
    }
}

/// The id of an authenticated connection: the node, epoch and number of the command that opened it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId {
    pub node: NodeId,
    pub epoch: Epoch,
    pub number: u64,
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.node, self.epoch, self.number)
    }
}

impl std::str::FromStr for SessionId {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let bad = || InvalidName { what: "session id", reason: "expected NODE-EPOCH-NUMBER" };
        let mut parts = text.split('-').map(|part| part.parse::<u64>().map_err(|_| bad()));
        let mut next = || parts.next().unwrap_or_else(|| Err(bad()));
        let id = SessionId { node: NodeId(next()?), epoch: Epoch(next()?), number: next()? };
        if parts.next().is_some() { Err(bad()) } else { Ok(id) }
    }
}

/// The reason why a name is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid {what}: {reason}")]
pub struct InvalidName {
    pub what: &'static str,
    pub reason: &'static str,
}

/// A user's name, which is also a valid path component.
///
/// It has 1 to 255 bytes, without `/`, `:` or hidden characters. It neither starts nor ends with white space, and does
/// not start with `.` or `-`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Username(Arc<str>);

/// A storage's name as configured on the nodes. It must pass [`check_plain_name`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct StorageName(Arc<str>);

/// The name of an admin, group, folder, role or API key. It has the same grammar as [`Username`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Name(Arc<str>);

/// Returns whether a character moves the cursor, changes the text direction or is invisible.
///
/// Such characters make displayed text misleading. The two joiners are excluded, because Persian and emoji need them.
/// Stored names are validated against this list when they are decoded, so it must never grow.
pub fn is_hidden(c: char) -> bool {
    matches!(c,
        '\0'..='\u{1f}' | '\u{7f}'..='\u{9f}' | '\u{ad}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{200b}' | '\u{200e}'
        | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}'
        | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// Returns whether a character is a space of any width, or a joiner.
fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\u{a0}' | '\u{1680}' | '\u{2000}'..='\u{200d}' | '\u{202f}' | '\u{205f}' | '\u{3000}')
}

fn check_name(what: &'static str, text: &str) -> Result<(), InvalidName> {
    // After an ASCII character a joiner has no effect. It would only create a lookalike of another name.
    let joins_nothing = |(at, _)| text[..at].ends_with(|before: char| before.is_ascii());
    let reason = if text.is_empty() {
        "it is empty"
    } else if text.len() > 255 {
        "it is longer than 255 bytes"
    } else if text.contains(['/', ':']) {
        "it contains / or :"
    } else if text.contains(is_hidden) || text.match_indices(['\u{200c}', '\u{200d}']).any(joins_nothing) {
        "it contains a control character or an invisible one"
    } else if text.starts_with(is_blank) || text.ends_with(is_blank) {
        "it starts or ends with white space"
    } else if text.starts_with(['.', '-']) {
        "it starts with a dot or a dash"
    } else {
        return Ok(());
    };
    Err(InvalidName { what, reason })
}

/// Checks that a name has 1 to 64 bytes of `[A-Za-z0-9._@-]`, and does not start with `-` or `.`.
///
/// Such a name is safe in any header or file name, and every version can read it.
pub fn check_plain_name(what: &'static str, text: &str) -> Result<(), InvalidName> {
    let reason = if text.is_empty() {
        "it is empty"
    } else if text.len() > 64 {
        "it is longer than 64 bytes"
    } else if !text.bytes().all(|b| b.is_ascii_alphanumeric() || b"._@-".contains(&b)) {
        "only letters, digits and . _ @ - are allowed"
    } else if text.starts_with(['.', '-']) {
        "it starts with a dot or a dash"
    } else {
        return Ok(());
    };
    Err(InvalidName { what, reason })
}

macro_rules! name {
    ($name:ident, $what:literal, $check:ident) => {
        impl $name {
            pub fn parse(text: &str) -> Result<Self, InvalidName> {
                $check($what, text).map(|()| $name(text.into()))
            }
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }
        impl TryFrom<String> for $name {
            type Error = InvalidName;
            fn try_from(text: String) -> Result<Self, InvalidName> {
                $check($what, &text).map(|()| $name(text.into()))
            }
        }
        impl From<$name> for String {
            fn from(name: $name) -> String {
                (*name.0).to_owned()
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}
impl Username {
    /// Returns a range bound that sorts before every name.
    pub(crate) fn least() -> Self {
        Username::from_prefix("")
    }

    /// Returns the lower range bound of the names with this prefix. It need not be a valid name.
    pub(crate) fn from_prefix(beginning: &str) -> Self {
        Username(beginning.into())
    }
}
name!(Username, "username", check_name);
name!(StorageName, "storage name", check_plain_name);
name!(Name, "name", check_name);

/// A folder on a storage that serves as a user's home. Each quota account covers one such folder.
///
/// `path` is relative to the storage's path, with components joined by `/`. It has no `.`, `..`, empty component or
/// NUL. The empty path is the storage's own folder.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Root(Arc<RootParts>);

/// The fields of a [`Root`]. They are behind one pointer, because five rows and index entries hold each home.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RootParts {
    pub storage: StorageName,
    path: Box<str>,
}

impl std::ops::Deref for Root {
    type Target = RootParts;

    fn deref(&self) -> &RootParts {
        &self.0
    }
}

impl Root {
    pub fn new(storage: StorageName, path: &str) -> Result<Self, InvalidName> {
        let bad = |reason| Err(InvalidName { what: "root path", reason });
        if path.len() > 1024 {
            return bad("it is longer than 1024 bytes");
        }
        if !path.is_empty() {
            for part in path.split('/') {
                match part {
                    "" => return bad("it has an empty component"),
                    "." | ".." => return bad("it has a . or .. component"),
                    _ if part.contains('\0') => return bad("it contains NUL"),
                    _ if part.eq_ignore_ascii_case(".flotilla") => return bad(".flotilla is reserved"),
                    _ => {}
                }
            }
        }
        Ok(Root::unchecked(storage, path))
    }

    fn unchecked(storage: StorageName, path: &str) -> Self {
        Root(Arc::new(RootParts { storage, path: path.into() }))
    }

    /// Shares the memory of the storage's name with one of `others`, if one is on the same storage.
    pub(crate) fn share_storage<'a>(&mut self, mut others: impl Iterator<Item = &'a Root>) {
        if let Some(other) = others.find(|other| other.storage == self.storage) {
            *self = Root::unchecked(other.storage.clone(), &self.path);
        }
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns whether the root is on a store that a record brings itself. Such a storage's name ends with a dash and
    /// 24 hexadecimal digits, which are a hash of the store's address.
    pub fn is_on_own_store(&self) -> bool {
        let hash = self.storage.as_str().rsplit_once('-').map_or("", |(_, hash)| hash);
        hash.len() == 24 && hash.bytes().all(|digit| digit.is_ascii_hexdigit())
    }

    /// Returns the folder at a relative path within this one. The empty path gives this folder.
    pub fn join(&self, subpath: &str) -> Result<Root, InvalidName> {
        let separator = if self.path.is_empty() || subpath.is_empty() { "" } else { "/" };
        Root::new(self.storage.clone(), &format!("{}{separator}{subpath}", self.path))
    }

    /// Returns whether `other` lies strictly inside this root on the same storage.
    pub fn contains(&self, other: &Root) -> bool {
        self.storage == other.storage
            && self.path != other.path
            && (self.path.is_empty() || other.path.strip_prefix(&*self.path).is_some_and(|rest| rest.starts_with('/')))
    }

    /// Returns the folders that contain this one, nearest first.
    pub fn ancestors(&self) -> impl Iterator<Item = Root> + '_ {
        let cuts = self.path.rmatch_indices('/').map(|(at, _)| at);
        let storage_itself = (!self.path.is_empty()).then_some(0);
        cuts.chain(storage_itself).map(|end| Root::unchecked(self.storage.clone(), &self.path[..end]))
    }

    /// Returns the lower range bound of the roots inside this one. They follow it contiguously in sort order.
    pub(crate) fn first_inside(&self) -> Root {
        let path = if self.path.is_empty() { "\0".into() } else { format!("{}/", self.path) };
        Root::unchecked(self.storage.clone(), &path)
    }
}

impl fmt::Debug for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Root").field("storage", &self.storage).field("path", &self.path).finish()
    }
}

impl fmt::Display for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.storage, self.path)
    }
}

impl Name {
    /// Returns a value that sorts before all names. It serves only as the start of a range.
    pub(crate) fn lowest() -> Name {
        Name("".into())
    }
}
