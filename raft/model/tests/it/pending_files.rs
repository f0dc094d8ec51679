//! Tests the rows of the files that jobs wait for, and the jobs that a later arrival supersedes.

use flotilla_model::JobState::{GivenUp, Pending, Stuck};
use flotilla_model::command::*;
use flotilla_model::event::Detail;
use flotilla_model::*;

use crate::automations::{add, arrival, command, finish, jobs, moves, step};
use crate::file_events::logged_in;
use crate::world::*;

fn copies() -> AutomationSpec {
    AutomationSpec { copy_to: moves().move_to, move_to: None, ..moves() }
}

fn with_version(mut report: FileReport, size: u64, is_new: bool) -> FileReport {
    let version = version_in(&report.details).unwrap();
    report.details = vec![Detail::Version(FileVersion { size, is_new, ..version })];
    report
}

fn running(spec: AutomationSpec) -> (World, SessionId, AutomationId) {
    let (mut world, session) = logged_in(level::ORDERED_JOBS);
    let id = add(&mut world, "a", spec);
    step(&mut world, 1, &id, AutomationStep::Claim(Queue::Files)).unwrap();
    (world, session, id)
}

fn keep(world: &mut World, id: &AutomationId, job: u64, loss: Loss) -> Reply {
    step(world, 1, id, AutomationStep::File { job, step: FileStep::Keep { inode: 1, birth_ns: 0, loss } })
}

#[test]
fn an_edit_a_rename_and_content_for_an_empty_file_supersede_but_a_new_version_does_not() {
    let (mut world, session, id) = running(moves());

    let events = world.record_files(vec![
        with_version(arrival(session, None, "/in/empty", 1), 0, true),
        arrival(session, None, "/in/empty", 2),
        arrival(session, None, "/in/edited", 3),
        with_version(arrival(session, None, "/in/edited", 3), 2, false),
        arrival(session, None, "/in/old name", 4),
        arrival(session, Some("/in/old name"), "/in/new name", 4),
        arrival(session, None, "/in/twice", 5),
        arrival(session, None, "/in/twice", 6),
        arrival(session, None, "/in/batch.tmp/a", 7),
    ]);

    let expected = [1, 3, 5, 6, 7].map(|at| events[at]);
    assert_eq!(jobs(&world, &id, Queue::Files, Pending), expected);
    assert_eq!(Vec::from_iter(world.state.pending_files_of(&id).map(|file| file.job)), expected);
}

#[test]
fn a_renamed_file_gets_the_copy_that_was_under_way() {
    let (mut world, session, id) = running(copies());
    let begun = world.record_files(vec![arrival(session, None, "/in/a", 1), arrival(session, None, "/in/done", 2)])[0];
    step(&mut world, 1, &id, AutomationStep::Run(Queue::Files, QueueStep::Begin(begun))).unwrap();

    let renames = vec![arrival(session, Some("/in/a"), "/in/b", 1), arrival(session, Some("/in/b"), "/in/c", 1)];
    let heir = world.record_files(renames)[1];
    step(&mut world, 1, &id, finish(begun, Outcome::Copied)).unwrap();

    assert!(world.state.delivered(&id, heir).copy.is_some());
}

#[test]
fn a_renamed_source_keeps_its_stored_move_but_another_file_does_not_get_it() {
    for (inode, is_same_file) in [(1, true), (2, false)] {
        let (mut world, session, id) = running(moves());
        let job = world.record_files(vec![arrival(session, None, "/in/a", 1)])[0];
        let done = Delivered { moved: Some(b"/done/a".into()), source_mtime: (7, 0), ..Delivered::default() };
        let value = Some(MarkValue::Delivered(done.clone()));
        let mark = QueueStep::Mark { subject: job.to_string(), value, report: None };
        step(&mut world, 1, &id, AutomationStep::Run(Queue::Files, mark)).unwrap();

        let later = world.record_files(vec![arrival(session, Some("/in/a"), "/in/b", inode)])[0];

        assert_eq!(world.state.delivered(&id, later) == done, is_same_file);
        assert_eq!(jobs(&world, &id, Queue::Files, Pending) == [later], is_same_file);
    }
}

