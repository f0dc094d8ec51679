//! Prepares the folders that a user or a group is about to mount.
//!
//! SFTPGo's clients put a folder's quota on each mount, and it is moved to the folder here. A folder that was stored
//! without a root gets one.

use std::collections::BTreeMap;

use flotilla_model::command::{CreateUser, Put, ReplaceUser, UserChange, WithFilesystem, WriteCondition};
use flotilla_model::{
    Command, CommandId, FolderSpec, GroupSpec, Mount, Name, RecordKind, Referrer, RequestId, Rule, State, WallTime,
};

use super::dry_run::apply_to_clone;
use super::generic::visible_record;
use crate::access::{RecordAction, Verb};
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::request::retry::{TRIES, is_mismatch};
use crate::service::{Caller, Service};

/// Removes the positive quotas from `mounts`, and returns the mounts as they were.
pub fn take_quotas(mounts: &mut [Mount]) -> Vec<Mount> {
    let requested = mounts.to_vec();
    for mount in mounts {
        (mount.quota_size, mount.quota_files) = (mount.quota_size.min(0), mount.quota_files.min(0));
    }
    requested
}

pub(super) fn mounts_of(change: &mut UserChange) -> &mut [Mount] {
    match change {
        UserChange::Create(CreateUser { spec, .. }) | UserChange::Replace(ReplaceUser { spec, .. }) => {
            // A mutable borrow would allocate the rules of a user who has none.
            if spec.rules.mounts.is_empty() { &mut [] } else { &mut spec.rules.mounts }
        }
        UserChange::Update(update) => {
            let mounts = update.patch.rules.iter_mut().find_map(|rule| match rule {
                Rule::Mounts(mounts) => Some(mounts.as_mut_slice()),
                _ => None,
            });
            mounts.unwrap_or_default()
        }
        UserChange::Delete(_) => &mut [],
    }
}

/// The limits that mounts request for their folder. 0 leaves a limit as it is.
#[derive(Clone, Copy, Default)]
pub(crate) struct RequestedQuota {
    size: u64,
    files: u64,
}

impl RequestedQuota {
    /// Collects the requests for each mounted folder. Fails if two mounts of a folder disagree.
    pub fn by_folder<'a>(mounts: impl IntoIterator<Item = &'a Mount>) -> Result<BTreeMap<Name, Self>, ApiError> {
        let mut quotas = BTreeMap::<Name, Self>::new();
        for mount in mounts {
            let quota = quotas.entry(mount.folder.clone()).or_default();
            for (limit, given) in [(&mut quota.size, mount.quota_size), (&mut quota.files, mount.quota_files)] {
                let Ok(given @ 1..) = u64::try_from(given) else { continue };
                if ![0, given].contains(limit) {
                    return Err(refused(&mount.folder, "it has one quota, but its mounts give different ones"));
                }
                *limit = given;
            }
        }
        Ok(quotas)
    }

    pub fn apply(self, folder: &mut FolderSpec) {
        for (limit, given) in [(&mut folder.quota_size, self.size), (&mut folder.quota_files, self.files)] {
            if given != 0 {
                *limit = given;
            }
        }
    }
}

impl Service {
    /// Writes the changes of folders that `command` needs. It writes none if a trial refuses `command`.
    pub(super) async fn prepare_folders(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        owner: &Referrer,
        mounts: &[Mount],
        command: &Command,
    ) -> Result<(), ApiError> {
        let is_retry = |state: &State| id.is_some_and(|id| state.answer_of(id).is_some() || state.has_forgotten(id));
        if mounts.is_empty() || is_retry(&self.local_state()) {
            return Ok(());
        }
        command.check_bounds()?;
        // Concurrent requests may prepare the same folders, and each of their writes can cost one attempt.
        for _ in 0..TRIES + mounts.len() as u128 {
            let state = self.local_state();
            if creates_existing(&state, command) {
                return Ok(());
            }
            let (puts, trial) = self.plan_folders(caller, &state, owner, mounts)?;
            if !puts.is_empty() {
                try_command(trial, command.clone()).await?;
            }
            let written = self.write_folders(caller, puts).await;
            if !is_mismatch(&written) {
                return written.map_err(|error| ApiError { request_id: id, ..error });
            }
        }
        Err(ApiError::new(Code::Conflict, "virtual_folders: the folders keep changing: try again"))
    }

