//! The service layer shared by gRPC and REST. It authorizes callers, reads the replicated state and proposes changes.
//! After a change revokes access, it waits for the nodes to close the affected sessions.

pub mod activity;
pub mod callers;
pub mod nodes;
pub mod records;
pub mod request;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{Archive, History};
use flotilla_auth::decoy::Decoys;
use flotilla_auth::{Verifier, VerifierConfig};
use flotilla_cluster::{Cluster, RetriedCommand, RetryError, RetryPolicy, SubmitOutcome, new_request_id};
use flotilla_model::{
    Command, CommandId, CommandOutput, LogIndex, NodeId, Refusal, RequestId, Root, State, StorageName, Username,
};
use futures::{StreamExt, TryStreamExt};

use self::activity::{early_arrivals, progress};
pub use self::callers::identity::Caller;
use self::callers::local_logins;
use self::callers::throttle::Throttle;
use self::nodes::{monitor, vault};
use self::records::{dry_run, filesystem, user_walks};
use self::request::checks::{self, Password, PasswordKind};
use self::request::{cuts, request_context};
use crate::error::{ApiError, Code};

/// How long a write or a linearizable read may wait for a quorum.
pub(crate) const DEADLINE: Duration = Duration::from_secs(10);
/// How long to wait for a read barrier in operations that also work without a quorum, such as reading the status. After
/// this time, the caller is authenticated against the local state.
const STATUS_BARRIER: Duration = Duration::from_secs(1);

/// A change that was applied.
#[derive(Clone, Debug)]
pub struct AppliedChange {
    /// The log index of the change. For a retry, this is the index of the original request.
    pub index: LogIndex,
    /// Whether an earlier request with the same id made the change.
    is_repeated: bool,
    /// The id that deduplicates the change.
    pub request_id: RequestId,
    pub done: CommandOutput,
    /// Nodes that have not confirmed closing the sessions that this change ends. Even so, these nodes stop
    /// acknowledging the sessions' operations within one lease period.
    pub unconfirmed: Vec<NodeId>,
}

impl AppliedChange {
    pub fn has_changed_nothing(&self) -> bool {
        self.done == CommandOutput::Nothing
    }

    /// Builds the result for a retried request, whose change was already applied at `index`.
    pub(crate) fn repeated(index: LogIndex, request_id: RequestId) -> AppliedChange {
        AppliedChange {
            index,
            is_repeated: true,
            request_id,
            done: CommandOutput::Revision(index),
            unconfirmed: Vec::new(),
        }
    }

    /// Builds the result for a request that needs no change of the state at `index`.
    pub(crate) fn needless(index: LogIndex, id: Option<RequestId>) -> AppliedChange {
        let request_id = id.unwrap_or_else(new_request_id);
        AppliedChange { index, is_repeated: false, request_id, done: CommandOutput::Nothing, unconfirmed: Vec::new() }
    }

    /// Merges another outcome into this one, keeping the later index and all unconfirmed nodes.
    pub fn merge(mut self, other: AppliedChange) -> AppliedChange {
        self.index = self.index.max(other.index);
        self.unconfirmed.extend(other.unconfirmed);
        self.unconfirmed.sort_unstable();
        self.unconfirmed.dedup();
        self
    }

    /// Returns the revision of the record that the change wrote, if any.
    fn made_at(&self) -> Option<LogIndex> {
        match self.done {
            CommandOutput::Revision(revision) | CommandOutput::Revoked { revision, .. } => Some(revision),
            _ => None,
        }
    }

    /// Returns the record that this change created, so that the response can include it.
    ///
    /// - `there` is the record now stored under the requested name, with the Raft log index of its creation.
    /// - `as_made` rebuilds the created record from the request, if it has since been deleted or hidden from the
    ///   caller.
    /// - `called` names the record in an error message.
    ///
    /// A retried request gets an error instead of a rebuilt record, because the original request may have created
    /// something else.
    pub(crate) fn record<T>(
        &self,
        there: Option<(LogIndex, T)>,
        as_made: impl FnOnce(LogIndex) -> T,
        called: &str,
    ) -> Result<T, ApiError> {
        match (there, self.made_at()) {
            (Some((incarnation, record)), Some(made)) if incarnation == made => Ok(record),
            (_, Some(made)) if !self.is_repeated => Ok(as_made(made)),
            _ => Err(self.used_before(called)),
        }
    }

    /// Fails if this outcome is the stored reply to an earlier attempt with the same request id. `called` names the
    /// record in the error message.
    pub(crate) fn ensure_first(&self, called: &str) -> Result<(), ApiError> {
        if self.made_at().is_some() && !self.is_repeated { Ok(()) } else { Err(self.used_before(called)) }
    }

