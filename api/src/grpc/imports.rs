//! The gRPC service `Imports`, which plans, runs and undoes imports of users from other servers.

mod revocations;
mod verdicts;

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::{ImportedUser, LostCredentials, MAX_NOTED_ROWS, RunStep, UserSecrets};
use flotilla_model::level::{ACCOUNTS, IMPORT_REVOCATIONS, MERGES_IMPORTS};
use flotilla_model::{Name, Origin, Phase, Source, State, User, WallTime, check_plain_name, codec};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::imports_server::Imports;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, page_after, page_token};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::logins::numbers;
use crate::sources::imports::{Importer, PlanBase, StepsOutcome, stale};

/// The prefix that ties a page token to the list of imported users.
const LIST: &str = "imported";
const MAX_ROWS: usize = 1_000;
/// The number of imported users that `ListImported` examines per page, before it filters them.
const PAGE: usize = 5_000;
/// The number of Raft commands that one `AdvanceRun` call proposes when it undoes an import.
const UNDO_STEPS_PER_CALL: usize = 5;

#[flotilla_macros::async_impl]
impl Imports for GrpcAdapter {
    async fn list_sources(
        &self,
        request: Request<v1::ListSourcesRequest>,
    ) -> Result<Response<v1::ListSourcesResponse>, Status> {
        let state = self.importer().import_state(&caller(&request)?)?;
        let sources = state.sources().map(|source| source_message(&state, source)).collect();
        Ok(answer(state.applied_index(), v1::ListSourcesResponse { sources }))
    }

    async fn prepare_plan(
        &self,
        request: Request<v1::PreparePlanRequest>,
    ) -> Result<Response<v1::PreparePlanResponse>, Status> {
        let state = self.importer().import_state(&caller(&request)?)?;
        let PlanBase { cluster_id, source, follows, sealed_key } =
            self.importer().plan_base(&state, source(&request.get_ref().source)?)?;
        // A directory with the source's name looks up its new rows.
        let login_hooks =
            Vec::from_iter(self.importer().login_hooks().into_iter().filter(|name| name != source.as_str()));
        let merges = state.feature_level() >= MERGES_IMPORTS;
        let revokes_rights = state.feature_level() >= IMPORT_REVOCATIONS;
        let source_columns = state.source_columns(&source).map(|row| row.columns.clone()).unwrap_or_default();
        let base = Some(v1::PlanBase { cluster_id, source: source.into(), follows, sealed_key });
        let default_parent = self.service.default_parent()?.display().to_string();
        let (takes_records, log_index) = (state.feature_level() >= ACCOUNTS, state.applied_index());
        Ok(answer(
            log_index,
            v1::PreparePlanResponse {
                base,
                default_parent,
                takes_records,
                log_index,
                merges,
                revokes_rights,
                login_hooks,
                source_columns,
            },
        ))
    }

    async fn judge_rows(
        &self,
        request: Request<v1::JudgeRowsRequest>,
    ) -> Result<Response<v1::JudgeRowsResponse>, Status> {
        let state = self.importer().import_state(&caller(&request)?)?;
        Ok(answer(state.applied_index(), self.verdicts(State::clone(&state), request.into_inner()).await?))
    }

