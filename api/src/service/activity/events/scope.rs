//! What an export says about itself: its range, its filter and the digest of its lines.

use flotilla_archive::EventFilter;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::EventSearch;

/// The events that an export was asked for. Its last line has these fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ExportScope {
    /// The first and the last event number that were searched.
    pub first: u64,
    pub last: u64,
    pub filter: ExportFilter,
}

/// The conditions of an export, as in [`EventSearch`]. Those that are not set are omitted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ExportFilter {
    #[serde(skip_serializing_if = "is_default")]
    username: String,
    /// The role of the admin who made the export.
    #[serde(skip_serializing_if = "is_default")]
    role: String,
    #[serde(skip_serializing_if = "is_default")]
    path: String,
    #[serde(skip_serializing_if = "is_default")]
    name: String,
    #[serde(skip_serializing_if = "is_default")]
    kinds: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    status: String,
    #[serde(skip_serializing_if = "is_default")]
    address: String,
    #[serde(skip_serializing_if = "is_default")]
    from_time: u64,
    #[serde(skip_serializing_if = "is_default")]
    pub until_time: u64,
    #[serde(skip_serializing_if = "is_default")]
    pub changes_only: bool,
    #[serde(skip_serializing_if = "is_default")]
    name_part: String,
    #[serde(skip_serializing_if = "is_default")]
    group: String,
    #[serde(skip_serializing_if = "is_default")]
    link: String,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl ExportFilter {
    /// Describes a search and the filter that it was turned into.
    pub(super) fn of(search: EventSearch, filter: &EventFilter) -> ExportFilter {
        let EventSearch {
            username,
            path,
            from_time,
            until_time,
            name,
            kinds: _,
            status,
            address,
            name_part,
            group,
            link,
        } = search;
        let (role, kinds, changes_only) = (filter.role.clone(), filter.kinds.clone(), filter.changes_only);
        ExportFilter {
            username,
            role,
            path,
            name,
            kinds,
            status,
            address,
            from_time,
            until_time,
            changes_only,
            name_part,
            group,
            link,
        }
    }

    pub fn search(&self) -> EventSearch {
        let ExportFilter {
            username,
            path,
            name,
            kinds,
            status,
            address,
            from_time,
            until_time,
            name_part,
            group,
            link,
            ..
        } = self.clone();
        EventSearch { username, path, from_time, until_time, name, kinds, status, address, name_part, group, link }
    }

    /// Returns whether the filter selects by more than time, so that it skips events between those that it matches.
    pub fn skips_events(&self) -> bool {
        !is_default(&ExportFilter { from_time: 0, until_time: 0, ..self.clone() })
    }
}

impl ExportScope {
    /// Returns the export's digest in hexadecimal. `lines` has been fed all lines before the last, each with its LF.
    pub(super) fn digest(&self, lines: Sha256) -> String {
        let scope = serde_json::to_vec(self).expect("strings and numbers are JSON");
        hex::encode(lines.chain_update(scope).finalize())
    }
}
