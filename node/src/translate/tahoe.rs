//! Translates the SFTP and FTP sections of `tahoe.cfg`. Tahoe keeps running as the gateway, with all other sections.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, Result, bail, ensure};

use super::settings::Settings;
use super::{Translation, socket_address, words};
use crate::config::listener;

/// Where one of Tahoe's front ends finds its users.
#[derive(PartialEq)]
struct Accounts {
    file: Option<String>,
    url: Option<String>,
}

pub fn translate(mut settings: Settings) -> Result<Translation> {
    let mut out = Translation::default();
    out.file.set("sftp.listen", toml::value::Array::new());

    let mut accounts = Vec::new();
    let mut enabled = Vec::new();
    for (section, list, default_port) in [("sftpd", "sftp.listen", "8022"), ("ftpd", "ftp.listen", "8021")] {
        if settings.flag(&format!("{section}.enabled"))? != Some(true) {
            continue;
        }
        enabled.push(section);

        let key = format!("{section}.port");
        let mut listen = listener(endpoint(&key, settings.text(&key).as_deref().unwrap_or(default_port))?);
        if section == "ftpd" {
            listen.insert("tls".into(), "off".into());
        }
        out.file.push(list, listen);

        let file = settings.path(&format!("{section}.accounts.file"));
        let url = settings.text(&format!("{section}.accounts.url"));
        accounts.push(Accounts { file, url });
    }
    ensure!(!enabled.is_empty(), "neither [sftpd] nor [ftpd] has `enabled = true`");

    users(&accounts, gateway(&mut settings)?, &mut out);

    // The private key holds the public one.
    settings.text("sftpd.host_pubkey_file");
    if let Some(file) = settings.path("sftpd.host_privkey_file") {
        out.import_host_keys(vec![file]);
    }

    for (key, value) in settings.into_rest() {
        let section = key.split('.').next().unwrap_or_default();
        if matches!(section, "sftpd" | "ftpd") && !value.is_empty() {
            out.left_over(&key, !enabled.contains(&section));
        }
    }
    Ok(out)
}

fn users(accounts: &[Accounts], gateway: SocketAddr, out: &mut Translation) {
    if accounts.first() != accounts.last() {
        let remark = "SFTP and FTP have different accounts, but each user would get both. Deny each the other protocol";
        out.restriction("ftpd.accounts", remark);
    }

    out.file.push("stores.allowed_addresses", gateway.ip().to_string());
    let gateway = format!("http://{gateway}");
    let name = |number: usize| if number == 0 { "tahoe".to_owned() } else { format!("tahoe-{}", number + 1) };

    let files = BTreeSet::from_iter(accounts.iter().filter_map(|one| one.file.clone()));
    for (number, file) in files.into_iter().enumerate() {
        let options = format!("--gateway {gateway} --source {} --apply", name(number));
        out.commands.push([words("import accounts"), vec![file], words(&options)].concat());
    }

    let urls = BTreeSet::from_iter(accounts.iter().filter_map(|one| one.url.clone()));
    for (number, url) in urls.into_iter().enumerate() {
        let fields = [("name", name(number)), ("kind", "tahoe".into()), ("hook", url), ("gateway", gateway.clone())];
        out.file.push("directory", BTreeMap::from(fields));
    }
}

/// Returns the address of Tahoe's web API.
fn gateway(settings: &mut Settings) -> Result<SocketAddr> {
    const KEY: &str = "node.web.port";

    let text = settings.text(KEY).context("[node] has no web.port, but Flotilla reaches the grid through that port")?;
    let mut address = endpoint(KEY, &text)?;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Ok(address)
}

/// Reads a TCP endpoint of Twisted, such as `8022` or `tcp:8022:interface=127.0.0.1`.
pub(super) fn endpoint(key: &str, text: &str) -> Result<SocketAddr> {
    let unknown = || format!("{key}: {text:?} is not of the form tcp:PORT:interface=ADDRESS");

    // A backslash escapes the colons of an IPv6 address.
    let masked = text.replace(r"\:", "|");
    let (mut host, arguments) = match masked.split_once(':') {
        Some(("tcp", arguments)) => ("", arguments),
        Some(("tcp6", arguments)) => ("::", arguments),
        _ => ("", masked.as_str()),
    };

    let mut port = None;
    for (position, argument) in arguments.split(':').enumerate() {
        match argument.split_once('=') {
            Some(("port", number)) => port = number.parse().ok(),
            Some(("interface", address)) => host = address,
            Some(("backlog", _)) => {}
            None if position == 0 => port = Some(argument.parse().with_context(unknown)?),
            _ => bail!(unknown()),
        }
    }
    socket_address(key, &host.replace('|', ":"), port.filter(|port| *port > 0).with_context(unknown)?)
}
