//! Turns the fields of a request into a virtual folder, and reads and recounts its usage.

use std::path::{Component, Path};

use flotilla_auth::name;
use flotilla_model::command::AccountCommand;
use flotilla_model::{Command, FolderSpec, LogIndex, Name, RecordKind, RequestId, Root, State};
use flotilla_proto::admin::v1;
use flotilla_proto::convert;
use serde_json::Value;

use super::filesystem::WithSecret;
use super::generic::visible_record;
use super::record_input::{FolderInput, cannot_change};
use super::users::MAX_PAGE;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::callers::visibility::sees_record;
use crate::service::request::request_context;
use crate::service::{AppliedChange, Caller, Service};

impl Service {
    /// Validates a request's folder fields and converts them to the record to store.
    pub fn folder_spec(&self, state: &State, name: &Name, input: FolderInput) -> Result<FolderSpec, ApiError> {
        let FolderInput { mapped_path, filesystem, description, quota_size, quota_files } = input;
        let mut spec = FolderSpec { mapped_path, description, quota_size, quota_files, ..FolderSpec::default() };
        self.set_location(state, name, &mut spec, &filesystem)?;
        Ok(spec)
    }

    /// Copies the fields of `input` that `mask` names to `spec`.
    pub(crate) fn patch_folder(
        &self,
        name: &Name,
        spec: &mut FolderSpec,
        mask: &[String],
        input: &FolderInput,
    ) -> Result<(), ApiError> {
        let mut filesystem = None;
        for field in mask {
            match field.as_str() {
                "description" => spec.description.clone_from(&input.description),
                "quota_size" => spec.quota_size = input.quota_size,
                "quota_files" => spec.quota_files = input.quota_files,
                "filesystem" => filesystem = Some(&input.filesystem),
                // A folder on its own store has no path. A client that sends that back keeps the store.
                "mapped_path" if input.mapped_path.is_empty() && spec.mapped_path.is_empty() => {}
                "mapped_path" => {
                    spec.mapped_path.clone_from(&input.mapped_path);
                    filesystem.get_or_insert(&Value::Null);
                }
                other => return Err(cannot_change(other)),
            }
        }
        filesystem.map_or(Ok(()), |filesystem| self.set_location(&self.local_state(), name, spec, filesystem))
    }

    /// Places a folder on the store that `filesystem` describes, or else at its `mapped_path`.
    fn set_location(
        &self,
        state: &State,
        name: &Name,
        spec: &mut FolderSpec,
        filesystem: &Value,
    ) -> Result<(), ApiError> {
        if let Some(WithSecret { record, sealed }) = self.store_of(state, RecordKind::Folder, name, filesystem)? {
            (spec.mapped_path, spec.new_secret) = (String::new(), sealed);
            place(state, name, spec, &record);
            return Ok(());
        }
        (spec.root, spec.subpath) = (None, String::new());
        if spec.mapped_path.is_empty() {
            return Ok(());
        }
        check_absolute(&spec.mapped_path)?;
        // Earlier versions took any path, so one outside the storages is refused only when it is mounted.
        if let Err(error) = self.locate(state, name, spec) {
            request_context::warn(format!("{}, so folder {name} cannot be mounted", error.message));
        }
        Ok(())
    }

    /// Sets a folder's root and subpath from its `mapped_path`.
    pub(super) fn locate(&self, state: &State, name: &Name, spec: &mut FolderSpec) -> Result<(), ApiError> {
        let renamed = |error: ApiError| ApiError::field("mapped_path", error.message.trim_start_matches("home_dir: "));
        let location = self.root_of(&spec.mapped_path).map_err(renamed)?;
        place(state, name, spec, &location);
        Ok(())
    }

    /// Requests a scan that recounts a folder's usage. `force` is as in [`Service::request_scan`].
    pub async fn request_folder_scan(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: &str,
        force: bool,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::ScanQuota)?;
        let name = name::record_name(name)?;
        let want = |state: &State| {
            let folder = visible_record::<FolderSpec>(caller, state, &name)?;
            let text = format!("folder {name} is not counted yet: mount it, or save it with a path on a storage");
            let account = state.folder_account(&folder.spec).ok_or_else(|| ApiError::new(Code::Conflict, text))?.id;
            Ok(Command::Account(AccountCommand::WantScan { account, force }))
        };
        self.change_on(caller, id, want).await
    }

    /// Lists the waiting and running scans of folders, with the log index that they were read at.
    pub async fn folder_scans(&self, caller: &Caller) -> Result<(LogIndex, Vec<v1::FolderScan>), ApiError> {
        caller.authorize(Verb::ListScans)?;
        let state = self.state(false).await?;
        let scans = state.records_after::<FolderSpec>(None).filter_map(|folder| {
            convert::folder_scan(&state, folder)
                .filter(|_| sees_record(caller, &state, RecordKind::Folder, &folder.name))
        });
        Ok((state.applied_index(), scans.take(MAX_PAGE).collect()))
    }
}

/// Returns the bytes and files that a folder's quota is held against. A folder inside a home has that home's usage.
pub fn folder_usage(state: &State, folder: &FolderSpec) -> (u64, u64) {
    let used = state.folder_account(folder).map(|account| account.used.at_least_zero()).unwrap_or_default();
    (used.bytes.unsigned_abs(), used.files.unsigned_abs())
}

pub(crate) fn place(state: &State, name: &Name, spec: &mut FolderSpec, location: &Root) {
    let (root, subpath) = state.place_folder(name, location);
    (spec.root, spec.subpath) = (Some(root), subpath);
}

fn check_absolute(mapped_path: &str) -> Result<(), ApiError> {
    let path = Path::new(mapped_path);
    if path.is_absolute() && path.components().all(|part| matches!(part, Component::RootDir | Component::Normal(_))) {
        return Ok(());
    }
    Err(ApiError::field("mapped_path", format_args!("{mapped_path:?} is not an absolute path")))
}
