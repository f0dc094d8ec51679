//! The card of the configured storages, as the nodes report them.

use std::collections::BTreeMap;

use flotilla_api::human::size;
use flotilla_api::service::nodes::monitor::{NodeActivity, StorageHealth};
use maud::{Html, html};

use super::Status;
use crate::ui::{self, Icon};

impl Status {
    pub fn storages_card(&self) -> Html {
        let mut by_name = BTreeMap::<&str, Vec<_>>::new();
        for node in &self.activity.nodes {
            for storage in node.health.iter().flat_map(|health| &health.storages) {
                by_name.entry(&storage.name).or_default().push((node.name.as_str(), storage));
            }
        }
        let content = html! {
            @if by_name.is_empty() { (ui::empty(Icon::Box, "Unknown", "No node has reported its storages.", "")) }
            ul.list {
                @for reports in by_name.values() { li { div { (storage(reports, &self.activity.nodes)) } } }
            }
        };
        ui::card("Storages", "", content)
    }
}

/// Renders one storage from at least one report, each with its node's name. It shows the least free space.
fn storage(reports: &[(&str, &StorageHealth)], all: &[NodeActivity]) -> Html {
    let nodes = all.len();
    let StorageHealth { name, kind, encrypted, .. } = reports[0].1;
    let space = reports.iter().filter_map(|(_, report)| report.space).min_by_key(|space| space.free_bytes);
    let problems = Vec::from_iter(reports.iter().filter_map(|(node, report)| Some((node, report.problem.as_ref()?))));
    html! {
        p.between {
            span { b { (ui::text(name)) } " " span.small { (kind_name(kind)) @if *encrypted { ", encrypted" } } }
            @if let Some(space) = space {
                span.small { (size::display(space.free_bytes)) " free of " (size::display(space.total_bytes)) }
            }
        }
        @if let Some(space) = space { (ui::meter(space.used_bytes(), 0, space.total_bytes)) }
        small {
            "Reached by " (reports.len() - problems.len()) " of " (ui::plural(nodes, "node"))
            @if reports.len() < nodes { ", unknown for " (nodes - reports.len()) }
        }
        @for (node, problem) in problems { small.bad { (Icon::Bad) " " (ui::text(node)) ": " (ui::text(problem)) } }
        @for node in all {
            @for problem in node.upload_problems.iter().filter(|problem| problem.storage == *name) {
                small.bad { (Icon::Bad) " No upload from " (ui::text(&node.name)) ": " (ui::text(&problem.why)) }
            }
        }
    }
}

fn kind_name(kind: &str) -> &str {
    match kind {
        "folder" => "file system",
        "s3" => "S3",
        "azure" => "Azure",
        "swift" => "Swift",
        "tahoe" => "Tahoe-LAFS",
        other => other,
    }
}
