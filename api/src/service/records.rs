//! Lists, reads, creates, replaces, updates and deletes admins, groups, folders and roles. The code is generic over
//! these four types of record.

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_cluster::new_request_id;
use flotilla_model::command::{Delete, Put, WriteCondition};
use flotilla_model::{
    AdminSpec, FolderSpec, GroupSpec, LogIndex, Name, Record, RecordKind, Referrer, RequestId, RoleSpec, Spec, State,
    Status, TokenKind,
};

use super::checks::optional_name;
use super::rows::PageRequest;
use super::{AppliedChange, Caller, Service, wall_ms};
use crate::access::{RecordAction, Verb};
use crate::error::{ApiError, Code};

/// The number of attempts at a partial update when the record changes concurrently.
const TRIES: u128 = 5;

/// The checks and warnings that the API applies to one type of record, in addition to the state machine's validation.
pub trait RecordPolicy: Spec {
    /// Checks that the caller may change a record from `before` to `after`. `after` is `None` for a deletion.
    fn guard(_caller: &Caller, _name: &Name, _before: &Self, _after: Option<&Self>) -> Result<(), ApiError> {
        Ok(())
    }

    /// Returns the name and value of each field that has a value but no effect in this version.
    fn without_effect(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    /// Logs a warning if an update of a record does less than an operator might expect. For example, changing an
    /// admin's password does not revoke the admin's API keys.
    fn warn(_state: &State, _name: &Name, _before: &Self, _after: &Self) {}
}

impl RecordPolicy for GroupSpec {
    /// Returns every non-default field except the description. None of them has an effect, because users do not inherit
    /// their groups' settings.
    fn without_effect(&self) -> Vec<(&'static str, String)> {
        let unset = GroupSpec::default().fields();
        let set = self.fields().into_iter().filter(|field| field.0 != "description" && !unset.contains(field));
        set.collect()
    }
}

impl RecordPolicy for FolderSpec {
    /// Returns `mapped_path` if it is set. It has no effect, because this version does not mount virtual folders.
    fn without_effect(&self) -> Vec<(&'static str, String)> {
        self.fields().into_iter().filter(|field| field.0 == "mapped_path" && !self.mapped_path.is_empty()).collect()
    }
}

impl RecordPolicy for RoleSpec {}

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

    /// Logs a warning if the password of an admin with API keys changes. The keys stay valid, and anyone who knew the
    /// old password could have created one.
    fn warn(state: &State, name: &Name, before: &Self, after: &Self) {
        let keys = api_keys_of(state, name);
        if before.password_hash != after.password_hash && !keys.is_empty() {
            let api_keys = keys.join(", ");
            tracing::warn!(sender = "admin", username = %name, api_keys, "the password is new; the admin's API keys go on");
        }
    }
}

