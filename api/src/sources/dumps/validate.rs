//! Validates all records of a dump, before the first is written.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_auth::name;
use flotilla_model::command::{CreateUser, Put, WriteCondition};
use flotilla_model::{
    AdminSpec, BanSpec, Command, FolderSpec, GroupSpec, HTTP, Name, RoleSpec, State, UserSpec, Username,
};
use serde_json::Value;

use super::{DumpInput, VERSION};
use crate::error::ApiError;
use crate::json::body::FromJsonBody;
use crate::json::ip_lists::IpListEntryInput;
use crate::json::shape::{JsonRecord, parse_name, path};
use crate::json::user::UserBody;
use crate::service::Service;
use crate::service::activity::progress::LoadGuard;
use crate::service::records::groups::dormant_settings;
use crate::service::records::omitted::OmittedFields;
use crate::service::records::preview::{flaws_of_folder, flaws_of_group, flaws_of_settings};
use crate::service::records::unsupported::check_groups;
use crate::service::request::checks::is_lock;
use crate::sources::imports::Importer;

/// The maximum number of records that the response reports as having settings without effect.
const MAX_LISTED: usize = 100;
/// The most names in one warning, which must fit in a header.
const MAX_NAMED: usize = 10;

/// A user parsed from a dump, with flags for the fields that the dump omits.
pub(super) type UserRow = (Username, crate::WithSecret<UserSpec>, OmittedFields);
/// An admin, group, folder or role parsed from a dump, with the fields that the dump omits.
pub(super) type Row<S> = (Name, (S, OmittedFields));

/// An entry of the block list or the safe list.
pub(super) type ListRow = (flotilla_model::Cidr, BanSpec);

/// The validated records of a dump, in write order.
#[derive(Default)]
pub(super) struct ValidatedDump {
    pub roles: Vec<Row<RoleSpec>>,
    pub folders: Vec<Row<FolderSpec>>,
    pub groups: Vec<Row<GroupSpec>>,
    pub users: Vec<UserRow>,
    pub admins: Vec<Row<AdminSpec>>,
    pub ip_lists: Vec<ListRow>,
    /// The commands that record which groups a directory gave to each user.
    pub directory_groups: BTreeMap<Username, Command>,
}

impl ValidatedDump {
    pub async fn read(service: &Service, loading: &LoadGuard, body: DumpInput) -> Result<ValidatedDump, ApiError> {
        if let Some(version) = body.version.filter(|version| *version > VERSION) {
            return Err(ApiError::field("version", format_args!("{version}: the newest supported is {VERSION}")));
        }
        let (is_own, folders) = (!body.left_out.is_null(), parse_records(service, loading, body.folders).await?);
        let group = |(at, row)| {
            loading.checked_one();
            super::groups::parse(service, &folders, is_own, row).map_err(|error| in_row("groups", at, error))
        };
        let groups = body.groups.into_iter().flatten().enumerate().map(group).collect::<Result<_, _>>()?;
        let mut dump = ValidatedDump {
            roles: parse_records(service, loading, body.roles).await?,
            folders,
            groups,
            users: parse_users(service, loading, body.users).await?,
            admins: parse_records(service, loading, body.admins).await?,
            ip_lists: parse_ip_lists(loading, body.ip_lists)?,
            directory_groups: super::directory_groups::parse(body.directory_groups.unwrap_or_default())?,
        };
        // The users of Flotilla's own dump get the rights that they had before.
        if is_own {
            dump.omit_no_rules();
        } else {
            dump.check_served(service)?;
            for (_, user, _) in &mut dump.users {
                Importer::new(service).drop_unused_password(&mut user.record);
            }
        }
        dump.check_rules()?;
        dump.complete_folders(&service.local_state())?;
        Ok(dump)
    }

    /// Makes the load clear the rules and quotas that the dump does not have.
    fn omit_no_rules(&mut self) {
        let of_groups = self.groups.iter_mut().map(|(_, (_, omitted))| omitted);
        let of_folders = self.folders.iter_mut().map(|(_, (_, omitted))| omitted);
        for omitted in self.users.iter_mut().map(|(_, _, omitted)| omitted).chain(of_groups).chain(of_folders) {
            *omitted = OmittedFields { status: omitted.status, ..OmittedFields::default() };
        }
    }

    /// Refuses the rules that the state machine would refuse only after a part of the dump is written.
    fn check_rules(&self) -> Result<(), ApiError> {
        for (at, (name, (spec, _))) in self.roles.iter().enumerate() {
            let put = Put { name: name.clone(), expected: WriteCondition::Absent, spec: spec.clone() };
            Command::PutRole(put).check_bounds().map_err(|refusal| in_row("roles", at, refusal.into()))?;
        }
        for (at, (name, (spec, _))) in self.groups.iter().enumerate() {
            let put = Put { name: name.clone(), expected: WriteCondition::Absent, spec: spec.clone() };
            Command::PutGroup(put).check_bounds().map_err(|refusal| in_row("groups", at, refusal.into()))?;
        }
        for (at, (name, user, _)) in self.users.iter().enumerate().filter(|(_, row)| !row.1.record.rules.is_empty()) {
            let create = CreateUser { username: name.clone(), spec: user.record.clone() };
            Command::CreateUser(create).check_bounds().map_err(|refusal| in_row("users", at, refusal.into()))?;
        }
        Ok(())
    }

    /// Refuses a change of a user whom an import owns. Apply would do so only after a part of the dump is written.
    pub fn check_owners(&self, state: &State) -> Result<(), ApiError> {
        for (at, (name, loaded, omitted)) in self.users.iter().enumerate() {
            let Some(user) = state.user(name).filter(|user| state.owner_of(user).is_some()) else { continue };

            let mut spec = user.spec();
            omitted.patch(state, name, loaded.record.clone()).apply(&mut spec);
            let checked = match loaded.sealed {
                Some(_) if state.owns_field(user, "home_dir") => state.check_not_owned(user, "filesystem"),
                _ => state.check_owned_edit(user, &spec),
            };
            checked.map_err(|refusal| in_row("users", at, refusal.into()))?;
        }
        Ok(())
    }

