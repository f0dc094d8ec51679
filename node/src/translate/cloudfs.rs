//! Translates `sftpcloudfs.conf`.

use anyhow::{Result, bail};
use flotilla_ssh::{AlgorithmList, Program};

use super::settings::Settings;
use super::{Translation, socket_address};
use crate::config::listener;

const SWIFT: &str = "stores.pass_through.swift";

pub fn translate(mut settings: Settings) -> Result<Translation> {
    let mut out = Translation::default();
    ssh(&mut settings, &mut out)?;
    swift(&mut settings, &mut out)?;

    match settings.path("log-file") {
        Some(file) if file.starts_with("/var/log/flotilla/") => out.file.set("log.file", file),
        Some(_) => out.note("log-file", "the service logs to the journal, or to a log.file in /var/log/flotilla"),
        None => {}
    }
    if settings.flag("verbose")? == Some(true) {
        out.file.set("log.level", "debug");
    }
    if settings.flag("syslog")? == Some(true) {
        out.note("syslog", "the service logs to the journal");
    }

    for (key, value) in settings.into_rest() {
        match (key.as_str(), value.as_str()) {
            (_, "") | ("keepalive" | "negotiation-timeout", "0") => {}
            ("pid-file" | "uid" | "gid", _) => out.note(&key, "the systemd unit does this"),
            ("memcache", _) => out.note(&key, "listings are not cached"),
            ("keepalive", _) => out.note(&key, "keepalives are always on"),
            ("negotiation-timeout", _) => out.note(&key, "sftp.login_grace_seconds covers the negotiation"),
            _ => out.left_over(&key, false),
        }
    }
    Ok(out)
}

fn ssh(settings: &mut Settings, out: &mut Translation) -> Result<()> {
    let default_host = if settings.has("bind-address") { "" } else { "127.0.0.1" };
    let host = settings.text("bind-address").unwrap_or(default_host.to_owned());
    let port = settings.number("port")?.unwrap_or(8022);
    out.file.push("sftp.listen", listener(socket_address("bind-address", &host, port)?));

    for (old, new) in [("max-children", "sftp.max_connections"), ("auth-timeout", "sftp.login_grace_seconds")] {
        if let Some(number) = settings.number::<u32>(old)? {
            out.file.set(new, number);
        }
    }
    out.algorithms(settings, "ciphers", AlgorithmList::Ciphers);
    out.algorithms(settings, "digests", AlgorithmList::Macs);
    if let Some(software) = settings.text("server-ident") {
        out.identification("server-ident", &software);
    }

    if settings.flag("scp-support")? == Some(false) {
        let others = Vec::from_iter(Program::ALL.into_iter().filter(|program| *program != Program::Scp));
        out.file.set("sftp.commands", toml::Value::try_from(others)?);
    }

    match settings.path("host-key-file") {
        Some(file) => out.import_host_keys(vec![file]),
        None => out.note("host-key-file", "it is not set. Bring the key with `flotilla host-key import`"),
    }
    Ok(())
}

fn swift(settings: &mut Settings, out: &mut Translation) -> Result<()> {
    for (old, new) in [
        ("keystone-region-name", "region"),
        ("keystone-tenant-separator", "tenant_separator"),
        ("keystone-domain-separator", "domain_separator"),
        ("keystone-service-type", "service_type"),
        ("storage-policy", "storage_policy"),
    ] {
        if let Some(text) = settings.text(old) {
            out.file.set(&format!("{SWIFT}.{new}"), text);
        }
    }
    if let Some(kind) = settings.text("keystone-endpoint-type") {
        out.file.set(&format!("{SWIFT}.endpoint_type"), kind.trim_end_matches("URL"));
    }
    if settings.flag("hide-part-dir")? == Some(true) {
        out.file.set(&format!("{SWIFT}.hide_part_dir"), true);
    }

    let version = match settings.text("keystone-auth-version").as_deref() {
        None | Some("2" | "2.0") => 2,
        Some("3" | "3.0") => 3,
        Some(other) => bail!("keystone-auth-version: {other:?} is neither 2.0 nor 3"),
    };
    if settings.flag("keystone-auth")? == Some(true) {
        out.file.set(&format!("{SWIFT}.auth_version"), version);
    }

    if settings.number::<u32>("split-large-files")?.is_some_and(|megabytes| megabytes > 0) {
        // sftp-cloudfs streams its parts, so its usual sizes would exhaust a node's memory for stores.
        out.note("split-large-files", "large files are always split, by stores.pass_through.upload_part_size");
    }
    if settings.flag("insecure")? == Some(true) {
        out.restriction("insecure", "Swift's certificate is always verified. Add its CA to the system's CA file");
    }

    match settings.text("auth-url") {
        Some(url) => out.file.set(&format!("{SWIFT}.auth_url"), url),
        None if out.file.has(SWIFT) => bail!("auth-url is not set: copy it into the file from the command line"),
        None => out.note("auth-url", "it is not set, so Swift checks no login. See docs/sftp-cloudfs.md"),
    }
    Ok(())
}