    /// Builds the error for a retried create request, when the record that the first attempt created has been deleted
    /// or replaced. `called` names that record in the message.
    fn used_before(&self, called: &str) -> ApiError {
        let text = format!(
            "this request id was used before, and {called} no longer exists as created: check its state, and use a \
             new request id for a new change"
        );
        self.error_after(ApiError::new(Code::Conflict, text))
    }

    /// Marks an error as having occurred after this change was applied, so that the client does not assume that the
    /// request had no effect.
    pub(crate) fn error_after(&self, error: ApiError) -> ApiError {
        ApiError { definite: false, request_id: Some(self.request_id), log_index: Some(self.index), ..error }
    }
}

/// The admin operations of one node, shared by gRPC and REST.
pub struct Service {
    pub(crate) cluster: Arc<dyn Cluster>,
    history: History,
    /// The name and absolute path of each storage, in configuration order.
    storages: Vec<(StorageName, PathBuf)>,
    /// Limits how many passwords are hashed concurrently.
    hashing: tokio::sync::Semaphore,
    /// Allows only one check of imported users' home folders at a time, so that a hung network share blocks only one
    /// thread.
    pub(crate) folder_checks: Arc<tokio::sync::Semaphore>,
    /// Verifies admin passwords.
    verifier: Verifier,
    decoys: Decoys,
    /// Verifies one-time codes. It is `None` only in tests.
    codes: Option<Arc<flotilla_session::login::Codes>>,
    throttle: Arc<Throttle>,
    local_logins: local_logins::LocalLogins,
    /// Performs the operations that need the cluster's secret keys. It is `None` only in tests.
    vault: Option<Arc<dyn vault::Vault>>,
    join: crate::JoinSettings,
    filesystems: Option<Arc<dyn filesystem::Filesystems>>,
    /// The node's session core. It is `None` only in tests.
    pub(crate) core: Option<Arc<flotilla_session::Core>>,
    /// What the node's FTP listeners offer. It is `None` only in tests.
    ftp: Option<dry_run::FtpOffer>,
    lacks_portal: bool,
    /// The `name_claim` of the portal's sign-on, if the node has one.
    portal_name_claim: Option<String>,
    min_password_length: usize,
    /// Whether an admin's own API keys need `allow_api_key_auth` too.
    has_strict_api_keys: bool,
    begun: tokio::time::Instant,
    /// Dumps that are being loaded through this node.
    pub(crate) loads: progress::Loads,
    reports: monitor::ReportCache,
    stuck_scans: monitor::StuckScanCache,
    user_walks: user_walks::UserWalks,
    early_arrivals: early_arrivals::EarlyArrivals,
}

impl Service {
    pub fn new(cluster: Arc<dyn Cluster>, storages: Vec<(StorageName, PathBuf)>) -> Service {
        let verifier = Verifier::new(VerifierConfig { workers: 2, queue: 16, ..VerifierConfig::default() });
        let hashing = tokio::sync::Semaphore::new(2);
        Service {
            history: History { cluster: Arc::clone(&cluster), archive: None, deadline: None },
            cluster,
            storages,
            hashing,
            folder_checks: Arc::new(tokio::sync::Semaphore::new(1)),
            verifier,
            decoys: Decoys::default(),
            codes: None,
            throttle: Arc::default(),
            local_logins: local_logins::LocalLogins::default(),
            vault: None,
            join: crate::JoinSettings::default(),
            filesystems: None,
            core: None,
            ftp: None,
            lacks_portal: false,
            portal_name_claim: None,
            min_password_length: 0,
            has_strict_api_keys: false,
            begun: tokio::time::Instant::now(),
            loads: progress::Loads::default(),
            reports: monitor::ReportCache::default(),
            stuck_scans: monitor::StuckScanCache::default(),
            user_walks: user_walks::UserWalks::default(),
            early_arrivals: early_arrivals::EarlyArrivals::default(),
        }
    }

    pub fn with_min_password_length(self, min_password_length: usize) -> Service {
        Service { min_password_length, ..self }
    }

    pub fn with_strict_api_keys(self, has_strict_api_keys: bool) -> Service {
        Service { has_strict_api_keys, ..self }
    }

    /// Adds the node's archive. Without it, the history reaches only as far back as the replicated state.
    pub fn with_archive(mut self, archive: Arc<Archive>) -> Service {
        self.history.archive = Some(archive);
        self
    }

    pub fn with_vault(self, vault: Arc<dyn vault::Vault>) -> Service {
        Service { vault: Some(vault), ..self }
    }

