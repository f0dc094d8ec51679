//! Tests the Cluster page: its verdict, the nodes' figures, membership changes and host keys.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use flotilla_api::join_token::JoinToken;
use flotilla_api::{HostKeyChange, HostKeyView, PasswordMarker, Vault, VaultError};
use flotilla_cluster::report::{Certificate, NodeHealth, NodeReport, Space, StorageHealth};
use flotilla_cluster::{Cluster, NodeCallbacks, ProbeAnswer, StateChange};
use flotilla_model::command::{Expire, PutNode, PutSecret, RegisterNode, ResealSecrets};
use flotilla_model::{Command, Epoch, NodeId, SessionId, State};

use crate::background::double_click;
use crate::fixture::{HOSTILE, HOSTILE_SHOWN, Site, between};

/// Makes node 1 report this health. The other nodes then answer without a report, as starting nodes do.
struct Reporter(NodeHealth);

#[async_trait]
impl NodeCallbacks for Reporter {
    fn reconcile(&self, _: &Arc<State>, _: &StateChange) {}
    async fn probe(&self, _: Vec<SessionId>) -> Vec<ProbeAnswer> {
        Vec::new()
    }
    fn report(&self, _: u64) -> Option<NodeReport> {
        Some(NodeReport { health: self.0.clone(), ..NodeReport::default() })
    }
}

struct Keys;

#[async_trait]
impl Vault for Keys {
    fn ca_fingerprint(&self) -> [u8; 32] {
        [7; 32]
    }
    fn host_keys(&self) -> Result<Vec<HostKeyView>, VaultError> {
        let [algorithm, fingerprint, public_key] = ["ssh-ed25519", "SHA256:abc", "ssh-ed25519 AAAA"].map(String::from);
        Ok(vec![HostKeyView { algorithm, fingerprint, public_key, is_next: false }])
    }
    fn new_host_keys(&self, _: &HostKeyChange) -> Result<(Command, Vec<HostKeyView>), VaultError> {
        let put = PutSecret { name: "host-keys".into(), expected_revision: None, sealed: vec![1] };
        Ok((Command::PutSecret(put), Vec::new()))
    }
    fn sealed_key(&self, _: &str, _: Option<&[u8]>) -> Result<Vec<u8>, VaultError> {
        unreachable!("nothing is imported")
    }
    fn marker(&self, _: &str, _: &[u8]) -> Result<PasswordMarker, VaultError> {
        unreachable!("nothing is imported")
    }
    async fn rotate_cluster_key(&self) -> Result<Command, VaultError> {
        Ok(Command::ResealSecrets(ResealSecrets { secrets: Vec::new() }))
    }
}

/// Starts a cluster whose first nodes vote. Without `health`, only node 1 answers.
fn start(nodes: u64, voters: u64, health: Option<NodeHealth>) -> Site {
    let site = Site::start_with(|service| service.with_vault(Arc::new(Keys)));
    let version = site.cluster.state().node(NodeId(1)).expect("node 1").version.clone();
    for id in 2..=nodes {
        let (node, store, replaces, version) = (NodeId(id), id.into(), Epoch(0), version.clone());
        site.apply(Command::PutNode(PutNode {
            public_key: vec![id as u8],
            node,
            name: format!("node{id}"),
            peer_address: format!("192.0.2.{id}:8082"),
            admin_address: String::new(),
            sftp_address: String::new(),
        }));
        site.apply(Command::RegisterNode(RegisterNode { store, nonce: 1, node, start: 1, replaces, version }));
    }
    *site.cluster.members.lock().expect("no panic") = Some((1..=nodes).map(NodeId).partition(|id| id.0 <= voters));
    if let Some(health) = health {
        site.cluster.set_callbacks(Arc::new(Reporter(health)));
    }
    site
}

fn healthy() -> NodeHealth {
    NodeHealth { caught_up: true, ..NodeHealth::default() }
}

#[tokio::test]
async fn the_verdict_counts_only_voters_that_stay_and_nodes_that_are_ready() {
    let draining = NodeHealth { draining: true, ..healthy() };
    let unready = NodeHealth { unready: vec!["no storage".into()], ..healthy() };
    for (nodes, voters, health, state, verdict, detail) in [
        (5, 5, healthy(), "Up", "Serving on all 5 nodes", "2 nodes can fail"),
        (2, 1, healthy(), "Up", "Serving with no node to spare", "It takes three voters"),
        (4, 3, draining, "Draining", "Serving with no node to spare", "3 of 4 nodes"),
        (3, 3, NodeHealth::default(), "Catching up", "Serving on 2 of 3 nodes", "One node can fail"),
        (1, 1, unready, "Not ready", "Not serving", "node1 is not ready: no storage"),
    ] {
        let page = start(nodes, voters, Some(health)).root().get("/cluster").await;
        page.shows(&format!("{state}Leader")).shows(verdict).shows(detail).lacks("id=\"lost\"");
    }
}

