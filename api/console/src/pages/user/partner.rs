//! What a partner needs to know: a short card on the user's page, and a sheet to copy or print.

use std::net::IpAddr;
use std::sync::Arc;

use flotilla_api::human::permissions::{Level, display};
use flotilla_api::human::rules::display_access_times;
use flotilla_api::human::settings::login_methods;
use flotilla_api::human::{date, protocols, size};
use flotilla_model::{KeyFingerprint, Protocol, Setup, State, User};
use http::uri::Authority;
use maud::{Html, html};

use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::{PublicAddress, ui};

/// The ways in which a user can connect.
struct Connection {
    /// The host and the port for SFTP, if the user may use it.
    sftp: Option<(String, u16)>,
    /// The host, the port and the kind of TLS for FTPS.
    ftps: Option<(String, u16, &'static str)>,
    /// The portal's address, if the user may use it.
    portal: Option<String>,
    setup: Option<Arc<Setup>>,
    /// Each host key's label and fingerprint.
    host_keys: Vec<(String, String)>,
    /// What the admin must know about the address.
    note: Html,
}

impl Connection {
    async fn read(cx: &Context, state: &State, user: &User) -> Connection {
        let (keys, config) = (cx.service.list_host_keys(&cx.caller).await, &cx.config);
        // The nodes' addresses need the same permission as the host keys.
        let node = state.nodes().filter(|_| keys.is_ok()).min_by_key(|node| !node.alive);
        let listener: Option<Authority> = node.and_then(|node| node.sftp_address.parse().ok());
        let public = |address: &PublicAddress, port: u16| (address.host.clone(), address.port.unwrap_or(port));
        let port = listener.as_ref().and_then(Authority::port_u16).unwrap_or(22);
        let sftp = config
            .sftp_address
            .as_ref()
            .map_or_else(|| (host(listener.as_ref(), &cx.visit.host), port), |it| public(it, port));
        let ftps = config.ftps.filter(|_| cx.service.admits_over_ftp(user)).map(|listener| {
            let (own, port) =
                (listener.address.to_string().parse().ok().filter(|_| keys.is_ok()), listener.address.port());
            let (host, port) = match (&config.ftp_address, &config.sftp_address) {
                (Some(address), _) => public(address, port),
                (None, Some(address)) => (address.host.clone(), port),
                (None, None) => (host(own.as_ref(), &cx.visit.host), port),
            };
            (host, port, if listener.is_implicit { "implicit" } else { "explicit" })
        });
        let note = html! {
            @if config.sftp_address.is_none() {
                @if listener.is_some() { "This is one node's address. " } @else { "Replace HOST with the service's address. " }
                "Set " code { "sftp.public_address" } " to name the balancer."
            }
            @if let Err(error) = &keys { " The host keys are left out: " (ui::text(&error.message)) "." }
        };
        let host_keys = keys.iter().flat_map(|(_, keys)| keys).map(|key| {
            (
                format!("{}, {}", if key.is_next { "Next host key" } else { "Host key" }, key.algorithm),
                key.fingerprint.clone(),
            )
        });
        let has_ssh = may_use(user, Protocol::Ssh);
        let portal = config.portal_url.clone().filter(|_| may_use(user, Protocol::Http));
        let setup = state.setup(&user.username).cloned();
        Connection { sftp: has_ssh.then_some(sftp), ftps, portal, setup, host_keys: host_keys.collect(), note }
    }

    fn ways(&self, name: &str) -> Html {
        html! {
            @if let Some((host, port)) = &self.sftp { code.command { (command(name, host, *port)) } }
            @if let Some((host, port, tls)) = &self.ftps { p.under[self.sftp.is_some()] {
                "FTPS with " (tls) " TLS: host " (ui::code(host)) ", port " (ui::code(port)) ", user " (ui::code(name))
                ", by password, in passive mode."
            } } @else if self.sftp.is_none() { p { "This user can use neither SFTP nor FTPS on this node." } }
            @if let Some(url) = &self.portal {
                p.under { "In a browser: " (ui::code(url)) ", user " (ui::code(name)) "." }
            }
            @if let Some(setup) = &self.setup {
                p.under { "First " (setup.task()) " in a browser, by " (date::display(setup.expires.0)) "." }
            }
        }
    }
}

pub async fn card(cx: &Context, state: &State, user: &User) -> Html {
    let (name, connection) = (user.username.as_str(), Connection::read(cx, state, user).await);
    let link = html! { a href=(ui::url("/user/sheet", &[("name", name)])) { "Whole sheet" } };
    ui::card("For the partner", link, html! { div.pad { (connection.ways(name)) } })
}

pub async fn sheet(cx: Arc<Context>) -> Outcome {
    let (state, user) = cx.service.user(&cx.caller, cx.query("name"), false).await?;
    let (name, connection) = (user.username.as_str(), Connection::read(&cx, &state, &user).await);
    let buttons = html! {
        button.button.scripted type="button" data-copy="sheet" aria-live="polite" { "Copy" }
        button.button.scripted type="button" data-print { "Print" }
        a.button.main href=(ui::url("/user", &[("name", name)])) { "Open the user" }
    };
    let content = html! { div.form.settings {
        (ui::heading(html! { "Sheet for " (ui::text(name)) }, "Send this to the partner. It holds no secret.", buttons))
        article.card.sheet.form #sheet {
            div { h2 { "Connection" } (connection.ways(name)) }
            @if let Some((host, port)) = &connection.sftp { div {
                (line("Protocol", "SFTP")) (line("Host", host)) (line("Port", port)) (line("User", name))
                @for (label, fingerprint) in &connection.host_keys { (line(label, fingerprint)) }
            } }
            div { h2 { "Login" } (login(&state, &user)) }
            div { h2 { "Folders" } (folders(&user)) }
            (limits(&user))
        }
        p.small.unprinted { (connection.note) }
    } };
    Ok(Page::new(format!("Sheet for {name}"), content).into())
}

