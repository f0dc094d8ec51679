//! Applies an import plan in six steps:
//!
//! 1. Records: record the mapping, and suspend the users who would keep a revoked right. Then make the source the owner
//!    of its users, if it is to be that, and store the roles, folders, groups and address list entries.
//! 2. Stage: create the new users, hidden.
//! 3. Check: verify that the users to update have not changed since planning.
//! 4. Show: make all new users visible at once.
//! 5. Change: update or disable existing users. Then end the suspensions that are no longer needed.
//! 6. Finish: record what later plans compare the source with, and that the import is done.
//!
//! If one of the first three steps finds the plan out of date, the import is rolled back.

use std::path::Path;

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::import_source::Phase;
use flotilla_sql_import::catalog::Kind;
use flotilla_sql_import::plan::{Entry, Plan, PlanHeader, Verdict};
use flotilla_sql_import::summary::Written;

use super::link::{RetryingClient, batch};
use super::{directory, ownership, records, report, undo};
use crate::failure::{CONFLICT, CliError};
use crate::output::Output;
use crate::progress::ProgressBar;

const NEW: &[Verdict] = &[Verdict::Create];
const CHANGED: &[Verdict] = &[Verdict::Change, Verdict::Disable];
const DISABLED: &[Verdict] = &[Verdict::Disable];
const WRITTEN: &[Verdict] = &[Verdict::Create, Verdict::Change, Verdict::Disable];
const SUSPENSIONS: &[Verdict] = &[Verdict::Overdue, Verdict::Suspend, Verdict::Resume];
/// The maximum number of records in one request. Each takes a log entry of its own.
const RECORDS_PER_CALL: usize = 50;
/// The maximum number of users listed in an error message.
const MAX_NAMED_USERS: usize = 10;

pub(super) async fn run(plan: &Plan, link: &mut RetryingClient, skip_refused: bool) -> Result<Output, CliError> {
    check_refused(plan, skip_refused)?;
    write(plan, link).await
}

/// Fails if a plan leaves new users or suspensions out. `done` tells what has happened to the rest.
pub(super) fn check_held(plan: &Plan, done: Output) -> Result<Output, CliError> {
    let overdue = plan.summary.count(&[Verdict::Overdue]);
    if overdue > 0 {
        return Err(CliError::conflict(format!(
            "{overdue} users may keep a revoked right, and are too many to suspend: fix their rows, or raise \
             --disable-at-most; {}",
            done.notes.join("; ")
        )));
    }
    match &plan.summary.held {
        Some(why) => Err(CliError::conflict(format!("new users wait, because {why}; {}", done.notes.join("; ")))),
        None => Ok(done),
    }
}