#[tokio::test]
async fn a_report_shows_disk_certificates_and_storages() {
    let space = Some(Space { free_bytes: 1 << 30, total_bytes: 20 << 30 });
    let files = StorageHealth { name: "files".into(), space, ..StorageHealth::default() };
    let broken = StorageHealth { name: "broken".into(), problem: Some(HOSTILE.into()), ..StorageHealth::default() };
    let certificates = vec![Certificate::from_seconds("peer", 0, 86_400)];
    let site =
        start(3, 3, Some(NodeHealth { data_disk: space, storages: vec![files, broken], certificates, ..healthy() }));
    let page = site.admin("viewer", &["view_status"], None).get("/cluster").await;
    page.shows("95 % full").shows("1970-01-02 Expired").shows("1 GiB free of 20 GiB").shows("SHA256:abc");
    page.shows("Reached by 0 of 3 nodes, unknown for 2").shows(HOSTILE_SHOWN).lacks("\u{202e}").lacks("/cluster/");
}

#[tokio::test]
async fn without_a_quorum_silent_nodes_are_unknown_and_recovery_is_explained() {
    let site = start(3, 3, None);
    let root = site.root();
    site.cluster.no_quorum.store(true, Ordering::Release);
    let page = root.get("/cluster").await;
    page.shows("Not serving").shows("reaches 1 of 3 voters, and needs 2").shows("No answerVoterunknown");
    assert!(between(&page.html, "id=\"lost\"", "</section>").contains("--others-are-lost"));
}

#[tokio::test]
async fn a_node_is_made_leader_drained_and_removed_by_its_name() {
    let site = start(3, 3, Some(healthy()));
    let root = site.root();
    root.submit(&root.get("/cluster").await.form("/cluster/hand-over")).await.shows("node2 is the leader.");
    let drain = root.post("/cluster/drain", &[("node", "3")]).await.lacks("cannot serve").form("/cluster/drain");
    root.submit(&drain).await.shows("node3 is draining");
    let row = || site.cluster.state().node(NodeId(3)).filter(|row| !row.leaving).cloned();
    site.apply(Command::Expire(Expire { node: NodeId(3), epoch: row().expect("node 3").last_epoch, last_renewal: 0 }));
    root.submit(&drain).await.shows("node3 has stopped.");
    root.post("/cluster/drain", &[("node", "2")]).await.shows("The other nodes cannot serve without this one.");

    let remove = root.post("/cluster/remove", &[("node", "3")]).await.form("/cluster/remove");
    assert_eq!((root.submit(&remove.clone().set("typed_name", "node2")).await.status, row().is_some()), (400, true));
    for _ in 0..2 {
        root.submit(&remove.clone().set("typed_name", "node3")).await.shows("node3 is removed. The cluster key");
    }
    assert!(row().is_none());
}

#[tokio::test]
async fn a_join_token_is_shown_once_and_host_keys_rotate_once() {
    const ROTATE: &str = "/cluster/rotate-host-keys";
    let site = start(1, 1, None);
    let root = site.root();
    let page = root.get("/cluster").await;
    let made = root.submit(&page.form("/cluster/add")).await;
    let token =
        JoinToken::parse(&format!("flotilla-join-{}", between(&made.html, "flotilla-join-", "<"))).expect("a token");
    root.submit(&page.form("/cluster/add")).await.shows("not shown again").lacks("flotilla-join-");
    let state = site.cluster.state();
    assert!(state.settings().expect("settings").join_tokens.iter().map(|row| row.hash).eq([token.hash()]));

    let rotate = root.submit(&page.form(ROTATE)).await.shows("replaces 1 key").form(ROTATE);
    assert_eq!((root.submit(&rotate).await.status, site.cluster.state().secrets().count()), (400, 0));
    double_click(&site, &root, rotate.set("typed_name", "host keys"), "The host keys are replaced").await;
    assert_eq!(site.cluster.state().secrets().count(), 1);
}
