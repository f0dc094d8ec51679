//! Plans an import. Reads the source, has a node validate its records and users, and writes the plan file.

use std::collections::BTreeSet;
use std::path::PathBuf;

use flotilla_model::DeletedRows;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::judge_rows_request::Logins;
use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::plan::{Ownership, Plan, PlanHeader, Verdict, Writer, folder_of};
use flotilla_sql_import::row::{DELETED, Outcome, Row};
use flotilla_sql_import::source::Source;
use flotilla_sql_import::summary::Summary;
use flotilla_sql_import::survey::{RowIndex, Survey};
use flotilla_sql_import::{Layout, columns};
use futures::{StreamExt, TryStreamExt};

use super::deleted::AtSource;
use super::directory_notes::DirectoryNotes;
use super::doubts::{Doubts, check_unused_columns};
use super::link::{RetryingClient, batch};
use super::missing;
use super::options::PlanOptions;
use super::ownership::DroppedEdits;
use super::records::PlannedRecords;
use super::revocations::Revocations;
use super::secrets::MasterKey;
use super::spot_checks::SpotChecks;
use super::verdicts::{CheckedRow, fetch_verdicts, user_of};
use super::written_fields::WrittenFields;
use crate::failure::CliError;
use crate::progress::ProgressBar;

/// A source, and all that the command line says about it.
pub(super) struct Job<'a> {
    pub name: String,
    /// The plan file.
    pub path: PathBuf,
    pub source: Source,
    pub mapping: Mapping,
    pub options: &'a PlanOptions,
    pub doubts: Doubts,
}

/// What a plan may do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Everything,
    /// It asks no question about a column. So it creates no user, and widens no user's rights.
    Revocations,
}

