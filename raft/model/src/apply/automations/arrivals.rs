//! Queues the jobs for file events (protocol rules 23.1, 23.4 and 23.7).
//!
//! On an object store, each rename gives a file a new inode. So a file that is renamed to a temporary name and back is
//! delivered by a new job, and its first job reports `gone`.

use std::sync::Arc;

use super::job_sets::take;
use super::{enqueue, forget_progress, pending_files, resend};
use crate::JobState::{GivenUp, Pending};
use crate::apply::{Scope, validate};
use crate::command::{FileReport, MAX_BATCH};
use crate::event::{Detail, EventKind};
use crate::level::{LOGGED_DELIVERIES, ORDERED_JOBS};
use crate::*;

/// Queues a job for each automation that the event `number` matches.
pub(in crate::apply) fn file_event(scope: &mut Scope<'_>, number: u64, event: &FileEvent, details: &[Detail]) {
    if event.verb == FileVerb::Truncate && event.status == FileStatus::Ok {
        pending_files::truncated(scope, event);
    }

    for automation in scope.state.automations_of(event, details) {
        queue_event(scope, &automation, Arrival { number, event, details, is_found: false });
    }
}

/// Records a file that a session has found for one automation, or for all, and queues its jobs.
pub(in crate::apply) fn file_found(scope: &mut Scope<'_>, only: Option<&Name>, report: &FileReport) {
    let FileReport { event, details, .. } = report;
    let number = emit_found(scope, only, report);

    // A report without a version says that the search was cut short.
    if version_in(details).is_none() {
        if let Some(automation) = only.and_then(|name| scope.get::<Automation>(name)) {
            enqueue(scope, &automation, Queue::Files, number);
        }
        return;
    }

    for automation in scope.state.automations_of(event, details) {
        if only.is_none_or(|name| *name == automation.name) {
            queue_event(scope, &automation, Arrival { number, event, details, is_found: true });
        }
    }
}

/// Queues the files that `automation run` has found. A file whose job is pending gets no second one.
pub(super) fn queue_existing(
    scope: &mut Scope<'_>,
    automation: &Automation,
    reports: &[(FileReport, Option<u64>)],
) -> Result<(), Refusal> {
    if reports.len() > MAX_BATCH {
        return Err(validate::invalid("files", format_args!("more than {MAX_BATCH}")));
    }

    let id = automation.id();
    for (report, rank) in reports {
        let FileReport { event, details, .. } = report;
        let Some(version) = version_in(details) else { continue };
        if automation.spec.trigger != Trigger::Arrival
            || scope.state.mismatch(&automation.spec, event, details).is_some()
        {
            continue;
        }

        let place = FilePlace::in_event(event, file_of(event));
        match scope.state.pending_file_at(&id, place).cloned() {
            // The earlier job has its place in the folder's order.
            Some(known) if scope.state.has_job(&id, Queue::Files, GivenUp, known.job) => {
                let is_same = (known.version.inode, known.version.size) == (version.inode, version.size);
                let version = if is_same { known.version } else { version };
                pending_files::put(scope, PendingFile { version, ..PendingFile::clone(&known) });
                resend(scope, &id, Queue::Files, &[known.job]);
            }
            Some(_) => {}
            None => {
                let number = emit_found(scope, Some(&automation.name), report);
                let queues = automation.spec.first_queues();
                let arrival = Arrival { number, event, details, is_found: true };
                let file = PendingFile { rank: rank.unwrap_or(number), ..new_row(scope, &id, arrival, version) };
                queue_file(scope, automation, &queues, file);
            }
        }
    }
    Ok(())
}

/// Queues a job for the newest event, which says that events of this session may be missing.
pub(in crate::apply) fn events_in_doubt(scope: &mut Scope<'_>, session: &Session) {
    let is_own_job = session.protocol == AutomationSpec::PROTOCOL;
    let Some(user) = scope.state.users.get(&session.username).filter(|_| !is_own_job) else { return };

    // A session without a slot is a retention run, which only removes.
    let can_fire =
        |spec: &AutomationSpec| session.slots > 0 && !spec.trigger.is_timed() || spec.trigger == Trigger::Delete;
    let near = scope.state.automations_near(user).filter(|row| can_fire(&row.spec) && row.spec.selects(user));
    let number = scope.state.last_event_number();
    for automation in Vec::from_iter(near.cloned()) {
        enqueue(scope, &automation, Queue::Files, number);
    }
}