/// Returns whether a plan begins, changes or ends a suspension.
pub(super) fn changes_suspensions(plan: &Plan) -> anyhow::Result<bool> {
    for entry in plan.entries(SUSPENSIONS)?.take(plan.summary.count(SUSPENSIONS) as usize) {
        if !entry?.writes_nothing {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Applies a plan without its refused rows.
pub(super) async fn write(plan: &Plan, link: &mut RetryingClient) -> Result<Output, CliError> {
    let PlanHeader { source, cluster_id, follows, sealed_key, .. } = plan.head.clone();
    let (to_create, to_change) = (plan.summary.count(NEW), plan.summary.count(CHANGED));
    let records = plan.summary.count_records(WRITTEN);
    if to_create + to_change + records == 0 && !changes_suspensions(plan)? {
        let begins_to_own = plan.head.ownership.is_some_and(|ownership| ownership.is_new);

        // Start no run, so that the previous one can still be undone.
        if follows != 0 {
            let mut last = v1::ImportSource { name: source.clone(), run: follows, ..Default::default() };
            send_mapping(plan, link, &mut last).await?;

            let misfits = if begins_to_own { ownership::begin(plan, link, &mut last).await? } else { Vec::new() };
            if !misfits.is_empty() {
                return Err(outdated(&misfits, 0));
            }

            match send_notes(plan, link, &mut last).await {
                // A later run has overtaken the plan, and has brought its own notes.
                Err(error) if error.exit_code() == CONFLICT.into() => {}
                Err(error) => return Err(error),
                Ok(()) => directory::note(plan, link).await?,
            }
        }

        let changes = match (begins_to_own, follows) {
            (false, 1..) if plan.summary.written.is_some() => {
                "nothing but the record of the fields that the source writes"
            }
            (false, _) => "nothing",
            (true, 0) => "nothing; the source has no users yet, so repeat --owns-users with the next import",
            (true, _) => "no user; the source owns its users",
        };
        return Ok(Output::done(format!("{source}: the plan changes {changes}")));
    }
    let base = Some(v1::PlanBase { cluster_id, source, follows, sealed_key });
    let begin = v1::BeginRunRequest { base, plan: plan.digest.into(), to_create };
    let mut run = link.call(async |mut node| node.begin_run(begin.clone()).await).await?.source.unwrap_or_default();
    if run.phase() == Phase::Done {
        return Ok(report::run(link, &run, "this plan was applied before"));
    }
    // The directory creates no user while the run is open.
    directory::note(plan, link).await?;
    if run.phase() == Phase::Staging {
        send_mapping(plan, link, &mut run).await?;
        send_suspensions(plan, link, &mut run, Verdict::Suspend, Step::Suspend).await?;
        send_suspensions(plan, link, &mut run, Verdict::Overdue, Step::NoteOverdue).await?;
        stage_and_show(plan, link, &mut run).await?;
    }
    let misfits = send(plan, link, &mut run, Step::Change).await?;
    if misfits.is_empty() {
        send_suspensions(plan, link, &mut run, Verdict::Resume, Step::Resume).await?;
    }
    send_notes(plan, link, &mut run).await?;
    link.advance(&mut run, Step::Finish, Vec::new()).await?;
    let removed = plan.summary.count_records(&[Verdict::Disable]);
    let mut others =
        if records > removed { format!("; {} other records stored", records - removed) } else { String::new() };
    if removed > 0 {
        others += &format!("; {removed} safe ranges removed");
    }
    let suspended = if run.suspended > 0 { format!("; {} users are suspended", run.suspended) } else { String::new() };
    let done = format!("{} users created, {} changed{others}{suspended}", run.created, run.changed);
    if misfits.is_empty() {
        return Ok(report::run(link, &run, &done));
    }
    let left = to_change.saturating_sub(run.changed);
    Err(CliError::conflict(format!(
        "{done}; {left} changed here meanwhile and were left alone ({}): make a new plan",
        misfits.join("; ")
    )))
}

pub(super) fn check_refused(plan: &Plan, skip_refused: bool) -> Result<(), CliError> {
    // A refused group or folder shows in its users' rows. A refused list entry shows in no row.
    let of_lists = plan.summary.records.get(&Kind::IpListEntry).and_then(|counts| counts.get(&Verdict::Refused));
    if let Some(refused) = of_lists.filter(|_| !skip_refused && !plan.head.skip_refused) {
        return Err(CliError::conflict(format!(
            "{refused} address list entries are refused, and nothing is changed: pass --skip-refused or --without ip_lists"
        )));
    }
    match plan.summary.count(&[Verdict::Refused]) {
        refused if refused > 0 && refused == plan.summary.rows_read => {
            Err(CliError::conflict(format!("all {refused} rows are refused, and nothing is changed: fix them")))
        }
        refused if refused == 0 || skip_refused || plan.head.skip_refused => Ok(()),
        refused => Err(CliError::conflict(format!(
            "{refused} of {} rows are refused, and nothing is changed: fix them, or pass --skip-refused",
            plan.summary.rows_read
        ))),
    }
}

/// Completes an interrupted import from `source`, if the file at `path` still holds that import's plan.
pub(super) async fn finish_open_run(link: &mut RetryingClient, source: &str, path: &Path) -> Result<(), CliError> {
    let is_open =
        |run: &v1::ImportSource| run.name == source && matches!(run.phase(), Phase::Staging | Phase::Changing);
    let Some(open) = link.sources().await?.into_iter().find(is_open) else { return Ok(()) };
    if let Some(plan) = Plan::open(path).ok().filter(|plan| open.plan == plan.digest) {
        eprintln!("finished the open run first: {}", write(&plan, link).await?.notes.join("; "));
    }
    Ok(())
}

async fn stage_and_show(plan: &Plan, link: &mut RetryingClient, run: &mut v1::ImportSource) -> Result<(), CliError> {
    for step in [Step::OwnUsers, Step::Change, Step::Records, Step::Stage, Step::Check] {
        let misfits = match step {
            Step::OwnUsers => ownership::begin(plan, link, run).await?,
            Step::Change => disable_members(plan, link, run).await?,
            Step::Records => send_records(plan, link, run).await?,
            _ => send(plan, link, run, step).await?,
        };
        // In any other phase, a second process is applying the same plan and caused these changes.
        if !misfits.is_empty() && run.phase() == Phase::Staging {
            undo::run_until_undone(link, run, Step::Undo).await?;
            return Err(outdated(&misfits, run.suspended));
        }
    }
    link.advance(run, Step::Show, Vec::new()).await.map(drop)
}

/// A run sends its suspensions before its checks, and the undo leaves them.
fn outdated(misfits: &[String], suspended: u64) -> CliError {
    let why = misfits.join("; ");
    let mut message =
        format!("users have changed since the plan was made ({why}). Nothing is imported: make a new plan");
    if suspended > 0 {
        message += &format!(". {suspended} users of this source are suspended");
    }
    CliError::conflict(message)
}

/// Sends the plan entries that `step` needs to the cluster, in batches. Returns up to [`MAX_NAMED_USERS`] users that
/// have changed in the cluster since planning.
///
/// Every step except `Step::Change` stops after the first batch with such a user.
async fn send(
    plan: &Plan,
    link: &mut RetryingClient,
    run: &mut v1::ImportSource,
    step: Step,
) -> Result<Vec<String>, CliError> {
    let (verdicts, stage) = match step {
        Step::Stage => (NEW, "staging"),
        Step::Check => (CHANGED, "checking"),
        _ => (CHANGED, "changing"),
    };
    let total = plan.summary.count(verdicts);
    let users = plan.entries(verdicts)?.skip(plan.summary.count_records(verdicts) as usize);
    let mut rows = users.take(total as usize).map(|entry| entry.map(planned));
    let (mut bar, mut sent, mut misfits) = (ProgressBar::new(format!("import of {}", run.name)), 0, Vec::new());
    while (misfits.is_empty() || step == Step::Change)
        && let Some(rows) = batch(&mut rows, size)?
    {
        sent += rows.len() as u64;
        misfits.extend(link.advance(run, step, rows).await?);
        misfits.truncate(MAX_NAMED_USERS);
        bar.count(stage, sent, total, "users");
    }
    Ok(misfits)
}

/// Disables users before their groups change. They would otherwise have the groups' new rights until the run ends.
async fn disable_members(
    plan: &Plan,
    link: &mut RetryingClient,
    run: &mut v1::ImportSource,
) -> Result<Vec<String>, CliError> {
    let changed_groups = plan.summary.records.get(&Kind::Group).and_then(|counts| counts.get(&Verdict::Change));
    if !plan.head.disables_first || changed_groups.is_none_or(|count| *count == 0) {
        return Ok(Vec::new());
    }

    let users = plan.entries(DISABLED)?.skip(plan.summary.count_records(DISABLED) as usize);
    let mut rows = users.take(plan.summary.count(DISABLED) as usize).map(|entry| entry.map(planned));
    let mut misfits = Vec::new();
    while misfits.is_empty()
        && let Some(rows) = batch(&mut rows, size)?
    {
        misfits = link.advance(run, Step::Change, rows).await?;
    }

    misfits.truncate(MAX_NAMED_USERS);
    Ok(misfits)
}

async fn send_mapping(plan: &Plan, link: &mut RetryingClient, run: &mut v1::ImportSource) -> Result<(), CliError> {
    let Some(Written { fields, directories }) = plan.summary.written.clone() else { return Ok(()) };

    let mapping = Some(v1::SourceMapping { fields, directories, is_retired: false });
    link.send(run, v1::AdvanceRunRequest { step: Step::NoteMapping.into(), mapping, ..Default::default() }).await?;
    Ok(())
}

/// Sends the users with one of the verdicts in [`SUSPENSIONS`].
async fn send_suspensions(
    plan: &Plan,
    link: &mut RetryingClient,
    run: &mut v1::ImportSource,
    verdict: Verdict,
    step: Step,
) -> Result<(), CliError> {
    let verdicts = [verdict];
    let entries = plan.entries(&verdicts)?.take(plan.summary.count(&verdicts) as usize);
    let mut due = entries.filter(|entry| !entry.as_ref().is_ok_and(|entry| entry.writes_nothing));

    let row = |entry: Entry| v1::PlannedRow { username: entry.username, failure: entry.reason, ..Default::default() };
    while let Some(some) = batch(&mut due, |entry| entry.username.len() + entry.reason.len())? {
        link.advance(run, step, some.into_iter().map(row).collect()).await?;
    }
    Ok(())
}

/// Sends the source's columns and the rows' dates, as far as the cluster lacks them.
async fn send_notes(plan: &Plan, link: &mut RetryingClient, run: &mut v1::ImportSource) -> Result<(), CliError> {
    if let Some(source_columns) = plan.head.source_columns.clone() {
        let step = Step::NoteColumns.into();
        link.send(run, v1::AdvanceRunRequest { step, source_columns, ..Default::default() }).await?;
    }
    if !plan.may_have_dates {
        return Ok(());
    }

    let row = |Entry { username, created_at, .. }: Entry| {
        Some(v1::PlannedRow { username, created_at: created_at?, ..Default::default() })
    };
    let mut due = plan.entries(&[])?.filter_map(|entry| entry.map(row).transpose());
    while let Some(rows) = batch(&mut due, size)? {
        link.advance(run, Step::NoteRows, rows).await?;
    }
    Ok(())
}

/// Sends the records other than users. Returns the first that has changed in the cluster since planning.
async fn send_records(
    plan: &Plan,
    link: &mut RetryingClient,
    run: &mut v1::ImportSource,
) -> Result<Vec<String>, CliError> {
    let total = plan.summary.count_records(WRITTEN);
    let mut all = plan.entries(WRITTEN)?.take(total as usize).map(|entry| entry.map(planned_record));
    let (mut bar, mut sent, mut misfits) = (ProgressBar::new(format!("import of {}", run.name)), 0, Vec::new());
    while misfits.is_empty()
        && let Some(records) = batch(&mut all.by_ref().take(RECORDS_PER_CALL), records::size)?
    {
        sent += records.len() as u64;
        misfits =
            link.send(run, v1::AdvanceRunRequest { step: Step::Records.into(), records, ..Default::default() }).await?;
        bar.count("storing", sent, total, "records");
    }
    Ok(misfits)
}

fn planned_record(entry: Entry) -> v1::ImportRecord {
    let Entry { kind, username, verdict, user, depth_in_home, revision, merges, narrowing, .. } = entry;
    let removed = username.split_once(':').filter(|_| verdict == Verdict::Disable);
    v1::ImportRecord {
        kind: kind.map_or("", Kind::word).into(),
        json: user.map(|json| json.get().to_owned()).unwrap_or_default(),
        depth_in_home: depth_in_home.unwrap_or_default(),
        overwrite: false,
        refused_name: String::new(),
        removed_range: removed.map(|(_, range)| range.to_owned()).unwrap_or_default(),
        merges,
        narrowing,
        revision,
    }
}

fn size(row: &v1::PlannedRow) -> usize {
    let keys = row.revocation.iter().flat_map(|revoked| &revoked.public_keys);
    let narrowing = row.revocation.as_ref().map_or(0, |revoked| revoked.narrowing.len());
    narrowing + row.user_json.len() + row.username.len() + keys.map(String::len).sum::<usize>()
}

fn planned(
    Entry { username, user, password_mark, revision, merges, renews, is_gone, revocation, narrowing, .. }: Entry,
) -> v1::PlannedRow {
    v1::PlannedRow {
        merges,
        renews,
        is_gone,
        revocation: revocation.map(|revoked| v1::ImportRevocation {
            public_keys: revoked.keys,
            password: revoked.password,
            narrowing,
            ..Default::default()
        }),
        username,
        user_json: user.map(|json| json.get().to_owned()).unwrap_or_default(),
        failure: String::new(),
        created_at: 0,
        password_mark,
        revision,
    }
}
