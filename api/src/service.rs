//! The service layer under every interface of administration: who may, what is read, what is proposed, whom to wait for.

pub mod api_keys;
pub(crate) mod asked;
pub mod backups;
pub mod checks;
pub mod cluster;
pub mod connections;
mod cuts;
pub mod events;
pub mod filesystem;
pub(crate) mod identity;
pub(crate) mod imports;
pub mod input;
pub mod logins;
pub mod membership;
pub mod moves;
pub mod progress;
mod quorum;
pub mod quotas;
pub(crate) mod record_input;
pub mod records;
pub mod rows;
pub mod sessions;
mod storages;
mod throttle;
pub mod tokens;
pub(crate) mod unserved;
pub mod users;
pub mod vault;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_auth::decoy::Decoys;
use flotilla_auth::{Verifier, VerifierConfig};
use flotilla_cluster::{Cluster, Owed, Patience, Submitted, Unanswered, new_request_id};
use flotilla_model::{
    Command, CommandId, Done, LogIndex, NodeId, Refusal, RequestId, Root, State, StorageName, Username,
};
use futures::{StreamExt, TryStreamExt};

use self::checks::{Password, PasswordKind};
pub use self::identity::Caller;
use self::throttle::Throttle;
use crate::error::{ApiError, Code};

/// How long a write or a linearizable read may wait for a quorum.
const DEADLINE: Duration = Duration::from_secs(10);
/// How long a caller who asks for the cluster's status waits for a quorum before it is judged without.
const STATUS_BARRIER: Duration = Duration::from_secs(1);

/// A change that was applied.
#[derive(Clone, Debug)]
pub struct Changed {
    /// At which the change was made: by an earlier request under the same id, if it is a repetition.
    pub index: LogIndex,
    /// It had been made before.
    is_repeated: bool,
    /// The id under which it was taken once.
    pub request_id: RequestId,
    pub done: Done,
    /// Nodes that have not confirmed that the sessions concerned are cut; nothing of those is acknowledged later than a lease.
    pub unconfirmed: Vec<NodeId>,
}

impl Changed {
    /// What was done by an earlier request under the same id.
    pub(crate) fn repeated(index: LogIndex, request_id: RequestId) -> Changed {
        Changed { index, is_repeated: true, request_id, done: Done::Revision(index), unconfirmed: Vec::new() }
    }

    /// With what another change left to wait for.
    pub(crate) fn and(mut self, other: Changed) -> Changed {
        self.index = self.index.max(other.index);
        self.unconfirmed.extend(other.unconfirmed);
        self.unconfirmed.sort_unstable();
        self.unconfirmed.dedup();
        self
    }

    /// At which index the record was made, if the change made one.
    fn made_at(&self) -> Option<LogIndex> {
        match self.done {
            Done::Revision(revision) => Some(revision),
            _ => None,
        }
    }

    /// The record that this creation made: as it is now, or as it was made if it is gone by now or not to be seen. `there` is the
    /// record of that name with its incarnation. An id that was used before answers for what it did then: nothing is shown that
    /// it did not make.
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

    /// Whether it was made now, and not by an earlier request under the same id.
    pub(crate) fn is_first(&self, called: &str) -> Result<(), ApiError> {
        if self.made_at().is_some() && !self.is_repeated { Ok(()) } else { Err(self.used_before(called)) }
    }

    /// The earlier request may have made the record, which is gone since.
    fn used_before(&self, called: &str) -> ApiError {
        let text = format!(
            "this request id was used before, and {called} is not there as that request made it: look what is there, and take a \
             new request id for a new change"
        );
        self.behind(ApiError::new(Code::Conflict, text))
    }

    /// What went wrong behind this change: not definite, since that was made.
    pub(crate) fn behind(&self, error: ApiError) -> ApiError {
        ApiError { definite: false, request_id: Some(self.request_id), log_index: Some(self.index), ..error }
    }
}

/// One per node.
pub struct Service {
    pub(crate) cluster: Arc<dyn Cluster>,
    /// Name and absolute path, in the order of the configuration.
    storages: Vec<(StorageName, PathBuf)>,
    /// Password hashes that are made at one time.
    hashing: tokio::sync::Semaphore,
    /// One look at a storage's folders at a time: a share that hangs keeps one thread.
    looking: Arc<tokio::sync::Semaphore>,
    /// Of admins' passwords.
    verifier: Verifier,
    decoys: Decoys,
    throttle: Arc<Throttle>,
    /// Who holds the cluster's keys; none where there are none (tests).
    vault: Option<Arc<dyn vault::Vault>>,
    filesystems: Option<Arc<dyn filesystem::Filesystems>>,
    min_password_length: usize,
    begun: tokio::time::Instant,
    /// Dumps that are being loaded through this node.
    pub(crate) loads: progress::Loads,
}