#[derive(Clone, Copy)]
struct Arrival<'a> {
    number: u64,
    event: &'a FileEvent,
    details: &'a [Detail],
    /// Whether no client has named this file in a request.
    is_found: bool,
}

fn emit_found(scope: &mut Scope<'_>, only: Option<&Name>, report: &FileReport) -> u64 {
    // A tenant must not learn of an operator's automation.
    let role = match only.and_then(|name| scope.get::<Automation>(name)) {
        Some(automation) => automation.spec.owner.clone(),
        None => report.event.role.clone(),
    };
    let details = report.details.iter().filter(|detail| !matches!(detail, Detail::FoundFor(_)));
    let fact = EventKind::FileFound { automation: only.cloned(), file: Box::new(report.event.clone()) };

    scope.event_with(fact, role.as_ref(), details.cloned().collect());
    scope.state.last_event_number()
}

fn queue_event(scope: &mut Scope<'_>, automation: &Automation, arrival: Arrival<'_>) {
    let spec = &automation.spec;
    if spec.trigger.is_timed() {
        return;
    }
    if scope.state.feature_level() < ORDERED_JOBS {
        return queue_at_level_13(scope, automation, arrival.number);
    }

    match version_in(arrival.details) {
        Some(version) if spec.trigger == Trigger::Arrival => queue_arrival(scope, automation, arrival, version),
        _ => {
            for queue in spec.first_queues() {
                enqueue(scope, automation, queue, arrival.number);
            }
        }
    }
}

/// Queues an arrival in the place of the jobs that it supersedes.
fn queue_arrival(scope: &mut Scope<'_>, automation: &Automation, arrival: Arrival<'_>, version: FileVersion) {
    let Arrival { number, event, details, is_found } = arrival;
    let id = automation.id();
    let mut file = new_row(scope, &id, arrival, version);
    let mut queues = automation.spec.first_queues();
    let mut done = Delivered::default();
    let mut publication = None;

    if event.verb == FileVerb::Rename {
        match renamed_file(scope.state, &id, event, version) {
            Some(renamed) => {
                let is_open = |queue: &Queue, state| scope.state.has_job(&id, *queue, state, renamed.job);
                queues.retain(|queue| is_open(queue, Pending) || is_open(queue, GivenUp));
                done = Delivered { rewritten_as: None, ..scope.state.delivered(&id, renamed.job) };
                publication = scope.state.publication(&id, renamed.job).cloned();

                // The rename of a folder finishes none of its files, so they keep their places before a marker.
                let keeps_rank = is_found && scope.state.feature_level() >= LOGGED_DELIVERIES;
                file.rank = if keeps_rank { renamed.rank } else { rank_after(&renamed, number) };
                file.begun_job = if renamed.has_begun { Some(renamed.job) } else { renamed.begun_job };
                pending_files::supersede(scope, &renamed);
            }
            None if automation.spec.has_seen_source_of(event, is_found) => return,
            None => {}
        }
    }

    if let Some(earlier) = own_file(scope.state, &id, event, file_of(event)).filter(|file| !is_moved(scope.state, file))
    {
        // A client that writes all bytes anew sends another file, even through a handle on the old one.
        let is_rewritten = earlier.loss == Loss::Edit && !details.contains(&Detail::Partial);
        let is_edit = event.verb == FileVerb::Upload && !version.is_new && !is_rewritten;
        if is_edit || scope.state.is_placeholder(&earlier) {
            file.rank = file.rank.min(rank_after(&earlier, number));
            pending_files::supersede(scope, &earlier);
        }
    }

    queue_file(scope, automation, &queues, file);
    if done != Delivered::default() || publication.is_some() {
        let mark = AutomationMark { id, subject: number.to_string(), value: MarkValue::of_progress(done, publication) };
        scope.beside_budget(|scope| scope.put(mark));
    }
}

