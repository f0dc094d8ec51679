//! Validates all records of a dump, before the first is written.

use std::collections::BTreeMap;

use flotilla_auth::name;
use flotilla_model::{AdminSpec, FolderSpec, GroupSpec, Name, RoleSpec, UserSpec, Username};
use serde_json::Value;

use super::{DumpInput, VERSION};
use crate::error::ApiError;
use crate::rest::extract::FromJsonBody;
use crate::rest::json::UserBody;
use crate::rest::records::{parse_name, path};
use crate::rest::shape::JsonRecord;
use crate::service::Service;
use crate::service::checks::is_lock;
use crate::service::progress::LoadGuard;
use crate::service::records::RecordPolicy;
use crate::service::unsupported::{check_groups, check_logins};
use crate::service::users::OmittedFields;

/// The maximum number of records that the response reports as having settings without effect.
const MAX_LISTED: usize = 100;

/// A user parsed from a dump, with flags for the fields that the dump omits.
pub(super) type UserRow = (Username, crate::WithSecret<UserSpec>, OmittedFields);
/// An admin, group, folder or role parsed from a dump. The flag is true if the dump omits a field whose stored value
/// must be kept.
pub(super) type Row<S> = (Name, (S, bool));

/// The validated records of a dump, in write order.
#[derive(Default)]
pub(super) struct ValidatedDump {
    pub roles: Vec<Row<RoleSpec>>,
    pub folders: Vec<Row<FolderSpec>>,
    pub groups: Vec<Row<GroupSpec>>,
    pub users: Vec<UserRow>,
    pub admins: Vec<Row<AdminSpec>>,
}

impl ValidatedDump {
    pub async fn read(service: &Service, loading: &LoadGuard, body: DumpInput) -> Result<ValidatedDump, ApiError> {
        let unserved = [
            ("api_keys", body.api_keys),
            ("shares", body.shares),
            ("event_actions", body.event_actions),
            ("event_rules", body.event_rules),
            ("ip_lists", body.ip_lists),
        ];
        for (section, rows) in unserved {
            if rows.is_some_and(|rows| !rows.is_empty()) {
                return Err(ApiError::field(section, "not served in this version: leave the section out"));
            }
        }
        if let Some(version) = body.version.filter(|version| *version > VERSION) {
            return Err(ApiError::field("version", format_args!("{version}: the newest supported is {VERSION}")));
        }
        let dump = ValidatedDump {
            roles: parse_records(service, loading, body.roles).await?,
            folders: parse_records(service, loading, body.folders).await?,
            groups: parse_records(service, loading, body.groups).await?,
            users: parse_users(service, loading, body.users).await?,
            admins: parse_records(service, loading, body.admins).await?,
        };
        // The users of Flotilla's own dump get the rights that they had before.
        if body.left_out.is_null() {
            dump.check_served(service)?;
        }
        Ok(dump)
    }

    fn check_served(&self, service: &Service) -> Result<(), ApiError> {
        let state = service.local_state();
        let groups = BTreeMap::from_iter(self.groups.iter().map(|(name, (spec, _))| (name, spec)));
        self.users.iter().enumerate().try_for_each(|(at, (name, user, _))| {
            check_groups(&state, name, &user.record.groups, |group| groups.get(group).copied())
                .and_then(|()| check_logins(&state, name, &user.record.filters))
                .map_err(|error| in_row("users", at, error))
        })
    }

    /// Lists the dump's groups and folders that have settings which this version does not enforce. These records are
    /// still loaded.
    pub fn without_effect(&self) -> Vec<String> {
        fn named<S: RecordPolicy>((name, (spec, _)): &Row<S>) -> Option<String> {
            let fields: Vec<&str> = spec.without_effect().into_iter().map(|(field, _)| field).collect();
            (!fields.is_empty()).then(|| format!("{} {name}: {}", S::KIND.word(), fields.join(", ")))
        }
        self.groups.iter().filter_map(named).chain(self.folders.iter().filter_map(named)).take(MAX_LISTED).collect()
    }
}

fn in_row(section: &str, at: usize, error: ApiError) -> ApiError {
    ApiError { message: format!("{section}[{at}]: {}", error.message), ..error }
}

async fn parse_records<S: JsonRecord>(
    service: &Service,
    loading: &LoadGuard,
    rows: Option<Vec<Value>>,
) -> Result<Vec<Row<S>>, ApiError> {
    let rows = rows.unwrap_or_default();
    let mut read = Vec::with_capacity(rows.len());
    for (at, row) in rows.into_iter().enumerate() {
        let of_row = |error| in_row(&path::<S>(), at, error);
        let body = S::Body::from_json(row).map_err(of_row)?;
        S::validate_dump_row(&body).map_err(of_row)?;
        let has_omissions = S::omits_fields(&body);
        let (name, spec) = S::spec(service, body).await.map_err(of_row)?;
        read.push((parse_name::<S>(&name).map_err(of_row)?, (spec, has_omissions)));
        loading.checked_one();
    }
    Ok(read)
}

async fn parse_users(
    service: &Service,
    loading: &LoadGuard,
    rows: Option<Vec<Value>>,
) -> Result<Vec<UserRow>, ApiError> {
    let rows = rows.unwrap_or_default();
    let mut read = Vec::with_capacity(rows.len());
    for (at, row) in rows.into_iter().enumerate() {
        let of_row = |error| in_row("users", at, error);
        let mut body = UserBody::from_json(row).map_err(of_row)?;
        let name = name::username(&body.username).map_err(|error| of_row(error.into()))?;
        let has_none = is_lock(body.password.as_deref(), body.password_kind).map_err(of_row)?;
        if has_none {
            body.password = None;
        }
        let status = body.status.is_none();
        let spec = service.spec(&name, body.into()).await.map_err(of_row)?;
        let omitted = OmittedFields { status, password: spec.record.password_hash.is_none() && !has_none };
        read.push((name, spec, omitted));
        loading.checked_one();
    }
    Ok(read)
}
