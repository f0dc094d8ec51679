//! Turns the rows of a plan into the steps of a run.

use flotilla_auth::name;
use flotilla_model::command::{ImportedUser, LostCredentials, MAX_NOTED_ROWS, RowMode, RowWrite, RunStep, UserSecrets};
use flotilla_model::{Name, codec};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;

use super::Importer;
use crate::error::ApiError;

/// The number of Raft commands that one `AdvanceRun` call proposes when it undoes an import.
const UNDO_STEPS_PER_CALL: usize = 5;

impl Importer<'_> {
    pub(crate) async fn steps(
        &self,
        source: &Name,
        step: Step,
        rows: Vec<v1::PlannedRow>,
    ) -> Result<Vec<RunStep>, ApiError> {
        use futures::future::try_join_all;
        Ok(match step {
            Step::Unspecified => return Err(ApiError::field("step", "missing")),
            Step::Stage => {
                self.staging_steps(source, try_join_all(rows.iter().map(|row| self.planned_user(row))).await?)
            }
            Step::Check | Step::Change => try_join_all(rows.iter().map(|row| self.change(source, row))).await?,
            Step::Suspend | Step::NoteOverdue | Step::Resume => {
                rows.into_iter().map(|row| suspension_step(step, row)).collect::<Result<_, _>>()?
            }
            Step::NoteRows => rows.chunks(MAX_NOTED_ROWS).map(noting_step).collect::<Result<_, _>>()?,
            Step::Records
            | Step::Report
            | Step::Follow
            | Step::NoteColumns
            | Step::NoteMapping
            | Step::NoteDirectory
            | Step::NoteDeletedRows
            | Step::OwnUsers
            | Step::ReleaseUsers => Vec::new(),
            Step::Retire => vec![RunStep::Retire],
            Step::Show => vec![RunStep::Show],
            Step::Finish => vec![RunStep::Finish],
            Step::Undo | Step::UndoAll => vec![RunStep::Undo { all: step == Step::UndoAll }; UNDO_STEPS_PER_CALL],
        })
    }

    async fn change(&self, source: &Name, row: &v1::PlannedRow) -> Result<RunStep, ApiError> {
        let revision = row.revision;
        if let Some(v1::ImportRevocation { public_keys: keys, password, narrowing, .. }) = row.revocation.clone() {
            let (username, revoked) = (name::username(&row.username)?, LostCredentials { keys, password });
            if narrowing.is_empty() {
                return Ok(RunStep::Revoke { username, revision, revoked });
            }
            let row = codec::decode(&narrowing).map_err(|error| ApiError::field("narrowing", error))?;
            return Ok(RunStep::Narrow { username, revision, revoked, row });
        }
        if row.user_json.is_empty() {
            let username = name::username(&row.username)?;
            return Ok(if row.is_gone {
                RunStep::Vanish { username, revision }
            } else {
                RunStep::Disable { username, revision }
            });
        }

        let state = self.service.local_state();
        let (user, secrets) = self.planned_user(row).await?;
        Ok(state.row_step(source, RowWrite { user, revision, secrets, mode: mode(row.merges, row.renews) }))
    }

    async fn planned_user(&self, row: &v1::PlannedRow) -> Result<(ImportedUser, UserSecrets), ApiError> {
        self.imported_user(&row.user_json, row.renews, |_| row.password_mark[..].try_into().ok()).await
    }
}

/// Reads the two flags of a row's verdict.
pub(super) fn mode(merges: bool, renews: bool) -> RowMode {
    match (renews, merges) {
        (true, _) => RowMode::Renews,
        (false, true) => RowMode::KeepsHeld,
        (false, false) => RowMode::Overwrites,
    }
}

fn suspension_step(step: Step, row: v1::PlannedRow) -> Result<RunStep, ApiError> {
    let username = name::username(&row.username)?;
    if step == Step::Resume {
        return Ok(RunStep::Resume { username });
    }
    Ok(RunStep::Suspend { username, reason: row.failure, locks_out: step == Step::Suspend })
}

fn noting_step(rows: &[v1::PlannedRow]) -> Result<RunStep, ApiError> {
    let mut dates = Vec::new();
    for row in rows {
        dates.push((name::username(&row.username)?, row.created_at));
    }
    Ok(RunStep::NoteRows(dates))
}
