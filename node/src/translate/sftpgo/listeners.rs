//! Translates SFTPGo's listeners for SFTP, FTP and administration.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Result, bail};
use toml::Table;

use super::common;
use crate::config::{AdminSection, listener};
use crate::translate::settings::Settings;
use crate::translate::{Translation, socket_address};

/// Clients share a node's passive ports, so a longer range gains nothing.
const MAX_PASSIVE_PORTS: u16 = 101;

/// A listener that is turned on.
struct Binding {
    /// The key below which its other settings are.
    key: String,
    address: SocketAddr,
    takes_proxy: bool,
}

impl Binding {
    fn listener(&self, has_proxy: bool) -> Table {
        let mut table = listener(self.address);
        if has_proxy && self.takes_proxy {
            table.insert("proxy_protocol".into(), "required".into());
        }
        table
    }
}

pub fn translate(settings: &mut Settings, out: &mut Translation) -> Result<()> {
    let has_proxy = proxy(settings, out)?;

    let sftp = bindings(settings, "sftpd", 2022)?;
    out.file.set("sftp.listen", Vec::from_iter(sftp.iter().map(|binding| binding.listener(has_proxy))));
    if let Some(binding) = sftp.iter().find(|binding| binding.address.ip() == Ipv4Addr::UNSPECIFIED) {
        out.note(&binding.key, "only IPv4 is served. For IPv6, add a listener on [::]");
    }

    ftp(settings, has_proxy, out)?;

    for (number, binding) in bindings(settings, "httpd", 8080)?.into_iter().enumerate() {
        let is_loopback = binding.address.ip().is_loopback();
        let address = if is_loopback { binding.address } else { (Ipv4Addr::LOCALHOST, binding.address.port()).into() };
        if number == 0 && address != AdminSection::default().listen {
            out.file.set("admin.listen", address.to_string());
        }
        if number > 0 || !is_loopback {
            out.note(&binding.key, "admins get one listener on loopback, and the portal is off");
        }
    }
    Ok(())
}

/// Returns whether listeners must require a PROXY header.
fn proxy(settings: &mut Settings, out: &mut Translation) -> Result<bool> {
    let key = common(settings, "proxy_protocol");
    let mode: u8 = settings.number(&key)?.unwrap_or(0);
    let proxies = settings.list(&common(settings, "proxy_allowed"));
    if mode == 0 {
        return Ok(false);
    }
    if proxies.is_empty() {
        out.restriction(&key, "proxy_allowed names no proxy, so clients would connect without one");
        return Ok(false);
    }

    if mode == 1 {
        out.note(&key, "the header is required. Clients that connect directly need a listener of their own");
    }
    out.file.set("sftp.trusted_proxies", proxies);
    Ok(true)
}

/// Takes a server's `bindings`, or the single listener of versions before 2.0.
fn bindings(settings: &mut Settings, server: &str, default_port: u16) -> Result<Vec<Binding>> {
    let mut keys = settings.items(&format!("{server}.bindings"));
    let prefix = if keys.is_empty() { "bind_" } else { "" };
    if keys.is_empty() {
        keys.push(server.to_owned());
    }

    let mut bindings = Vec::new();
    for (number, key) in keys.into_iter().enumerate() {
        // Only the first binding has defaults.
        let is_first = number == 0;
        let port = settings.number(&format!("{key}.{prefix}port"))?.unwrap_or(if is_first { default_port } else { 0 });
        let takes_proxy = settings.flag(&format!("{key}.apply_proxy_config"))?.unwrap_or(is_first);
        let address_key = format!("{key}.{prefix}address");
        let mut host = settings.text(&address_key).unwrap_or_default();
        // The admin listener may be on a Unix socket.
        if server == "httpd" && host.starts_with('/') {
            host.clear();
        }

        if port > 0 {
            bindings.push(Binding { key, address: socket_address(&address_key, &host, port)?, takes_proxy });
        }
    }
    Ok(bindings)
}

fn ftp(settings: &mut Settings, has_proxy: bool, out: &mut Translation) -> Result<()> {
    let bindings = bindings(settings, "ftpd", 0)?;
    if bindings.is_empty() {
        return Ok(());
    }

    let shared = certificate(settings, "ftpd");
    let mut chosen = None;
    for binding in &bindings {
        let key = &binding.key;
        let own = certificate(settings, key).or(shared.clone());
        let tls = match settings.number::<u8>(&format!("{key}.tls_mode"))?.unwrap_or(0) {
            0 if own.is_none() => "off",
            0 => "optional",
            1 => "required",
            2 => "implicit",
            other => bail!("{key}.tls_mode: {other} is not a mode"),
        };

        if chosen.is_none() {
            chosen = own;
        } else if own.is_some() && own != chosen {
            out.note(&format!("{key}.certificate_file"), "all FTP listeners use the first certificate");
        }

        let mut table = binding.listener(has_proxy);
        table.insert("tls".into(), tls.into());
        if let Some(address) = settings.text(&format!("{key}.force_passive_ip")) {
            table.insert("advertise".into(), address.into());
        }
        out.file.push("ftp.listen", table);
    }
    if let Some((certificate_file, key_file)) = chosen {
        out.file.set("ftp.tls.certificate_file", certificate_file);
        out.file.set("ftp.tls.key_file", key_file);
    }

    if settings.flag("ftpd.disable_active_mode")? != Some(true) {
        if has_proxy && bindings.iter().all(|binding| binding.takes_proxy) {
            out.note("ftpd.disable_active_mode", "active mode is not served behind a proxy");
        } else {
            out.file.set("ftp.active", true);
        }
    }
    if settings.flag("ftpd.enable_site")? != Some(true) {
        out.note("ftpd.enable_site", "SITE CHMOD is served to users with the permission chmod");
    }
    passive_ports(settings, out)
}

fn passive_ports(settings: &mut Settings, out: &mut Translation) -> Result<()> {
    let start: u16 = settings.number("ftpd.passive_port_range.start")?.unwrap_or(50_000);
    let end: u16 = settings.number("ftpd.passive_port_range.end")?.unwrap_or(50_100);
    if start == 0 || end < start {
        out.note("ftpd.passive_port_range", "ports are not chosen at random. See ftp.passive_ports");
        return Ok(());
    }

    let last = end.min(start.saturating_add(MAX_PASSIVE_PORTS - 1));
    if last < end {
        out.note("ftpd.passive_port_range", format!("it ends at {last}, because clients share the ports"));
    }
    out.file.set("ftp.passive_ports", format!("{start}-{last}"));
    Ok(())
}

/// Takes the files of a certificate and of its key.
fn certificate(settings: &mut Settings, below: &str) -> Option<(String, String)> {
    let certificate_file = settings.path(&format!("{below}.certificate_file"));
    certificate_file.zip(settings.path(&format!("{below}.certificate_key_file")))
}