#[test]
fn only_a_partial_edit_supersedes_a_version_that_is_kept_for_it() {
    for is_partial in [false, true] {
        let (mut world, session, id) = running(moves());
        let job = world.record_files(vec![arrival(session, None, "/in/a", 1)])[0];
        keep(&mut world, &id, job, Loss::Edit).unwrap();

        let mut edit = with_version(arrival(session, None, "/in/a", 1), 2, false);
        edit.details.extend(is_partial.then_some(Detail::Partial));
        let later = world.record_files(vec![edit])[0];

        assert_eq!(jobs(&world, &id, Queue::Files, Pending), [job, later]);
        assert_eq!(world.state.pending_file(&id, job).unwrap().is_delivered, is_partial);
    }
}

#[test]
fn a_copied_file_does_not_arrive_again_under_another_matching_name() {
    let (mut world, session, id) = running(copies());
    let job = world.record_files(vec![arrival(session, None, "/in/a", 1)])[0];
    step(&mut world, 1, &id, finish(job, Outcome::Copied)).unwrap();

    world.record_files(vec![arrival(session, Some("/in/a"), "/in/old/a", 1)]);

    assert_eq!((jobs(&world, &id, Queue::Files, Pending), world.state.pending_file_count()), (vec![], 0));
}

#[test]
fn the_last_job_of_a_kept_version_stays_to_remove_it() {
    let (mut world, session, first) = running(copies());
    let second = add(&mut world, "b", copies());
    step(&mut world, 1, &second, AutomationStep::Claim(Queue::Files)).unwrap();
    let job = world.record_files(vec![arrival(session, None, "/in/a", 1)])[0];

    for id in [&first, &second] {
        keep(&mut world, id, job, Loss::Name).unwrap();
    }
    for id in [&first, &second, &second] {
        step(&mut world, 1, id, finish(job, Outcome::Copied)).unwrap();
    }

    assert!(keep(&mut world, &first, job, Loss::Name).is_err());
    assert!(world.state.pending_file(&second, job).unwrap().is_delivered);
    assert_eq!(jobs(&world, &second, Queue::Call, Pending).len(), 1);

    step(&mut world, 1, &second, AutomationStep::Run(Queue::Files, QueueStep::Drop(job))).unwrap();
    assert_eq!((jobs(&world, &second, Queue::Files, Pending), world.state.pending_file_count()), (vec![], 0));
}

#[test]
fn only_a_failed_job_retains_its_file_and_a_stuck_one_is_reported_once() {
    let (mut world, session, id) = running(moves());
    let events = world.record_files(vec![arrival(session, None, "/in/a", 1), arrival(session, None, "/in/b", 2)]);
    let report = Box::new(OutcomeReport { job: events[0], ..OutcomeReport::default() });

    for _ in 0..2 {
        step(&mut world, 2, &id, AutomationStep::Stuck { queue: Queue::Files, report: report.clone() }).unwrap();
    }
    assert_eq!((world.state.job_count(&id, Stuck), jobs(&world, &id, Queue::Call, Pending).len()), (1, 1));

    step(&mut world, 1, &id, finish(events[0], Outcome::Failed)).unwrap();
    step(&mut world, 1, &id, finish(events[1], Outcome::Gone)).unwrap();
    assert_eq!((world.state.job_count(&id, Stuck), world.state.job_count(&id, GivenUp)), (0, 2));
    assert_eq!(Vec::from_iter(world.state.pending_files_of(&id).map(|file| file.job)), [events[0]]);

    world.run(command(&id, AutomationStep::Dismiss(Vec::new()))).unwrap();
    assert_eq!(world.state.pending_file_count(), 0);
}

fn report_stuck(world: &mut World, id: &AutomationId, queue: Queue, job: u64) {
    let report = Box::new(OutcomeReport { job, ..OutcomeReport::default() });
    step(world, 1, id, AutomationStep::Stuck { queue, report }).unwrap();
}

