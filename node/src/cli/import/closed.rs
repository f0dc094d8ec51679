//! Disables users whom the source has closed, although their rows are refused or in conflict.

use std::collections::HashMap;

use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::row::Access;

use super::link::Link;
use crate::cli::failure::Failure;

#[derive(Default)]
pub(super) struct Closed {
    /// Revisions of the source's enabled users. They are fetched at the first need.
    enabled: Option<HashMap<String, u64>>,
    /// Users who are disabled because their status cannot be read. They count as missing.
    pub in_doubt: u64,
}

impl Closed {
    pub async fn overrule(
        &mut self,
        link: &mut Link,
        source: &str,
        entry: Entry,
        access: Access,
    ) -> Result<Entry, Failure> {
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