/// Refuses a record with settings that this version would store but not enforce. Records loaded from a dump are exempt.
/// Settings that are unchanged from `before` are accepted too, so that a client can write back a record that it read.
fn refuse_without_effect<S: RecordPolicy>(caller: &Caller, before: Option<&S>, after: &S) -> Result<(), ApiError> {
    if caller.in_bulk {
        return Ok(());
    }
    let stored = before.map(S::without_effect).unwrap_or_default();
    let new = after.without_effect().into_iter().find(|set| !stored.contains(set));
    new.map_or(Ok(()), |(field, _)| Err(ApiError::field(field, "not served in this version: it would change nothing")))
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
        let row = state.record::<S>(&name).cloned().ok_or_else(|| missing(S::KIND, &name).at_state(&state))?;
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
            |after| state.records_after::<S>(after).cloned(),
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
        let rows = state.records_after::<S>(after).take(limit).cloned().collect();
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
        refuse_without_effect(caller, None, &spec)?;
        let put = Put { name: name.clone(), expected: WriteCondition::Absent, spec: spec.clone() };
        let changed = self.change(caller, id, S::put(put)).await?;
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
                refuse_without_effect(caller, Some(&row.spec), &spec)?;
            }
            Ok(S::put(Put { name: name.clone(), expected: WriteCondition::of(expected), spec }))
        };
        let before = self.local_state();
        let changed = self.change_on(caller, id, put).await?;
        self.warn::<S>(&before, &name);
        Ok(changed)
    }

    pub(super) fn warn<S: RecordPolicy>(&self, before: &State, name: &Name) {
        let after = self.local_state();
        if let (Some(before), Some(row)) = (before.record::<S>(name), after.record::<S>(name)) {
            S::warn(&after, name, &before.spec, &row.spec);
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
            refuse_without_effect(caller, Some(&row.spec), &spec)?;
            Ok(S::put(Put { name: name.clone(), expected: WriteCondition::of(expected.or(Some(row.revision))), spec }))
        };
        let id = id.unwrap_or_else(new_request_id);
        let before = self.local_state();
        let mut tries = 1;
        let mut done = self.change_on(caller, Some(id), put).await;
        while expected.is_none() && tries < TRIES && is_mismatch(&done) {
            // Use a new id, because the previous one would replay the refusal.
            done = self.change_on(caller, Some(attempt_id(id, tries)), put).await;
            tries += 1;
        }
        if done.is_ok() {
            self.warn::<S>(&before, name);
        }
        // Report the caller's id, not a derived one.
        done.map(|done| AppliedChange { request_id: id, ..done })
            .map_err(|error| ApiError { request_id: error.request_id.and(Some(id)), ..error })
    }

    pub async fn delete_record<S: RecordPolicy>(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: Name,
        expected_revision: Option<LogIndex>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Delete, S::KIND))?;
        let delete = |state: &State| {
            if let Some(row) = state.record::<S>(&name) {
                S::guard(caller, &name, &row.spec, None)?;
            }
            Ok(S::delete(Delete { name, expected_revision }))
        };
        self.change_on(caller, id, delete).await
    }
}

fn is_mismatch(done: &Result<AppliedChange, ApiError>) -> bool {
    done.as_ref().is_err_and(|error| error.code == Code::RevisionMismatch)
}

/// Derives the request id for attempt number `at` of a record update. The server repeats an update when the record
/// changes concurrently. The ids are deterministic, so if the client retries its request, each attempt gets its
/// original reply.
///
/// The low bits of `request` are preserved, because ids that a client generates within one millisecond may differ only
/// in those bits.
fn attempt_id(request: RequestId, at: u128) -> RequestId {
    RequestId(request.0 ^ at << 40)
}

pub(crate) fn missing(kind: RecordKind, name: &Name) -> ApiError {
    ApiError::not_found(format!("{} {name} does not exist", kind.word().replace('_', " ")))
}

/// Lists the users, admins and groups that refer to a record, up to [`MAX_NAMED`] in total. Users that the caller may
/// not see are omitted.
pub(crate) fn visible_referrers(caller: &Caller, state: &State, kind: RecordKind, name: &Name) -> ReferrerNames {
    let mut by = ReferrerNames::default();
    let seen = |referrer: &&Referrer| match referrer {
        Referrer::User(name) => state.user(name).is_some_and(|user| caller.sees(user)),
        _ => true,
    };
    for referrer in state.referrers(kind, name).filter(seen).take(MAX_NAMED) {
        match referrer {
            Referrer::User(name) => by.users.push(name.to_string()),
            Referrer::Admin(name) => by.admins.push(name.to_string()),
            Referrer::Group(name) => by.groups.push(name.to_string()),
            Referrer::Folder(_) | Referrer::Role(_) => {}
        }
    }
    by
}

const MAX_NAMED: usize = 1000;

#[derive(Default)]
pub(crate) struct ReferrerNames {
    pub users: Vec<String>,
    pub admins: Vec<String>,
    pub groups: Vec<String>,
}
