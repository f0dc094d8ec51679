//! The interface to directories: services outside the cluster that decide logins.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use flotilla_auth::Verifier;
use flotilla_cluster::report::HookFailure;
use flotilla_cluster::{Clock, SystemClock};
use flotilla_model::{State, User, UserSpec, Username};
use flotilla_vfs::Storage;
use parking_lot::Mutex;

use super::recheck::{RecentAnswers, Recheck, RecheckPolicy};
use crate::connection::PasswordVersion;
use crate::text::bounded_text;
use crate::{Credential, Protocol};

/// A source of users. It is asked about its own users, and about names without a record.
#[async_trait]
pub trait Directory: Send + Sync {
    fn name(&self) -> &str;
    fn kind(&self) -> &'static str;
    /// Returns whether `user` is one of this directory's.
    fn checks(&self, user: &User) -> bool {
        user.rules.checked_by == self.name()
    }
    /// Returns whether users are linked to entries here, so that one user may have several names.
    fn has_entries(&self) -> bool {
        self.kind() == "ldap"
    }
    /// Returns whether the directory decides about passwords, so that a stored one never counts.
    fn replaces_passwords(&self) -> bool {
        false
    }
    /// Returns whether the directory answers only to a credential, so that a sign-on would skip it.
    fn needs_credential(&self) -> bool {
        !matches!(self.kind(), "ldap" | "pre-login")
    }
    /// Returns whether a login under a name without a record can create a user.
    fn creates_users(&self) -> bool {
        true
    }
    /// Returns the fields that the directory writes to its own users. `None` stands for all fields.
    fn written_fields(&self) -> Option<&[&'static str]> {
        Some(&[])
    }
    fn recheck_policy(&self) -> RecheckPolicy {
        RecheckPolicy::default()
    }
    async fn log_in(&self, question: &Question<'_>) -> Result<DirectoryVerdict, LoginUnavailable>;
    /// Answers a trial. Returns `None` if the directory can only be asked with a credential.
    async fn look_up(&self, _question: &Question<'_>) -> Option<Finding> {
        None
    }
}

/// A login attempt, as a directory sees it.
pub struct Question<'a> {
    /// The name as the client typed it.
    pub username: &'a str,
    pub credential: &'a Credential,
    pub address: IpAddr,
    pub protocol: Protocol,
    pub user: Option<&'a Arc<User>>,
    /// Whether the stored record accepts the credential.
    pub is_verified: bool,
    /// Whether an admin asks what a right credential would lead to. Nothing is stored then.
    pub is_trial: bool,
    /// For the trial of an import's plan: the state that the import would leave.
    pub planned: Option<&'a Arc<State>>,
    /// Set if the user has logged in earlier, and the directory is asked again without a credential.
    pub recheck: Option<Recheck<'a>>,
    pub verifier: &'a Verifier,
    /// Gets the version of the user's password, if the directory tells it.
    pub password_version: &'a Mutex<Option<PasswordVersion>>,
}

/// What a directory says about a name, and what a login would make of it.
pub struct Finding {
    /// The stable id of the name's entry. It is `None` without an entry, and empty if the entry shows none.
    pub entry: Option<String>,
    /// Whether the directory has answered that it has no user of this name.
    pub is_unknown: bool,
    /// Whether the directory has given no answer at all.
    pub is_outage: bool,
    /// What the directory has said, and what was doubtful or left out. Each is a sentence.
    pub notes: Vec<String>,
    /// The error is the reason why no login can be decided.
    pub verdict: Result<DirectoryVerdict, String>,
}

pub enum DirectoryVerdict {
    /// The credential is this user's. After a mere offer of a key, the record may be unsaved.
    Accepted(Arc<User>),
    AcceptedByStore(Box<StoreUser>),
    Refused(String),
    /// The directory was not asked, so the stored record decides.
    Abstained,
}

/// A user whom a store's own service has authenticated.
pub struct StoreUser {
    pub username: Username,
    /// The record to create at this user's first login.
    pub spec: UserSpec,
    /// The home that releases up to 0.3.0 gave this user. A record that has it gets the home of `spec`.
    pub former_home: flotilla_model::Root,
    pub storage: Arc<dyn Storage>,
}

/// A login could not be decided. The credential may be right, so this is not a refusal.
#[derive(Debug)]
pub struct LoginUnavailable {
    pub for_client: String,
    pub for_operator: String,
    /// The cause for the list of refused logins, if a later attempt would fail in the same way.
    pub lasting_cause: Option<String>,
    /// Whether a password would fail in the same way, so that the client need not go on after a key.
    pub is_outage: bool,
}

impl From<String> for LoginUnavailable {
    fn from(reason: String) -> Self {
        LoginUnavailable { for_client: reason.clone(), for_operator: reason, lasting_cause: None, is_outage: false }
    }
}

/// How a directory has answered this node.
#[derive(Clone, Debug, Default)]
pub struct DirectoryHealth {
    /// Whether the latest question got a usable answer. It is `None` before the first.
    pub answers: Option<bool>,
    pub last_failure: Option<HookFailure>,
}

/// A directory whose answers are counted.
pub struct MonitoredDirectory {
    pub directory: Arc<dyn Directory>,
    pub(crate) health: Mutex<DirectoryHealth>,
    pub(crate) recent: RecentAnswers,
}

impl MonitoredDirectory {
    pub fn health(&self) -> DirectoryHealth {
        self.health.lock().clone()
    }

    pub(crate) async fn ask(&self, question: &Question<'_>) -> Result<DirectoryVerdict, LoginUnavailable> {
        let verdict = self.directory.log_in(question).await;
        let result = match &verdict {
            Ok(DirectoryVerdict::Abstained) => return Ok(DirectoryVerdict::Abstained),
            Ok(DirectoryVerdict::Refused(_)) => "refused",
            Ok(_) => "accepted",
            Err(_) => "unavailable",
        };
        let directory = self.directory.name();
        metrics::counter!("flotilla_directory_answers_total", "directory" => directory.to_owned(), "result" => result)
            .increment(1);
        self.health.lock().answers = Some(verdict.is_ok());
        verdict.inspect_err(|unavailable| {
            let error = bounded_text(unavailable.for_operator.clone());
            tracing::warn!(sender = "directory", directory, error, "no usable answer");
            self.health.lock().last_failure = Some(HookFailure { at: SystemClock.wall().0, error });
        })
    }
}
