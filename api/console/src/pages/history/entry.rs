//! One entry of a timeline: a sentence with its mark and notes.

use std::net::{IpAddr, SocketAddr};

use flotilla_api::human::event::{cut_reason, job, session_verb};
use flotilla_api::human::size;
use flotilla_api::service::activity::events::EventView;
use flotilla_cluster::login_monitor::RefusedLogin;
use flotilla_model::NodeId;
use maud::{Html, html};

use super::{change_back, changes, file_entry, sentences};
use crate::context::Context;
use crate::pages::logins;
use crate::ui::{self, Icon, Tone};

pub struct Entry {
    pub at: u64,
    pub mark: Html,
    pub sentence: Html,
    pub notes: Html,
}

impl Entry {
    pub fn of(cx: &Context, event: &EventView, names_user: bool) -> Entry {
        if event.object_type == "file" {
            return file_entry::single(cx, event, names_user);
        }
        if event.kind.starts_with("session_") {
            return session(cx, event, names_user);
        }
        let notes = html! {
            (changes::differences(event, usize::MAX))
            small {
                (reason(event))
                @if let Some(label) = event.details.get("label") { "Its label is " (ui::code(label)) ". " }
                @if event.kind == "link_created" { "Its expiry: " (ui::time(number(event, "expires_at"))) ". " }
                @if let Some(address) = address(event) { "From " (ui::code(address)) ". " }
                (file_entry::delivered_file(cx, event))
                (change_back::links(cx, event))
            }
        };
        Entry { at: event.timestamp, mark: sentences::mark(event), sentence: sentences::of(cx, event), notes }
    }

    /// Puts further notes before the entry's own.
    pub fn with_notes(self, notes: Html) -> Entry {
        Entry { notes: html! { (notes) (self.notes) }, ..self }
    }

    pub fn of_refusal(login: &RefusedLogin) -> Entry {
        let sentence = html! {
            "Login refused" @if login.times > 1 { " " (ui::plural(login.times, "time")) } ": " (ui::text(&login.reason))
        };
        let notes = html! { small { (logins::origin(login)) } };
        Entry { at: login.at, mark: ui::mark(Tone::Bad, Icon::Bad), sentence, notes }
    }
}

fn session(cx: &Context, event: &EventView, names_user: bool) -> Entry {
    let from = origin(event).unwrap_or_default();
    let moved = |name| size::display(number(event, name));
    let (tone, icon, notes) = match event.kind.as_str() {
        "session_opened" if !event.is_login() => (Tone::Soft, Icon::Dash, html! {}),
        "session_opened" => (
            Tone::Soft,
            Icon::Door,
            html! {
                (from) (method(detail(event, "method")))
                @if let Some(key) = event.details.get("key") { " " (short_fingerprint(key)) }
                @if let Some(client) = event.details.get("client") {
                    @let names = ["kex", "host_key_algorithm", "cipher", "mac", "compression", "signature"];
                    " " span title=[negotiated(names.map(|name| detail(event, name)))] { (ui::code(client)) }
                }
            },
        ),
        "session_refused" => (Tone::Bad, Icon::Bad, html! { (reason(event)) (from) }),
        "session_cut" => (Tone::Warn, Icon::Warn, ui::text(cut_reason(detail(event, "reason")))),
        _ => (
            Tone::Soft,
            Icon::Dash,
            html! {
                (reason(event)) (moved("bytes_uploaded")) " uploaded, " (moved("bytes_downloaded")) " downloaded."
            },
        ),
    };
    let sentence = html! {
        (subject(cx, event, session_verb(&event.kind, detail(event, "protocol")), names_user))
        @if event.kind == "session_opened" { " on " (node(cx, &event.object_name)) }
    };
    Entry { at: event.timestamp, mark: ui::mark(tone, icon), sentence, notes: html! { small { (notes) } } }
}

/// Renders the job, or the client's address and protocol if the event has one. Only logins over SSH name no protocol.
pub fn origin(event: &EventView) -> Option<Html> {
    let name = event.details.get("protocol").map_or("SFTP", String::as_str);
    if let Some(job) = job(name) {
        return Some(html! { "Done by " (job) });
    }
    let protocol = protocol(name, detail(event, "tls").parse().ok());
    address(event).map(|address| {
        html! {
            "From " (ui::code(address)) " over " (protocol)
            @if let Some(link) = event.details.get("link") { ", by a guest of the link " (sentences::link(link)) }
        }
    })
}

/// Renders a protocol's name, and whether FTP used TLS if that is known.
pub fn protocol(name: &str, tls: Option<bool>) -> Html {
    html! { (ui::text(name)) @if let Some(tls) = tls { @if tls { " with TLS" } @else { " without TLS" } } }
}

/// Lists the algorithms of an SSH session, if it has any.
pub fn negotiated<'a>(names: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let names = Vec::from_iter(names.into_iter().filter(|name| !name.is_empty()));
    (!names.is_empty()).then(|| names.join(", "))
}

/// Renders enough of a fingerprint to tell a user's keys apart.
fn short_fingerprint(key: &str) -> Html {
    html! { span title=(ui::visible(key)) { (ui::code(format_args!("{key:.17}…"))) } }
}

/// Begins a sentence with the event's user and a verb, or with the verb alone.
pub fn subject(cx: &Context, event: &EventView, verb: &str, names_user: bool) -> Html {
    html! {
        @if names_user { (cx.user_link(username(event))) " " (verb) }
        @else { (ui::sentence(verb).trim_end_matches('.')) }
    }
}

/// Renders the name of the node with this id, or of the node of the session with this id.
pub fn node(cx: &Context, id: &str) -> Html {
    let node = id.split('-').next().and_then(|number| number.parse().ok());
    node.map_or_else(|| html! { "another node" }, |node| ui::text(cx.service.node_name(NodeId(node))))
}

/// Returns the words for a login method, with a leading space.
pub fn method(method: &str) -> &'static str {
    match method {
        "password" => " by password",
        "publickey" => " by key",
        _ => "",
    }
}

/// Renders the event's reason or error as a sentence, if it has one.
pub fn reason(event: &EventView) -> Html {
    let reason = event.details.get("reason").or(event.details.get("error")).filter(|reason| !reason.is_empty());
    html! { @if let Some(reason) = reason { (ui::text(ui::sentence(reason))) " " } }
}

/// Returns a detail of the event, or "".
pub fn detail<'a>(event: &'a EventView, name: &str) -> &'a str {
    event.details.get(name).map_or("", String::as_str)
}

pub fn number(event: &EventView, name: &str) -> u64 {
    detail(event, name).parse().unwrap_or(0)
}

pub fn username(event: &EventView) -> &str {
    if event.object_type == "user" { &event.object_name } else { detail(event, "username") }
}

/// Returns the address of the client or admin that caused the event.
pub fn address(event: &EventView) -> Option<IpAddr> {
    // The portal names its client's address in the actor.
    let source = event.actor.rsplit_once(" from ").map_or(event.source.as_str(), |(_, address)| address);
    let text = event.details.get("address").or(event.details.get("remote_address")).map_or(source, String::as_str);

    let address = text.parse().or_else(|_| text.parse().map(|socket: SocketAddr| socket.ip()));
    address.ok().map(|address| address.to_canonical())
}
