//! Formats import plans and import results for output. Password hashes are never shown.

use std::collections::BTreeMap;
use std::io::{BufWriter, ErrorKind, Write};
use std::path::Path;

use anyhow::Result;
use flotilla_api::human::value::{cell, sanitize};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::import_source::Phase;
use flotilla_sql_import::plan::{Entry, Plan, Verdict};
use flotilla_sql_import::summary::{Homes, Summary, Users};
use serde_json::{Value, json};

use super::link::RetryingClient;
use crate::output::{Data, Format, Output, table};
use crate::yaml;

/// The number of rows that a summary includes in table format. `import show` lists all.
const MAX_TABLE_ROWS: usize = 50;
const MAX_JSON_ROWS: usize = 10_000;
const ROW: &[&str] = &["row", "username", "verdict", "reason"];
const SOURCE: &[&str] = &[
    "source",
    "users",
    "open",
    "phase",
    "begun_at",
    "to_create",
    "created",
    "changed",
    "undone",
    "left",
    "suspended",
    "failure",
];

pub(super) fn summary(plan: &Plan, path: &Path) -> Result<Output> {
    let summary = &plan.summary;
    let rows = most_urgent(plan)?;
    let total: u64 = summary.records.values().chain([&summary.counts]).flat_map(BTreeMap::values).sum();
    let shown: Vec<Value> = rows
        .iter()
        .filter(|row| row["verdict"] != "unchanged" || row["reason"] != "")
        .take(MAX_TABLE_ROWS)
        .cloned()
        .collect();
    let mut end = format!("{}: {} rows read; {}\n", plan.head.source, summary.rows_read, counted(&summary.counts));
    end.extend(summary.records.iter().map(|(kind, counts)| format!("{} records: {}\n", kind.word(), counted(counts))));
    if (shown.len() as u64) < total {
        end += &format!("every row: flotilla import show {}\n", path.display());
    }
    let values = shown.iter().map(changed_values).collect();
    let parts =
        [columns(summary), users(summary), passwords(summary), homes(summary), unless_empty(ROW, shown), values, end];
    let text = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("\n");
    let mut value = serde_json::to_value(summary)?;
    value["source"] = json!(plan.head.source);
    value["plan"] = json!(path.display().to_string());
    value["rows_left_out"] = json!(total - rows.len() as u64);
    value["rows"] = rows.into();
    Ok(Output::preformatted(value, text))
}

/// Returns whether applying the plan would change a user, another record, or who owns the users.
pub(super) fn has_changes(plan: &Plan) -> Result<bool> {
    let written = [Verdict::Create, Verdict::Change, Verdict::Disable];
    let writes = plan.summary.count(&written) + plan.summary.count_records(&written) > 0;
    let begins_to_own = plan.head.follows != 0 && plan.head.ownership.is_some_and(|ownership| ownership.is_new);
    Ok(writes || begins_to_own || super::apply::changes_suspensions(plan)?)
}

fn counted(counts: &BTreeMap<Verdict, u64>) -> String {
    let mut usual = Vec::new();
    let mut rare = Vec::new();
    for (verdict, count) in counts {
        let text = format!("{count} {}", cell("", &json!(verdict)));
        if !matches!(verdict, Verdict::Overdue | Verdict::Suspend | Verdict::Resume) {
            usual.push(text);
        } else if *count > 0 {
            rare.push(text);
        }
    }

    // Scripts read the usual counts by their places.
    [usual, rare].concat().join(", ")
}

/// Returns up to [`MAX_JSON_ROWS`] entries of the plan, sorted by verdict with refused entries first. Within a verdict,
/// entries that have an explanation come first.
fn most_urgent(plan: &Plan) -> Result<Vec<Value>> {
    let mut kept = BTreeMap::new();
    for (place, entry) in plan.entries(&[])?.enumerate() {
        let entry = Entry { user: None, ..entry? };
        kept.insert((entry.verdict, entry.reason.is_empty(), place), entry);
        if kept.len() > MAX_JSON_ROWS {
            kept.pop_last();
        }
    }
    Ok(kept.values().map(row).collect())
}

fn row(entry: &Entry) -> Value {
    let mut row =
        json!({"row": entry.row, "username": entry.username, "verdict": entry.verdict, "reason": entry.reason});
    if !entry.changes.is_empty() {
        row["changes"] = json!(entry.changes);
    }
    row
}

/// Returns a line for each changed value of a row.
fn changed_values(row: &Value) -> String {
    let changes = row["changes"].as_array().into_iter().flatten().filter_map(Value::as_str);
    changes.map(|change| format!("  {}: {}\n", cell("", &row["username"]), sanitize(change))).collect()
}

fn unless_empty(columns: &[&str], rows: Vec<Value>) -> String {
    if rows.is_empty() { String::new() } else { table(columns, &rows) }
}

fn columns(summary: &Summary) -> String {
    let fields = summary
        .fields
        .iter()
        .map(|(field, from)| if field == from { field.clone() } else { format!("{field} from {from}") });
    let values: String = summary.unused_values.iter().map(|column| format!("  {column}\n")).collect();
    let notes: String = summary.notes.iter().map(|note| format!("note: {note}\n")).collect();
    format!(
        "fields: {}\ncolumns not used: {}\n{values}{notes}",
        cell("", &fields.collect()),
        cell("", &json!(summary.unused_columns))
    )
}

