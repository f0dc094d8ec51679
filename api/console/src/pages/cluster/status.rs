//! Puts the state of the cluster and of each node into words.

use flotilla_api::ApiError;
use flotilla_api::service::nodes::cluster::{ClusterView, NodeView};
use flotilla_api::service::nodes::monitor::{ClusterActivity, NodeHealth};
use maud::{Html, ToHtml, html};

use crate::context::Context;
use crate::ui::{self, Tone};

/// The cluster's members with their live figures. It renders the verdict, the nodes card and the storages card.
pub struct Status {
    pub view: ClusterView,
    pub activity: ClusterActivity,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    Up,
    CatchingUp,
    Draining,
    NotReady,
    NoAnswer,
}

impl ToHtml for NodeState {
    fn append_html_to(&self, output: &mut maud::Output) {
        output.push(match self {
            NodeState::Up => ui::pill(Tone::Good, "Up"),
            NodeState::CatchingUp => ui::pill(Tone::Warn, "Catching up"),
            NodeState::Draining => ui::pill(Tone::Warn, "Draining"),
            NodeState::NotReady => ui::pill(Tone::Warn, "Not ready"),
            NodeState::NoAnswer => ui::pill(Tone::Bad, "No answer"),
        });
    }
}

impl Status {
    pub async fn read(cx: &Context) -> Result<Status, ApiError> {
        let (view, activity) =
            tokio::join!(cx.service.cluster_view(&cx.caller), cx.service.cluster_activity(&cx.caller));
        Ok(Status { view: view?, activity: activity? })
    }

    pub fn health(&self, node: &NodeView) -> Option<&NodeHealth> {
        self.activity.node(node.id)?.health.as_ref()
    }

    /// Returns a node's state. A starting node sends no report, so its lease decides.
    pub fn state_of(&self, node: &NodeView) -> NodeState {
        match self.health(node) {
            _ if !node.answers => NodeState::NoAnswer,
            Some(health) if health.draining => NodeState::Draining,
            _ if !self.view.has_quorum => NodeState::NotReady,
            Some(health) if !health.caught_up => NodeState::CatchingUp,
            Some(health) if !health.unready.is_empty() => NodeState::NotReady,
            _ if node.state != "alive" => NodeState::NotReady,
            _ => NodeState::Up,
        }
    }

    /// Returns whether a node counts towards a majority now and is not about to stop.
    pub(super) fn is_working_voter(&self, node: &NodeView) -> bool {
        let is_going = matches!(self.state_of(node), NodeState::NoAnswer | NodeState::Draining);
        is_voter(node) && node.state == "alive" && !is_going
    }

    fn count(&self, matches: impl Fn(&NodeView) -> bool) -> usize {
        self.view.nodes.iter().filter(|node| matches(node)).count()
    }

    fn majority(&self) -> usize {
        self.count(is_voter) / 2 + 1
    }

    /// Returns whether a majority and a ready node remain if `node` stops.
    pub(super) fn serves_without(&self, node: &NodeView) -> bool {
        self.count(|other| other.id != node.id && self.is_working_voter(other)) >= self.majority()
            && self.count(|other| other.id != node.id && self.state_of(other) == NodeState::Up) > 0
    }

    /// Renders the page's `h1`: whether the cluster serves, and how many nodes may fail.
    pub fn verdict(&self) -> Html {
        let (tone, title, detail) = self.verdict_words();
        html! { div.verdict { (ui::mark(tone, tone.icon())) div { h1 { (title) } p.soft { (detail) } } } }
    }

    fn verdict_words(&self) -> (Tone, String, String) {
        let (up, all) = (self.count(|node| self.state_of(node) == NodeState::Up), self.view.nodes.len());
        if up == 0 {
            return (Tone::Bad, "Not serving".into(), self.why_not_serving());
        }
        if self.activity.nodes.iter().any(|node| !node.unreachable_peers.is_empty()) {
            let detail = "Some nodes cannot reach each other. One failure can stop the service.";
            return (Tone::Warn, "Serving with a network fault".into(), detail.into());
        }
        let spare = self.count(|node| self.is_working_voter(node)).saturating_sub(self.majority()).min(up - 1);
        let detail = match spare {
            0 if up < all => format!("Up: {up} of {all} nodes. One more failure can stop the service."),
            0 => "One failure can stop the service. It takes three voters to survive one.".into(),
            1 => "One node can fail without an outage.".into(),
            _ => format!("{spare} nodes can fail without an outage."),
        };
        match spare {
            0 => (Tone::Warn, "Serving with no node to spare".into(), detail),
            _ if up < all => (Tone::Warn, format!("Serving on {up} of {all} nodes"), detail),
            _ => (Tone::Good, format!("Serving on all {all} nodes"), detail),
        }
    }

    fn why_not_serving(&self) -> String {
        if self.view.has_quorum {
            return "The cluster has a quorum, but no node is ready.".into();
        }
        let (reached, voters) = (self.count(|node| is_voter(node) && node.answers), self.count(is_voter));
        match self.majority() {
            needed if reached < needed => {
                format!("This node reaches {reached} of {voters} voters, and needs {needed}.")
            }
            _ => "Enough voters answer, but no leader confirms this node's state.".into(),
        }
    }
}

fn is_voter(node: &NodeView) -> bool {
    matches!(node.role, "leader" | "voter")
}
