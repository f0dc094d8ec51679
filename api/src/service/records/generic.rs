//! Lists, reads, creates, replaces, updates and deletes admins, groups, folders and roles. The code is generic over
//! these four types of record.

use std::sync::Arc;

use flotilla_auth::name;

use flotilla_model::command::{Delete, Put, WriteCondition};
use flotilla_model::level::ENDS_API_KEYS;
use flotilla_model::{
    AdminSpec, Command, FolderSpec, GroupSpec, LogIndex, Mount, Name, Record, RecordKind, RequestId, SealedSecret,
    Spec, State, Status, TokenKind,
};

use super::mounts::take_quotas;
use super::preview::Subject;
use super::{foreign_homes, retention_changes};
use crate::access::{RecordAction, Verb};
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::callers::visibility::sees_record;
use crate::service::request::checks::optional_name;
use crate::service::request::retry::retry_on_mismatch;
use crate::service::request::rows::PageRequest;
use crate::service::{AppliedChange, Caller, Service};

/// The checks and warnings that the API applies to one type of record, in addition to the state machine's validation.
pub trait RecordPolicy: Spec {
    /// Checks that the caller may change a record from `before` to `after`. `after` is `None` for a deletion.
    fn guard(_caller: &Caller, _name: &Name, _before: &Self, _after: Option<&Self>) -> Result<(), ApiError> {
        Ok(())
    }

    /// Checks a record that is about to be written. The records of a dump are not checked.
    fn check(&self, _state: &State, _name: &Name) -> Result<(), ApiError> {
        Ok(())
    }

    /// Returns the mounts that the record puts in force.
    fn mounts(&mut self) -> &mut [Mount] {
        &mut []
    }

    /// Returns the sealed settings of the record's own store, if they are new.
    fn new_store(&self) -> Option<&[u8]> {
        None
    }

    /// Logs a warning if an update of a record does less than an operator might expect. For example, changing an
    /// admin's password does not revoke the admin's API keys.
    fn warn(_state: &State, _name: &Name, _before: &Self, _after: &Self) {}

    /// Like [`Self::warn`], for a new record.
    fn warn_of_new(&self, _state: &State) {}

    /// Returns the subject of a preview, if this kind of record has one.
    fn subject(_name: &Name) -> Option<Subject> {
        None
    }

    /// Gives all warnings about the record's creation or change between two states.
    fn warn_between(before: &State, after: &State, name: &Name) {
        match (before.record::<Self>(name), after.record::<Self>(name)) {
            (Some(was), Some(is)) => Self::warn(after, name, &was.spec, &is.spec),
            (None, Some(is)) => is.spec.warn_of_new(after),
            _ => {}
        }
        match (Self::KIND, before.record::<Self>(name)) {
            (RecordKind::Group, Some(_)) => retention_changes::warn_of_group(before, after, name),
            (RecordKind::Admin, Some(_)) => warn_of_removed_tokens(before, after),
            (RecordKind::Folder, None) => retention_changes::warn_of_folder(after, name),
            _ => {}
        }
    }
}

impl RecordPolicy for GroupSpec {
    fn subject(name: &Name) -> Option<Subject> {
        Some(Subject::Group(name.clone()))
    }

    fn check(&self, state: &State, name: &Name) -> Result<(), ApiError> {
        retention_changes::check_group(state, name, self)
    }

    fn warn(state: &State, name: &Name, before: &Self, after: &Self) {
        if !before.is_active && !after.virtual_folders.is_empty() && after.is_active {
            foreign_homes::warn_of_joined(state, name);
        }
        if before.is_dormant() && after.is_active {
            crate::service::request::request_context::warn(format!(
                "group {name} was dormant, and this change puts all its settings in force"
            ));
        }
    }

    fn mounts(&mut self) -> &mut [Mount] {
        if self.is_active { &mut self.virtual_folders } else { &mut [] }
    }

    fn new_store(&self) -> Option<&[u8]> {
        self.new_secret.as_deref()
    }
}

impl RecordPolicy for FolderSpec {
    fn subject(name: &Name) -> Option<Subject> {
        Some(Subject::Folder(name.clone()))
    }

    fn warn(state: &State, _name: &Name, before: &Self, after: &Self) {
        if before.location() != after.location() {
            after.warn_of_new(state);
        }
    }

    fn warn_of_new(&self, state: &State) {
        foreign_homes::warn_of_folder(state, self);
    }

    fn new_store(&self) -> Option<&[u8]> {
        self.new_secret.as_deref()
    }
}

impl RecordPolicy for AdminSpec {
    /// Prevents admins from locking themselves out.
    fn guard(caller: &Caller, name: &Name, before: &Self, after: Option<&Self>) -> Result<(), ApiError> {
        if caller.admin.as_ref() != Some(name) {
            return Ok(());
        }
        let why = match after {
            None => "you cannot delete yourself",
            Some(after) if after.status == Status::Disabled => "you cannot disable yourself",
            Some(after) if after.permissions != before.permissions => "you cannot change your own permissions",
            Some(after) if after.role != before.role => "you cannot change your own role",
            Some(_) => return Ok(()),
        };
        Err(ApiError::invalid(why))
    }