fn users(summary: &Summary) -> String {
    let Users { enabled, disabled, expired, limited, read_only } = summary.users;
    let assumed: String = summary.assumed.iter().map(|default| format!("assumed: {default}\n")).collect();
    format!(
        "{assumed}users: {enabled} enabled, {disabled} disabled, {expired} expired; {limited} limited, {read_only} read-only\n"
    )
}

fn passwords(summary: &Summary) -> String {
    let time = |seconds: f64| match seconds {
        ..120.0 => format!("{seconds:.1} s of one core"),
        ..7200.0 => format!("{:.0} min of one core", seconds / 60.0),
        _ => format!("{:.0} h of one core", seconds / 3600.0),
    };
    let rows = summary.passwords.iter().map(
        |(kind, all)| json!({"password": kind, "users": all.users, "first logins": time(all.first_logins_seconds)}),
    );
    unless_empty(&["password", "users", "first logins"], rows.collect())
}

fn homes(summary: &Summary) -> String {
    let storage = |parent: &str, homes: &Homes| match (&homes.storage, homes.exists) {
        (None, _) => format!("none: make it a [[storage]] on every node, or pass --home {parent}=FOLDER"),
        (Some(name), Some(true)) => name.clone(),
        (Some(name), Some(false)) => format!("{name}, but the folder is not there: users would begin with empty homes"),
        (Some(name), None) => format!("{name}, which does not answer"),
    };
    let rows = summary
        .homes
        .iter()
        .map(|(parent, homes)| json!({"homes in": parent, "users": homes.users, "storage": storage(parent, homes)}));
    unless_empty(&["homes in", "users", "storage"], rows.collect())
}

/// Streams the plan's rows to stdout, since there may be a million. A broken pipe is not an error.
pub(super) fn all_rows(plan: &Plan, verdicts: &[Verdict], format: Format) -> Result<Output> {
    match print_rows(plan, verdicts, format) {
        Err(error) if error.downcast_ref().map(std::io::Error::kind) != Some(ErrorKind::BrokenPipe) => Err(error),
        _ => Ok(Output::from_notes(Vec::new())),
    }
}

fn print_rows(plan: &Plan, verdicts: &[Verdict], format: Format) -> Result<()> {
    let mut out = BufWriter::new(std::io::stdout().lock());
    let line = |cell: &dyn Fn(&str) -> String| {
        format!("{:7}  {:24}  {:9}  {}\n", cell("row"), cell("username"), cell("verdict"), cell("reason"))
    };
    let (start, between, end) = match format {
        Format::Table => (line(&str::to_uppercase), "", ""),
        Format::Json => ("[\n".into(), ",\n", "\n]\n"),
        Format::Yaml => (String::new(), "", ""),
    };
    out.write_all(start.as_bytes())?;
    for (place, entry) in plan.entries(verdicts)?.enumerate() {
        let row = row(&entry?);
        let text = match format {
            Format::Table => line(&|column| cell(column, &row[column])) + &changed_values(&row),
            Format::Json => row.to_string(),
            Format::Yaml => yaml::text(&json!([row])),
        };
        write!(out, "{}{text}", if place == 0 { "" } else { between })?;
    }
    out.write_all(end.as_bytes())?;
    Ok(out.flush()?)
}

pub(super) fn sources(sources: &[v1::ImportSource]) -> Output {
    let mut output = Output::many(SOURCE, sources.iter().map(source).collect());
    for owner in sources.iter().filter(|source| source.owns_users) {
        output = output.with_note(&format!("{} owns its users", owner.name));
    }
    output
}

/// Builds the output of `import apply` or `import undo`: the message `done` and the import's current state.
pub(super) fn run(link: &RetryingClient, run: &v1::ImportSource, done: &str) -> Output {
    let result = v1::ChangeResult {
        log_index: link.log_index.max(run.run),
        unconfirmed_nodes: link.unconfirmed.iter().copied().collect(),
        ..Default::default()
    };
    // An earlier round's failure is not this run's.
    let run = v1::ImportSource { failure: String::new(), failing_since: 0, has_stopped: false, ..run.clone() };
    Output::changed(&format!("{}: {done}", run.name), Some(result))
        .with(Data::Preformatted(source(&run), String::new()))
}

fn source(run: &v1::ImportSource) -> Value {
    let has_failed = !run.failure.is_empty();
    let phase = if has_failed { "failed" } else { run.phase().as_str_name().trim_start_matches("PHASE_") };
    let phase = if run.has_stopped && !has_failed { "stopped" } else { phase };
    json!({
        "source": run.name, "users": run.users, "open": !matches!(run.phase(), Phase::Done | Phase::Undone),
        "phase": phase.to_lowercase(), "failure": run.failure, "failing_since": run.failing_since,
        "begun_at": run.begun_at, "suspended": run.suspended, "stopped": run.has_stopped, "owns_users": run.owns_users,
        "to_create": run.to_create, "created": run.created, "changed": run.changed, "undone": run.undone, "left": run.left,
    })
}
