//! The `flotilla cluster` commands, which show and change the cluster's membership, and `flotilla ping`.

mod activity;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Subcommand;
use flotilla_api::join_token::JoinToken;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::connect::Client;
use super::failure::{CliError, is_transport, root_cause};
use super::output::{Data, Format, Output};
use super::progress::{self, FollowOutcome};

#[derive(Subcommand, Clone, Debug)]
pub enum ClusterCommand {
    /// Shows the nodes, the leader, and each node's position in the log. Works without a quorum, and reports its loss.
    Status {
        /// Refreshes every second, until Ctrl-C.
        #[arg(long)]
        watch: bool,
    },
    /// Shows each node's rates, free space and reasons for not being ready. Works without a quorum.
    Activity {
        /// Shows the cluster's traffic over this time instead.
        #[arg(long, value_parser = ["15m", "1h", "24h"])]
        traffic: Option<String>,
    },
    /// Creates a single-use join token for a new node. The token pins the cluster's CA.
    Token {
        /// Lifetime of the token in seconds, at most one day.
        #[arg(long, default_value_t = 3_600)]
        life: u32,
    },
    /// Recreates a storage's deleted marker file. The storage must be mounted on the node that handles the call.
    RestoreMarker {
        /// The storage's name in the configuration.
        storage: String,
        /// Writes the marker even if no home in the storage has a readable file.
        #[arg(long)]
        force: bool,
    },
    /// Lets a restored cluster run retention and moves, and clean up the old cluster's uploads.
    ///
    /// Check the retention rules first, because they are those of the backup. Never run it in a drill.
    AllowRemovals,
    /// Transfers leadership to the given node, or else to the most up-to-date one.
    Transfer { node: Option<u64> },
    /// Drains a node and stops it. The node reports not ready, refuses new sessions, and gives transfers a limited time
    /// to finish.
    Drain {
        node: u64,
        /// Waits until the node's process has exited.
        #[arg(long)]
        wait: bool,
        /// Timeout for `--wait`, in seconds. It should exceed the node's `sftp.drain_seconds`.
        #[arg(long, default_value_t = 90, requires = "wait")]
        within: u64,
    },
    /// Waits until a new node has caught up and has its final role as voter or learner.
    Wait {
        node: u64,
        /// Timeout in seconds.
        #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=86_400))]
        timeout: u64,
    },
    /// Turns the local node into a one-node cluster after a PERMANENT loss of quorum. Stop the node first.
    ///
    /// Changes that reached only the lost nodes are lost. Wipe those nodes' data folders: if one came back, its state
    /// would diverge permanently. The command is refused while enough nodes respond to form a quorum.
    Recover {
        /// The node's configuration file.
        #[arg(long)]
        config: std::path::PathBuf,
        /// Confirms that the other nodes are lost and that their data folders will be wiped.
        #[arg(long)]
        others_are_lost: bool,
        /// Lets the node's present join secret admit nodes. Change it first, if others may have the lost disks.
        #[arg(long)]
        keep_join_secret: bool,
    },
    /// Removes a node permanently. The cluster refuses it at once, and never reuses its id.
    ///
    /// The node knows the join secret, so that secret admits no node afterwards.
    Remove {
        node: u64,
        /// Lets the join secret go on admitting nodes. Use it only if the node's machine and disk stay yours.
        #[arg(long)]
        keep_join_secret: bool,
    },
}

const COLUMNS: &[&str] =
    &["id", "name", "role", "state", "address", "applied_index", "sftp_address", "version", "feature_level"];
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(client: &Client, command: ClusterCommand, format: Format) -> Result<Output, CliError> {
    match command {
        ClusterCommand::Status { watch: false } => status(client).await,
        ClusterCommand::Status { watch: true } => watch(client, format).await,
        ClusterCommand::Activity { traffic } => activity::show(client, traffic).await,
        ClusterCommand::Token { life } => token(client, life).await,
        ClusterCommand::RestoreMarker { storage, force } => {
            client.cluster().restore_marker(v1::RestoreMarkerRequest { storage: storage.clone(), force }).await?;
            Ok(Output::done(format!("storage {storage} has its marker")))
        }
        ClusterCommand::AllowRemovals => {
            client.cluster().allow_removals(v1::AllowRemovalsRequest {}).await?;
            Ok(Output::done("removals are allowed".to_owned()))
        }
        ClusterCommand::Transfer { node } => {
            let request = v1::TransferLeadershipRequest { node: node.unwrap_or(0) };
            let leader = client.membership().transfer_leadership(request).await?.into_inner().leader;
            Ok(Output::done(format!("node {leader} leads")))
        }
        ClusterCommand::Drain { node, wait, within } => drain(client, node, wait.then_some(within)).await,
        ClusterCommand::Wait { node, timeout } => wait(client, node, Duration::from_secs(timeout)).await,
        ClusterCommand::Remove { node, keep_join_secret } => remove(client, node, keep_join_secret).await,
        ClusterCommand::Recover { .. } => unreachable!("it runs without a connection"),
    }
}

