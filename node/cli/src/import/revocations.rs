//! Takes from a row that is not imported what revokes access: a closed account, a lost credential or a lost right.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use flotilla_api::sources::imports::ANY_DIRECTORY;
use flotilla_model::command::LostCredentials;
use flotilla_proto::admin::v1;
use flotilla_sql_import::catalog::Key;
use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::row::{Access, Credentials, Rights};

use super::link::{RetryingClient, batch};
use super::options::PlanOptions;
use super::records::PlannedRecords;
use super::suspensions::Suspensions;
use crate::failure::CliError;

/// The fields whose absence would look like a revocation if their column were only renamed.
const GRANTING_FIELDS: [&str; 4] = ["home_dir", "role", "groups", "virtual_folders"];

/// What decides a row's revocations.
pub(super) struct RowFacts {
    pub access: Access,
    pub credentials: Option<Credentials>,
    pub rights: Option<Rights>,
    /// The node's check, which holds only if the row is imported.
    pub check: Option<v1::RevocationCheck>,
    /// Whether the row has replaced that of the user here.
    pub is_another_user: bool,
}

/// A row that is not imported, and that no node has compared with its user yet.
struct PendingRow {
    message: v1::judge_rows_request::Credentials,
    needs: Vec<Key>,
    has_unreadable_password: bool,
    is_closed: bool,
    /// Whether the plan disables the user. A run changes a user only once, so its other losses wait for the next one.
    is_disabled_now: bool,
}

pub(super) struct Revocations<'a> {
    base: &'a v1::PlanBase,
    mapping: &'a Mapping,
    options: &'a PlanOptions,
    /// The log index at which the plan began.
    log_index: u64,
    /// The record revision of each enabled user previously imported from this source, by user name. Fetched on first
    /// use.
    enabled: Option<HashMap<String, u64>>,
    pending: Vec<PendingRow>,
    pub suspensions: Suspensions,
    /// The number of users who lose access because their row was replaced, or their status or password is unreadable.
    /// They count toward the `--disable-at-most` limit.
    pub in_doubt: u64,
    /// The directory that checks the source's users.
    pub directory: String,
    /// Whether the plan makes the source the owner of its users.
    pub begins_to_own: bool,
    /// Whether the cluster records mappings and vanished rows.
    pub has_field_writers: bool,
    /// The fields that the source is to write.
    pub written: Option<v1::SourceMapping>,
    /// Whether a row that is not imported has no user.
    pub has_waiting_rows: bool,
    /// The revisions of the users that the directory has created for such rows.
    created_by_directory: BTreeMap<String, u64>,
}

impl<'a> Revocations<'a> {
    pub fn new(base: &'a v1::PlanBase, mapping: &'a Mapping, options: &'a PlanOptions, log_index: u64) -> Self {
        Revocations {
            base,
            mapping,
            options,
            log_index,
            suspensions: Suspensions::default(),
            enabled: None,
            pending: Vec::new(),
            in_doubt: 0,
            directory: mapping.directory().into(),
            begins_to_own: false,
            has_field_writers: false,
            written: None,
            has_waiting_rows: false,
            created_by_directory: BTreeMap::new(),
        }
    }

    /// Returns the entry, or one that disables its user. Notes a refused row for [`Self::of_refused_rows`].
    pub async fn overrule(
        &mut self,
        link: &mut RetryingClient,
        mut entry: Entry,
        facts: RowFacts,
    ) -> Result<Entry, CliError> {
        if !matches!(entry.verdict, Verdict::Refused | Verdict::Conflict) {
            self.suspensions.note(&entry.username, facts.check);
            return Ok(entry);
        }

        // The user's own row is gone, and this one says nothing about its rights.
        if facts.is_another_user {
            let Some(revision) = self.take_enabled(link, &entry.username).await? else { return Ok(entry) };
            self.in_doubt += 1;
            return Ok(Entry { verdict: Verdict::Disable, revision, has_notes: true, ..entry });
        }

        // A date that cannot be read is recorded as unknown, so that the next one is accepted.
        if self.options.is_same_user(&entry.username) {
            entry.created_at = Some(facts.rights.as_ref().and_then(|rights| rights.created_at).unwrap_or_default());
        }

        if facts.access != Access::Open
            && let Some(revision) = self.take_enabled(link, &entry.username).await?
        {
            self.in_doubt += u64::from(facts.access == Access::Unknown);
            let state = if facts.access == Access::Unknown { "may be closed" } else { "closed" };
            let reason = format!("{state} at the source; nothing else of the row is taken: {}", entry.reason);
            entry = Entry { verdict: Verdict::Disable, revision, reason, ..entry };
        }
        let row = self.pending_row(&entry, facts);
        self.pending.push(row);
        Ok(entry)
    }

    fn pending_row(&self, entry: &Entry, facts: RowFacts) -> PendingRow {
        let tells_password = self.mapping.covers("password") && facts.credentials.is_some();
        let credentials = facts.credentials.unwrap_or_default();
        let rights = facts.rights.unwrap_or_default();
        let untold = GRANTING_FIELDS.into_iter().filter(|field| !self.mapping.covers(field));

        let message = v1::judge_rows_request::Credentials {
            username: entry.username.clone(),
            tells_keys: self.mapping.covers("public_keys") && credentials.keys.is_some(),
            tells_password,
            password_digests: credentials.password_digests(),
            public_keys: credentials.keys.unwrap_or_default(),
            user_json: Some(rights.json),
            created_at: self.options.date_to_compare(&entry.username, rights.created_at),
            untold_fields: untold.map(String::from).collect(),
        };
        PendingRow {
            message,
            needs: rights.needs,
            has_unreadable_password: credentials.is_unreadable,
            is_closed: facts.access != Access::Open,
            is_disabled_now: entry.verdict == Verdict::Disable,
        }
    }

