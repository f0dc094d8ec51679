//! Loads a dump, and counts what became of its records.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_cluster::new_request_id;
use flotilla_model::command::AccountCommand;
use flotilla_model::{AccountId, Command, FolderSpec, Name, RecordKind, RequestId, Username};
use parking_lot::Mutex;

use super::validate::{ListRow, Row, UserRow, ValidatedDump};
use super::{DumpInput, Dumps, SftpgoOptions};
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::json::shape::{JsonRecord, replace};
use crate::service::activity::progress::LoadGuard;
use crate::service::request::request_context;
use crate::service::{AppliedChange, Caller, Service, change_each, merge_outcomes};

/// The most records that are deduplicated one by one. Each uses two request ids. The cluster must retain all of them
/// until the load ends, plus those of other requests.
pub(crate) const MAX_RECORDS_WITH_ID: usize = 2_000;

/// What a load does with a record that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadMode {
    Replace,
    Skip,
    /// Replaces it, and ends the sessions of all users in the dump.
    ReplaceAndDisconnect,
}

/// Which users and folders of a dump get a quota scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanAfterLoad {
    Nobody,
    All,
    WithQuota,
}

/// How to load a dump.
pub struct LoadOptions {
    pub mode: LoadMode,
    pub scan: ScanAfterLoad,
    /// `FROM=TO` rewrites homes at or below the folder FROM to the same place below TO. Empty rewrites none.
    pub home: String,
    pub sftpgo: SftpgoOptions,
}

/// The result of a complete load.
pub struct LoadOutcome {
    pub changed: AppliedChange,
    /// The sections that had records, in write order. `None` if an earlier request with this id did the load.
    pub sections: Option<Vec<SectionCounts>>,
    /// The first 100 records with settings that were stored but are not enforced.
    pub without_effect: Vec<String>,
    /// What became of the event rules, and the records that do not work as in SFTPGo.
    pub notes: Vec<String>,
}

/// What became of the records of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SectionCounts {
    pub kind: RecordKind,
    pub created: u64,
    pub replaced: u64,
    pub skipped: u64,
}

impl Dumps<'_> {
    /// Validates a whole dump and then writes it. After an error that is not definite, a part may be written.
    ///
    /// A retry of a complete load under the same `id` changes nothing. A retry of an incomplete one writes its records
    /// again if it has more than 2,000.
    pub async fn load_dump(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        mut dump: DumpInput,
        options: LoadOptions,
    ) -> Result<LoadOutcome, ApiError> {
        caller.authorize(Verb::Load)?;
        if !options.home.is_empty() {
            let (from, to) = options.home.split_once('=').ok_or_else(|| ApiError::field("home", "expected FROM=TO"))?;
            dump.rewrite_homes(from, to);
        }
        let numbered = id.is_some() && dump.rows() <= MAX_RECORDS_WITH_ID;
        let (id, records) = (id.unwrap_or_else(new_request_id), dump.rows() as u64);
        if let Some(changed) = self.service.loaded_before(id).await? {
            return Ok(LoadOutcome { changed, sections: None, without_effect: Vec::new(), notes: Vec::new() });
        }
        let loading = &self.service.loads.begin(id, records);
        let with_id = |error: ApiError| ApiError { request_id: Some(id), ..error };
        let mut notes = dump.fit(self.service, caller, &options).await.map_err(with_id)?;
        notes.extend(dump.check_sections().map_err(with_id)?);
        let dump = ValidatedDump::read(self.service, loading, dump).await.map_err(with_id)?;
        if options.mode != LoadMode::Skip {
            dump.check_owners(&self.service.local_state()).map_err(with_id)?;
        }
        if options.mode != LoadMode::Skip
            && let Some(warning) = dump.kept_passwords(&self.service.local_state())
        {
            // The list of warnings is short, and may be full.
            notes.push(warning.clone());
            request_context::warn(warning);
        }

        let (without_effect, caller) = (dump.without_effect(self.service), &caller.clone().in_bulk());
        let writer = Writer { service: self.service, caller, loading, options, numbered, sections: Mutex::default() };
        // Part of the dump may be written. Report the load's id, not the failed record's.
        let unsure = |error: ApiError| ApiError { request_id: Some(id), definite: false, ..error };
        let written = writer.write(dump).await.map_err(unsure)?;
        let noted = self.service.note_load(caller, id, records).await.map_err(unsure)?;
        let changed = written.into_iter().fold(noted, AppliedChange::merge);
        Ok(LoadOutcome { changed, sections: Some(writer.sections.into_inner()), without_effect, notes })
    }
}