async fn status(client: &Client) -> Result<Output, CliError> {
    let status = client.cluster().get_status(v1::GetStatusRequest {}).await?.into_inner();
    let nodes: Vec<Value> = status.nodes.iter().map(node).collect();
    let whole = json!({
        "cluster_id": status.cluster_id,
        "node": status.node,
        "leader": (status.leader > 0).then_some(status.leader),
        "term": status.term,
        "log_index": status.log_index,
        "applied_index": status.applied_index,
        "feature_level": status.feature_level,
        "nodes": nodes,
        "notes": status.notes,
    });
    let table = Data::Many(COLUMNS, nodes).text(Format::Table);
    let mut output = Output::preformatted(whole, table);
    output.notes = status.notes;
    if let Some(level) = status.feature_level
        && status.nodes.iter().any(|node| node.feature_level > Some(level))
    {
        output
            .notes
            .push(format!("the cluster's feature level is {level}; it rises once all nodes support a higher one"));
    }
    Ok(output)
}

/// Fetches a map from node id to node name. The map is empty if the caller may not read the cluster's status.
///
/// Listings show the name next to the id, because a node that is replaced gets a new id.
pub(super) async fn names(client: &Client) -> BTreeMap<u64, String> {
    let response = client.cluster().get_status(v1::GetStatusRequest {}).await;
    let nodes = response.map(|status| status.into_inner().nodes).unwrap_or_default();
    nodes.into_iter().map(|node| (node.id, node.name)).collect()
}

/// Prints the status every second until Ctrl-C. Errors are printed and do not end the loop.
async fn watch(client: &Client, format: Format) -> Result<Output, CliError> {
    loop {
        match status(client).await {
            Ok(output) => {
                if std::io::IsTerminal::is_terminal(&std::io::stdout()) {
                    print!("\x1b[2J\x1b[H");
                }
                let _ = output.print(format);
            }
            Err(failure) => eprintln!("flotilla: {failure}"),
        }
        tokio::select! {
            () = tokio::time::sleep(WATCH_INTERVAL) => {}
            _ = tokio::signal::ctrl_c() => return Ok(Output::done(String::new())),
        }
    }
}

/// Generates a join token and prints it once. The cluster receives only its hash.
async fn token(client: &Client, life: u32) -> Result<Output, CliError> {
    let mut token = JoinToken::new(String::new(), [0; 32], Vec::new());
    let request = v1::CreateJoinTokenRequest {
        hash: token.hash().to_vec(),
        life_seconds: life,
        request_id: client.request_id.clone(),
    };
    let answer = client.membership().create_join_token(request).await;
    let again = "run it again; an unused token expires automatically";
    let answer = answer.map_err(|status| CliError::of_secret(status, again))?.into_inner();
    token.cluster_id = answer.cluster_id;
    token.addresses = answer.addresses;
    token.ca_fingerprint = answer
        .ca_fingerprint
        .try_into()
        .map_err(|_| CliError::other("the node sent no CA fingerprint: does it run another version?"))?;
    let mut output = Output::changed(&format!("the join token is valid for {life} s and one machine"), answer.result);
    output.notes.push("on that machine: flotilla join --join-token-file FILE, or flotilla join - and paste it (see flotilla join --help)"
            .to_owned());
    Ok(output.with(Data::Line(token.text())))
}

async fn drain(client: &Client, node: u64, within: Option<u64>) -> Result<Output, CliError> {
    let connected_node = client.cluster().get_status(v1::GetStatusRequest {}).await?.into_inner().node;
    match client.membership().drain_node(v1::DrainNodeRequest { node }).await {
        Err(status) if is_transport(&status) => {
            let why = root_cause(&status);
            return Err(CliError::other(format!(
                "node {node} may drain; whether it has ended is not known: the connection broke ({why})"
            )));
        }
        answer => answer?,
    };
    let Some(within) = within else { return Ok(Output::done(format!("node {node} drains and ends"))) };
    let mut last = None;
    let down = async {
        loop {
            match client.cluster().get_status(v1::GetStatusRequest {}).await {
                Ok(status) => {
                    last = None;
                    let has_ended = |row: &v1::NodeStatus| row.state != "alive" && !row.presumed_down;
                    if status.into_inner().nodes.iter().all(|row| row.id != node || has_ended(row)) {
                        return;
                    }
                }
                Err(status) if connected_node == node && is_not_listening(&status) => return,
                Err(status) => last = Some(status),
            }
            tokio::time::sleep(WATCH_INTERVAL / 4).await;
        }
    };
    let request = v1::WatchNodeRequest { node, goal: v1::NodeGoal::Gone.into() };
    let response = client.cluster().watch_node(request).await;
    let down = tokio::time::timeout(Duration::from_secs(within), down);
    let ended = progress::show_during(&format!("node {node}"), response, down).await;
    match (ended, last) {
        (Ok(()), _) => Ok(Output::done(format!("node {node} has drained and ended"))),
        (Err(_), None) => Err(CliError::other(format!(
            "node {node} is still draining after {within} s: its transfers may run for its sftp.drain_seconds"
        ))),
        (Err(_), Some(status)) => Err(CliError::other(format!(
            "node {node} drains; whether it has ended is not known after {within} s: {}",
            status.message()
        ))),
    }
}