impl Job<'_> {
    pub fn path_of(&self, scope: Scope) -> PathBuf {
        if scope == Scope::Everything { self.path.clone() } else { self.path.with_added_extension("revocations") }
    }

    pub async fn plan(&self, link: &mut RetryingClient, scope: Scope) -> Result<Plan, CliError> {
        let (name, options) = (self.name.as_str(), self.options);
        let mut trials = SpotChecks::new(options)?;
        let master_key = MasterKey::read(options.master_key_file.as_deref())?;
        let prepared = link.prepare_plan(name).await?;

        let ownership = self.ownership(&prepared, scope);
        let begins_to_own = ownership.is_some_and(|ownership| ownership.is_new);
        let mut directories = DirectoryNotes::new(self.tried_logins(scope));

        let base = prepared.base.clone().unwrap_or_default();
        let mut bar = ProgressBar::new(format!("plan of {name}"));
        let earlier = prepared.source_columns.clone();
        let (survey, mut layout) = self.read(prepared.default_parent.clone(), &earlier, scope, &mut bar).await?;
        // The bar would share its line with the question.
        drop(bar);
        let mut column_hold = None;
        if scope == Scope::Everything {
            column_hold = check_unused_columns(link, name, &layout).await?;
            self.doubts.raise(&layout, options.every.is_some())?;
        }

        let mut bar = ProgressBar::new(format!("plan of {name}"));
        let (seen, rows) = survey.finish(&mut layout, &prepared.login_hooks)?;

        let (catalog, mapping) = (layout.catalog.take().unwrap_or_default(), layout.mapping.clone());
        let has_field_writers = prepared.has_field_writers;
        let written = WrittenFields::new(&prepared, &mapping, scope);
        if options.apply {
            written.check_unchanged()?;
        }

        let mut edits = DroppedEdits::default();
        if begins_to_own {
            edits = DroppedEdits::fetch(link, name, written.message()).await?;
        }

        // Flotilla's own dump has each user's ASCII mode.
        let ftp_ascii = (!catalog.is_own).then(|| mapping.ftp_ascii.clone().unwrap_or_default());
        let mut hold = layout.hold.take().or(column_hold.clone());
        let mut revocations = Revocations::new(&base, &mapping, options, prepared.log_index);
        revocations.begins_to_own = begins_to_own;
        revocations.has_field_writers = has_field_writers;
        revocations.written = written.message();
        let has_lost_column = !layout.lost_columns.is_empty() || written.has_dropped_field;
        let columns = columns::to_record(&layout);
        let columns = (columns != earlier).then_some(columns);
        let (mut file, mut summary) =
            (self.create_file(&base, columns, ownership, scope, has_field_writers)?, Summary::of(layout, seen.rows));
        let at_source = AtSource::of(&catalog, &mapping, has_field_writers);
        let records = PlannedRecords::plan(link, &base, catalog, &master_key, options).await?;
        records.entries.iter().try_for_each(|entry| file.add(entry, &mut summary))?;
        let deleted = at_source.deletions(link.records(name).await?, &records.entries, options.missing);
        deleted.entries.iter().try_for_each(|entry| file.add(entry, &mut summary))?;
        summary.notes.extend(deleted.note);
        // An unused column may close an existing user too, so it fails the round even if no user is new.
        summary.held = column_hold;
        if options.every.is_some() {
            // Nobody reads a follower's plan, so a lost restriction fails its round even if no user is new.
            hold = hold.or_else(|| records.lost_lists());
            summary.held.clone_from(&hold);
        }

        let mut rows = rows.map(|row| row.map(|row| master_key.open_row(seen.check_conflicts(records.check(row)))));
        let mut needed = BTreeSet::new();
        while let Some(rows) = batch(&mut rows, |row| size(row, &records, &mut needed))? {
            for row in &rows {
                trials.note(row);
            }
            revocations.note_deleted_rows(link, deleted_names(&rows, &seen)).await?;
            let request = v1::JudgeRowsRequest {
                base: Some(base.clone()),
                records: records.take_needed(&mut needed),
                ftp_ascii: ftp_ascii.clone(),
                owns_users: begins_to_own,
                mapping: written.message(),
                has_unseen_groups: has_field_writers && records.has_unseen_groups,
                ..Default::default()
            };
            let mut checked = fetch_verdicts(link, request, rows, options, &mut directories, has_field_writers).await?;
            for checked in &mut checked {
                checked.check_deleted_twin(&seen, options);
                checked.count(&mut summary);
                edits.compare(checked);
                if checked.may_reach_more() {
                    seen.overlaps.annotate(&mut checked.0);
                }
                match scope {
                    Scope::Everything => checked.check_columns(&mapping, options)?,
                    Scope::Revocations => checked.hold_wider_rights(&mapping, options, has_lost_column),
                }
                if (hold.is_some() || scope == Scope::Revocations) && checked.hold_new_user() {
                    summary.held.clone_from(&hold);
                }
            }
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            let with_facts = async |mut checked: CheckedRow| anyhow::Ok((checked.take_facts(), checked.entry().await?));
            let mut entries = futures::stream::iter(checked).map(with_facts).buffered(cores);
            while let Some((facts, entry)) = entries.try_next().await? {
                let mut entry = revocations.overrule(link, entry, facts).await?;
                edits.annotate(&mut entry);
                file.add(&entry, &mut summary)?;
                bar.count("judging", summary.counts.values().sum::<u64>().min(seen.rows), seen.rows, "rows");
            }
            revocations
                .of_refused_rows(link, &records)
                .await?
                .iter()
                .try_for_each(|entry| file.add(entry, &mut summary))?;
        }
        for entry in revocations.of_created_users() {
            file.add(&entry, &mut summary)?;
        }

        let has_too_many_deleted = summary.count(&[Verdict::Skipped]) > DeletedRows::MAX_NAMES as u64;

        // A plan of only revocations leaves all new users out.
        let has_waiting_rows = revocations.has_waiting_rows
            || has_too_many_deleted
            || summary.held.is_some()
            || scope == Scope::Revocations;
        summary.note_directory(&revocations.directory, has_waiting_rows);

        let tally = missing::plan(link, &seen, &revocations, options, |entry| file.add(&entry, &mut summary)).await?;
        for entry in revocations.suspensions.into_entries(&tally, scope) {
            file.add(&entry, &mut summary)?;
        }
        for entry in edits.finish(&mut summary) {
            file.add(&entry, &mut summary)?;
        }
        let named = directories.finish(&mut summary);
        written.finish(named, &mut summary);
        trials.finish(link, &mut summary).await?;
        Ok(file.finish(&summary)?)
    }

    /// Returns what the plan's header says if the source owns its users, or is to own them.
    fn ownership(&self, prepared: &v1::PreparePlanResponse, scope: Scope) -> Option<Ownership> {
        // A plan of only revocations also runs if the operator has not agreed to the loss of edits.
        let is_asked = self.options.owns_users && scope == Scope::Everything;
        let is_new = !prepared.owns_users;
        let ownership = Ownership { is_new, planned_at: prepared.log_index, drop_edits: self.options.drop_edits };
        (is_asked || prepared.owns_users).then_some(ownership)
    }

    /// A round may run every few seconds, so it asks LDAP only about the rows that it writes.
    fn tried_logins(&self, scope: Scope) -> Logins {
        match scope {
            Scope::Revocations => Logins::Unspecified,
            Scope::Everything if self.options.apply => Logins::OfWrittenRows,
            Scope::Everything => Logins::OfAllRows,
        }
    }

    async fn read(
        &self,
        default_parent: String,
        earlier: &columns::Columns,
        scope: Scope,
        bar: &mut ProgressBar,
    ) -> Result<(Survey, Layout), CliError> {
        let mut survey = Survey::new(folder_of(&self.path), default_parent)?;
        let mut take = |row| survey.take(row).map(|rows| bar.count("reading", rows, 0, "rows"));
        let mapping = Mapping { earlier_columns: earlier.clone(), ..self.mapping.clone() };
        let layout = self.source.read(mapping, &mut take).await?;
        if !layout.questions.is_empty() && scope == Scope::Everything {
            let questions = layout.questions.join("; ");
            return Err(CliError::conflict(format!(
                "nothing is planned, because a restriction might be lost: {questions}"
            )));
        }
        Ok((survey, layout))
    }

    fn create_file(
        &self,
        base: &v1::PlanBase,
        source_columns: Option<columns::Columns>,
        ownership: Option<Ownership>,
        scope: Scope,
        disables_first: bool,
    ) -> anyhow::Result<Writer> {
        let v1::PlanBase { cluster_id, source, follows, sealed_key } = base.clone();
        let skip_refused = self.options.skip_refused;
        let head = PlanHeader {
            source,
            cluster_id,
            follows,
            sealed_key,
            skip_refused,
            source_columns,
            ownership,
            disables_first,
        };
        Writer::create(&self.path_of(scope), &head)
    }
}

/// Returns the names of the rows that are marked as deleted, unless another row has taken the name.
fn deleted_names(rows: &[Row], seen: &RowIndex) -> Vec<String> {
    let mut names = Vec::new();
    for row in rows {
        if matches!(&row.outcome, Outcome::Skipped(why) if why == DELETED) && !seen.has(&row.username) {
            names.push(row.username.clone());
        }
    }
    names
}

/// Returns the bytes that a row adds to a request, and notes the records that must go with it.
fn size(row: &Row, records: &PlannedRecords, needed: &mut BTreeSet<usize>) -> usize {
    user_of(row).map_or(0, |user| user.json().len() + records.need(&user.needs, needed))
}
