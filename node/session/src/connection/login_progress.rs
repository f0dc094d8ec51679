//! What a connection has proved so far, and what it may present next.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use flotilla_model::{Handshake, LogIndex, User, Username};
use parking_lot::Mutex;

/// A number that grows with each change of a password, such as the directory's time of that change.
///
/// Versions are compared only with each other. The node's own clock may differ from the directory's by minutes.
pub type PasswordVersion = u64;

/// What a keyboard-interactive prompt asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prompt {
    Password,
    Code,
}

/// The methods that can continue a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextStep {
    pub password: bool,
    pub prompt: Option<Prompt>,
}

/// The credentials that were right for one version of a user.
#[derive(Clone)]
pub(crate) struct Proof {
    pub username: Username,
    version: (LogIndex, LogIndex),
    pub steps: Vec<&'static str>,
    /// Identifies the key, the certificate or the ticket, so that revoking another one does not end the session.
    pub key: Option<String>,
    /// The revision of the enrolment whose code was spent.
    pub enrolment: Option<LogIndex>,
}

impl Proof {
    pub fn new(user: &User) -> Proof {
        let version = (user.incarnation, user.credential_revision);
        Proof { username: user.username.clone(), version, steps: Vec::new(), key: None, enrolment: None }
    }

    pub fn is_for(&self, user: &User) -> bool {
        self.username == user.username && self.version == (user.incarnation, user.credential_revision)
    }

    /// Returns the `method` of the session's record.
    pub fn method(&self) -> String {
        let steps = self.steps.join("+");
        self.key.as_ref().map(|key| format!("{steps}:{key}")).unwrap_or(steps)
    }
}

/// The login state of one connection.
#[derive(Default)]
pub struct LoginProgress {
    pub(crate) partial: Mutex<Option<(Proof, NextStep)>>,
    pub(crate) has_tls: AtomicBool,
    /// Whether the login comes from the portal's page, which can guide a user through its setup.
    pub(crate) is_browser: AtomicBool,
    has_data_tls: AtomicBool,
    pub(crate) requires_tls: AtomicBool,
    pub(crate) is_banned: AtomicBool,
    /// The uid and gid of a system user behind sshd.
    system_ids: OnceLock<(u32, u32)>,
    /// Whether a directory has accepted an offer, so that the signature which follows is no guess.
    pub(crate) is_invited: AtomicBool,
    pub(crate) has_directory_failed: AtomicBool,
    /// Why a directory's answer cannot be stored. Operators get this in place of the client's "try again later".
    pub(crate) lasting_failure: Mutex<Option<String>>,
    /// Whether the last password was right, but came at the wrong time or without TLS.
    pub(crate) has_right_password: AtomicBool,
    /// The version of the password that a directory has accepted. A later one ends the session.
    pub(crate) password_version: Mutex<Option<PasswordVersion>>,
    handshake: Mutex<Option<Handshake>>,
}

impl LoginProgress {
    /// Returns `None` before the first right credential, and if the login has to start again.
    pub fn next_step(&self) -> Option<NextStep> {
        self.partial.lock().as_ref().map(|(_, next)| *next)
    }

    /// Records that the client's shared address is banned. Each name then gets only a few wrong passwords.
    pub fn note_ban(&self) {
        self.is_banned.store(true, Ordering::Relaxed);
    }

    /// Records the system user behind sshd.
    pub fn note_system_user(&self, uid: u32, gid: u32) {
        let _ = self.system_ids.set((uid, gid));
    }

    /// Returns `user` with the owner of this connection's files. A system user fills in the ids that the record lacks.
    pub(crate) fn as_owner<'a>(&self, user: &'a User) -> Cow<'a, User> {
        let Some(&(uid, gid)) = self.system_ids.get() else { return Cow::Borrowed(user) };
        let or = |own: u32, system: u32| if own == 0 { system } else { own };
        Cow::Owned(User { uid: or(user.uid, uid), gid: or(user.gid, gid), ..user.clone() })
    }

    /// Returns whether the login is unavailable because of a directory.
    pub fn has_directory_failed(&self) -> bool {
        self.has_directory_failed.load(Ordering::Relaxed)
    }

    /// Records what an SSH client has negotiated.
    pub fn note_handshake(&self, handshake: Handshake) {
        *self.handshake.lock() = Some(handshake);
    }

    /// Records the algorithm with which the client has last signed.
    pub fn note_signature(&self, algorithm: &str) {
        self.handshake.lock().iter_mut().for_each(|handshake| handshake.signature = algorithm.to_owned());
    }

    /// Returns the handshake to store in the session of a login.
    pub(crate) fn stored_handshake(&self, proof: &Proof) -> Option<Arc<Handshake>> {
        let mut handshake = self.handshake.lock().clone()?;
        if !proof.steps.contains(&"publickey") {
            handshake.signature.clear();
        }
        Some(Arc::new(handshake))
    }

    /// Records that an FTP control connection uses TLS.
    pub fn note_tls(&self) {
        self.has_tls.store(true, Ordering::Relaxed);
    }

    /// Records whether the next FTP data connection uses TLS.
    pub fn note_data_tls(&self, has_tls: bool) {
        self.has_data_tls.store(has_tls, Ordering::Relaxed);
    }

    /// Returns whether an FTP control connection uses TLS. For a transfer, its data connection must use TLS too.
    pub(crate) fn uses_tls(&self, is_transfer: bool) -> bool {
        self.has_tls.load(Ordering::Relaxed) && (!is_transfer || self.has_data_tls.load(Ordering::Relaxed))
    }

    /// Returns whether the logged-in user's FTP data connections must use TLS.
    pub fn requires_tls(&self) -> bool {
        self.requires_tls.load(Ordering::Relaxed)
    }
}
