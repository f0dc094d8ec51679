//! The text that tells a partner how to connect and which host keys to expect.

use std::net::IpAddr;

use flotilla_model::{State, User};
use http::uri::Authority;
use maud::{Markup, html};

use crate::context::Context;
use crate::{FtpsListener, ui};

pub async fn card(cx: &Context, state: &State, user: &User) -> Markup {
    let name = user.username.as_str();
    let keys = cx.service.list_host_keys(&cx.caller).await;
    // The nodes' addresses need the same permission as the host keys.
    let node = state.nodes().filter(|_| keys.is_ok()).min_by_key(|node| !node.alive);
    let address = node.and_then(|node| node.sftp_address.parse().ok());
    let has_ssh = !user.filters.denied_protocols.iter().any(|denied| denied == "SSH");
    let ftps = cx.config.ftps.filter(|_| cx.service.admits_over_ftp(user));
    let content = html! {
        div.pad #partner {
            @if has_ssh {
                code.command { (command(name, address.as_ref(), &cx.visit.host)) }
                @for key in keys.iter().flat_map(|(_, keys)| keys) {
                    p.small.under {
                        @if key.is_next { "Next host key: " } @else { "Host key: " }
                        (key.algorithm) ", " (ui::code(&key.fingerprint))
                    }
                }
            }
            @if let Some(listener) = ftps { p.under[has_ssh] { (ftps_settings(cx, name, listener, keys.is_ok())) } }
            @else if !has_ssh { p { "This user can use neither SFTP nor FTPS on this node." } }
        }
        p.small.pad {
            @if address.is_some() { "This is one node's address. Behind a balancer, give the balancer's." }
            @else { "Replace HOST with the service's address." }
            @if let Err(error) = &keys { " The host keys are left out: " (ui::text(&error.message)) "." }
        }
    };
    ui::card("For the partner", ui::copy_button("partner"), content)
}

fn ftps_settings(cx: &Context, name: &str, listener: FtpsListener, shows_host: bool) -> Markup {
    let address = listener.address.to_string().parse().ok().filter(|_| shows_host);
    html! {
        "FTPS with " @if listener.is_implicit { "implicit" } @else { "explicit" } " TLS: host "
        (ui::code(host(address.as_ref(), &cx.visit.host))) ", port " (ui::code(listener.address.port()))
        ", user " (ui::code(name)) ", by password, in passive mode."
    }
}

/// Returns a listener's host. One that listens on all addresses gets the host by which the browser came.
fn host(address: Option<&Authority>, console: &str) -> String {
    let is_specific = |address: &&Authority| {
        !address.host().trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
    };
    let console = address.and(console.parse::<Authority>().ok());
    address.filter(is_specific).or(console.as_ref()).map_or("HOST", Authority::host).to_owned()
}

/// Builds the `sftp` command.
fn command(name: &str, address: Option<&Authority>, console: &str) -> String {
    let port = address.and_then(Authority::port_u16).filter(|port| *port != 22).map(|port| format!("-P {port} "));
    let end_of_options = if name.starts_with('-') { "-- " } else { "" };
    format!(
        "sftp {}{end_of_options}{}@{}",
        port.unwrap_or_default(),
        ui::shell_words(&[name]),
        ui::shell_words(&[host(address, console)])
    )
}