/// Returns whether a call failed because the connection was refused or the Unix socket is missing. Only these errors
/// prove that the node's process has exited.
pub(super) fn is_not_listening(status: &tonic::Status) -> bool {
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref::<std::io::Error>()
            && matches!(error.kind(), std::io::ErrorKind::ConnectionRefused | std::io::ErrorKind::NotFound)
        {
            return true;
        }
        cause = error.source();
    }
    false
}

async fn wait(client: &Client, node: u64, time: Duration) -> Result<Output, CliError> {
    let request = v1::WatchNodeRequest { node, goal: v1::NodeGoal::Unspecified.into() };
    let response = client.cluster().watch_node(request).await?.into_inner();
    match progress::follow(&format!("node {node}"), response, time).await? {
        FollowOutcome::Ended(progress) => Ok(Output::done(format!("node {node} is {}", progress.stage))),
        FollowOutcome::TimedOut(progress) => Err(CliError::other(format!(
            "node {node} is not ready after {} s: {} ({} of {} {})",
            time.as_secs(),
            progress.stage,
            progress.done,
            progress.total,
            progress.unit
        ))),
    }
}

async fn remove(client: &Client, node: u64, keep_join_secret: bool) -> Result<Output, CliError> {
    let request = v1::RemoveNodeRequest { node, keep_join_secret, request_id: client.request_id.clone() };
    let answer = client.membership().remove_node(request).await;
    let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
    let mut output = Output::changed(&format!("node {node} is removed"), answer.result);
    if !answer.gone {
        output.notes.push("its sessions hold their slots until its lease is over, about 7 s".to_owned());
    }
    output.notes.extend(answer.notes);
    Ok(output)
}

/// Runs `cluster recover` directly on the local data folder, since no quorum exists to authorize it.
pub(super) fn recover(
    machine: &super::Machine,
    config: &std::path::Path,
    others_are_lost: bool,
    keep_join_secret: bool,
) -> Result<Output, CliError> {
    if !others_are_lost {
        return Err(CliError::usage(
            "this makes the node a one-node cluster and drops all others FOR GOOD: changes that reached only them \
             are lost. If a quorum can be started again, start it instead. Otherwise wipe the data folders of the \
             lost nodes and repeat with --others-are-lost",
        ));
    }
    let recovered =
        (machine.recover)(config, keep_join_secret).map_err(|error| CliError::other(format!("{error:#}")))?;
    let mut output = Output::done(format!(
        "this node is a cluster of one now, with everything up to log index {}; dropped for good: nodes {}",
        recovered.index,
        recovered.dropped_nodes.join(", ")
    ));
    let start = recovered.how_to_start;
    output.notes.push(format!("start it: {start}. Then wipe the others' data folders and let them join anew"));
    output.notes.push(
        "storages: a scan will count the files that the lost nodes accepted but this node's log lacks".to_owned(),
    );
    output.notes.push(
        "secrets: the lost disks still hold the cluster key and the host keys. See docs/cluster.md if others have them"
            .to_owned(),
    );
    output
        .notes
        .push("history: events that only the lost nodes had are gone, and searches name that period".to_owned());
    output.notes.push("portal: all logins and links for guests have ended".to_owned());
    output.notes.push(
        "automations: they go on, but the files of the lost period have no jobs: `flotilla automation run NAME` queues them"
            .to_owned(),
    );
    Ok(output)
}

pub(super) async fn ping(client: &Client) -> Result<Output, CliError> {
    let answer = client.cluster().ping(v1::PingRequest {}).await?.into_inner();
    Ok(Output::one(json!({"node": answer.node, "version": answer.version, "log_index": answer.log_index})))
}

fn node(node: &v1::NodeStatus) -> Value {
    json!({
        "id": node.id,
        "name": node.name,
        "role": node.role,
        "state": node.state,
        "answers": node.answers,
        "presumed_down": node.presumed_down,
        "address": node.address,
        "applied_index": node.applied_index,
        "admin_address": node.admin_address,
        "sftp_address": node.sftp_address,
        "version": node.version,
        "feature_level": node.feature_level,
    })
}
