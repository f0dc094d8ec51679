//! Membership changes, leadership transfers and key rotation.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::MembershipRefusal::NoMajority;
use flotilla_model::command::{MakeJoinToken, Note, RemoveMember, SignOnCommand};
use flotilla_model::{Command, Node, NodeId, Refusal, RequestId, State};
use tokio::time::timeout;

use super::vault::Vault;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::join_token::JoinToken;
use crate::service::request::checks;
use crate::service::{AppliedChange, Caller, Service};

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for a removed node's lease to expire. This allows for the lease duration (6 s), its safety margins
/// and one Raft election.
const LEASE_END_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of attempts to re-encrypt the stored secrets with a new cluster key. An attempt fails if a secret changes
/// concurrently.
const RESEAL_TRIES: usize = 3;

/// The non-secret contents of a token that lets a new node join the cluster.
#[derive(Clone, Debug)]
pub struct JoinTokenInfo {
    pub changed: AppliedChange,
    pub cluster_id: String,
    pub ca_fingerprint: [u8; 32],
    /// The addresses of live nodes that a joining node can contact, starting with this node.
    pub addresses: Vec<String>,
}

/// The outcome of a node's removal.
#[derive(Clone, Debug)]
pub struct RemovalOutcome {
    pub changed: AppliedChange,
    pub gone: bool,
    pub notes: Vec<String>,
}

impl Service {
    pub(crate) fn vault(&self) -> Result<&Arc<dyn Vault>, ApiError> {
        self.vault.as_ref().ok_or_else(|| ApiError::new(Code::Unsupported, "this node holds no cluster key"))
    }

    pub async fn create_join_token(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        hash: &[u8],
        life_seconds: u32,
    ) -> Result<JoinTokenInfo, ApiError> {
        caller.authorize(Verb::CreateJoinToken)?;
        let hash = checks::hash(hash)?;
        let ca_fingerprint = self.vault()?.ca_fingerprint();
        let life_ms = u64::from(life_seconds) * 1_000;

        let token = MakeJoinToken { hash, life_ms };
        let command = match caller.maker() {
            Some(maker) => Command::SignOn(Box::new(SignOnCommand::MakeJoinToken { token, maker })),
            None => Command::MakeJoinToken(token),
        };
        let changed = self.change(caller, id, command).await?;

        let state = self.local_state();
        let own = self.cluster.node();
        let mut members: Vec<_> = state.nodes().filter(|row| row.alive && !row.leaving).collect();
        members.sort_by_key(|row| (row.id != own, row.id));

        let address = |row: &Node| match &self.join.peer_address {
            Some(address) if row.id == own => address.clone(),
            _ => row.peer_address.clone(),
        };
        Ok(JoinTokenInfo {
            changed,
            cluster_id: state.settings().map(|settings| settings.cluster_id.clone()).unwrap_or_default(),
            ca_fingerprint,
            addresses: members.iter().take(5).map(|row| address(row)).collect(),
        })
    }

    /// Creates a join token with a secret made on this node. A retry gets `None`, because the secret is not stored.
    pub async fn generate_join_token(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        life_seconds: u32,
    ) -> Result<(AppliedChange, Option<JoinToken>), ApiError> {
        let blank = JoinToken::new(String::new(), [0; 32], Vec::new());
        let hash = blank.hash();
        let JoinTokenInfo { changed, cluster_id, ca_fingerprint, addresses } =
            self.create_join_token(caller, id, &hash, life_seconds).await?;
        let state = self.local_state();
        let is_valid = state.settings().is_some_and(|settings| settings.join_tokens.iter().any(|row| row.hash == hash));
        Ok((changed, is_valid.then_some(JoinToken { cluster_id, ca_fingerprint, addresses, secret: blank.secret })))
    }

    /// Transfers leadership and returns the new leader.
    pub async fn transfer_leadership(&self, caller: &Caller, to: Option<NodeId>) -> Result<NodeId, ApiError> {
        caller.authorize(Verb::TransferLeadership)?;
        if let Some(node) = to.filter(|node| self.local_state().node(*node).is_none()) {
            let state = self.state(false).await?;
            state.node(node).ok_or_else(|| ApiError::from(Refusal::NodeNotFound { node }).at_state(&state))?;
        }
        self.note(caller, Note::LeadershipMoves { to }).await;
        Ok(self.cluster.transfer(to, TRANSFER_TIMEOUT).await?)
    }

    /// Records an admin action in the cluster's event history. If recording fails, only logs a warning. An action such
    /// as a leadership transfer must still work when Raft cannot commit.
    pub(in crate::service) async fn note(&self, caller: &Caller, note: Note) {
        if let Err(error) = self.change(caller, None, Command::Note(note.clone())).await {
            tracing::warn!(sender = "api", ?note, error = error.message, "what is asked for is not in the history");
        }
    }

    pub async fn drain_node(&self, caller: &Caller, node: NodeId) -> Result<(), ApiError> {
        caller.authorize(Verb::DrainNode)?;
        let state = self.state(false).await?;
        match state.node(node) {
            None => Err(ApiError::from(Refusal::NodeNotFound { node }).at_state(&state)),
            Some(row) if !row.alive => {
                Err(ApiError::new(Code::Conflict, format!("node {node} is down: there is nothing to drain")))
            }
            Some(_) => {
                self.note(caller, Note::NodeDrains { node }).await;
                Ok(self.cluster.drain(node, DRAIN_TIMEOUT).await?)
            }
        }
    }