#[test]
fn a_stuck_move_is_dismissed_only_by_its_number_and_a_late_outcome_is_ignored() {
    let (mut world, session) = logged_in(level::DISMISSES_WAITING_JOBS);
    let id = add(&mut world, "a", AutomationSpec { call: String::new(), ..moves() });
    step(&mut world, 1, &id, AutomationStep::Claim(Queue::Files)).unwrap();
    let events = world.record_files(vec![arrival(session, None, "/in/a", 1), arrival(session, None, "/in/b", 2)]);
    keep(&mut world, &id, events[0], Loss::Name).unwrap();
    report_stuck(&mut world, &id, Queue::Files, events[0]);

    assert_eq!(world.run(command(&id, AutomationStep::Dismiss(Vec::new()))), Ok(CommandOutput::Nothing));
    assert!(world.run(command(&id, AutomationStep::Dismiss(vec![events[0], 9_999]))).is_err());
    assert_eq!(jobs(&world, &id, Queue::Files, Pending), events);

    world.run(command(&id, AutomationStep::Dismiss(vec![events[0]]))).unwrap();
    let dismissal = world.state.last_event_number();
    step(&mut world, 1, &id, finish(events[0], Outcome::Moved)).unwrap();

    assert_eq!((jobs(&world, &id, Queue::Files, Pending), world.state.job_count(&id, Stuck)), (vec![events[1]], 0));
    assert_eq!(Vec::from_iter(world.state.pending_files_of(&id).map(|file| file.job)), [events[1]]);
    assert_eq!(world.state.last_event_number(), dismissal);

    let recorded = world.state.events_in(dismissal..=dismissal).next().unwrap();
    let event::EventKind::Automation { report, .. } = &recorded.fact else { panic!("{recorded:?}") };
    assert_eq!((report.outcome, report.job), (Outcome::Dismissed, events[0]));
}

#[test]
fn a_dismissed_call_leaves_the_mail_of_its_number_and_an_older_level_refuses_it() {
    for level in [level::ORDERED_JOBS, level::DISMISSES_WAITING_JOBS] {
        let (mut world, session) = logged_in(level);
        let spec = AutomationSpec { move_to: None, mail: vec!["ops@example.com".into()], ..moves() };
        let id = add(&mut world, "a", spec);
        let job = world.record_files(vec![arrival(session, None, "/in/a", 1)])[0];

        let is_dismissed = world.run(command(&id, AutomationStep::Dismiss(vec![job]))).is_ok();

        assert_eq!(is_dismissed, level == level::DISMISSES_WAITING_JOBS);
        assert_eq!(jobs(&world, &id, Queue::Call, Pending).is_empty(), is_dismissed);
        assert_eq!((jobs(&world, &id, Queue::Mail, Pending), world.state.pending_file_count()), (vec![job], 1));
    }
}

#[test]
fn a_run_gives_no_file_a_second_job_and_a_removed_automation_leaves_no_row() {
    let (mut world, session, id) = running(moves());
    let failed = world.record_files(vec![arrival(session, None, "/in/a", 1)])[0];
    step(&mut world, 1, &id, finish(failed, Outcome::Failed)).unwrap();
    let files = vec![(arrival(session, None, "/in/a", 1), None), (arrival(session, None, "/in/b", 2), None)];

    for _ in 0..2 {
        world.run(command(&id, AutomationStep::QueueFiles(files.clone()))).unwrap();
    }
    assert_eq!(jobs(&world, &id, Queue::Files, Pending), [failed, world.state.last_event_number()]);

    world.run(AutomationSpec::delete(Delete { name: kept("a"), expected_revision: None })).unwrap();
    assert_eq!(world.state.pending_file_count(), 0);
}

#[test]
fn a_temporary_name_stands_for_the_name_that_follows() {
    for name in ["A.csv.filepart", "a.csv.102ef2f1.partial", ".in.a.csv", ".a.csv.tmp", "a.csv.part", "a.csv"] {
        assert_eq!(final_name(name), "a.csv", "{name}");
    }
    assert_eq!(final_name("a.20270101.part"), "a.20270101");
}