    fn check_served(&self, service: &Service) -> Result<(), ApiError> {
        let state = service.local_state();
        let groups = BTreeMap::from_iter(self.groups.iter().map(|(name, (spec, _))| (name, spec)));
        self.users.iter().enumerate().try_for_each(|(at, (name, user, _))| {
            crate::service::records::login_methods::warn_if_locked(name, &user.record.filters);
            check_groups(&state, name, &user.record.groups, |group| groups.get(group).copied())
                .map_err(|error| in_row("users", at, error))
        })
    }

    /// Lists the dump's dormant groups, its folders that lie on no storage, and its flaws. All are still loaded.
    pub fn without_effect(&self, service: &Service) -> Vec<String> {
        let groups = self.groups.iter().filter_map(|(name, (spec, _))| {
            let fields = Vec::from_iter(dormant_settings(spec).into_iter().map(|(field, _)| field));
            (!fields.is_empty()).then(|| format!("group {name}: {}", fields.join(", ")))
        });
        let is_outside = |path: &str| !path.is_empty() && service.root_of(path).is_err();
        let folders = self.folders.iter().filter(|(_, (spec, _))| is_outside(&spec.mapped_path));
        let folders = folders.map(|(name, _)| format!("folder {name}: mapped_path"));
        groups.chain(folders).chain(self.flaws(service)).take(MAX_LISTED).collect()
    }

    /// Returns a warning that names the admins who keep their passwords, although the dump has none.
    pub fn kept_passwords(&self, state: &State) -> Option<String> {
        let mut admins = Vec::new();
        for (name, (spec, _)) in &self.admins {
            let stored = state.record::<AdminSpec>(name);
            if spec.password_hash.is_none() && stored.is_some_and(|row| row.spec.password_hash.is_some()) {
                admins.push(name.to_string());
            }
        }

        admins.truncate(MAX_NAMED);
        (!admins.is_empty()).then(|| format!("password: an admin's stays if the dump has none: {}", admins.join(", ")))
    }

    /// Returns one line for each record with values that cannot work.
    fn flaws(&self, service: &Service) -> impl Iterator<Item = String> {
        let storages = service.storage_folders();
        let folders = self.folders.iter().map(|(name, (spec, _))| ("folder", name.as_str(), flaws_of_folder(spec)));
        let groups =
            self.groups.iter().map(move |(name, (spec, _))| ("group", name.as_str(), flaws_of_group(spec, storages)));
        let users = self
            .users
            .iter()
            .map(move |(name, user, _)| ("user", name.as_str(), flaws_of_settings(name, &user.record, storages)));

        let flawed = folders.chain(groups).chain(users).filter(|(_, _, flaws)| !flaws.is_empty());
        flawed.map(|(kind, name, flaws)| format!("{kind} {name}: {}", flaws.join("; ")))
    }
}

pub(super) fn in_row(section: &str, at: usize, error: ApiError) -> ApiError {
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
        let (name, omitted) = (parse_name::<S>(S::name(&body)).map_err(of_row)?, S::omitted(&body));
        let spec = S::spec(service, &name, body).await.map_err(of_row)?;
        read.push((name, (spec, omitted)));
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
        if is_lock(body.password.as_deref(), body.password_kind).map_err(of_row)? {
            body.password = None;
        }
        let omitted = body.omitted();
        let spec = service.spec(&name, body.try_into().map_err(of_row)?).await.map_err(of_row)?;
        read.push((name, spec, omitted));
        loading.checked_one();
    }
    Ok(read)
}

fn parse_ip_lists(loading: &LoadGuard, rows: Option<Vec<Value>>) -> Result<Vec<ListRow>, ApiError> {
    let mut read = std::collections::BTreeMap::new();
    for (at, row) in rows.into_iter().flatten().enumerate() {
        loading.checked_one();
        let of_row = |error| in_row("ip_lists", at, error);
        let entry = IpListEntryInput::from_json(row).map_err(of_row)?;
        if entry.is_for_other_services() {
            let text = "ip_lists: entries for rate limiters or WebDAV are left out, and so is an allow list for HTTP";
            crate::service::request::request_context::warn(text.into());
            continue;
        }
        let (range, spec) = entry.parse().map_err(of_row)?;
        // SFTPGo can hold one range under several spellings.
        let differ = || of_row(ApiError::field("ipornet", format_args!("{range} has two entries that differ")));
        let spec = match read.remove(&range) {
            Some(other) => joined(other, spec).ok_or_else(differ)?,
            None => spec,
        };
        read.insert(range, spec);
    }
    Ok(read.into_iter().collect())
}

/// Joins two entries for one range, if they differ only in HTTP.
fn joined(one: BanSpec, other: BanSpec) -> Option<BanSpec> {
    let rest = |spec: &BanSpec| BTreeSet::from_iter(spec.protocols.iter().filter(|name| *name != HTTP).cloned());
    let is_http = |spec: &BanSpec| spec.protocols == [HTTP];
    let fits = one.mode == other.mode && (rest(&one) == rest(&other) || is_http(&one) || is_http(&other));
    let is_for_all = one.protocols.is_empty() || other.protocols.is_empty();
    let all = BTreeSet::from_iter(one.protocols.into_iter().chain(other.protocols.clone()).filter(|_| !is_for_all));
    fits.then(|| BanSpec { protocols: all.into_iter().collect(), ..other })
}