    /// Returns an entry for each user who loses something by one of the noted rows.
    pub async fn of_refused_rows(
        &mut self,
        link: &mut RetryingClient,
        records: &PlannedRecords,
    ) -> Result<Vec<Entry>, CliError> {
        let mut pending = std::mem::take(&mut self.pending).into_iter().map(Ok);
        let mut needed = BTreeSet::new();
        let mut entries = Vec::new();
        while let Some(rows) = batch(&mut pending, |row| size(&row.message) + records.need(&row.needs, &mut needed))? {
            let request = v1::JudgeRowsRequest {
                base: Some(self.base.clone()),
                credentials: rows.iter().map(|row| row.message.clone()).collect(),
                records: records.take_needed(&mut needed),
                directory: self.directory_of_rows().into(),
                owns_users: self.begins_to_own,
                mapping: self.written.clone(),
                has_unseen_groups: self.has_field_writers && records.has_unseen_groups,
                ..Default::default()
            };
            let answer = link.call(async |mut node| node.judge_rows(request.clone()).await).await?;
            self.has_waiting_rows |= answer.has_waiting_rows;
            self.created_by_directory.extend(answer.to_disable);

            for row in &rows {
                // The rights of a closed account need not be known.
                let check = answer.checks.get(&row.message.username).filter(|check| !(check.is_doubt && row.is_closed));
                self.suspensions.note(&row.message.username, check.cloned());
            }
            for revoked in answer.revocations {
                let row = rows.iter().find(|row| row.message.username == revoked.username);
                if let Some(row) = row.filter(|row| !row.is_disabled_now) {
                    self.in_doubt += u64::from(revoked.password && row.has_unreadable_password);
                    entries.push(entry(revoked));
                }
            }
        }
        Ok(entries)
    }

    /// Finds the users that the directory has created under the names of rows that are marked as deleted.
    pub async fn note_deleted_rows(&mut self, link: &mut RetryingClient, names: Vec<String>) -> Result<(), CliError> {
        if names.is_empty() || self.directory_of_rows().is_empty() {
            return Ok(());
        }

        let row = |username| v1::judge_rows_request::Credentials { username, ..Default::default() };
        let request = v1::JudgeRowsRequest {
            base: Some(self.base.clone()),
            credentials: names.into_iter().map(row).collect(),
            directory: self.directory_of_rows().into(),
            ..Default::default()
        };

        // Such a row does not count as waiting, because it would hold the directory back for good.
        let answer = link.call(async |mut node| node.judge_rows(request.clone()).await).await?;
        self.created_by_directory.extend(answer.to_disable);
        Ok(())
    }

    /// Returns the entries that disable the users whom the directory has created for rows that are not imported.
    pub fn of_created_users(&mut self) -> Vec<Entry> {
        let directory =
            if self.directory.is_empty() { "a directory".into() } else { format!("directory {}", self.directory) };
        let reason = format!("{directory} has admitted it, and its row is not imported: check its history");

        let mut entries = Vec::new();
        for (username, revision) in std::mem::take(&mut self.created_by_directory) {
            let entry = Entry::new(None, username, Verdict::Disable, reason.clone());
            entries.push(Entry { revision, has_notes: true, ..entry });
        }
        entries
    }

    /// Returns the directory that may have created a user for a row. If a column names it, any directory may have.
    fn directory_of_rows(&self) -> &str {
        if self.mapping.names_column("checked_by") { ANY_DIRECTORY } else { &self.directory }
    }

    /// Asks for the source's users, and for those that its directory had added when the plan began.
    pub fn request_for_enabled(&self) -> v1::ListImportedRequest {
        v1::ListImportedRequest {
            source: self.base.source.clone(),
            added_by_index: self.log_index,
            owns_users: self.begins_to_own,
            mapping: self.written.clone(),
            ..Default::default()
        }
    }

    async fn take_enabled(&mut self, link: &mut RetryingClient, username: &str) -> Result<Option<u64>, CliError> {
        if self.enabled.is_none() {
            let request = self.request_for_enabled();
            let enabled = self.enabled.insert(HashMap::new());
            link.each_user(request, |user| {
                enabled.insert(user.username, user.revision);
                Ok(())
            })
            .await?;
        }
        Ok(self.enabled.as_mut().and_then(|enabled| enabled.remove(username)))
    }
}

fn size(row: &v1::judge_rows_request::Credentials) -> usize {
    row.public_keys.iter().chain(&row.user_json).map(String::len).sum()
}

fn entry(revoked: v1::ImportRevocation) -> Entry {
    let v1::ImportRevocation { username, revision, public_keys: keys, password, narrowing } = revoked;
    let fields = [("password", password), ("public_keys", !keys.is_empty()), ("rights", !narrowing.is_empty())];
    let fields = Vec::from_iter(fields.into_iter().filter_map(|(field, is_lost)| is_lost.then_some(field))).join(", ");
    let reason = format!("{fields}: revoked at the source; nothing else of the row is taken");
    Entry {
        revision,
        narrowing,
        revocation: Some(LostCredentials { keys, password }),
        ..Entry::new(None, username, Verdict::Change, reason)
    }
}