    async fn list_imported(
        &self,
        request: Request<v1::ListImportedRequest>,
    ) -> Result<Response<v1::ListImportedResponse>, Status> {
        let state = self.importer().import_state(&caller(&request)?)?;
        let source = source(&request.get_ref().source)?;
        let after = page_after(LIST, &request.get_ref().page_token, name::username)?;
        let page: Vec<&Origin> = state.origins_after(after.as_ref()).take(PAGE).map(AsRef::as_ref).collect();
        let imported =
            page.iter().filter(|origin| origin.source == source).filter_map(|origin| state.user(&origin.username));
        let is_due = |user: &&Arc<User>| {
            user.revision <= request.get_ref().added_by_index && state.origin(&user.username).is_none()
        };
        let added = state.awaiting_import(&source).filter(is_due).take(if after.is_none() { PAGE } else { 0 });
        let users =
            imported.chain(added).filter(|user| user.spec().status == flotilla_model::Status::Enabled).map(|user| {
                v1::list_imported_response::Imported {
                    username: user.username.to_string(),
                    revision: user.revision,
                    edited_by_hand: state.origin(&user.username).is_some_and(|origin| origin.revision != user.revision),
                }
            });
        let next_page_token =
            page.get(PAGE - 1).map(|last| page_token(&state, LIST, &last.username)).unwrap_or_default();
        Ok(answer(state.applied_index(), v1::ListImportedResponse { users: users.collect(), next_page_token }))
    }

    async fn find_folders(
        &self,
        request: Request<v1::FindFoldersRequest>,
    ) -> Result<Response<v1::FindFoldersResponse>, Status> {
        let index = self.importer().import_state(&caller(&request)?)?.applied_index();
        let found = self.importer().find_folders(bounded("paths", request.into_inner().paths)?).await;
        let folders = found.into_iter().map(|(storage, found)| v1::find_folders_response::Folder {
            storage: storage.map(String::from).unwrap_or_default(),
            exists: found.exists,
            problem: found.problem.unwrap_or_default(),
        });
        Ok(answer(index, v1::FindFoldersResponse { folders: folders.collect() }))
    }

    async fn begin_run(&self, request: Request<v1::BeginRunRequest>) -> Result<Response<v1::RunResponse>, Status> {
        let caller = caller(&request)?;
        let v1::BeginRunRequest { base, plan, to_create } = request.into_inner();
        let base = plan_base(base)?;
        let (source, plan) =
            (base.source.clone(), plan.try_into().map_err(|_| ApiError::field("plan", "not 32 bytes"))?);
        self.importer().begin_run(&caller, base, plan, to_create).await?;
        Ok(self.run(&source, StepsOutcome::default()))
    }

    async fn advance_run(&self, request: Request<v1::AdvanceRunRequest>) -> Result<Response<v1::RunResponse>, Status> {
        let caller = caller(&request)?;
        let state = self.importer().import_state(&caller)?;
        let request = request.into_inner();
        let (source, step) = (source(&request.source)?, request.step());
        let steps = self.steps(&source, step, bounded("rows", request.rows)?).await?;
        let advanced = match step {
            Step::Check => StepsOutcome {
                misfits: steps.iter().filter_map(|step| stale(&state, step)).collect(),
                ..StepsOutcome::default()
            },
            Step::Records => {
                self.importer()
                    .import_records(&caller, &source, request.run, &bounded("records", request.records)?)
                    .await?
            }
            Step::Report => self
                .importer()
                .report_round(&caller, &source, &request.failure)
                .await
                .map(|()| StepsOutcome::default())?,
            Step::Follow => {
                self.importer().expect_rounds(&caller, &source, request.period_ms).await?;
                StepsOutcome::default()
            }
            Step::NoteColumns => {
                let steps = vec![RunStep::NoteColumns(request.source_columns)];
                self.importer().advance_run(&caller, &source, request.run, steps).await?
            }
            _ => self.importer().advance_run(&caller, &source, request.run, steps).await?,
        };
        Ok(self.run(&source, advanced))
    }
}

