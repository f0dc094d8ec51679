//! Translates SFTPGo's `sftpgo.json`, and the `sftpgo.conf` of its first versions.

mod branding;
mod database;
mod env_file;
mod listeners;
mod rest;
mod sign_on;
mod users;
mod variables;

use std::path::Path;

use anyhow::Result;
use flotilla_ssh::{AlgorithmList, Program};

use super::Translation;
use super::settings::Settings;
use crate::config::KNOWN_ACTIONS;

const DEFAULT_IDLE_MINUTES: u32 = 15;

pub fn translate(mut settings: Settings, source: &Path, url_file: &Path, accepted: &[String]) -> Result<Translation> {
    let mut out = Translation::default();
    let origins = variables::apply(&mut settings, source, accepted, &mut out)?;

    actions(&mut settings, &mut out);
    listeners::translate(&mut settings, &mut out)?;
    sign_on::translate(&mut settings, &url_file.with_file_name("sign-on.secret"), &mut out)?;
    branding::translate(&mut settings, &mut out);
    transfers(&mut settings, &mut out)?;
    ssh(&mut settings, &mut out)?;
    users::translate(&mut settings, url_file, &mut out)?;
    host_keys(&mut settings, &mut out);
    rest::name(settings, &mut out);

    origins.add_to_remarks(&mut out);
    Ok(out)
}

/// Returns the key of a setting that version 1.1 moved from `sftpd` to `common`.
fn common(settings: &Settings, name: &str) -> String {
    let key = format!("common.{name}");
    if settings.has(&key) { key } else { format!("sftpd.{name}") }
}

fn transfers(settings: &mut Settings, out: &mut Translation) -> Result<()> {
    for (old, default, new) in [
        ("idle_timeout", DEFAULT_IDLE_MINUTES, "sftp.idle_timeout"),
        ("setstat_mode", 0, "sftp.setstat_mode"),
        ("max_total_connections", 0, "sftp.max_connections"),
    ] {
        if let Some(number) = settings.number::<u32>(&common(settings, old))?.filter(|number| *number != default) {
            out.file.set(new, number);
        }
    }
    if let Some(umask) = settings.text(&common(settings, "umask")) {
        out.file.set("sftp.umask", umask.trim());
    }
    // SFTPGo has no setting for this, and its partners' scripts rely on it.
    out.file.set("sftp.rename_replaces", true);
    out.file.set("admin.revoke_as_sftpgo", true);
    if settings.number::<u32>("common.rename_mode")? == Some(1) {
        out.file.set("stores.rename_folders", true);
    }

    // The mode is a set of bits. The higher ones keep failed uploads on cloud stores.
    let key = common(settings, "upload_mode");
    let mode: u32 = settings.number(&key)?.unwrap_or(0);
    match mode & 3 {
        0 => out.note(
            &key,
            "a file appears when its upload ends, and resumes are refused. sftp.upload_mode = 2 allows them, and 0 also \
             shows a file at once",
        ),
        1 => out.file.set("sftp.upload_mode", 1),
        _ => out.file.set("sftp.upload_mode", 2),
    }
    if mode > 3 {
        out.note(&key, "a failed upload never appears on an object store");
    }
    Ok(())
}

fn ssh(settings: &mut Settings, out: &mut Translation) -> Result<()> {
    out.algorithms(settings, "sftpd.kex_algorithms", AlgorithmList::KeyExchanges);
    out.algorithms(settings, "sftpd.ciphers", AlgorithmList::Ciphers);
    out.algorithms(settings, "sftpd.macs", AlgorithmList::Macs);

    if let Some(software) = settings.text("sftpd.banner").filter(|software| software != "SFTPGo") {
        out.identification("sftpd.banner", &software);
    }
    if let Some(banner) = settings.content("sftpd.login_banner_file")? {
        out.file.set("sftp.login_banner", banner);
    }
    if settings.flag("sftpd.keyboard_interactive_authentication")? == Some(true) {
        out.file.set("sftp.keyboard_interactive", true);
    }

    const COMMANDS: &str = "sftpd.enabled_ssh_commands";
    let has_scp = settings.flag("sftpd.enable_scp")?;
    let is_limited = settings.has(COMMANDS) || has_scp == Some(false);
    let mut names = settings.list(COMMANDS);
    if has_scp == Some(true) {
        names.push("scp".to_owned());
    }
    if is_limited && !names.iter().any(|name| name == "*") {
        let served = out.served(COMMANDS, names, |name| toml::Value::from(name).try_into::<Program>().is_ok());
        out.file.set("sftp.commands", served);
    }
    Ok(())
}

fn actions(settings: &mut Settings, out: &mut Translation) {
    const EXECUTE_ON: &str = "common.actions.execute_on";

    let wanted = settings.list(EXECUTE_ON);
    let mut synchronous = settings.list("common.actions.execute_sync");
    let Some(hook) = settings.text("common.actions.hook") else { return };

    // A file shows its version only by its keys. These came with 2.5.
    let is_recent = ["common.rename_mode", "common.allowlist_status"].iter().any(|key| settings.has(key));
    if !is_recent && !wanted.is_empty() {
        let remark = "the hook is called as by SFTPGo 2.5, and this file may be older. A program gets no arguments, \
            and a pre-delete hook that succeeds lets the file be removed. Check the hook against docs/actions.md";
        out.restriction("common.actions.hook", remark);
    }

    let served = out.served(EXECUTE_ON, wanted, |name| KNOWN_ACTIONS.split(' ').any(|known| known == name));
    synchronous.retain(|name| served.contains(name));

    out.file.set("actions.hook", hook);
    out.file.set("actions.execute_on", served);
    // The hook may decide by the file's path, and SFTPGo gives it the final one.
    if synchronous.iter().any(|name| name == "upload") {
        out.file.set("actions.publish_first", true);
    }
    if !synchronous.is_empty() {
        out.file.set("actions.execute_sync", synchronous);
    }
}

fn host_keys(settings: &mut Settings, out: &mut Translation) {
    let mut names = settings.list("sftpd.host_keys");
    for item in settings.items("sftpd.keys") {
        names.extend(settings.text(&format!("{item}.private_key")));
    }
    if names.is_empty() {
        names = ["id_rsa", "id_ecdsa", "id_ed25519"].map(str::to_owned).into();
        names.retain(|name| settings.folder.join(name).exists());
    }

    if names.is_empty() {
        out.note("sftpd.host_keys", "no key lies beside the file. Bring the keys with `flotilla host-key import`");
    } else {
        out.import_host_keys(names.iter().map(|name| settings.absolute(name)).collect());
    }
}