/// Writes the validated records, concurrently within each section.
struct Writer<'a> {
    service: &'a Service,
    caller: &'a Caller,
    loading: &'a LoadGuard,
    options: LoadOptions,
    /// Whether each record gets request ids. It is then written only once across retries.
    numbered: bool,
    sections: Mutex<Vec<SectionCounts>>,
}

/// Two request ids for writing one record: the first to create it, the second to replace it if it exists. Both are
/// `None` if the records are not numbered.
type Ids = (Option<RequestId>, Option<RequestId>);

impl Writer<'_> {
    async fn write(&self, loaded: ValidatedDump) -> Result<Option<AppliedChange>, ApiError> {
        let ValidatedDump { roles, folders, groups, users, admins, ip_lists, directory_groups } = loaded;
        let names: Vec<Username> = users.iter().map(|(name, ..)| name.clone()).collect();
        let folder_names: Vec<Name> = folders.iter().map(|(name, _)| name.clone()).collect();
        // The blocks hold before a new user can log in.
        let mut done = self.write_ip_lists(ip_lists).await?;
        done = merge_outcomes(done, self.write_records(roles).await?);
        done = merge_outcomes(done, self.write_records(folders).await?);
        done = merge_outcomes(done, self.write_records(groups).await?);
        done = merge_outcomes(done, self.write_users(users, &directory_groups).await?);
        done = merge_outcomes(done, self.write_records(admins).await?);
        if self.options.mode == LoadMode::ReplaceAndDisconnect {
            done = merge_outcomes(done, self.service.disconnect_users(self.caller, &names).await?);
        }
        Ok(merge_outcomes(done, self.scan(&names, &folder_names).await?))
    }

    async fn scan(&self, users: &[Username], folders: &[Name]) -> Result<Option<AppliedChange>, ApiError> {
        let scan = async |account| {
            let want = Command::Account(AccountCommand::WantScan { account, force: false });
            match self.service.change(self.caller, None, want).await {
                // The user or the folder was deleted in the meantime.
                Err(_) if self.service.local_state().account(account).is_none() => Ok(None),
                done => done.map(Some),
            }
        };
        change_each(self.accounts_to_scan(users, folders), scan).await
    }

    fn accounts_to_scan(&self, users: &[Username], folders: &[Name]) -> Vec<AccountId> {
        let state = self.service.local_state();
        let is_wanted = |size: u64, files: u64| match self.options.scan {
            ScanAfterLoad::Nobody => false,
            ScanAfterLoad::All => true,
            ScanAfterLoad::WithQuota => size != 0 || files != 0,
        };
        let users = users.iter().filter_map(|name| state.user(name));
        let of_users = users.filter(|user| is_wanted(user.quota_size, user.quota_files)).map(|user| user.account);
        let folders = folders.iter().filter_map(|name| Some(&state.record::<FolderSpec>(name)?.spec));
        let folders = folders.filter(|folder| is_wanted(folder.quota_size, folder.quota_files));
        let of_folders = folders.filter_map(|folder| Some(state.folder_account(folder)?.id));
        BTreeSet::from_iter(of_users.chain(of_folders)).into_iter().collect()
    }

    fn numbered<R>(&self, rows: Vec<R>) -> Vec<(Ids, R)> {
        let ids = || self.numbered.then(|| self.loading.next_ids()).unzip();
        rows.into_iter().map(|row| (ids(), row)).collect()
    }

    async fn write_records<S: JsonRecord>(&self, rows: Vec<Row<S>>) -> Result<Option<AppliedChange>, ApiError> {
        let write = async |((first, second), (name, parsed)): (Ids, Row<S>)| {
            let created = self.service.create_record(self.caller, first, name.clone(), parsed.0.clone()).await;
            let replacement = replace(self.service, self.caller, second, name.clone(), None, parsed);
            let done = self.finish_record(S::KIND, created.map(|(changed, ..)| changed), replacement).await;
            done.map_err(|error| write_error(S::KIND, name.as_str(), error))
        };
        change_each(self.numbered(rows), write).await
    }

    async fn write_ip_lists(&self, rows: Vec<ListRow>) -> Result<Option<AppliedChange>, ApiError> {
        let (kind, absent) = (RecordKind::IpListEntry, Some(flotilla_model::command::WriteCondition::Absent));
        let write = async |((first, second), (range, spec)): (Ids, ListRow)| {
            let created = self.service.put_ban(self.caller, first, range, absent, spec.clone()).await;
            let replacement = self.service.put_ban(self.caller, second, range, None, spec);
            let done = self.finish_record(kind, created, replacement).await;
            done.map_err(|error| write_error(kind, &range.to_string(), error))
        };
        change_each(self.numbered(rows), write).await
    }

    async fn write_users(
        &self,
        rows: Vec<UserRow>,
        directory_groups: &BTreeMap<Username, Command>,
    ) -> Result<Option<AppliedChange>, ApiError> {
        let write = async |((first, second), (name, spec, omitted)): (Ids, UserRow)| {
            let created = self.service.store_new_user(self.caller, first, name.clone(), spec.clone()).await;
            let replacement = self.service.replace_user(self.caller, second, name.clone(), None, spec, omitted);
            let done = self.finish_record(RecordKind::User, created.map(|created| created.changed), replacement).await;
            let in_user = |error| write_error(RecordKind::User, name.as_str(), error);
            let Some(done) = done.map_err(in_user)? else { return Ok(None) };

            let Some(note) = directory_groups.get(&name) else { return Ok(Some(done)) };
            let noted = self.service.change(self.caller, None, note.clone()).await;
            noted.map(|noted| Some(done.merge(noted))).map_err(in_user)
        };
        change_each(self.numbered(rows), write).await
    }

    /// Counts a record after the attempt to create it. Runs `replacement` if the record exists and is not skipped.
    async fn finish_record(
        &self,
        kind: RecordKind,
        created: Result<AppliedChange, ApiError>,
        replacement: impl Future<Output = Result<AppliedChange, ApiError>>,
    ) -> Result<Option<AppliedChange>, ApiError> {
        let (changed, count): (_, fn(&mut SectionCounts)) = match created {
            Ok(changed) => (Some(changed), |counts| counts.created += 1),
            Err(error) if error.code != Code::AlreadyExists => return Err(error),
            Err(_) if self.options.mode == LoadMode::Skip => (None, |counts| counts.skipped += 1),
            Err(_) => (Some(replacement.await?), |counts| counts.replaced += 1),
        };
        let mut sections = self.sections.lock();
        let begun = sections.pop_if(|last| last.kind == kind);
        let mut counts = begun.unwrap_or(SectionCounts { kind, created: 0, replaced: 0, skipped: 0 });
        count(&mut counts);
        sections.push(counts);
        self.loading.wrote_one();
        Ok(changed)
    }
}

fn write_error(kind: RecordKind, name: &str, error: ApiError) -> ApiError {
    let word = kind.word();
    let message = format!("{word} {name}: {} (earlier records of the dump may be loaded already)", error.message);
    ApiError { message, ..error }
}
