//! The text that tells a partner how to connect and which host keys to expect.

use std::net::IpAddr;

use flotilla_model::State;
use http::uri::Authority;
use maud::{Markup, html};

use crate::context::Context;
use crate::ui;

pub async fn card(cx: &Context, state: &State, name: &str) -> Markup {
    let keys = cx.service.list_host_keys(&cx.caller).await;
    // The nodes' addresses need the same permission as the host keys.
    let node = state.nodes().filter(|_| keys.is_ok()).min_by_key(|node| !node.alive);
    let address = node.and_then(|node| node.sftp_address.parse().ok());
    let content = html! {
        div.pad #partner {
            code.command { (command(name, address.as_ref(), &cx.visit.host)) }
            @for key in keys.iter().flat_map(|(_, keys)| keys) {
                p.small.under { "Host key: " (key.algorithm) ", " (ui::code(&key.fingerprint)) }
            }
        }
        p.small.pad {
            @if address.is_some() { "This is one node's address. Behind a balancer, give the balancer's." }
            @else { "Replace HOST with the service's address." }
            @if let Err(error) = &keys { " The host keys are left out: " (ui::text(&error.message)) "." }
        }
    };
    ui::card("For the partner", ui::copy_button("partner"), content)
}

/// Builds the `sftp` command. A node that listens on all addresses gets the host by which the browser came.
fn command(name: &str, address: Option<&Authority>, console: &str) -> String {
    let is_specific = |address: &&Authority| {
        !address.host().trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
    };
    let console = address.and(console.parse::<Authority>().ok());
    let host = address.filter(is_specific).or(console.as_ref()).map_or("HOST", Authority::host);
    let port = address.and_then(Authority::port_u16).filter(|port| *port != 22).map(|port| format!("-P {port} "));
    let end_of_options = if name.starts_with('-') { "-- " } else { "" };
    format!(
        "sftp {}{end_of_options}{}@{}",
        port.unwrap_or_default(),
        ui::shell_words(&[name]),
        ui::shell_words(&[host])
    )
}