    /// Refuses to turn API keys off while apply would leave the admin's own keys in force.
    fn check(&self, state: &State, name: &Name) -> Result<(), ApiError> {
        let allowed_keys = state.record::<AdminSpec>(name).is_some_and(|row| row.spec.allow_api_key_auth);
        let leaves_keys = state.feature_level() < ENDS_API_KEYS && !api_keys_of(state, name).is_empty();
        if allowed_keys && !self.allow_api_key_auth && leaves_keys {
            let text = "filters.allow_api_key_auth: remove the admin's API keys first, or finish the upgrade";
            return Err(ApiError::new(Code::Conflict, text));
        }
        Ok(())
    }

    /// Logs a warning if the password of an admin with API keys changes. The keys stay valid, and anyone who knew the
    /// old password could have created one.
    fn warn(state: &State, name: &Name, before: &Self, after: &Self) {
        let keys = api_keys_of(state, name);
        if before.password_hash != after.password_hash && !keys.is_empty() {
            let api_keys = keys.join(", ");
            tracing::warn!(
                sender = "admin",
                username = %name,
                api_keys,
                "the password is new; the admin's API keys go on"
            );
        }
    }
}

/// Names the tokens and API keys that the change of an admin has removed, because their jobs now fail.
fn warn_of_removed_tokens(before: &State, after: &State) {
    const MAX_NAMED: usize = 10;
    let lasting = before.tokens().filter(|token| !matches!(token.kind, TokenKind::Login { .. }));
    let removed = lasting.filter(|token| after.token(&token.name).is_none());
    let names = Vec::from_iter(removed.take(MAX_NAMED).map(|token| token.name.as_str()));

    if !names.is_empty() {
        let text = format!("the admin's tokens and API keys are removed, among them {}", names.join(", "));
        crate::service::request::request_context::warn(text);
    }
}

/// Returns the ids of the API keys bound to an admin.
fn api_keys_of(state: &State, name: &Name) -> Vec<String> {
    let id = |kind: &TokenKind| match kind {
        TokenKind::ApiKey { id, admin: Some(admin), .. } if admin == name => Some(id.to_string()),
        _ => None,
    };
    state.tokens().filter_map(|row| id(&row.kind)).collect()
}

