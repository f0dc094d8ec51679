//! Plans and stores the roles, folders, groups and address list entries of an import.

use flotilla_model::command::{AdvanceRun, GroupChange, RunStep};
use flotilla_model::{
    BanSpec, Cidr, Command, CommandOutput, Difference, FolderSpec, Followed, GroupSpec, ImportState, ImportedRecord,
    LogIndex, Name, NodeId, Phase, RecordKey, Refusal, Rule, State, WallTime,
};
use flotilla_model::{PlannedRound, codec};
use flotilla_proto::admin::v1::ImportRecord;
use serde_json::Value;

use super::{Importer, StepsOutcome, Verdict};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::json::shape::role_of_json;
use crate::service::Caller;
use crate::service::records::group_members;
use crate::service::records::preview::{flaws_of_folder, flaws_of_group};

impl Importer<'_> {
    pub(super) fn imported_record(&self, state: &State, given: &ImportRecord) -> Result<ImportedRecord, ApiError> {
        let json = self.unsealed_row(&given.json)?;
        let text = |field: &str| json[field].as_str().unwrap_or_default().to_owned();
        Ok(match given.kind.as_str() {
            "role" => {
                // SFTPGo's roles have only a description, so what else an admin has set stays.
                let (name, spec) = role_of_json(state, &json.to_string())?;
                ImportedRecord::Role(name, spec)
            }
            "folder" => {
                let (name, input) = crate::folder_of_json(&json.to_string())?;
                let spec = placed(state, &name, self.service.folder_spec(state, &name, input)?, given.depth_in_home)?;
                ImportedRecord::Folder(name, spec.into())
            }
            "group" => {
                let (name, input) = crate::group_of_json(&json.to_string())?;
                let mut spec = self.service.group_spec(state, &name, input)?;
                // SFTPGo's groups have no retention, so an admin's stays, as it does in a load.
                if json["user_settings"]["filters"]["retention"].is_null()
                    && let Some(stored) = state.record::<GroupSpec>(&name)
                {
                    spec.rules.extend([Rule::Retention(stored.spec.rules.retention.clone())]);
                }
                ImportedRecord::Group(name, spec.into())
            }
            "ip_list_entry" => {
                let range: Cidr = text("ipornet").parse().map_err(|error| ApiError::field("ipornet", error))?;
                ImportedRecord::ListEntry(range, list_entry(&json, text("description"))?)
            }
            _ => return Err(ApiError::field("kind", "not role, folder, group or ip_list_entry")),
        })
    }

    /// Returns the values of a record that cannot work. An invalid record has none, because its verdict refuses it.
    pub(crate) fn record_flaws(&self, state: &State, given: &ImportRecord) -> Vec<String> {
        match self.imported_record(state, given) {
            Ok(ImportedRecord::Folder(_, spec)) => flaws_of_folder(&spec),
            Ok(ImportedRecord::Group(_, spec)) => flaws_of_group(&spec, self.service.storage_folders()),
            Ok(role @ ImportedRecord::Role(..)) => untaken_fields(state, &role),
            Ok(ImportedRecord::ListEntry(..)) | Err(_) => Vec::new(),
        }
    }

    /// Decides what a record would do to an edited one, and does that to `round`. Also returns a note on the held fields.
    /// Returns `None` if the record replaces the stored one, or is in conflict with it.
    pub(crate) async fn held_record_verdict(
        &self,
        round: &mut PlannedRound,
        given: &ImportRecord,
        tries_members: bool,
    ) -> Result<Option<(Verdict, Option<String>)>, ApiError> {
        let record = self.imported_record(&round.trial, given)?;
        let key = record.key();
        if let ImportedRecord::Group(name, group) = &record {
            round.groups.insert(name.clone(), Ok(GroupSpec::clone(group)));
        }

        // An equal record has nothing to overwrite, but the source's values must still be stored.
        let is_overwritten = given.overwrite && round.trial.record_difference(&record) != Some(Difference::default());
        let has_step = round.trial.has_field_writers() || matches!(key, RecordKey::Group(_));
        let followed = round.trial.follow_record(&round.source, &record).filter(|_| has_step && !is_overwritten);
        let Some(Followed { values, given: now, held, disputed }) = followed else { return Ok(None) };

        let mut note = (!held.is_empty()).then(|| format!("held here: {}", held.join(", ")));
        if !disputed.is_empty() {
            let why = format!("{}: held here, and changed at the source", disputed.join(", "));
            if let RecordKey::ListEntry(range) = &key {
                // No user can be suspended for it. A refused entry fails a repeated import, which raises the alert.
                return Err(ApiError::invalid(format!("{why}: `--overwrite ip_list_entry:{range}` replaces it")));
            }
            note = Some(why);
            round.disputes.insert(key.clone(), disputed);
        }

        let difference = round.trial.record_difference(&values).unwrap_or_default();
        if difference.fields.is_empty() && round.trial.last_record(&round.source, &key) == Some(now) {
            return Ok(Some((Verdict::Unchanged, note)));
        }

        let revision = round.trial.record_revision(&key);
        if tries_members {
            try_on_members(&round.trial, &values, revision).await?;
        }
        round.trial.assume_record(&values, WallTime(wall_ms()))?;
        Ok(Some((Verdict::Change { difference, revision }, note)))
    }

    /// Returns the step for a planned record, and the record that this step stores.
    fn record_step(&self, source: &Name, given: &ImportRecord) -> Result<(RunStep, ImportedRecord), ApiError> {
        let state = self.service.local_state();
        let revision = given.revision;
        let change: GroupChange = if given.narrowing.is_empty() {
            match self.imported_record(&state, given)? {
                ImportedRecord::Group(name, group) if given.merges => {
                    GroupChange { name, group: *group, only_revokes: false }
                }
                record if given.merges => {
                    let values = state.follow_record(source, &record).map_or_else(|| record.clone(), |it| it.values);
                    return Ok((RunStep::FollowRecord { record, revision }, values));
                }
                record => return Ok((RunStep::Record { record: record.clone(), revision }, record)),
            }
        } else {
            codec::decode(&given.narrowing).map_err(|error| ApiError::field("narrowing", error))?
        };

        let stored = || state.record::<GroupSpec>(&change.name).map(|row| row.spec.clone());
        let group = state.preview_group_change(source, &change).or_else(stored).unwrap_or_default();
        let record = ImportedRecord::Group(change.name.clone(), group.into());
        Ok((RunStep::ChangeGroup { change: change.into(), revision }, record))
    }

    /// Decides what importing a record would do, and does that to `trial`. Trying a changed group on its members is
    /// slow, so it is optional.
    pub(crate) async fn record_verdict(
        &self,
        trial: &mut State,
        source: &Name,
        given: &ImportRecord,
        tries_members: bool,
    ) -> Result<Verdict, ApiError> {
        let record = self.imported_record(trial, given)?;
        let (standing, revision) = (trial.record_state(source, &record.key()), trial.record_revision(&record.key()));
        let wins = given.overwrite && !matches!(standing, ImportState::OfSource(_));
        let verdict = match (trial.record_difference(&record), standing.conflict(&given.kind).filter(|_| !wins)) {
            (Some(difference), _) if difference.fields.is_empty() => return Ok(Verdict::Unchanged),
            // An existing role serves as it is. `untaken_fields` names what it lacks.
            (Some(_), Some(_)) if matches!(record, ImportedRecord::Role(..)) => return Ok(Verdict::Unchanged),
            (_, Some(why)) => return Ok(Verdict::Conflict(why)),
            (Some(difference), None) => Verdict::Change { difference, revision },
            (None, None) => Verdict::Create,
        };
        if tries_members {
            try_on_members(trial, &record, revision).await?;
        }
        trial.assume_record(&record, WallTime(wall_ms()))?;
        Ok(verdict)
    }

    /// Stores records in order, until one does not fit. Each group's members have the change before the next record.
    pub(crate) async fn import_records(
        &self,
        caller: &Caller,
        source: &Name,
        run: LogIndex,
        records: &[ImportRecord],
    ) -> Result<StepsOutcome, ApiError> {
        let mut outcome = StepsOutcome::default();
        for given in records {
            let (key, done) = if given.removed_range.is_empty() {
                let (step, record) = self.record_step(source, given)?;
                (record.key(), self.import_record(caller, source, run, step, record, given.revision).await?)
            } else {
                let range: Cidr =
                    given.removed_range.parse().map_err(|error| ApiError::field("removed_range", error))?;
                let step = RunStep::RemoveListEntry { range, revision: given.revision };
                (RecordKey::ListEntry(range), self.propose_record(caller, source, run, step).await?)
            };
            match done {
                Ok(unconfirmed) => outcome.unconfirmed.extend(unconfirmed),
                Err(why) => return Ok(StepsOutcome { misfits: [(key.to_string(), why)].into(), ..outcome }),
            }
            if let RecordKey::Group(group) = key {
                outcome.unconfirmed.extend(self.service.await_group(&group).await?);
            }
        }
        Ok(outcome)
    }

    /// Returns the nodes that have not confirmed the change, or the reason why the record does not fit.
    async fn import_record(
        &self,
        caller: &Caller,
        source: &Name,
        run: LogIndex,
        step: RunStep,
        record: ImportedRecord,
        revision: LogIndex,
    ) -> Result<Result<Vec<NodeId>, String>, ApiError> {
        let state = self.service.local_state();
        if state.source(source).is_some_and(|source| state.has_written_record(source, &record.key())) {
            return Ok(Ok(Vec::new()));
        }
        if let Err(error) = try_on_members(&state, &record, revision).await {
            return Ok(Err(error.message));
        }
        self.propose_record(caller, source, run, step).await
    }

    async fn propose_record(
        &self,
        caller: &Caller,
        source: &Name,
        run: LogIndex,
        step: RunStep,
    ) -> Result<Result<Vec<NodeId>, String>, ApiError> {
        let advance = AdvanceRun { source: source.clone(), run, step };
        Ok(match self.propose(caller, Command::AdvanceRun(advance)).await?.reply {
            Ok(CommandOutput::Revoked { nodes, .. }) => {
                Ok(self.service.unconfirmed_by(&nodes, self.service.applied_index()).await)
            }
            Ok(_) => Ok(Vec::new()),
            Err(refusal @ Refusal::Import(_)) => return Err(refusal.into()),
            Err(refusal) => Err(refusal.to_string()),
        })
    }

    /// Waits for the members of the group that an undo has just restored, if any. Returns the unconfirmed nodes.
    pub(super) async fn await_restored_group(&self, source: &Name) -> Result<Vec<NodeId>, ApiError> {
        match self.service.local_state().source(source).map(|source| source.phase.clone()) {
            Some(Phase::UndoingRecords { reached: Some(RecordKey::Group(group)), .. }) => {
                self.service.await_group(&group).await
            }
            _ => Ok(Vec::new()),
        }
    }
}

