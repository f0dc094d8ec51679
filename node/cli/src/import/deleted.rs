//! Plans what becomes of the records, other than users, that the source has brought and no longer has.
//!
//! A safe range lets addresses in by itself, so it is removed. The other records give nothing to the source's users
//! once their rows have dropped them, so they stay, and the plan names them.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::{Cidr, Name};
use flotilla_proto::admin::v1::list_imported_response::Record;
use flotilla_sql_import::catalog::{Catalog, Kind};
use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::plan::{Entry, Verdict};

use super::options::MissingPolicy;

/// The number of staying records that the plan's note names.
const MAX_NAMED: usize = 10;
/// SFTPGo's `mode` of a safe range.
const SAFE_MODE: i64 = 1;

/// The records that a source has now.
pub(super) struct AtSource {
    complete_kinds: Vec<Kind>,
    /// Each record's `KIND:NAME` in the cluster's spelling, by the same in the source's.
    names: BTreeMap<String, String>,
    /// The safe ranges, in the cluster's spelling.
    safe: BTreeSet<String>,
    /// Whether the cluster can remove a range that an admin has edited.
    removes_edited: bool,
}

pub(super) struct Deletions {
    pub entries: Vec<Entry>,
    pub note: Option<String>,
}

impl AtSource {
    pub fn of(catalog: &Catalog, mapping: &Mapping, removes_edited: bool) -> AtSource {
        let mut names = BTreeMap::new();
        let mut safe = BTreeSet::new();
        for (key, record) in &catalog.records {
            let name = match key.kind {
                Kind::IpListEntry => key.name.parse::<Cidr>().ok().map(|range| range.network().to_string()),
                _ => flotilla_auth::name::record_name(&key.name).ok().as_ref().map(Name::to_string),
            };
            let Some(name) = name.map(|name| format!("{}:{name}", key.kind.word())) else { continue };

            if key.kind == Kind::IpListEntry && record.json["mode"] == SAFE_MODE {
                safe.insert(name.clone());
            }
            names.insert(key.to_string(), name);
        }
        AtSource { complete_kinds: catalog.complete_kinds(mapping), names, safe, removes_edited }
    }

    /// Compares the source with the records that it has `brought`. `planned` has the verdicts on those that it has.
    pub fn deletions(&self, brought: Vec<Record>, planned: &[Entry], missing: MissingPolicy) -> Deletions {
        let present = BTreeSet::from_iter(self.names.values());
        let usable = planned.iter().filter(|entry| !matches!(entry.verdict, Verdict::Refused | Verdict::Conflict));
        let usable = BTreeSet::from_iter(usable.filter_map(|entry| self.names.get(&entry.username)));

        let mut entries = Vec::new();
        let mut staying = Vec::new();
        for record in brought {
            let name = format!("{}:{}", record.kind, record.name);
            let is_complete = self.complete_kinds.iter().any(|kind| kind.word() == record.kind);
            // A block that is refused cannot replace the safe range, but still revokes it.
            if record.is_safe && !self.safe.contains(&name) && !usable.contains(&name) {
                entries.push(safe_range(name, &record, is_complete, missing, self.removes_edited));
            } else if is_complete && !present.contains(&name) {
                staying.push(name);
            }
        }
        Deletions { entries, note: note(&staying) }
    }
}

fn safe_range(name: String, record: &Record, is_complete: bool, missing: MissingPolicy, removes_edited: bool) -> Entry {
    let (verdict, reason) = if !is_complete {
        (Verdict::Conflict, "it stays safe here, and may be deleted at the source, whose address lists were not read")
    } else if record.edited_by_hand && !removes_edited {
        (Verdict::Conflict, "no longer safe at the source, but it was edited here, so it stays until the upgrade's end")
    } else if missing == MissingPolicy::Keep {
        (Verdict::Conflict, "no longer safe at the source, but it stays safe because of --missing keep")
    } else {
        (Verdict::Disable, "no longer safe at the source, so it is removed from the safe list")
    };
    Entry {
        kind: Some(Kind::IpListEntry),
        revision: record.revision,
        has_notes: true,
        ..Entry::new(None, name, verdict, reason.into())
    }
}

fn note(staying: &[String]) -> Option<String> {
    if staying.is_empty() {
        return None;
    }

    let named = staying[..staying.len().min(MAX_NAMED)].join(", ");
    let more =
        if staying.len() > MAX_NAMED { format!(" and {} more", staying.len() - MAX_NAMED) } else { String::new() };
    Some(format!("deleted at the source, and in force here until you remove them: {named}{more}"))
}