    async fn write_folders(&self, caller: &Caller, puts: Vec<Command>) -> Result<(), ApiError> {
        for put in puts {
            self.change(caller, None, put).await?;
        }
        Ok(())
    }

    /// Returns the commands that prepare the folders of `mounts`, and the state that they lead to.
    pub(super) fn plan_folders(
        &self,
        caller: &Caller,
        state: &State,
        owner: &Referrer,
        mounts: &[Mount],
    ) -> Result<(Vec<Command>, State), ApiError> {
        let (mut puts, mut trial) = (Vec::new(), state.clone());
        for (name, quota) in RequestedQuota::by_folder(mounts)? {
            // The state machine refuses the mount of a missing folder, or of another tenant's.
            let Ok(folder) = visible_record::<FolderSpec>(caller, state, &name) else { continue };
            let mut spec = folder.spec.clone();
            quota.apply(&mut spec);
            if spec != folder.spec {
                check_quota_change(caller, state, owner, &name, &folder.spec)?;
            }
            if spec.root.is_none() {
                self.locate(&trial, &name, &mut spec).map_err(|error| refused(&name, &error.message))?;
            }
            if spec != folder.spec {
                let put = Command::PutFolder(Put { name, expected: WriteCondition::Revision(folder.revision), spec });
                trial = apply_to_clone(&trial, CommandId::Unnumbered, put.clone())
                    .map_err(|refusal| refused(&folder.name, &refusal.to_string()))?;
                puts.push(put);
            }
        }
        Ok((puts, trial))
    }
}

async fn try_command(state: State, command: Command) -> Result<(), ApiError> {
    // A trial on the members of a large group would hold up other tasks.
    let trial = tokio::task::spawn_blocking(move || {
        if let Command::PutGroup(put) = &command {
            state.try_group(put, WallTime(wall_ms()))?;
        }
        apply_to_clone(&state, CommandId::Unnumbered, command).map(drop)
    });
    Ok(trial.await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))??)
}

/// Returns whether a command creates a record that exists. A load relies on that refusal, so no other may precede it.
fn creates_existing(state: &State, command: &Command) -> bool {
    match command {
        Command::CreateUser(create)
        | Command::WithFilesystem(WithFilesystem { change: UserChange::Create(create), .. }) => {
            state.user(&create.username).is_some()
        }
        Command::PutGroup(put) => {
            put.expected == WriteCondition::Absent && state.record::<GroupSpec>(&put.name).is_some()
        }
        _ => false,
    }
}

fn check_quota_change(
    caller: &Caller,
    state: &State,
    owner: &Referrer,
    name: &Name,
    folder: &FolderSpec,
) -> Result<(), ApiError> {
    caller.authorize(Verb::Record(RecordAction::Update, RecordKind::Folder)).map_err(|error| {
        let why = format!("the mount would change its quota: {}", error.message);
        ApiError { code: error.code, ..refused(name, &why) }
    })?;
    let (size, files) = (folder.quota_size, folder.quota_files);
    if (size, files) != (0, 0) && state.referrers(RecordKind::Folder, name).any(|other| other != owner) {
        let why = format!("others share its quota_size {size} and quota_files {files}: change them on the folder");
        return Err(refused(name, &why));
    }
    Ok(())
}

fn refused(folder: &Name, why: &str) -> ApiError {
    ApiError::field("virtual_folders", format_args!("folder {folder}: {why}"))
}