impl Service {
    pub fn new(cluster: Arc<dyn Cluster>, storages: Vec<(StorageName, PathBuf)>) -> Service {
        let verifier = Verifier::new(VerifierConfig { workers: 2, queue: 16, ..VerifierConfig::default() });
        let hashing = tokio::sync::Semaphore::new(2);
        Service {
            cluster,
            storages,
            hashing,
            looking: Arc::new(tokio::sync::Semaphore::new(1)),
            verifier,
            decoys: Decoys::default(),
            throttle: Arc::default(),
            vault: None,
            filesystems: None,
            min_password_length: 0,
            begun: tokio::time::Instant::now(),
            loads: progress::Loads::default(),
        }
    }

    pub fn with_min_password_length(self, min_password_length: usize) -> Service {
        Service { min_password_length, ..self }
    }

    pub fn with_vault(self, vault: Arc<dyn vault::Vault>) -> Service {
        Service { vault: Some(vault), ..self }
    }

    /// Whose logins as an admin are refused here for a while.
    pub fn holds(&self) -> Arc<dyn flotilla_cluster::door::Holds> {
        Arc::clone(&self.throttle) as _
    }

    /// What this node has applied.
    pub fn applied_index(&self) -> LogIndex {
        self.cluster.state().applied_index()
    }

    /// What this node has applied: enough to show what a change just did here.
    pub(crate) fn local_state(&self) -> Arc<State> {
        self.cluster.state()
    }

    /// The state behind a read barrier, or the local one.
    pub async fn state(&self, stale: bool) -> Result<Arc<State>, ApiError> {
        if !stale {
            self.barrier(DEADLINE).await?;
        }
        Ok(self.cluster.state())
    }

    /// Proposes a change under the caller's request id and waits for the nodes that must cut sessions.
    pub(crate) async fn change(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        command: Command,
    ) -> Result<Changed, ApiError> {
        let request_id = id.unwrap_or_else(new_request_id);
        // What is refused in any state takes no room in the log.
        command.check_bounds().map_err(|refusal| ApiError { request_id: Some(request_id), ..refusal.into() })?;
        command.needs_level().map_or(Ok(()), |(level, what)| self.all_know(level, what))?;
        let mark = self.mark(request_id, id.is_some(), &command).await?;
        let asked_as = match mark {
            Some(mark) => CommandId::Marked { request: request_id, mark },
            None => CommandId::Request(request_id),
        };
        let (time, actor) = (asked::within(DEADLINE), caller.actor());
        // The replies to all callers are one table, which the parts of one bulk change must not fill. So they take the node's numbers.
        let submitted = match self.cluster.lease().filter(|lease| caller.in_bulk && id.is_none() && !lease.is_dead()) {
            Some(lease) => {
                let part = Owed { lease: &lease, actor, command: command.clone(), patience: Patience::AtMost(time) };
                self.cluster.submit_owed(part, drop).await.map_err(|unanswered| match unanswered {
                    Unanswered::Unavailable(error) => error.into(),
                    Unanswered::Over => Refusal::StaleEpoch { node: lease.node(), epoch: lease.epoch() }.into(),
                })
            }
            None => self.cluster.submit(asked_as, &actor, command.clone(), time).await.map_err(ApiError::from),
        };
        let submitted = submitted.map_err(|error| ApiError { request_id: Some(request_id), ..error })?;
        self.answered(request_id, cuts::user_changed(&command), submitted).await
    }

    /// Proposes what `command` makes of the state, behind a read barrier. A request that was answered before is answered the same,
    /// whatever has become since of what it changed.
    pub(crate) async fn change_on(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        command: impl FnOnce(&State) -> Result<Command, ApiError>,
    ) -> Result<Changed, ApiError> {
        let state = self.state(false).await?;
        match id.and_then(|id| Some((id, state.answer_of(id)?.clone()))) {
            Some((id, reply)) => {
                self.refuse_reused(&state, id).await?;
                let answered = self.answered(id, None, Submitted { index: state.applied_index(), reply }).await?;
                Ok(Changed { is_repeated: true, ..answered })
            }
            // What the state shows now says nothing of what it did.
            None if id.is_some_and(|id| state.has_forgotten(id)) => {
                Err(ApiError { request_id: id, ..ApiError::from(Refusal::RequestExpired) })
            }
            None => self.change(caller, id, command(&state)?).await,
        }
    }

