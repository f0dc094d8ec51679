//! Plans and stores the roles, folders, groups and address list entries of an import.

use flotilla_auth::name;
use flotilla_model::command::{AdvanceRun, RunStep};
use flotilla_model::level::ACCOUNTS;
use flotilla_model::{
    BanSpec, Cidr, Command, CommandOutput, FolderSpec, GroupSpec, ImportState, ImportedRecord, LogIndex, Name, NodeId,
    Phase, RecordKey, Refusal, RoleSpec, Rule, State, WallTime,
};
use flotilla_proto::admin::v1::ImportRecord;
use serde_json::Value;

use super::{StepsOutcome, Verdict};
use crate::error::ApiError;
use crate::service::{Caller, Service, group_members, wall_ms};

impl Service {
    fn imported_record(&self, state: &State, given: &ImportRecord) -> Result<ImportedRecord, ApiError> {
        self.require_feature_level(ACCOUNTS, "an import of records other than users")?;
        let json = self.unsealed_row(&given.json)?;
        let text = |field: &str| json[field].as_str().unwrap_or_default().to_owned();
        Ok(match given.kind.as_str() {
            "role" => {
                let name = name::record_name(&text("name"))?;
                // No source has ceilings, so those that an admin has set stay.
                let ceilings = state.record::<RoleSpec>(&name).map(|role| role.spec.ceilings).unwrap_or_default();
                ImportedRecord::Role(name, RoleSpec { description: text("description"), ceilings })
            }
            "folder" => {
                let (name, input) = crate::folder_of_json(&json.to_string())?;
                let spec = placed(state, &name, self.folder_spec(state, &name, input)?, given.depth_in_home)?;
                ImportedRecord::Folder(name, spec.into())
            }
            "group" => {
                let (name, input) = crate::group_of_json(&json.to_string())?;
                let mut spec = self.group_spec(state, &name, input)?;
                self.require_readable(&spec.rules)?;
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
            // A role is only a name, so an existing one serves as it is.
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
            let record = self.imported_record(&self.local_state(), given)?;
            let key = record.key();
            match self.import_record(caller, source, run, record, given.revision).await? {
                Ok(unconfirmed) => outcome.unconfirmed.extend(unconfirmed),
                Err(why) => return Ok(StepsOutcome { misfits: [(key.to_string(), why)].into(), ..outcome }),
            }
            if let RecordKey::Group(group) = key {
                outcome.unconfirmed.extend(self.await_group(&group).await?);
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
        record: ImportedRecord,
        revision: LogIndex,
    ) -> Result<Result<Vec<NodeId>, String>, ApiError> {
        let state = self.local_state();
        if state.source(source).is_some_and(|source| state.has_written_record(source, &record.key())) {
            return Ok(Ok(Vec::new()));
        }
        if let Err(error) = try_on_members(&state, &record, revision).await {
            return Ok(Err(error.message));
        }
        let advance = AdvanceRun { source: source.clone(), run, step: RunStep::Record { record, revision } };
        Ok(match self.propose(caller, Command::AdvanceRun(advance)).await?.reply {
            Ok(CommandOutput::Revoked { nodes, .. }) => Ok(self.unconfirmed_by(&nodes, self.applied_index()).await),
            Ok(_) => Ok(Vec::new()),
            Err(refusal @ Refusal::Import(_)) => return Err(refusal.into()),
            Err(refusal) => Err(refusal.to_string()),
        })
    }

    /// Waits for the members of the group that an undo has just restored, if any. Returns the unconfirmed nodes.
    pub(super) async fn await_restored_group(&self, source: &Name) -> Result<Vec<NodeId>, ApiError> {
        match self.local_state().source(source).map(|source| source.phase.clone()) {
            Some(Phase::UndoingRecords { reached: Some(RecordKey::Group(group)), .. }) => {
                self.await_group(&group).await
            }
            _ => Ok(Vec::new()),
        }
    }
}

const ON_NO_STORAGE: &str = "it lies in no storage: make it a [[storage]], or pass --home FROM=TO";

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
