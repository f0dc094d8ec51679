//! Disables users whose accounts are closed at the source, even if their rows are refused or in conflict.

use std::collections::HashMap;

use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::row::Access;

use super::link::RetryingClient;
use crate::cli::failure::CliError;

#[derive(Default)]
pub(super) struct ClosedUsers {
    /// The revisions of the source's enabled users, fetched on first use.
    enabled: Option<HashMap<String, u64>>,
    /// The number of users disabled because their status is unreadable. They count as missing.
    pub in_doubt: u64,
}

impl ClosedUsers {
    pub async fn overrule(
        &mut self,
        link: &mut RetryingClient,
        source: &str,
        entry: Entry,
        access: Access,
    ) -> Result<Entry, CliError> {
        if access == Access::Open || !matches!(entry.verdict, Verdict::Refused | Verdict::Conflict) {
            return Ok(entry);
        }
        if self.enabled.is_none() {
            let enabled = self.enabled.insert(HashMap::new());
            link.each_enabled(source, |user| {
                enabled.insert(user.username, user.revision);
                Ok(())
            })
            .await?;
        }
        let Some(revision) = self.enabled.as_mut().and_then(|enabled| enabled.remove(&entry.username)) else {
            return Ok(entry);
        };
        self.in_doubt += u64::from(access == Access::Unknown);
        let state = if access == Access::Unknown { "may be closed" } else { "closed" };
        let reason = format!("{state} at the source; nothing else of the row is taken: {}", entry.reason);
        Ok(Entry { verdict: Verdict::Disable, revision, reason, ..entry })
    }
}
