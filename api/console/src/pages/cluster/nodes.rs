//! The tables of nodes and of their certificates.

use flotilla_api::clock::wall_ms;
use flotilla_api::service::nodes::cluster::NodeView;
use flotilla_api::service::nodes::monitor::NodeHealth;
use maud::{Html, ToHtml, html};

use super::status::NodeState;
use super::{Status, page_url};
use crate::context::Context;
use crate::ui::{self, Icon, Tone};

const COLUMNS: &[(&str, &str)] = &[
    ("Node", ""),
    ("State", ""),
    ("Role", ""),
    ("Sessions", "n wide"),
    ("Traffic", "n wide"),
    ("Data disk", "n wide"),
    ("Version", "n wide"),
];

impl Status {
    /// Renders the overview's table of nodes.
    pub fn nodes_card(&self) -> Html {
        let rows = html! { @for node in &self.view.nodes { tr { (cells(self, node)) } } };
        ui::card("Nodes", html! { a href=(page_url()) { "Cluster" } }, ui::table("Nodes", COLUMNS, rows))
    }
}

/// Renders the table with lag and buttons, and below it what is wrong.
pub fn detailed_card(cx: &Context, status: &Status) -> Html {
    let rows = html! {
        @for node in &status.view.nodes {
            tr {
                (cells(status, node))
                td.n.wide { (or_unknown(lag(status, node))) }
                td { div.buttons { (buttons(cx, status, node)) } }
            }
        }
    };
    let content = html! {
        (ui::table("Nodes", &[COLUMNS, &[("Lag", "n wide"), ("", "")]].concat(), rows))
        ul.list {
            @for problem in problems(status) { li { (ui::mark(Tone::Warn, Icon::Warn)) div { (ui::text(problem)) } } }
        }
    };
    let source = html! { span.small { "As " (ui::text(cx.service.node_name(status.view.node))) " sees them" } };
    ui::card("Nodes", source, content)
}

fn cells(status: &Status, node: &NodeView) -> Html {
    let activity = status.activity.node(node.id).filter(|_| node.answers);
    let rates = activity.and_then(|activity| activity.rates);
    html! {
        td { b { (ui::text(&node.name)) } " " span.soft.wide { (ui::code(&node.peer_address)) } }
        td { (status.state_of(node)) }
        td {
            @match node.role {
                _ if node.state == "leaving" => "Removed",
                "leader" if status.view.has_quorum => { span.pill.lead { "Leader" } },
                "leader" | "voter" => "Voter",
                "learner" => "Learner",
                _ => "Joining",
            }
        }
        td.n.wide { (or_unknown(activity.map(|activity| ui::count(activity.sessions)))) }
        td.n.wide { (or_unknown(rates.map(|rates| ui::rate(rates.upload.saturating_add(rates.download))))) }
        td.n.wide { (or_unknown(status.health(node).and_then(disk))) }
        td.n.wide { (or_unknown((!node.version.is_empty()).then(|| ui::text(&node.version)))) }
    }
}

fn or_unknown(figure: Option<impl ToHtml>) -> Html {
    figure.map_or_else(ui::unknown, |figure| figure.to_html())
}

fn disk(health: &NodeHealth) -> Option<Html> {
    let space = health.data_disk?;
    let used = format!("{} %", space.used_percent());
    Some(if space.is_nearly_full() { ui::pill(Tone::Warn, used + " full") } else { used.to_html() })
}

/// Renders how far a node is behind the most advanced one. It compares only reports, which are about equally old.
fn lag(status: &Status, node: &NodeView) -> Option<Html> {
    let applied = |node| status.health(node).map(|health| health.applied_index);
    let entries = status.view.nodes.iter().filter_map(applied).max()? - applied(node)?;
    Some(html! { (ui::count(entries)) span.soft { @if entries == 1 { " entry" } @else { " entries" } } })
}

fn buttons(cx: &Context, status: &Status, node: &NodeView) -> Html {
    let id = node.id.0.to_string();
    let button = |path, classes, label: &str| {
        cx.post_button(path, &[("node", &id)], classes, html! { (label) span.unseen { " " (ui::text(&node.name)) } })
    };
    let is_running = !matches!(status.state_of(node), NodeState::NoAnswer | NodeState::Draining);
    html! {
        @if node.role == "voter" && status.is_working_voter(node) {
            (button("/cluster/hand-over", "slim", "Make leader"))
        }
        @if is_running && node.state == "alive" { (button("/cluster/drain", "slim", "Drain…")) }
        @if node.state != "leaving" && status.view.nodes.len() > 1 {
            (button("/cluster/remove", "slim danger", "Remove…"))
        }
    }
}

/// Lists why nodes are not ready, and then those of the service's notes that say something else.
fn problems(status: &Status) -> Vec<String> {
    let reasons = |node| status.health(node).map_or(&[][..], |health| &health.unready);
    let unready = status.view.nodes.iter().filter(|node| !reasons(node).is_empty());
    let is_new = |note: &&String| !status.view.nodes.iter().flat_map(reasons).any(|reason| note.ends_with(reason));
    let notes = status.view.notes.iter().filter(is_new).map(|note| ui::sentence(note));
    unready.map(|node| format!("{} is not ready: {}", node.name, reasons(node).join("; "))).chain(notes).collect()
}

pub fn certificates_card(status: &Status) -> Html {
    let has_ftps =
        status.view.nodes.iter().any(|node| status.health(node).and_then(|it| validity(it, "ftp")).is_some());
    let listener = |node, name| {
        let shown = |health| validity(health, name).unwrap_or(html! { span.soft { "No TLS" } });
        or_unknown(status.health(node).map(shown))
    };
    let rows = html! {
        @for node in &status.view.nodes {
            tr {
                td { b { (ui::text(&node.name)) } }
                td { (or_unknown(status.health(node).and_then(|health| validity(health, "peer")))) }
                td { (listener(node, "admin")) }
                @if has_ftps { td { (listener(node, "ftp")) } }
            }
        }
    };
    let mut columns = vec![("Node", ""), ("Between nodes", ""), ("Admin listener", "")];
    columns.extend(has_ftps.then_some(("FTPS", "")));
    ui::card("Certificates", "", ui::table("Certificates", &columns, rows))
}

fn validity(health: &NodeHealth, name: &str) -> Option<Html> {
    let (certificate, now) = (health.certificates.iter().find(|certificate| certificate.name == name)?, wall_ms());
    Some(html! {
        span.soft { "until " } (ui::day(certificate.expires_at)) " "
        @if certificate.expires_at <= now { (ui::pill(Tone::Bad, "Expired")) }
        @else if certificate.ends_soon(now) { (ui::pill(Tone::Warn, "Ends soon")) }
    })
}
