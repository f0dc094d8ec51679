//! The gRPC service `Imports`, which plans, runs and undoes imports of users from other servers.

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::RunStep;
use flotilla_model::{Name, Origin, Phase, Source, State, User, WallTime};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::imports_server::Imports;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, page_after, page_token};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::activity::logins::numbers;
use crate::sources::imports::input::{bounded, mapped_fields, plan_base, source};
use crate::sources::imports::{Importer, PlanBase, StepsOutcome, listing, ownership, stale};

/// The prefix that ties a page token to the list of imported users.
const LIST: &str = "imported";
/// The prefix for the list of the other imported records.
const RECORD_LIST: &str = "imported_records";
/// The number of imported users that `ListImported` examines per page, before it filters them.
const PAGE: usize = 5_000;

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
        let source_columns = state.source_columns(&source).map(|row| row.columns.clone()).unwrap_or_default();
        let owns_users = state.owns_users(&source);
        let mapping = state.source_mapping(&source).map(|mapping| v1::SourceMapping {
            fields: mapping.fields.iter().cloned().collect(),
            directories: mapping.directories.iter().cloned().collect(),
            is_retired: mapping.is_retired,
        });
        let waiting_directory = self.importer().waiting_directory(&state, &source).unwrap_or_default().to_owned();
        let base = Some(v1::PlanBase { cluster_id, source: source.into(), follows, sealed_key });
        let default_parent = self.service.default_parent()?.display().to_string();
        let log_index = state.applied_index();
        Ok(answer(
            log_index,
            v1::PreparePlanResponse {
                base,
                default_parent,
                log_index,
                login_hooks,
                source_columns,
                owns_users,
                mapping,
                waiting_directory,
                has_field_writers: state.has_field_writers(),
                // The command line of 0.5.0 leaves out each part of an import that is not confirmed here.
                takes_records: true,
                merges: true,
                revokes_rights: true,
                removes_entries: true,
                holds_directories: true,
                allows_owners: true,
            },
        ))
    }

    async fn judge_rows(
        &self,
        request: Request<v1::JudgeRowsRequest>,
    ) -> Result<Response<v1::JudgeRowsResponse>, Status> {
        let state = self.importer().import_state(&caller(&request)?)?;
        Ok(answer(state.applied_index(), self.importer().verdicts(State::clone(&state), request.into_inner()).await?))
    }

    async fn list_imported(
        &self,
        request: Request<v1::ListImportedRequest>,
    ) -> Result<Response<v1::ListImportedResponse>, Status> {
        let mut state = self.importer().import_state(&caller(&request)?)?;
        let source = source(&request.get_ref().source)?;
        if request.get_ref().owns_users {
            Arc::make_mut(&mut state).assume_owning(&source, WallTime(wall_ms()));
        }
        if let Some(mapping) = &request.get_ref().mapping {
            Arc::make_mut(&mut state).assume_mapping(&source, &mapped_fields(mapping)?, WallTime(wall_ms()));
        }

        if request.get_ref().records {
            return Ok(answer(state.applied_index(), page_of_records(&state, &source, &request.get_ref().page_token)?));
        }
        let after = page_after(LIST, &request.get_ref().page_token, name::username)?;
        let page: Vec<&Origin> = state.origins_after(after.as_ref()).take(PAGE).map(AsRef::as_ref).collect();
        let next_page_token = page.get(PAGE - 1).map(|last| page_token(LIST, &last.username)).unwrap_or_default();
        let imported = users_of(&state, &source, &page);
        if request.get_ref().edits {
            let looked_up = ownership::looked_up(&state, &source).take(if after.is_none() { PAGE } else { 0 });
            let edits =
                imported.chain(looked_up).filter_map(|user| ownership::edits_of(&state, &source, user, None)).collect();
            let page = v1::ListImportedResponse { edits, next_page_token, ..Default::default() };
            return Ok(answer(state.applied_index(), page));
        }

        let is_due = |user: &&Arc<User>| {
            user.revision <= request.get_ref().added_by_index && state.origin(&user.username).is_none()
        };
        let added = state.awaiting_import(&source).filter(is_due).take(if after.is_none() { PAGE } else { 0 });
        let with_closed = request.get_ref().with_closed;
        let is_listed =
            |user: &&Arc<User>| state.is_open_for_import(user) || (with_closed && !state.marks(user).is_gone);
        let users = imported.chain(added).filter(is_listed).map(|user| v1::list_imported_response::Imported {
            username: user.username.to_string(),
            revision: user.revision,
            edited_by_hand: !state.held_fields(&source, user).is_empty(),
            is_closed: !state.is_open_for_import(user),
        });
        let page = v1::ListImportedResponse { users: users.collect(), next_page_token, ..Default::default() };
        Ok(answer(state.applied_index(), page))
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
        let steps = self.importer().steps(&source, step, bounded("rows", request.rows)?).await?;
        let advanced = match step {
            Step::Check => StepsOutcome {
                misfits: steps.iter().filter_map(|step| stale(&state, &source, step)).collect(),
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
            Step::NoteDirectory => {
                self.importer().note_directory(&caller, &source, request.directory, request.has_waiting_rows).await?;
                StepsOutcome::default()
            }
            Step::NoteDeletedRows => {
                let names = request.deleted_names.into_iter().collect();
                self.importer().note_deleted_rows(&caller, &source, request.directory, names).await?;
                StepsOutcome::default()
            }
            Step::OwnUsers => self.importer().own_users(&caller, &source, request.planned_at).await?,
            Step::ReleaseUsers => {
                self.importer().set_owner(&caller, &source, false).await?;
                StepsOutcome::default()
            }
            Step::NoteColumns => {
                let steps = vec![RunStep::NoteColumns(request.source_columns)];
                self.importer().advance_run(&caller, &source, request.run, steps).await?
            }
            Step::NoteMapping => {
                let mapping = request.mapping.unwrap_or_default();
                let fields = mapped_fields(&mapping)?;
                let directories = bounded("directories", mapping.directories)?.into_iter().collect();
                let steps = vec![RunStep::NoteMapping { fields, directories }];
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

    fn run(&self, source: &Name, advanced: StepsOutcome) -> Response<v1::RunResponse> {
        let state = self.service.local_state();
        let source = state.source(source).map(|source| source_message(&state, source));
        let (unconfirmed_nodes, log_index) = (numbers(&advanced.unconfirmed), state.applied_index());
        answer(log_index, v1::RunResponse { source, misfits: advanced.misfits, unconfirmed_nodes, log_index })
    }
}

/// Returns the users that `source` has imported. An admin may have added a later user under the name of a removed one.
fn users_of<'a>(state: &'a State, source: &Name, origins: &[&Origin]) -> impl Iterator<Item = &'a Arc<User>> {
    let own = origins.iter().filter(move |origin| state.follows_source(source, &origin.username));
    own.filter_map(|origin| state.user(&origin.username))
}

fn page_of_records(state: &State, source: &Name, token: &str) -> Result<v1::ListImportedResponse, ApiError> {
    let after = page_after(RECORD_LIST, token, listing::parse_key)?;
    let page = Vec::from_iter(state.record_origins_after(after).take(PAGE));

    let records = page.iter().filter_map(|origin| listing::record(state, source, &origin.key)).collect();
    let next = page.get(PAGE - 1).map(|last| page_token(RECORD_LIST, listing::key_text(&last.key)));
    Ok(v1::ListImportedResponse { next_page_token: next.unwrap_or_default(), records, ..Default::default() })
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
        owns_users: state.owns_users(&source.name),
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