const ON_NO_STORAGE: &str = "it lies in no storage: make it a [[storage]], or pass --home FROM=TO";

/// Decides what a change of a group would do, and does that to `round`.
pub(super) async fn group_verdict(
    round: &mut PlannedRound,
    change: &GroupChange,
    tries_members: bool,
) -> Result<Verdict, ApiError> {
    let now = round.trial.group_of_change(&round.source, change);
    let followed = now.and_then(|now| round.trial.follow_record(&round.source, &now));
    if let Some(Followed { values, disputed, .. }) = followed.filter(|followed| !followed.disputed.is_empty()) {
        round.disputes.insert(values.key(), disputed);
    }

    let Some(group) = round.trial.preview_group_change(&round.source, change) else { return Ok(Verdict::Unchanged) };
    let record = ImportedRecord::Group(change.name.clone(), group.into());
    let revision = round.trial.record_revision(&record.key());
    let difference = round.trial.record_difference(&record).unwrap_or_default();

    if tries_members {
        try_on_members(&round.trial, &record, revision).await?;
    }
    round.trial.assume_record(&record, WallTime(wall_ms()))?;
    Ok(Verdict::Change { difference, revision })
}

/// Returns a note if a role still differs from its record after the plan, in more than its description.
fn untaken_fields(trial: &State, role: &ImportedRecord) -> Vec<String> {
    let mut fields = trial.record_difference(role).unwrap_or_default().fields;
    fields.retain(|field| field != "description");
    if fields.is_empty() {
        return Vec::new();
    }

    vec![format!("keeps what was set here, unless you pass `--overwrite role:NAME`: {}", fields.join(", "))]
}