    /// Removes a node from the cluster, after transferring leadership away from it if necessary. Then rotates the
    /// cluster key, and waits for the removed node's lease to expire.
    pub async fn remove_node(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        node: NodeId,
        keeps_join_secret: bool,
    ) -> Result<RemovalOutcome, ApiError> {
        caller.authorize(Verb::RemoveNode)?;
        let state = self.state(false).await?;
        if let Some(id) = id {
            self.refuse_reused(&state, id).await?;
        }
        self.may_remove(&state, node)?;
        super::floor::check_removal(&state, node)?;
        if node == self.cluster.node() {
            return Err(ApiError::new(
                Code::Conflict,
                format!("node {node} cannot report the outcome of its own removal: ask another node (--endpoint)"),
            ));
        }
        if self.cluster.status().leader == Some(node) && state.node(node).is_some() {
            self.cluster.transfer(None, TRANSFER_TIMEOUT).await?;
        }

        // The secret goes first, or the node could join again at once.
        let mut has_retired = false;
        if let Some(vault) = &self.vault
            && let Some(retirement) = vault.retire_join_secrets(node, keeps_join_secret).await?
        {
            self.change(caller, None, retirement).await?;
            has_retired = !keeps_join_secret;
        }

        let removal = Command::RemoveMember(RemoveMember { node, voters: self.cluster.status().voters });
        let changed = self.change(caller, id, removal).await?;
        let mut notes = vec![match self.rotate_cluster_key(caller).await {
            Ok(()) => "the cluster key was replaced and all secrets were sealed anew: keep a new copy of a node's identity/cluster.key for backups from now on"
                .to_owned(),
            Err(error) => format!("the cluster key could not be replaced ({error}): run this removal again"),
        }];
        notes.extend(has_retired.then(|| super::join_settings::RETIRED_SECRET.to_owned()));
        notes.extend(self.known_host_keys(node));
        let gone = self.wait_gone(node).await;
        notes.extend(flotilla_cluster::voter_notes(self.voters_without(node), 0));
        Ok(RemovalOutcome { changed, gone, notes })
    }

    /// Checks that the cluster keeps a quorum if `node` is removed. The other live voters must be a majority of all
    /// voters including `node`, because `node` remains a voter until its removal commits.
    ///
    /// The state machine repeats this check for concurrent removals.
    fn may_remove(&self, state: &State, node: NodeId) -> Result<(), ApiError> {
        let voters = self.cluster.status().voters;
        if voters == [node] {
            return Err(ApiError::new(
                Code::Conflict,
                format!(
                    "node {node} is the only voter: join nodes first, or if it is lost for good run \
                     `flotilla cluster recover` on another node"
                ),
            ));
        }
        let stays = |id: &NodeId| state.node(*id).filter(|row| !row.leaving);
        let lives = |id: &&NodeId| **id != node && stays(id).is_some_and(|row| row.alive);
        let (alive, members) = (voters.iter().filter(lives).count() as u32, voters.len() as u32);
        if voters.contains(&node) && stays(&node).is_some() && alive <= members / 2 {
            return Err(ApiError::from(Refusal::from(NoMajority { node, alive, members })).at_state(state));
        }
        Ok(())
    }

    fn voters_without(&self, node: NodeId) -> usize {
        self.cluster.status().voters.iter().filter(|voter| **voter != node).count()
    }

    fn known_host_keys(&self, node: NodeId) -> Vec<String> {
        let keys = self.vault.as_ref().and_then(|vault| vault.host_keys().ok()).unwrap_or_default();
        let shown: Vec<String> = keys.iter().map(|key| format!("{} {}", key.algorithm, key.fingerprint)).collect();
        if shown.is_empty() {
            return Vec::new();
        }
        vec![format!(
            "node {node} knew these SSH host keys: {}. If its disk may be in other hands, replace them: \
             flotilla host-key rotate --yes (clients that know the old ones will warn)",
            shown.join(", ")
        )]
    }

    async fn wait_gone(&self, node: NodeId) -> bool {
        let mut applied = self.cluster.applied();
        let gone = async {
            while self.cluster.state().node(node).is_some() {
                if applied.changed().await.is_err() {
                    return false;
                }
            }
            true
        };
        timeout(LEASE_END_TIMEOUT, gone).await.unwrap_or(false)
    }

    async fn rotate_cluster_key(&self, caller: &Caller) -> Result<(), ApiError> {
        let vault = self.vault()?;
        let mut last = None;
        for _ in 0..RESEAL_TRIES {
            let command = vault.rotate_cluster_key().await?;
            let resealed = async {
                self.change(caller, None, command).await?;
                self.reseal_filesystems(caller).await
            };
            match resealed.await {
                Err(error) if error.code == Code::RevisionMismatch => last = Some(error),
                other => return other,
            }
        }
        Err(last.unwrap_or_else(|| ApiError::new(Code::Internal, "secrets keep changing".to_owned())))
    }
}