impl GrpcAdapter {
    fn importer(&self) -> Importer<'_> {
        Importer::new(&self.service)
    }

    async fn steps(&self, source: &Name, step: Step, rows: Vec<v1::PlannedRow>) -> Result<Vec<RunStep>, ApiError> {
        use futures::future::try_join_all;
        Ok(match step {
            Step::Unspecified => return Err(ApiError::field("step", "missing")),
            Step::Stage => self
                .importer()
                .staging_steps(source, try_join_all(rows.iter().map(|row| self.planned_user(row))).await?),
            Step::Check | Step::Change => try_join_all(rows.iter().map(|row| self.change(row))).await?,
            Step::Suspend | Step::NoteOverdue | Step::Resume => {
                rows.into_iter().map(|row| suspension_step(step, row)).collect::<Result<_, _>>()?
            }
            Step::NoteRows => rows.chunks(MAX_NOTED_ROWS).map(noting_step).collect::<Result<_, _>>()?,
            Step::Records | Step::Report | Step::Follow | Step::NoteColumns => Vec::new(),
            Step::Show => vec![RunStep::Show],
            Step::Finish => vec![RunStep::Finish],
            Step::Undo | Step::UndoAll => vec![RunStep::Undo { all: step == Step::UndoAll }; UNDO_STEPS_PER_CALL],
        })
    }

    async fn change(&self, row: &v1::PlannedRow) -> Result<RunStep, ApiError> {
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
            return Ok(RunStep::Disable { username: name::username(&row.username)?, revision });
        }
        Ok(match self.planned_user(row).await? {
            (user, secrets) if row.merges => RunStep::Merge { user: user.into(), revision, secrets },
            (user, secrets) if secrets == *UserSecrets::NONE => RunStep::Change { user: user.into(), revision },
            (user, secrets) => RunStep::ChangeWith { user: user.into(), revision, secrets },
        })
    }

    async fn planned_user(&self, row: &v1::PlannedRow) -> Result<(ImportedUser, UserSecrets), ApiError> {
        self.importer().imported_user(&row.user_json, |_| row.password_mark[..].try_into().ok()).await
    }

    fn run(&self, source: &Name, advanced: StepsOutcome) -> Response<v1::RunResponse> {
        let state = self.service.local_state();
        let source = state.source(source).map(|source| source_message(&state, source));
        let (unconfirmed_nodes, log_index) = (numbers(&advanced.unconfirmed), state.applied_index());
        answer(log_index, v1::RunResponse { source, misfits: advanced.misfits, unconfirmed_nodes, log_index })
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

fn source(text: &str) -> Result<Name, ApiError> {
    check_plain_name("source", text)?;
    Ok(Name::parse(text)?)
}

fn plan_base(base: Option<v1::PlanBase>) -> Result<PlanBase, ApiError> {
    let v1::PlanBase { cluster_id, source: name, follows, sealed_key } = base.unwrap_or_default();
    Ok(PlanBase { cluster_id, source: source(&name)?, follows, sealed_key })
}

fn bounded<T>(field: &str, items: Vec<T>) -> Result<Vec<T>, ApiError> {
    if items.len() > MAX_ROWS { Err(ApiError::field(field, format_args!("more than {MAX_ROWS}"))) } else { Ok(items) }
}

fn source_message(state: &State, source: &Source) -> v1::ImportSource {
    use v1::import_source::Phase as Shown;
    let phase = match source.phase {
        Phase::Staging => Shown::Staging,
        Phase::Changing => Shown::Changing,
        Phase::Done => Shown::Done,
        Phase::Undoing { .. } | Phase::UndoingRecords { .. } => Shown::Undoing,
        Phase::Undone => Shown::Undone,
    };
    let failure = state.import_failure(&source.name);
    v1::ImportSource {
        failure: failure.map(|failure| failure.reason.clone()).unwrap_or_default(),
        failing_since: failure.map_or(0, |failure| failure.since),
        suspended: state.suspended_users().filter(|row| row.source == source.name).count() as u64,
        has_stopped: state.import_has_stopped(&source.name, WallTime(wall_ms())),
        name: source.name.to_string(),
        users: state.imported_count(&source.name).into(),
        records: state.imported_record_count(&source.name) as u64,
        run: source.run,
        plan: source.plan.into(),
        begun_at: source.begun_at,
        phase: phase.into(),
        to_create: source.to_create,
        created: source.counts.created,
        changed: source.counts.changed,
        undone: source.counts.undone,
        left: source.counts.left,
    }
}