    async fn answered(
        &self,
        request_id: RequestId,
        user: Option<&Username>,
        submitted: Submitted,
    ) -> Result<Changed, ApiError> {
        let Submitted { index, reply } = submitted;
        let refused =
            |refusal| ApiError { request_id: Some(request_id), log_index: Some(index), ..ApiError::from(refusal) };
        let done = reply.map_err(refused)?;
        let unconfirmed = self.unconfirmed(&done, user, index).await;
        let made = match &done {
            Done::Revision(revision) | Done::Revoked { revision, .. } => *revision,
            _ => index,
        };
        Ok(Changed { index: made, is_repeated: made != index, request_id, done, unconfirmed })
    }

    /// Where a home folder lies: an absolute path under one of the storages.
    pub(crate) fn root_of(&self, home_dir: &str) -> Result<Root, ApiError> {
        let under = |(name, path): &(StorageName, PathBuf)| {
            let rest = Path::new(home_dir).strip_prefix(path).ok()?;
            Some((name.clone(), rest.to_str()?.to_owned()))
        };
        // Of storages within each other the innermost is meant: the shortest rest.
        match self.storages.iter().filter_map(under).min_by_key(|(_, rest)| rest.len()) {
            Some((name, rest)) => Root::new(name, &rest).map_err(|error| ApiError::field("home_dir", error.reason)),
            None => Err(ApiError::field(
                "home_dir",
                format_args!("{home_dir:?} lies under none of the storages ({})", self.known_storages()),
            )),
        }
    }

    fn known_storages(&self) -> String {
        let known = self.storages.iter().map(|(name, path)| format!("{name} at {}", path.display()));
        known.collect::<Vec<_>>().join(", ")
    }

    /// Where users live of whom nothing else is said.
    pub(crate) fn default_parent(&self) -> Result<&Path, ApiError> {
        let first = self.storages.first().ok_or_else(|| ApiError::new(Code::Internal, "no storage is configured"))?;
        Ok(&first.1)
    }

    pub(crate) fn default_root(&self, username: &str) -> Result<Root, ApiError> {
        // By its path: another storage may lie there.
        self.root_of(&self.default_parent()?.join(username).to_string_lossy())
    }

    /// A root as this node's absolute path; by storage name where this node does not have it.
    pub(crate) fn home_dir(&self, root: &Root) -> String {
        match self.storages.iter().find(|(name, _)| *name == root.storage) {
            Some((_, path)) => path.join(root.path()).to_string_lossy().trim_end_matches('/').to_owned(),
            None => root.to_string(),
        }
    }

    /// argon2id, off the async threads, two at a time. A password that is a hash already is kept as it is, as SFTPGo does.
    pub(crate) async fn hash(&self, password: String, kind: PasswordKind) -> Result<String, ApiError> {
        let password = match checks::password(password, kind)? {
            Password::Hashed(hash) => return Ok(hash),
            Password::ToHash(password) => password,
        };
        checks::password_length(&password, self.min_password_length)?;
        asked::with_password();
        let internal = |text: String| ApiError::new(Code::Internal, text);
        let _turn = self.hashing.acquire().await.map_err(|error| internal(error.to_string()))?;
        let hashed = tokio::task::spawn_blocking(move || flotilla_auth::hash_password(password.as_bytes())).await;
        hashed.map_err(|error| internal(error.to_string()))?.map_err(|error| ApiError::field("password", error))
    }
}

/// Changes that one request proposes at one time.
const AT_ONCE: usize = 32;

/// Makes a change of each item, some at a time; answers the last index and all nodes that have not confirmed. The first error ends
/// it.
pub(crate) async fn union<T, F: Future<Output = Result<Option<Changed>, ApiError>>>(
    items: Vec<T>,
    change: impl Fn(T) -> F,
) -> Result<Option<Changed>, ApiError> {
    let done = futures::stream::iter(items.into_iter().map(change)).buffer_unordered(AT_ONCE);
    done.try_fold(None, |all, done| std::future::ready(Ok(both(all, done)))).await
}

pub(crate) fn both(one: Option<Changed>, other: Option<Changed>) -> Option<Changed> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.and(other)),
        (one, other) => one.or(other),
    }
}

/// This node's wall clock, ms since 1970: for expiry dates, which are policy.
pub(crate) fn wall_ms() -> u64 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |d| d.as_millis() as u64)
}