/// Returns a world whose runner is node 1, with two waiting moves. The first has logged the hidden copy of this name.
fn with_logged_copy() -> (World, SessionId, AutomationId, Vec<u64>, String) {
    let (mut world, session) = logged_in(level::LOGGED_DELIVERIES);
    let id = add(&mut world, "a", moves());
    step(&mut world, 1, &id, AutomationStep::Claim(Queue::Files)).unwrap();
    let events = world.record_files(vec![arrival(session, None, "/in/a", 1), arrival(session, None, "/in/b", 2)]);

    let name = hidden_copy_name(&id, events[0], Epoch(0), 7);
    let hidden = Some(HiddenFile { copy: Some(name.clone()), folder: (5, 0), ctime: (6, 0) });
    let publication = Publication { is_move: true, path: b"a".into(), shown: b"/done/a".into(), inode: (9, 0), hidden };
    let value = Some(MarkValue::of_progress(Delivered::default(), Some(publication)));
    let mark = QueueStep::Mark { subject: events[0].to_string(), value, report: None };
    step(&mut world, 1, &id, AutomationStep::RunAll(Queue::Files, vec![mark])).unwrap();

    (world, session, id, events, name)
}

#[test]
fn a_logged_copy_outlives_its_runner_a_rename_and_a_failure_but_no_dismissal() {
    let (mut world, session, id, _, name) = with_logged_copy();

    let heir = world.record_files(vec![arrival(session, Some("/in/a"), "/in/c", 1)])[0];
    step(&mut world, 1, &id, finish(heir, Outcome::Failed)).unwrap();
    assert_eq!(world.state.publication(&id, heir).and_then(Publication::hidden_copy), Some(name.as_str()));
    assert!(world.state.needs_hidden_copy(&name));

    world.run(command(&id, AutomationStep::Dismiss(vec![heir]))).unwrap();
    assert!(!world.state.needs_hidden_copy(&name));
}

#[test]
fn the_dismissal_of_a_job_names_the_file_that_it_may_have_delivered() {
    let (mut world, _, id, events, _) = with_logged_copy();

    world.run(command(&id, AutomationStep::Dismiss(vec![events[0]]))).unwrap();

    let dismissal = world.state.last_event_number();
    let recorded = world.state.events_in(dismissal..=dismissal).next().unwrap();
    let event::EventKind::Automation { report, .. } = &recorded.fact else { panic!("{recorded:?}") };
    assert_eq!(report.moved_to, b"/done/a");
    assert!(report.reason.contains("may or may not"), "{}", report.reason);
}

#[test]
fn an_unlogged_copy_is_needed_only_while_its_runner_can_log_it() {
    let (mut world, session, id, events, _) = with_logged_copy();
    let is_needed = |world: &World, job, epoch| world.state.needs_hidden_copy(&hidden_copy_name(&id, job, epoch, 8));

    assert!(is_needed(&world, events[1], session.epoch));
    assert!(!is_needed(&world, events[1], Epoch(0)));
    assert!(is_needed(&world, 9_999, session.epoch) && is_needed(&world, events[1], Epoch(9_999)));

    world.run(command(&id, AutomationStep::Dismiss(vec![events[1]]))).unwrap();
    assert!(!is_needed(&world, events[1], session.epoch));
}

#[test]
fn one_command_ends_several_jobs_and_a_reported_doubt_forgets_its_file() {
    let (mut world, _, id, events, name) = with_logged_copy();
    let end = |job, outcome| QueueStep::Finish {
        jobs: vec![job],
        report: Box::new(OutcomeReport { outcome, ..OutcomeReport::default() }),
    };
    let steps = vec![end(events[0], Outcome::Unknown), end(events[1], Outcome::Moved)];

    assert!(step(&mut world, 1, &id, AutomationStep::RunAll(Queue::Files, vec![steps[0].clone(); 33])).is_err());
    step(&mut world, 1, &id, AutomationStep::RunAll(Queue::Files, steps)).unwrap();

    assert_eq!(jobs(&world, &id, Queue::Files, Pending), [0_u64; 0]);
    assert_eq!(jobs(&world, &id, Queue::Files, GivenUp), [events[0]]);
    assert!(world.state.publication(&id, events[0]).is_none() && !world.state.needs_hidden_copy(&name));
}
