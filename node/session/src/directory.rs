//! The interface to directories: services outside the cluster that decide logins.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use flotilla_auth::Verifier;
use flotilla_cluster::report::HookFailure;
use flotilla_cluster::{Clock, SystemClock};
use flotilla_model::{User, UserSpec, Username};
use flotilla_vfs::Storage;
use parking_lot::Mutex;

use crate::text::bounded_text;
use crate::{Core, Credential, Protocol};

/// A source of users. It is asked about its own users, and about names without a record.
#[async_trait]
pub trait Directory: Send + Sync {
    fn name(&self) -> &str;
    fn kind(&self) -> &'static str;
    /// Returns whether `user` is one of this directory's.
    fn checks(&self, user: &User) -> bool {
        user.rules.checked_by == self.name()
    }
    async fn log_in(&self, question: &Question<'_>) -> Result<DirectoryVerdict, LoginUnavailable>;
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
    pub verifier: &'a Verifier,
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
    pub storage: Arc<dyn Storage>,
}

/// A login could not be decided. The credential may be right, so this is not a refusal.
#[derive(Debug)]
pub struct LoginUnavailable {
    pub for_client: String,
    pub for_operator: String,
}

impl From<String> for LoginUnavailable {
    fn from(reason: String) -> Self {
        LoginUnavailable { for_client: reason.clone(), for_operator: reason }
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
    health: Mutex<DirectoryHealth>,
}

impl MonitoredDirectory {
    pub fn health(&self) -> DirectoryHealth {
        self.health.lock().clone()
    }

    /// Asks the directory. The error is the text for the client.
    pub(crate) async fn ask(&self, question: &Question<'_>) -> Result<DirectoryVerdict, String> {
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
        verdict.map_err(|unavailable| {
            let error = bounded_text(unavailable.for_operator);
            tracing::warn!(sender = "directory", directory, error, "no usable answer");
            self.health.lock().last_failure = Some(HookFailure { at: SystemClock.wall().0, error });
            unavailable.for_client
        })
    }
}

impl Core {
    /// Sets the directories, in the order in which they are asked. Call it once, before clients connect.
    pub fn set_directories(&self, directories: Vec<Arc<dyn Directory>>) {
        let monitored = |directory| MonitoredDirectory { directory, health: Mutex::default() };
        let _ = self.directories.set(directories.into_iter().map(monitored).collect());
    }

    pub fn directories(&self) -> &[MonitoredDirectory] {
        self.directories.get().map_or(&[], Vec::as_slice)
    }
}
