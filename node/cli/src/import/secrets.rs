//! Opens the secrets that SFTPGo has encrypted. Its master key thus stays on this machine.

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use flotilla_sql_import::row::{Outcome, Row, User};
use serde_json::{Value, json};

use flotilla_sftpgo::secret as sftpgo_secret;

pub(super) struct MasterKey(Option<Vec<u8>>);

impl MasterKey {
    pub fn read(file: Option<&Path>) -> Result<MasterKey> {
        // SFTPGo takes any bytes, and trims them.
        let key = file.map(std::fs::read).transpose().context("--master-key-file")?;
        Ok(MasterKey(key.map(|key| key.trim_ascii().into())))
    }

    /// Opens a row's secrets, or refuses the row.
    pub fn open_row(&self, mut row: Row) -> Row {
        if let Outcome::User(user) = &mut row.outcome
            && user.has_secrets
            && let Err(why) = self.open_user(user)
        {
            row.refuse(format!("{why:#}"));
        }
        if let Some(rights) = row.rights.as_mut().filter(|rights| rights.has_secrets) {
            rights.json = self.opened(serde_json::from_str(&rights.json).unwrap_or_default());
        }
        row
    }

    /// Returns a refused record with plain secrets, or an empty text if they cannot be opened.
    pub fn opened(&self, mut json: Value) -> String {
        self.open(&mut json).map(|()| json.to_string()).unwrap_or_default()
    }

    fn open_user(&self, user: &mut User) -> Result<()> {
        let mut json = serde_json::from_str(&user.json())?;
        self.open(&mut json)?;
        user.set_json(&json.to_string())
    }

    /// Replaces each encrypted secret in `json` by a plain one.
    pub fn open(&self, json: &mut Value) -> Result<()> {
        if json["status"] != "Secretbox" {
            let mut fields = json.as_object_mut().into_iter().flatten();
            return fields.try_for_each(|(name, value)| self.open(value).with_context(|| name.clone()));
        }
        ensure!(json["mode"] != 1 || self.0.is_some(), "it needs SFTPGo's master key: pass --master-key-file");
        if let Some(plain) = sftpgo_secret::read_with(json, self.0.as_deref()).map_err(|why| anyhow!(why))? {
            *json = json!({"status": "Plain", "payload": plain});
        }
        Ok(())
    }
}
