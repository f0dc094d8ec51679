//! The Cluster page: nodes, storages, certificates and host keys. The overview shares its [`Status`].

mod host_keys;
mod membership;
mod nodes;
mod status;
mod storages;

use std::sync::Arc;

use flotilla_api::Verb;
use maud::{Html, html};

pub use self::status::Status;
use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon};

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/cluster", Verb::GetStatus, show),
        Route::post("/cluster/add", Verb::CreateJoinToken, membership::add),
        Route::post("/cluster/drain", Verb::DrainNode, membership::drain),
        Route::post("/cluster/hand-over", Verb::TransferLeadership, membership::hand_over),
        Route::post("/cluster/remove", Verb::RemoveNode, membership::remove),
        Route::post("/cluster/rotate-host-keys", Verb::RotateHostKeys, host_keys::rotate),
    ]
}

fn page_url() -> String {
    ui::url("/cluster", &[])
}

async fn show(cx: Arc<Context>) -> Outcome {
    let status = Status::read(&cx).await?;
    let host_keys = host_keys::card(&cx).await;
    let add = cx.post_button("/cluster/add", &[], "main", html! { (Icon::Plus) "Add a node" });
    let content = html! {
        div.head { (cx.live("verdict", status.verdict())) div.row { (cx.live("add", add)) } }
        (cx.live("nodes", nodes::detailed_card(&cx, &status)))
        (cx.live("lost", html! { @if !status.view.has_quorum { (lost_quorum_help()) } }))
        div.split {
            div.stack { (cx.live("host-keys", host_keys)) (cx.live("certificates", nodes::certificates_card(&status))) }
            div.stack { (cx.live("storages", status.storages_card())) (cx.live("log", log_card(&status))) }
        }
    };
    Ok(Page::new("Cluster", content).into())
}

fn log_card(Status { view, .. }: &Status) -> Html {
    let facts = html! {
        dl.facts.pad {
            dt { "Cluster id" } dd { (ui::code(&view.cluster_id)) }
            dt { "Term" } dd { (ui::count(view.term)) }
            dt { "Applied entry" } dd { (ui::count(view.applied_index)) }
            dt { "Last event" } dd { (ui::count(view.last_event)) }
        }
    };
    ui::card("Replicated log", "", facts)
}

/// Renders the steps of "Recover from a lost quorum" in `docs/cluster.md`.
fn lost_quorum_help() -> Html {
    html! {
        section #lost .card {
            header { h2 { "If the other nodes are lost" } }
            div.form.pad {
                p { "First try to start them, or to repair the network. The cluster then serves again by itself." }
                p { b { "Recover only if most voters are gone for good." } " Changes that only they had are lost." }
                ol.numbered {
                    li { "Stop the surviving node." }
                    li {
                        "Run this there, as root or as the owner of the data folder. "
                        "It refuses while enough of the others answer."
                        (ui::command(&["cluster", "recover", "--config", "FILE", "--others-are-lost"]))
                    }
                    li { "Start the node. It is now a cluster of one." }
                    li { "Wipe the data folders of the others before they start again. Then add them as new nodes." }
                }
            }
        }
    }
}
