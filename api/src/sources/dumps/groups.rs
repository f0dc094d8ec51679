//! Parses the groups of a dump, and decides which of them stay dormant.

use std::collections::BTreeSet;
use std::path::Path;

use flotilla_model::{FolderSpec, GroupSpec, Mount, RecordKind, State};
use serde_json::Value;

use super::validate::Row;
use crate::error::ApiError;
use crate::json::body::FromJsonBody;
use crate::json::shape::{GroupBody, JsonRecord, parse_name};
use crate::service::Service;
use crate::service::records::filesystem::is_local;
use crate::service::records::groups::dormant_group;
use crate::service::records::record_input::GroupInput;

/// Parses one group. In Flotilla's own dump it stays as active or dormant as it was.
///
/// A group from SFTPGo is dormant if it cannot take effect here, or is dormant here and has members. New members are
/// then refused. A group that is active here never becomes dormant, because its members would lose their restrictions.
pub(super) fn parse(
    service: &Service,
    folders: &[Row<FolderSpec>],
    is_own: bool,
    row: Value,
) -> Result<Row<GroupSpec>, ApiError> {
    let (body, state) = (GroupBody::from_json(row)?, service.local_state());
    let (name, omitted, was_active) =
        (parse_name::<GroupSpec>(GroupSpec::name(&body))?, GroupSpec::omitted(&body), body.active);
    let input = GroupInput::try_from(body)?;
    let activates = match state.record::<GroupSpec>(&name).map(|group| &group.spec) {
        Some(stored) if stored.is_active => true,
        _ if is_own => was_active,
        Some(stored) if stored.is_dormant() && state.referrers(RecordKind::Group, &name).next().is_some() => false,
        _ => can_take_effect(service, &state, folders, &input),
    };
    let spec = match activates || !is_local(&input.filesystem) {
        true => service.group_spec(&state, &name, input)?,
        false => dormant_group(&input)?,
    };
    Ok((name, (spec, omitted)))
}

fn can_take_effect(service: &Service, state: &State, folders: &[Row<FolderSpec>], group: &GroupInput) -> bool {
    let is_mountable = |mount: &Mount| {
        let dumped = folders.iter().find(|(name, _)| *name == mount.folder).map(|(_, (spec, _))| spec);
        let folder = dumped.or_else(|| state.record::<FolderSpec>(&mount.folder).map(|row| &row.spec));
        folder.is_some_and(|folder| folder.root.is_some() || service.root_of(&folder.mapped_path).is_ok())
    };
    (group.home_dir.is_empty() || service.root_of(&group.home_dir).is_ok())
        && group.rules.mounts.iter().all(is_mountable)
        && lie_apart(&group.rules.mounts)
}

/// Returns whether no mount lies inside another. Earlier versions stored such groups.
fn lie_apart(mounts: &[Mount]) -> bool {
    let points = BTreeSet::from_iter(mounts.iter().map(|mount| Path::new(&mount.virtual_path)));
    points.iter().flat_map(|point| point.ancestors().skip(1)).all(|above| !points.contains(above))
}