    pub fn with_join(self, join: crate::JoinSettings) -> Service {
        Service { join, ..self }
    }

    /// Returns the list of addresses that this node has temporarily banned from admin logins.
    pub fn ban_list(&self) -> Arc<dyn flotilla_cluster::login_monitor::BanList> {
        Arc::clone(&self.throttle) as _
    }

    /// Returns the last log index that this node has applied.
    pub fn applied_index(&self) -> LogIndex {
        self.cluster.state().applied_index()
    }

    /// Returns this node's copy of the replicated state without contacting a quorum. The copy may be stale, but it
    /// includes the changes just made through this node.
    pub(crate) fn local_state(&self) -> Arc<State> {
        self.cluster.state()
    }

    /// Returns the replicated state for a linearizable read. If `stale` is set, returns this node's possibly outdated
    /// copy without waiting for a quorum.
    pub async fn state(&self, stale: bool) -> Result<Arc<State>, ApiError> {
        if !stale {
            self.barrier(DEADLINE).await?;
        }
        Ok(self.cluster.state())
    }

    /// Proposes a command to Raft, deduplicated by the request id. If the command ends sessions, also waits for their
    /// nodes to confirm closing them.
    pub(crate) async fn change(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        command: Command,
    ) -> Result<AppliedChange, ApiError> {
        let request_id = id.unwrap_or_else(new_request_id);
        // Keep commands that are invalid in every state out of the log.
        command.check_bounds().map_err(|refusal| ApiError { request_id: Some(request_id), ..refusal.into() })?;
        self.release_empty_homes(caller, &command).await;
        self.try_new_request(caller, id, &command)
            .await
            .map_err(|error| ApiError { request_id: Some(request_id), ..error })?;
        let mark = self.mark(request_id, id.is_some(), &command).await?;
        let asked_as = match mark {
            Some(mark) => CommandId::Marked { request: request_id, mark },
            None => CommandId::Request(request_id),
        };
        let (time, actor) = (request_context::cap_timeout(DEADLINE), caller.actor());
        // All callers share one table of replies. The parts of a bulk change use the node's command numbers instead, so
        // that they do not fill it.
        let submitted = match self.cluster.lease().filter(|lease| caller.in_bulk && id.is_none() && !lease.is_dead()) {
            Some(lease) => {
                let part = RetriedCommand {
                    lease: &lease,
                    actor,
                    command: command.clone(),
                    retry_policy: RetryPolicy::AtMost(time),
                };
                self.cluster.submit_with_retry(part, drop).await.map_err(|unanswered| match unanswered {
                    RetryError::Unavailable(error) => error.into(),
                    RetryError::Over => Refusal::StaleEpoch { node: lease.node(), epoch: lease.epoch() }.into(),
                })
            }
            None => self.cluster.submit(asked_as, &actor, command.clone(), time).await.map_err(ApiError::from),
        };
        let submitted = submitted.map_err(|error| ApiError { request_id: Some(request_id), ..error })?;
        let changed = self.finish_change(request_id, cuts::user_changed(&command), submitted).await?;
        self.reach_members(&command, changed).await
    }

    /// Calls `command` on the up-to-date replicated state, and proposes the resulting command to Raft. A retry with the
    /// same request id gets the original reply, even if the state has changed since.
    pub(crate) async fn change_on(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        command: impl FnOnce(&State) -> Result<Command, ApiError>,
    ) -> Result<AppliedChange, ApiError> {
        let state = self.state(false).await?;
        match id.and_then(|id| Some((id, state.answer_of(id)?.clone()))) {
            Some((id, reply)) => {
                self.refuse_reused(&state, id).await?;
                let answered =
                    self.finish_change(id, None, SubmitOutcome { index: state.applied_index(), reply }).await?;
                let answered = AppliedChange { is_repeated: true, ..answered };
                match command(&state) {
                    Ok(command) => self.reach_members(&command, answered).await,
                    Err(_) => Ok(answered),
                }
            }
            // The reply was discarded, and the current state does not reveal the outcome.
            None if id.is_some_and(|id| state.has_forgotten(id)) => {
                Err(ApiError { request_id: id, ..ApiError::from(Refusal::RequestExpired) })
            }
            None => self.change(caller, id, command(&state)?).await,
        }
    }

    async fn finish_change(
        &self,
        request_id: RequestId,
        user: Option<&Username>,
        submitted: SubmitOutcome,
    ) -> Result<AppliedChange, ApiError> {
        let SubmitOutcome { index, reply } = submitted;
        let refused =
            |refusal| ApiError { request_id: Some(request_id), log_index: Some(index), ..ApiError::from(refusal) };
        let done = reply.map_err(refused)?;
        let unconfirmed = self.unconfirmed(&done, user, index).await;
        let made = match &done {
            CommandOutput::Revision(revision) | CommandOutput::Revoked { revision, .. } => *revision,
            _ => index,
        };
        Ok(AppliedChange { index: made, is_repeated: made != index, request_id, done, unconfirmed })
    }

