//! Adds, drains and removes nodes, and hands the leadership over.

use std::sync::Arc;

use flotilla_api::service::nodes::cluster::NodeView;
use flotilla_api::{ApiError, Code};
use flotilla_model::{NodeId, Refusal};
use maud::{Html, html};

use super::{Status, page_url};
use crate::confirm::Question;
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::{Notice, Outcome, Page};
use crate::ui::{self, Tone};

const TOKEN_LIFE_SECONDS: u32 = 3_600;

/// Makes a join token. It is shown in the answer itself, so that it enters no cookie and no address.
pub async fn add(cx: Arc<Context>) -> Outcome {
    let (_, token) = cx.service.generate_join_token(&cx.caller, cx.request_id(), TOKEN_LIFE_SECONDS).await?;
    let content = html! {
        div.card.narrow.form {
            h1 { "Add a node" }
            @if let Some(token) = &token { (join_steps(&token.text())) }
            @else { p { "This form has already made a token, which is not shown again. It expires by itself." } }
            div.row {
                @if token.is_none() { (cx.post_button("/cluster/add", &[], "main", "Make another token")) }
                a.button href=(page_url()) { "Back to the cluster" }
            }
        }
    };
    Ok(Page::new("Add a node", content).into())
}

fn join_steps(token: &str) -> Html {
    html! {
        ol.numbered {
            li { "Install and configure Flotilla on the new machine, with the same storages." }
            li { "Run this there:" (ui::command(&["join", "-", "--config", "/etc/flotilla/flotilla.toml"])) }
            li {
                "Paste this token. It admits one machine within an hour, and is shown only now."
                code #join-token .command { (token) }
                (ui::copy_button("join-token"))
            }
            li { "Start the node. It appears on the Cluster page." }
        }
    }
}

/// A hand-over has no request id, and neither has a drain. So a double click may put either in the history twice.
pub async fn hand_over(cx: Arc<Context>) -> Outcome {
    let leader = cx.service.transfer_leadership(&cx.caller, Some(posted_node(&cx)?)).await?;
    Ok(Notice::good(format!("{} is the leader.", cx.service.node_name(leader))).at(page_url()))
}

pub async fn drain(cx: Arc<Context>) -> Outcome {
    let status = Status::read(&cx).await?;
    let node = find(&status, posted_node(&cx)?)?;
    if !cx.is_confirmed(None) {
        let details = html! {
            p {
                "Running transfers get " code { "sftp.drain_seconds" } " to finish. "
                "Then the process exits, and you must start it again on its machine."
            }
            @if node.id == status.view.node { p { "This page comes from that node. Go on through another one." } }
        };
        return Ok(cx.ask(question(&status, node, "Drain", details)));
    }
    let outcome = match cx.service.drain_node(&cx.caller, node.id).await {
        // A drain has no request id, so a repeated form may find the node gone.
        Err(error) if error.code == Code::Conflict && node.state == "down" => "has stopped",
        drained => drained.map(|()| "is draining, and stops when its transfers have ended")?,
    };
    Ok(Notice::good(format!("{} {outcome}.", node.name)).at(page_url()))
}

pub async fn remove(cx: Arc<Context>) -> Outcome {
    let (id, status) = (posted_node(&cx)?, Status::read(&cx).await?);
    // A repeated form finds the node gone. The service then answers by the request id.
    // The removal is not repeated, but the cluster key is replaced again.
    let node = find(&status, id);
    if !cx.is_confirmed(node.as_ref().ok().map(|node| node.name.as_str())) {
        let node = node?;
        let details = html! {
            p { "The node can come back only with an empty data folder. The cluster key is replaced." }
            p {
                "A join secret admits no node afterwards, so give every member a new one. To keep the secret, run "
                code { "flotilla cluster remove --keep-join-secret" } " instead."
            }
            @if id == status.view.node {
                (ui::notice(Tone::Warn, "A node cannot remove itself. Open the console on another node.", ""))
            }
        };
        let (name_to_type, fields) = (Some(node.name.clone()), vec![("name", node.name.clone())]);
        return Ok(cx.ask(Question { name_to_type, fields, ..question(&status, node, "Remove", details) }));
    }
    let removal = cx.service.remove_node(&cx.caller, cx.request_id(), id, false).await?;
    let lease = if removal.gone { "" } else { " Its sessions hold their slots until its lease ends." };
    let notice = cx.changed(&removal.changed, format!("{} is removed.{lease}", cx.form.get("name")));
    Ok(removal.notes.iter().fold(notice, |notice, note| notice.with_warning(&ui::sentence(note))).at(page_url()))
}

/// Builds the question before a node stops. `verb` also names the subcommand of `flotilla cluster`.
fn question(status: &Status, node: &NodeView, verb: &str, details: Html) -> Question {
    let sessions = status.activity.node(node.id).map_or(0, |activity| activity.sessions);
    Question {
        title: format!("{verb} {}?", node.name),
        consequences: html! {
            @if !status.serves_without(node) {
                (ui::notice(Tone::Bad, "The other nodes cannot serve without this one.", ""))
            }
            p { "This ends " b { (ui::plural(sessions, "session")) } " on the node." }
            (details)
        },
        command: vec!["cluster".into(), verb.to_lowercase(), node.id.0.to_string()],
        button: format!("{verb} {}", node.name),
        cancel: Some(page_url()),
        ..Question::default()
    }
}

fn posted_node(cx: &Context) -> Result<NodeId, ApiError> {
    cx.form.number("node")?.map(NodeId).ok_or_else(|| ApiError::field("node", "a node's number is required"))
}

fn find(status: &Status, id: NodeId) -> Result<&NodeView, ApiError> {
    status.view.nodes.iter().find(|node| node.id == id).ok_or_else(|| Refusal::NodeNotFound { node: id }.into())
}