impl Service {
    pub async fn record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        name: &str,
        stale: bool,
    ) -> Result<(Arc<State>, Arc<Record<S>>), ApiError> {
        caller.authorize(Verb::Record(RecordAction::Get, S::KIND))?;
        let name = name::record_name(name)?;
        let state = self.state(stale).await?;
        let row = visible_record(caller, &state, &name)?;
        Ok((state, row))
    }

    pub async fn records<S: RecordPolicy>(
        &self,
        caller: &Caller,
        rows: PageRequest,
        stale: bool,
    ) -> Result<(Arc<State>, Vec<Arc<Record<S>>>), ApiError> {
        caller.authorize(Verb::Record(RecordAction::List, S::KIND))?;
        let state = self.state(stale).await?;
        let after = optional_name("after", &rows.after)?;
        let rows = rows.take(
            after.as_ref(),
            |row: &Arc<Record<S>>| &row.name,
            |after| {
                state.records_after::<S>(after).filter(|row| sees_record(caller, &state, S::KIND, &row.name)).cloned()
            },
        );
        Ok((state, rows))
    }

    /// Returns up to `limit` records in name order, starting after the name `after`.
    pub async fn records_after<S: RecordPolicy>(
        &self,
        caller: &Caller,
        after: Option<&Name>,
        limit: usize,
        stale: bool,
    ) -> Result<(Arc<State>, Vec<Arc<Record<S>>>), ApiError> {
        caller.authorize(Verb::Record(RecordAction::List, S::KIND))?;
        let state = self.state(stale).await?;
        let rows = state
            .records_after::<S>(after)
            .filter(|row| sees_record(caller, &state, S::KIND, &row.name))
            .take(limit)
            .cloned()
            .collect();
        Ok((state, rows))
    }

    pub async fn create_record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: Name,
        spec: S,
    ) -> Result<(AppliedChange, Arc<State>, Arc<Record<S>>), ApiError> {
        caller.authorize(Verb::Record(RecordAction::Create, S::KIND))?;

        let put = Put { name: name.clone(), expected: WriteCondition::Absent, spec: spec.clone() };
        let before = self.local_state();
        self.prepare(caller, id, put.clone()).await?;
        let changed = self.change(caller, id, put_command(put)).await?;
        self.report_record::<S>(caller, &before, &name, &changed).await;
        let state = self.local_state();
        let there = state.record::<S>(&name).map(|row| (row.incarnation, Arc::clone(row)));
        let called = format!("{} {name}", S::KIND.word());
        let now = wall_ms();
        let as_made =
            |at| Arc::new(Record { name, incarnation: at, revision: at, created_at: now, updated_at: now, spec });
        let row = changed.record(there, as_made, &called)?;
        Ok((changed, state, row))
    }

    pub async fn replace_record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: Name,
        expected: Option<LogIndex>,
        spec: S,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Update, S::KIND))?;
        let put = |state: &State| {
            if let Some(row) = state.record::<S>(&name) {
                S::guard(caller, &name, &row.spec, Some(&spec))?;
            }
            Ok(Put { name: name.clone(), expected: WriteCondition::of(expected), spec: spec.clone() })
        };
        self.put_record(caller, id, &name, put).await
    }

    /// Writes the record that `put` derives from the current state.
    async fn put_record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: &Name,
        put: impl Fn(&State) -> Result<Put<S>, ApiError>,
    ) -> Result<AppliedChange, ApiError> {
        let before = self.local_state();
        // `change_on` reports a failure, unless the request is a retry that has its answer already.
        if let Ok(put) = put(&before) {
            self.prepare(caller, id, put).await?;
        }
        // The report must not count what others have changed before the last attempt.
        let before = parking_lot::Mutex::new(State::clone(&before));
        let command = |state: &State| {
            before.lock().clone_from(state);
            put(state).map(put_command)
        };
        let changed = self.change_on(caller, id, command).await?;
        self.report_record::<S>(caller, &before.into_inner(), name, &changed).await;
        Ok(changed)
    }

    /// Tests a record's new store, and prepares the folders that it mounts.
    async fn prepare<S: RecordPolicy>(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        mut put: Put<S>,
    ) -> Result<(), ApiError> {
        if !caller.in_bulk {
            put.spec.check(&self.local_state(), &put.name)?;
        }
        if let Some(sealed) = put.spec.new_store().filter(|_| !caller.in_bulk) {
            self.probe_store(SealedSecret::name_for_record(S::KIND, &put.name), sealed).await?;
        }
        let (owner, mounts) = (S::referrer(&put.name), take_quotas(put.spec.mounts()));
        self.prepare_folders(caller, id, &owner, &mounts, &S::put(put)).await
    }

    async fn report_record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        before: &State,
        name: &Name,
        changed: &AppliedChange,
    ) {
        let after = self.local_state();
        if S::KIND == RecordKind::Group {
            self.warn_of_reach(caller, before, &after, super::reach::Changed::Group(name.clone())).await;
        }
        S::warn_between(before, &after, name);
        // The report must not count a later change of somebody else.
        let is_latest = after.record::<S>(name).is_some_and(|row| row.revision <= changed.index);
        if let Some(subject) = S::subject(name).filter(|_| is_latest) {
            self.report(caller, before, &after, subject).await;
        }
    }

    /// Applies `edit` to the current record. Without an expected revision, it retries after a concurrent change.
    pub async fn edit_record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: &Name,
        expected: Option<LogIndex>,
        edit: impl Fn(&mut S) -> Result<(), ApiError>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Update, S::KIND))?;
        let put = |state: &State| {
            let row = state.record::<S>(name).ok_or_else(|| missing(S::KIND, name).at_state(state))?;
            let mut spec = row.spec.clone();
            edit(&mut spec)?;
            S::guard(caller, name, &row.spec, Some(&spec))?;

            Ok(Put { name: name.clone(), expected: WriteCondition::of(expected.or(Some(row.revision))), spec })
        };
        retry_on_mismatch(id, expected, |id| self.put_record(caller, id, name, put)).await
    }

    pub async fn delete_record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: Name,
        expected_revision: Option<LogIndex>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Delete, S::KIND))?;
        if S::KIND == RecordKind::Group {
            self.drop_idle_members(caller, &name, expected_revision).await?;
        }
        self.change_on(caller, id, |state| delete_command::<S>(caller, state, Delete { name, expected_revision })).await
    }
}

pub(super) fn delete_command<S: RecordPolicy>(
    caller: &Caller,
    state: &State,
    deletion: Delete,
) -> Result<Command, ApiError> {
    if let Some(row) = state.record::<S>(&deletion.name) {
        S::guard(caller, &deletion.name, &row.spec, None)?;
    }
    Ok(S::delete(deletion))
}

fn put_command<S: RecordPolicy>(mut put: Put<S>) -> Command {
    take_quotas(put.spec.mounts());
    S::put(put)
}

pub(in crate::service) fn visible_record<S: Spec>(
    caller: &Caller,
    state: &State,
    name: &Name,
) -> Result<Arc<Record<S>>, ApiError> {
    let row = state.record::<S>(name).filter(|_| sees_record(caller, state, S::KIND, name));
    row.cloned().ok_or_else(|| missing(S::KIND, name).at_state(state))
}

pub(crate) fn missing(kind: RecordKind, name: &Name) -> ApiError {
    ApiError::not_found(format!("{} {name} does not exist", kind.word().replace('_', " ")))
}
