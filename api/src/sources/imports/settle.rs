//! Completes the users of SFTPGo with what only a node knows. Imports and loads of dumps both use it.

use flotilla_auth::name;
use flotilla_model::{Name, State, UserSpec};
use flotilla_sftpgo::Stored;
use serde_json::Value;

use super::Importer;
use crate::error::ApiError;

impl Importer<'_> {
    /// Returns the names of this node's directories that do what a login hook does in SFTPGo.
    pub(crate) fn login_hooks(&self) -> Vec<String> {
        let all = self.service.core.iter().flat_map(|core| core.directories()).map(|one| &one.directory);
        all.filter(|one| ["external-auth", "pre-login", "ldap"].contains(&one.kind()))
            .map(|one| one.name().to_owned())
            .collect()
    }

    /// Removes the stored password of a user whose directory decides about passwords. The directory may refuse that
    /// password by now, and it would work again if the user left the directory. Returns whether the directory decides.
    pub(crate) fn drop_unused_password(&self, spec: &mut UserSpec) -> bool {
        let mut all = self.service.core.iter().flat_map(|core| core.directories()).map(|one| &one.directory);
        let decides = all.any(|one| one.name() == spec.rules.checked_by && one.replaces_passwords());
        spec.password_hash.take_if(|_| decides);
        decides
    }

    /// Settles a user from `source`, or from a dump that is loaded. Returns notes, or `None` if it needs no settling.
    pub(crate) fn settle_user(&self, state: &State, source: Option<&Name>, json: &mut Value) -> Option<Vec<String>> {
        let username = name::username(json["username"].as_str().unwrap_or_default()).ok();
        let stored = username.and_then(|username| state.user(&username)).map(|user| {
            if !source.is_some_and(|source| state.follows_source(source, &user.username)) {
                return Stored::default();
            }
            let rules = state.imported_spec(user).rules;
            Stored { has_retention: !rules.retention.is_empty(), has_monthly_reset: rules.transfer_quota.monthly }
        });
        let settled = flotilla_sftpgo::settle(json, stored, |home| self.service.root_of(home).is_ok());
        match self.settle_exemptions(json) {
            Some(notes) => Some([settled.unwrap_or_default(), notes].concat()),
            None => settled,
        }
    }

    /// Refuses a row that exempts its user from a hook which has written it. The rights from that hook's answers would
    /// stay as held fields.
    pub(crate) fn refuse_new_exemption(&self, state: &State, json: &Value) -> Result<(), ApiError> {
        let username = name::username(json["username"].as_str().unwrap_or_default()).ok();
        let Some(user) = username.and_then(|username| state.user(&username)) else { return Ok(()) };
        let is_written = !user.rules.checked_by.is_empty() && state.last_answer(user).is_some();
        if !is_written || json["filters"]["checked_by"] != user.rules.checked_by.as_str() {
            return Ok(());
        }

        let mut settled = json.clone();
        self.settle_exemptions(&mut settled);
        if settled["filters"]["checked_by"] == "" {
            let why =
                "the source exempts it from its login hook. Name it in --overwrite, which drops what the hook gave";
            return Err(ApiError::field("checked_by", why));
        }
        Ok(())
    }

    /// Applies a user's exemptions from SFTPGo's login hooks. Without a known directory they stay, and are refused.
    pub(super) fn settle_exemptions(&self, json: &mut Value) -> Option<Vec<String>> {
        if json["filters"]["checked_by"] == "" {
            let had_any = !flotilla_sftpgo::drop_exemptions(json).is_empty();
            return had_any.then(Vec::new);
        }

        let mut all = self.service.core.iter().flat_map(|core| core.directories()).map(|one| &one.directory);
        let directory = all.find(|one| json["filters"]["checked_by"] == one.name())?;
        flotilla_sftpgo::settle_exemptions(json, directory.kind())
    }
}

/// Gives a new user the ASCII mode of its old server. A user of `source` keeps that of its last import, so that no
/// later import changes what a partner gets. Returns whether the row has changed.
pub(crate) fn settle_ascii(state: &State, source: Option<&Name>, json: &mut Value, for_new: &str) -> bool {
    let Ok(username) = name::username(json["username"].as_str().unwrap_or_default()) else { return false };
    let mode = match state.user(&username) {
        None if for_new != "off" => for_new.to_owned(),
        Some(user) if source.is_some_and(|source| state.follows_source(source, &username)) => {
            state.imported_spec(user).rules.ftp_ascii.clone()
        }
        _ => String::new(),
    };
    let filters = &json["filters"];
    let is_due = !mode.is_empty() && (filters.is_null() || filters.is_object() && filters["ftp_ascii"].is_null());
    if is_due {
        json["filters"]["ftp_ascii"] = mode.into();
    }
    is_due
}
