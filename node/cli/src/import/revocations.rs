//! Takes from a row that is not imported what revokes access: a closed account, a removed key or a changed password.

use std::collections::HashMap;

use flotilla_model::command::LostCredentials;
use flotilla_proto::admin::v1;
use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::row::{Access, Credentials};

use super::link::{RetryingClient, batch};
use crate::failure::CliError;

pub(super) struct Revocations<'a> {
    base: &'a v1::PlanBase,
    mapping: &'a Mapping,
    /// The log index at which the plan began.
    log_index: u64,
    /// Whether the cluster takes credentials away.
    takes_credentials: bool,
    /// The record revision of each enabled user previously imported from this source, by user name. Fetched on first
    /// use.
    enabled: Option<HashMap<String, u64>>,
    /// The credentials that no node has compared yet, each with whether its password is unreadable.
    pending: Vec<(v1::judge_rows_request::Credentials, bool)>,
    /// The number of users who lose access because their status or password is unreadable. They count toward the
    /// `--disable-at-most` limit.
    pub in_doubt: u64,
}

impl<'a> Revocations<'a> {
    pub fn new(base: &'a v1::PlanBase, mapping: &'a Mapping, log_index: u64, takes_credentials: bool) -> Self {
        Revocations { base, mapping, log_index, takes_credentials, enabled: None, pending: Vec::new(), in_doubt: 0 }
    }

    /// Returns the entry, or one that disables its user. Notes the row's credentials for [`Self::of_credentials`].
    pub async fn overrule(
        &mut self,
        link: &mut RetryingClient,
        entry: Entry,
        access: Access,
        credentials: Option<Credentials>,
    ) -> Result<Entry, CliError> {
        if !matches!(entry.verdict, Verdict::Refused | Verdict::Conflict) {
            return Ok(entry);
        }
        if access != Access::Open
            && let Some(revision) = self.take_enabled(link, &entry.username).await?
        {
            self.in_doubt += u64::from(access == Access::Unknown);
            let state = if access == Access::Unknown { "may be closed" } else { "closed" };
            let reason = format!("{state} at the source; nothing else of the row is taken: {}", entry.reason);
            return Ok(Entry { verdict: Verdict::Disable, revision, reason, ..entry });
        }
        if let Some(credentials) = credentials.filter(|_| self.takes_credentials) {
            let message = v1::judge_rows_request::Credentials {
                username: entry.username.clone(),
                tells_keys: self.mapping.covers("public_keys") && credentials.keys.is_some(),
                tells_password: self.mapping.covers("password"),
                password_digests: credentials.password_digests(),
                public_keys: credentials.keys.unwrap_or_default(),
            };
            self.pending.push((message, credentials.is_unreadable));
        }
        Ok(entry)
    }

    /// Returns an entry for each user who loses a credential by one of the noted rows.
    pub async fn of_credentials(&mut self, link: &mut RetryingClient) -> Result<Vec<Entry>, CliError> {
        let (mut pending, mut entries) = (std::mem::take(&mut self.pending).into_iter().map(Ok), Vec::new());
        while let Some(rows) = batch(&mut pending, |(row, _)| row.public_keys.iter().map(String::len).sum())? {
            let credentials = rows.iter().map(|(row, _)| row.clone()).collect();
            let request = v1::JudgeRowsRequest { base: Some(self.base.clone()), credentials, ..Default::default() };
            for revoked in link.call(async |mut node| node.judge_rows(request.clone()).await).await?.revocations {
                let is_guess =
                    rows.iter().any(|(row, is_unreadable)| *is_unreadable && row.username == revoked.username);
                self.in_doubt += u64::from(revoked.password && is_guess);
                entries.push(entry(revoked));
            }
        }
        Ok(entries)
    }

    async fn take_enabled(&mut self, link: &mut RetryingClient, username: &str) -> Result<Option<u64>, CliError> {
        if self.enabled.is_none() {
            let enabled = self.enabled.insert(HashMap::new());
            link.each_enabled((self.base.source.as_str(), self.log_index), |user| {
                enabled.insert(user.username, user.revision);
                Ok(())
            })
            .await?;
        }
        Ok(self.enabled.as_mut().and_then(|enabled| enabled.remove(username)))
    }
}

fn entry(v1::ImportRevocation { username, revision, public_keys: keys, password }: v1::ImportRevocation) -> Entry {
    let fields = [("password", password), ("public_keys", !keys.is_empty())];
    let fields = Vec::from_iter(fields.into_iter().filter_map(|(field, is_lost)| is_lost.then_some(field))).join(", ");
    let reason = format!("{fields}: revoked at the source; nothing else of the row is taken");
    Entry {
        revision,
        revocation: Some(LostCredentials { keys, password }),
        ..Entry::new(None, username, Verdict::Change, reason)
    }
}