/// Returns the rank of the job that supersedes a file's. Files go in the order in which clients finish them, and a file
/// counts as finished once its job has begun. An empty one may be a marker for the files that have come since.
fn rank_after(superseded: &PendingFile, job: u64) -> u64 {
    if superseded.has_begun && superseded.version.size > 0 { superseded.rank } else { job }
}

/// Returns the waiting file that a rename concerns. It may come back from a name that does not match.
fn renamed_file(state: &State, id: &AutomationId, event: &FileEvent, version: FileVersion) -> Option<Arc<PendingFile>> {
    let has_inode =
        |file: &PendingFile| (file.version.inode, file.version.birth_ns) == (version.inode, version.birth_ns);
    let intact_at = |path| {
        own_file(state, id, event, path).filter(|file| file.loss == Loss::None && file.version.size == version.size)
    };

    // A move may have removed its source already, so only the inode shows that this is still the same file.
    let at_source = intact_at(&event.path).filter(|file| has_inode(file) || !is_moved(state, file));
    at_source.or_else(|| intact_at(&event.target).filter(|file| version.birth_ns != 0 && has_inode(file)))
}

/// Returns the user's file at one of the event's paths.
fn own_file(state: &State, id: &AutomationId, event: &FileEvent, path: &[u8]) -> Option<Arc<PendingFile>> {
    state.pending_file_at(id, FilePlace::in_event(event, path)).filter(|file| file.username == event.username).cloned()
}

/// Returns whether the file's job may have stored it at the move's target.
fn is_moved(state: &State, file: &PendingFile) -> bool {
    let is_published = state.publication(&file.id, file.job).is_some_and(|publication| publication.is_move);
    is_published || state.delivered(&file.id, file.job).moved.is_some()
}

fn new_row(scope: &Scope<'_>, id: &AutomationId, arrival: Arrival<'_>, version: FileVersion) -> PendingFile {
    let Arrival { number, event, .. } = arrival;
    PendingFile {
        id: id.clone(),
        job: number,
        username: event.username.clone(),
        folder: folder_key(file_of(event)),
        rank: number,
        place: FilePlace::in_event(event, file_of(event)),
        version,
        queued_at: scope.time,
        rewrite: Rewrite::None,
        is_placeholder: false,
        kept_as: None,
        loss: Loss::None,
        has_begun: false,
        begun_job: None,
        is_delivered: false,
    }
}

fn queue_file(scope: &mut Scope<'_>, automation: &Automation, queues: &[Queue], file: PendingFile) {
    let mut is_queued = false;
    for queue in queues {
        is_queued |= enqueue(scope, automation, *queue, file.job);
    }

    // Notices leave half of the rows to the files that are still to be delivered.
    let most = if queues.contains(&Queue::Files) { MAX_PENDING_FILES } else { MAX_PENDING_FILES / 2 };
    if is_queued && scope.state.pending_file_count() < most {
        pending_files::put(scope, file);
    }
}

fn queue_at_level_13(scope: &mut Scope<'_>, automation: &Automation, number: u64) {
    for queue in automation.spec.first_queues() {
        if let Some(job) = superseded_at_level_13(scope.state, automation, queue, number) {
            take(scope, &automation.id(), queue, Pending, &[job]);
            forget_progress(scope, &automation.id(), queue, &[job]);
        }
        enqueue(scope, automation, queue, number);
    }
}

/// Returns the waiting job whose place the event `number` takes.
fn superseded_at_level_13(state: &State, automation: &Automation, queue: Queue, number: u64) -> Option<u64> {
    let id = automation.id();
    let spec = &automation.spec;
    let later = state.history.window.get(&number)?;

    // A copy or move that may have begun must finish, so no later arrival replaces it.
    let newest_begun_job = match queue {
        Queue::Files => state.queue(automation, queue).through,
        _ => 0,
    };

    let newest = state.jobs(&id, queue, Pending).rev().take(SUPERSEDED_WITHIN);
    let events = newest.map_while(|job| state.history.window.get(&job));
    let mut waiting =
        events.take_while(|earlier| earlier.number > newest_begun_job && later.wall.0 < spec.due_at(earlier));
    waiting.find(|earlier| spec.supersedes(later, earlier, state.feature_level())).map(|earlier| earlier.number)
}
