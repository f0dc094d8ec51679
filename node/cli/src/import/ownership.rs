//! `--owns-users`: lists the edits that the source would drop, asks for consent, and makes the source the owner.

use std::collections::BTreeMap;

use flotilla_model::command::is_argon2id;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::list_imported_response::Edits;
use flotilla_sql_import::plan::{Entry, Plan, Verdict};
use flotilla_sql_import::row::{Password, Row};
use flotilla_sql_import::summary::{EditCounts, Summary};

use super::link::RetryingClient;
use super::verdicts::{CheckedRow, user_of};
use crate::failure::CliError;

/// Stands for a password whose hash cannot be compared with the row's.
const DOUBTFUL_PASSWORD: &str = "password (if it was changed here)";

/// The edits that the plan has yet to name, by user.
#[derive(Default)]
pub(super) struct DroppedEdits {
    waiting: BTreeMap<String, Edits>,
    counts: EditCounts,
}

impl DroppedEdits {
    pub async fn fetch(
        link: &mut RetryingClient,
        source: &str,
        mapping: Option<v1::SourceMapping>,
    ) -> Result<DroppedEdits, CliError> {
        let all = link.edits(v1::ListImportedRequest { source: source.into(), mapping, ..Default::default() }).await?;
        let waiting = all.into_iter().map(|edits| (edits.username.clone(), edits)).collect();
        Ok(DroppedEdits { waiting, counts: EditCounts::default() })
    }

    /// Forgets the edits that the operator has carried into a user's row.
    pub fn compare(&mut self, checked: &CheckedRow) {
        let row = &checked.0;
        if let Some((edits, dropped)) = self.waiting.get_mut(&row.username).zip(checked.dropped_edits()) {
            edits.fields.clone_from(&dropped.fields);
            edits.restricted.clone_from(&dropped.restricted);
        }

        self.compare_password(row);
    }

    /// Settles a doubt about a user's password, as far as its row can.
    fn compare_password(&mut self, row: &Row) {
        let Some((edits, user)) = self.waiting.get_mut(&row.username).zip(user_of(row)) else { return };
        let Some(stored) = edits.password_hash.take() else { return };

        let is_same = match &user.password {
            None => stored.is_empty(),
            Some(Password::Clear(text)) => flotilla_auth::verify_password(&stored, text.as_bytes()) == Ok(true),
            Some(Password::Hash(hash)) if is_argon2id(&stored) && !is_argon2id(hash) => {
                // A login upgrades the row's hash to argon2id, so the password may still be the same.
                edits.password_hash = Some(stored);
                return;
            }
            Some(Password::Hash(hash)) => *hash == stored,
        };

        // The old password would work again, so its change counts as a restriction.
        if !is_same {
            edits.fields.push("password".into());
            edits.restricted.push("password".into());
        }
    }

    /// Adds the user's edits to the first of its entries.
    pub fn annotate(&mut self, entry: &mut Entry) {
        if entry.verdict == Verdict::Skipped {
            return;
        }
        let Some(note) = self.waiting.remove(&entry.username).and_then(|edits| self.describe(edits)) else { return };

        entry.reason = if entry.reason.is_empty() { note } else { format!("{}; {note}", entry.reason) };
        entry.has_notes = true;
    }

    /// Returns an entry for each edited user that the plan lacks so far, and notes the totals.
    pub fn finish(mut self, summary: &mut Summary) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (username, edits) in std::mem::take(&mut self.waiting) {
            if let Some(note) = self.describe(edits) {
                entries.push(Entry::new(None, username, Verdict::Unchanged, format!("if its row returns, it {note}")));
            }
        }

        let EditCounts { users, restricted } = self.counts;
        if users > 0 {
            summary.dropped_edits = Some(self.counts);
            summary
                .notes
                .push(format!("--owns-users drops the edits of {users} users, and LIFTS restrictions of {restricted}"));
        }
        entries
    }

    fn describe(&mut self, Edits { mut fields, mut restricted, password_hash, .. }: Edits) -> Option<String> {
        if password_hash.is_some() {
            fields.push(DOUBTFUL_PASSWORD.into());
            restricted.push(DOUBTFUL_PASSWORD.into());
        }
        if fields.is_empty() {
            return None;
        }

        self.counts.users += 1;
        self.counts.restricted += u64::from(!restricted.is_empty());
        let lifted = if restricted.is_empty() {
            String::new()
        } else {
            format!(", and LIFTS the restriction by {}", restricted.join(", "))
        };
        Some(format!("drops the edit of {}{lifted}", fields.join(", ")))
    }
}

/// Fails if the plan drops edits, and neither its own command nor this one has `--drop-edits`.
pub(super) fn check_consent(plan: &Plan, drop_edits: bool) -> Result<(), CliError> {
    let has_consent = drop_edits || plan.head.ownership.is_some_and(|ownership| ownership.drop_edits);
    match plan.summary.dropped_edits {
        Some(EditCounts { users, restricted }) if !has_consent => Err(CliError::conflict(format!(
            "--owns-users would drop the edits of {users} users and lift restrictions of {restricted}, so nothing is \
             changed: read the plan, carry what must stay into the source, and pass --drop-edits"
        ))),
        _ => Ok(()),
    }
}

/// Makes the source the owner, if the plan says so. Returns what has changed since the plan was made.
pub(super) async fn begin(
    plan: &Plan,
    link: &mut RetryingClient,
    run: &mut v1::ImportSource,
) -> Result<Vec<String>, CliError> {
    let Some(ownership) = plan.head.ownership else { return Ok(Vec::new()) };

    // After `unfollow`, later edits would stay held, although the plan shows the rows' values.
    if !ownership.is_new {
        return Ok(if run.owns_users { Vec::new() } else { vec!["the source no longer owns them".into()] });
    }

    let step = Step::OwnUsers.into();
    link.send(run, v1::AdvanceRunRequest { step, planned_at: ownership.planned_at, ..Default::default() }).await
}