async fn try_on_members(state: &State, record: &ImportedRecord, revision: LogIndex) -> Result<(), ApiError> {
    let (Command::PutGroup(put), 1..) = (record.put(revision), revision) else { return Ok(()) };
    group_members::try_on_members(state, put).await.map(drop)
}

/// Roots a folder in the home that lies `depth` components above it, although that home may not exist yet. A folder
/// whose path is unchanged keeps its root.
fn placed(state: &State, name: &Name, spec: FolderSpec, depth: u32) -> Result<FolderSpec, ApiError> {
    let path = spec.location().ok_or_else(|| ApiError::field("mapped_path", ON_NO_STORAGE))?;
    let stored = state.record::<FolderSpec>(name).filter(|row| row.spec.location().as_ref() == Some(&path));
    let home = || path.ancestors().nth(depth.checked_sub(1)? as usize);
    let Some(root) = stored.and_then(|row| row.spec.root.clone()).or_else(home) else { return Ok(spec) };
    let subpath = path.path()[root.path().len()..].trim_start_matches('/').to_owned();
    Ok(FolderSpec { root: Some(root), subpath, ..spec })
}

fn list_entry(json: &Value, description: String) -> Result<BanSpec, ApiError> {
    let [list, mode, protocols] = ["type", "mode", "protocols"].map(|name| json[name].as_i64().unwrap_or_default());
    BanSpec::from_sftpgo(list, mode, protocols, description).map_err(|(field, why)| ApiError::field(field, why))
}
