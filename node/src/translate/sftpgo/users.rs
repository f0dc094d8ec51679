//! Makes the command that imports SFTPGo's users.

use std::path::Path;

use anyhow::Result;

use super::database;
use crate::config::storage_folder;
use crate::translate::settings::Settings;
use crate::translate::{Translation, words};

const LOGIN_HOOKS: [&str; 5] =
    ["external_auth_hook", "external_auth_program", "pre_login_hook", "pre_login_program", "before_login_program"];
/// The names of the directory for a login hook, and of the import's source that the directory waits for.
const DIRECTORY: &str = "login-hook";
const SOURCE: &str = "sftpgo";

pub fn translate(settings: &mut Settings, url_file: &Path, out: &mut Translation) -> Result<()> {
    match settings.path("data_provider.users_base_dir") {
        Some(folder) => out.file.push("storage", storage_folder("files", &folder)),
        None => out.note("data_provider.users_base_dir", "it is not set. Each home must lie in a [[storage]]"),
    }

    let mut command = source(settings, url_file, out)?;
    if let Some(file) = settings.path("kms.secrets.master_key_path") {
        command.extend(["--master-key-file".to_owned(), file]);
    }
    // SFTPGo stores the last credential that a hook has accepted. It must not work here without that hook.
    if has_login_hook(settings, out) {
        command.extend(["--checked-by", DIRECTORY, "--source", SOURCE].map(str::to_owned));
    }

    if settings.flag("data_provider.manage_users")? == Some(false) {
        out.note("data_provider.manage_users", "the import follows the table. Give admins only view_users");
        command.extend(words("--every 10s"));
    }
    command.push("--apply".to_owned());
    out.commands.push(command);
    Ok(())
}

/// Returns the beginning of the command, which names the database or the dump.
fn source(settings: &mut Settings, url_file: &Path, out: &mut Translation) -> Result<Vec<String>> {
    let driver = settings.text("data_provider.driver").unwrap_or("sqlite".to_owned());
    if driver == "memory"
        && let Some(dump) = settings.path("data_provider.name")
    {
        return Ok([words("import sftpgo"), vec![dump]].concat());
    }

    let has_prefix = settings.text("data_provider.sql_tables_prefix").is_some();
    out.database_url = database::url(settings, &driver)?.filter(|_| !has_prefix);
    if out.database_url.is_none() {
        let remark = "the import cannot read this database. Save a backup in SFTPGo as sftpgo-backup.json";
        out.note(if has_prefix { "data_provider.sql_tables_prefix" } else { "data_provider.driver" }, remark);
        return Ok(words("import sftpgo sftpgo-backup.json"));
    }

    let mut command = words("import sql --preset sftpgo --url-file");
    command.push(url_file.display().to_string());
    if let Some(table) = settings.text("data_provider.users_table").filter(|table| table != "users") {
        command.extend(["--table".to_owned(), table]);
    }
    Ok(command)
}

/// Names each hook and plugin that decides logins, and returns whether there is one.
fn has_login_hook(settings: &mut Settings, out: &mut Translation) -> bool {
    let mut keys = Vec::new();
    let mut programs = Vec::new();
    for name in LOGIN_HOOKS {
        let key = format!("data_provider.{name}");
        let Some(hook) = settings.text(&key) else { continue };
        if !hook.starts_with("http") {
            programs.push(key.clone());
        }
        keys.push(key);
    }

    for plugin in settings.items("plugins") {
        let key = format!("{plugin}.type");
        if settings.text(&key).as_deref() == Some("auth") {
            keys.push(key);
        }
    }

    for key in &keys {
        let mut remark = format!(
            "before the import, add a [[directory]] with name = {DIRECTORY:?} and after_import = {SOURCE:?}. \
             See docs/import.md"
        );

        if key.contains("external_auth") && programs.contains(key) {
            remark.push_str(
                ". SFTPGo accepts a password to which this program prints nothing. Flotilla refuses it, unless you set \
                 empty_answer_accepts",
            );
        }
        out.restriction(key, remark);
    }
    !keys.is_empty()
}
