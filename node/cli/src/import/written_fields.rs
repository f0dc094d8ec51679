//! Compares the fields that a source writes with those of its last round. A change of them needs a plan.

use std::collections::BTreeSet;

use flotilla_proto::admin::v1;
use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::summary::{Summary, Written};

use super::plan::Scope;
use crate::failure::CliError;

pub(super) struct WrittenFields {
    /// `None` if the plan builds on the recorded fields.
    now: Option<BTreeSet<String>>,
    recorded: Option<v1::SourceMapping>,
    /// Whether a recorded field is no longer mapped. Its empty value in a row may lift a restriction.
    pub has_dropped_field: bool,
}

impl WrittenFields {
    pub fn new(prepared: &v1::PreparePlanResponse, mapping: &Mapping, scope: Scope) -> Self {
        let is_used = prepared.has_field_writers && scope == Scope::Everything;
        let now = mapping.written_fields();
        let recorded = prepared.mapping.clone();

        let has_dropped_field = recorded.iter().flat_map(|it| &it.fields).any(|field| !now.contains(field));
        WrittenFields { now: is_used.then_some(now), recorded, has_dropped_field }
    }

    /// Returns the fields with which a node must judge the rows.
    pub fn message(&self) -> Option<v1::SourceMapping> {
        let fields = self.now.as_ref()?.iter().cloned().collect();
        Some(v1::SourceMapping { fields, ..Default::default() })
    }

    /// Fails if the fields have changed. A new column would replace what others have written, and nobody has seen that.
    pub fn check_unchanged(&self) -> Result<(), CliError> {
        let Some(change) = self.change() else { return Ok(()) };

        Err(CliError::conflict(format!(
            "nothing is planned, because {change}: run the import once without --apply, read its plan, and pass that to \
             `flotilla import apply`"
        )))
    }

    fn change(&self) -> Option<String> {
        let now = self.now.as_ref()?;
        let before = BTreeSet::from_iter(self.recorded.as_ref()?.fields.iter().cloned());

        let mut parts = Vec::new();
        for (verb, fields) in [("now writes", now - &before), ("no longer writes", &before - now)] {
            if !fields.is_empty() {
                parts.push(format!("{verb} {}", Vec::from_iter(fields).join(", ")));
            }
        }
        (!parts.is_empty()).then(|| format!("the source {}", parts.join(", and ")))
    }

    /// Notes what the cluster has yet to record. `directories` are those that the rows name.
    pub fn finish(self, directories: Vec<String>, summary: &mut Summary) {
        let change = self.change();
        let Some(now) = self.now else { return };

        let is_recorded = self.recorded.is_some_and(|it| !it.is_retired && it.directories == directories);
        if change.is_some() || !is_recorded {
            summary.written = Some(Written { fields: Vec::from_iter(now), directories });
        }
        summary.notes.extend(change);
    }
}