fn may_use(user: &User, protocol: Protocol) -> bool {
    let is_granted = match protocol {
        Protocol::Ssh | Protocol::Ftp => true,
        Protocol::Http => user.rules.portal_rights().next().is_some(),
    };
    is_granted && !protocol.is_in(&user.filters.denied_protocols)
}

fn line(label: &str, value: impl ToString) -> Html {
    html! { div.line { span.soft { (ui::text(label)) ": " } (ui::text(value.to_string())) } }
}

fn login(state: &State, user: &User) -> Html {
    let (methods, times) = (&user.filters.denied_login_methods, display_access_times(&user.rules.access_times));
    let with_code = protocols::list("and", |one| may_use(user, one) && state.needs_code(user, one.filter_name()));
    html! {
        @for key in user.public_keys.iter().filter_map(|line| KeyFingerprint::of(line)) { (line("Your key", key)) }
        @if user.password_hash.is_some() { (line("Password", "It is sent separately.")) }
        @if !methods.is_empty() { (line("Logs in with", login_methods(methods))) }
        @if !with_code.is_empty() { (line("One-time code", format!("It is asked for over {with_code}."))) }
        @if !user.filters.allowed_ip.is_empty() { (line("Only from", user.filters.allowed_ip.join(", "))) }
        @if !times.is_empty() { (line("Only at, in the server's time", times.join(", ").replace('=', " "))) }
        @if user.expiration_date != 0 { (line("Valid until", date::display(user.expiration_date))) }
    }
}

/// Lists the folders with an entry, and the mounts.
fn folders(user: &User) -> Html {
    let mounts = user.rules.mounts.iter().map(|mount| &mount.virtual_path);
    let allowed = |path: &str| {
        let mut held = flotilla_model::rights::rights_in(&user.permissions, path.as_bytes()).to_vec();
        if user.rules.mount_of(path.as_bytes()).is_some_and(|(mount, _)| mount.read_only) {
            let reading = flotilla_api::human::permissions::READ.permissions;
            held = reading
                .iter()
                .copied()
                .filter(|one| held.contains(one) || held.contains(&flotilla_model::Permission::Any))
                .collect();
        }
        Level::of(&held)
            .map_or_else(|| display(&held).replace(',', ", ").replace('_', " "), |level| level.title.to_owned())
    };
    html! {
        @for path in std::collections::BTreeSet::from_iter(user.permissions.keys().chain(mounts)) { (line(path, allowed(path))) }
        @for rule in user.rules.file_patterns.iter().filter(|rule| !rule.hides) {
            @let (label, names) = if rule.allowed.is_empty() { ("Refused", &rule.denied) } else { ("Accepted", &rule.allowed) };
            (line(&format!("{label} in {}", rule.path), names.join(", ")))
        }
        @for rule in user.rules.retention.iter().filter(|rule| rule.hours > 0) {
            (line(&format!("Deleted from {} after", rule.path), ui::duration(u64::from(rule.hours) * 3_600_000)))
        }
    }
}

fn limits(user: &User) -> Html {
    let sizes = [("Space", user.quota_size), ("Largest file", user.filters.max_upload_file_size)];
    let counts = [("Files", user.quota_files), ("Connections at one time", user.max_sessions.into())];
    let lines = html! {
        @for (label, bytes) in sizes { @if bytes > 0 { (line(label, size::display(bytes))) } }
        @for (label, count) in counts { @if count > 0 { (line(label, ui::count(count))) } }
    };
    html! { @if !ui::is_blank(&lines) { div { h2 { "Limits" } (lines) } } }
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
fn command(name: &str, host: &str, port: u16) -> String {
    let port = if port == 22 { String::new() } else { format!("-P {port} ") };
    let end_of_options = if name.starts_with('-') { "-- " } else { "" };
    format!("sftp {port}{end_of_options}{}@{}", ui::shell_words(&[name]), ui::shell_words(&[host]))
}
