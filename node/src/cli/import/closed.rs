//! Disables previously imported users whose accounts the import source has closed, even if the rest of their row cannot
//! be imported.

use std::collections::HashMap;

use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::row::Access;

use super::link::RetryingClient;
use crate::cli::failure::CliError;

#[derive(Default)]
pub(super) struct ClosedUsers {
    /// The record revision of each enabled user previously imported from this source, by user name. Fetched on first
    /// use.
    enabled: Option<HashMap<String, u64>>,
    /// The number of users to disable because their status in the import source is unreadable. They count toward the
    /// `--disable-at-most` limit.
    pub in_doubt: u64,
}

impl ClosedUsers {
    pub async fn overrule(
        &mut self,
        link: &mut RetryingClient,
        source: (&str, u64),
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