    /// Splits an absolute home path into the configured storage that contains it and the path within that storage.
    pub(crate) fn root_of(&self, home_dir: &str) -> Result<Root, ApiError> {
        let under = |(name, path): &(StorageName, PathBuf)| {
            let rest = Path::new(home_dir).strip_prefix(path).ok()?;
            Some((name.clone(), rest.to_str()?.to_owned()))
        };
        // With nested storages, pick the innermost, which leaves the shortest relative path.
        match self.storages.iter().filter_map(under).min_by_key(|(_, rest)| rest.len()) {
            Some((name, rest)) => Root::new(name, &rest).map_err(|error| ApiError::field("home_dir", error.reason)),
            None => Err(ApiError::field(
                "home_dir",
                format_args!("{home_dir:?} lies under none of the storages ({})", self.known_storages()),
            )),
        }
    }

    /// Returns the name and absolute path of each storage, in configuration order.
    pub fn storage_folders(&self) -> &[(StorageName, PathBuf)] {
        &self.storages
    }

    fn known_storages(&self) -> String {
        let known = self.storages.iter().map(|(name, path)| format!("{name} at {}", path.display()));
        known.collect::<Vec<_>>().join(", ")
    }

    /// Returns the folder under which a user's home is placed if the request names no home. This is the path of the
    /// first configured storage.
    pub(crate) fn default_parent(&self) -> Result<&Path, ApiError> {
        let first = self.storages.first().ok_or_else(|| ApiError::new(Code::Internal, "no storage is configured"))?;
        Ok(&first.1)
    }

    pub(crate) fn default_root(&self, username: &str) -> Result<Root, ApiError> {
        // Resolve by path, because another storage may be nested there.
        self.root_of(&self.default_parent()?.join(username).to_string_lossy())
    }

    /// Returns the absolute path of a home folder. If its storage is not configured on this node, returns the storage's
    /// name and the relative path instead.
    pub fn home_dir(&self, root: &Root) -> String {
        home_dir(&self.storages, root)
    }

    /// Hashes a password with argon2id on a blocking thread. At most two run concurrently. As in SFTPGo, input that is
    /// already a hash is not hashed again.
    pub(crate) async fn hash(&self, password: String, kind: PasswordKind) -> Result<String, ApiError> {
        let password = match checks::password(password, kind)? {
            Password::Hashed(hash) => {
                if flotilla_auth::stored::is_des(&hash) {
                    request_context::warn("password: only the first eight characters count in a DES hash".to_owned());
                }
                return Ok(hash);
            }
            Password::ToHash(password) => password,
        };
        checks::password_length(&password, self.min_password_length)?;
        request_context::with_password();
        let internal = |text: String| ApiError::new(Code::Internal, text);
        let _turn = self.hashing.acquire().await.map_err(|error| internal(error.to_string()))?;
        let hashed = tokio::task::spawn_blocking(move || flotilla_auth::hash_password(password.as_bytes())).await;
        hashed.map_err(|error| internal(error.to_string()))?.map_err(|error| ApiError::field("password", error))
    }
}

fn home_dir(storages: &[(StorageName, PathBuf)], root: &Root) -> String {
    match storages.iter().find(|(name, _)| *name == root.storage) {
        Some((_, path)) => path.join(root.path()).to_string_lossy().trim_end_matches('/').to_owned(),
        None => root.to_string(),
    }
}

/// The maximum number of concurrent proposals per request.
pub(crate) const MAX_CONCURRENT_PROPOSALS: usize = 32;

/// Runs `change` on the items concurrently and merges the outcomes. Stops at the first error.
pub(crate) async fn change_each<T, F: Future<Output = Result<Option<AppliedChange>, ApiError>>>(
    items: Vec<T>,
    change: impl Fn(T) -> F,
) -> Result<Option<AppliedChange>, ApiError> {
    let done = futures::stream::iter(items.into_iter().map(change)).buffer_unordered(MAX_CONCURRENT_PROPOSALS);
    done.try_fold(None, |all, done| std::future::ready(Ok(merge_outcomes(all, done)))).await
}

pub(crate) fn merge_outcomes(one: Option<AppliedChange>, other: Option<AppliedChange>) -> Option<AppliedChange> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.merge(other)),
        (one, other) => one.or(other),
    }
}
