//! Tests that an event makes exactly one job for each automation, and that each outcome is recorded once.

use flotilla_model::JobState::{GivenUp, Pending};
use flotilla_model::command::*;
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::*;

use crate::file_events::{logged_in, upload};
use crate::world::*;

fn to(folder: Option<&str>, path: &str) -> Option<Destination> {
    Some(Destination { folder: folder.map(kept), path: path.into() })
}

pub fn moves() -> AutomationSpec {
    let (call, move_to) = ("erp".into(), to(None, "/done"));
    AutomationSpec { path: "/in".into(), after_seconds: 3_600, digest_seconds: 60, move_to, call, ..Default::default() }
}

pub fn put(name: &str, spec: AutomationSpec) -> Command {
    AutomationSpec::put(Put { name: kept(name), expected: WriteCondition::Absent, spec })
}

pub fn add(world: &mut World, name: &str, spec: AutomationSpec) -> AutomationId {
    world.run(put(name, spec)).unwrap();
    world.state.record::<AutomationSpec>(&kept(name)).unwrap().id()
}

pub fn arrival(session: SessionId, from: Option<&str>, path: &str, inode: u64) -> FileReport {
    let version = FileVersion { inode, birth_ns: 0, size: 1, is_file: true, is_new: true };
    let event = match from {
        Some(from) => {
            FileEvent { verb: FileVerb::Rename, path: from.into(), target: path.into(), ..upload(session).event }
        }
        None => FileEvent { path: path.into(), ..upload(session).event },
    };
    FileReport { event, details: vec![Detail::Version(version)], owes_action: false }
}

pub fn command(id: &AutomationId, step: AutomationStep) -> Command {
    Command::Automation(Box::new(AutomationCommand { id: id.clone(), step }))
}

pub fn step(world: &mut World, node: u64, id: &AutomationId, step: AutomationStep) -> Reply {
    let sender = world.id(node);
    world.run_as(sender, command(id, step))
}

pub fn finish(job: u64, outcome: Outcome) -> AutomationStep {
    let report = OutcomeReport { outcome, ..Default::default() };
    AutomationStep::Run(Queue::Files, QueueStep::Finish { jobs: vec![job], report: report.into() })
}

pub fn jobs(world: &World, id: &AutomationId, queue: Queue, state: JobState) -> Vec<u64> {
    world.state.jobs(id, queue, state).collect()
}

#[test]
fn a_file_fires_once_whatever_names_it_has_had() {
    let (mut world, session) = logged_in(level::JOB_METHODS);
    let id = add(&mut world, "a", AutomationSpec { names: vec!["*.CSV*".into(), "!x*".into()], ..moves() });
    let events = world.record_files(vec![
        arrival(session, None, "/in/a.csv.filepart", 1),
        arrival(session, Some("/in/a.csv.filepart"), "/in/a.csv", 1),
        arrival(session, None, "/in/sub/b.csv.4711", 2),
        arrival(session, Some("/in/sub/b.csv.4711"), "/in/sub/b.csv", 2),
        arrival(session, None, "/in/a.csv", 3),
        arrival(session, None, "/inbox/c.csv", 4),
        arrival(session, None, "/in/x.csv", 5),
    ]);
    assert_eq!(jobs(&world, &id, Queue::Files, Pending), [events[1], events[3], events[4]]);

    // A job that may have begun is not superseded.
    step(&mut world, 1, &id, AutomationStep::Claim(Queue::Files)).unwrap();
    step(&mut world, 1, &id, AutomationStep::Run(Queue::Files, QueueStep::Advance(events[4]))).unwrap();
    world.record_files(vec![arrival(session, Some("/in/a.csv"), "/in/d.csv", 3)]);
    assert_eq!(world.state.job_count(&id, Pending), 4);
}

#[test]
fn only_the_runner_ends_a_job_and_its_notice_is_pending_once() {
    let (mut world, session) = logged_in(level::JOB_METHODS);
    let id = add(&mut world, "a", moves());
    let job = world.record_files(vec![arrival(session, None, "/in/a", 1)])[0];
    step(&mut world, 2, &id, AutomationStep::Claim(Queue::Files)).unwrap();
    assert!(step(&mut world, 1, &id, AutomationStep::Claim(Queue::Files)).is_err());
    assert!(step(&mut world, 1, &id, finish(job, Outcome::Moved)).is_err());
    let late = world.id(2);
    world.expire(2).unwrap();
    step(&mut world, 1, &id, AutomationStep::Claim(Queue::Files)).unwrap();
    assert!(world.run_as(late, command(&id, finish(job, Outcome::Moved))).is_err());
    for _ in 0..2 {
        step(&mut world, 1, &id, finish(job, Outcome::Gone)).unwrap();
    }
    assert_eq!(jobs(&world, &id, Queue::Call, Pending), [world.state.last_event_number()]);
    assert_eq!(jobs(&world, &id, Queue::Files, GivenUp), [job]);
    assert!(world.run(command(&id, AutomationStep::Resend(vec![job, job + 1]))).is_err());
    world.run(command(&id, AutomationStep::Resend(Vec::new()))).unwrap();
    assert_eq!((jobs(&world, &id, Queue::Files, Pending), world.state.job_count(&id, GivenUp)), (vec![job], 0));
}

#[test]
fn a_session_in_doubt_makes_a_job_and_a_removed_automation_leaves_nothing() {
    let (mut world, _) = logged_in(level::JOB_METHODS);
    let id = add(&mut world, "a", moves());
    world.expire(1).unwrap();
    let doubt = world.last.events.iter().find(|event| matches!(event.fact, EventKind::FileEventsInDoubt { .. }));
    assert_eq!(jobs(&world, &id, Queue::Files, Pending), [doubt.unwrap().number]);
    world.run(AutomationSpec::delete(Delete { name: kept("a"), expected_revision: None })).unwrap();
    let again = add(&mut world, "a", moves());
    assert_eq!((world.state.job_count(&id, Pending), world.state.job_count(&again, Pending)), (0, 0));
}

#[test]
fn a_due_time_is_judged_once_and_can_then_become_late() {
    let (mut world, _) = logged_in(level::JOB_METHODS);
    let id = add(&mut world, "a", AutomationSpec { move_to: None, trigger: deadline(&[360], 12), ..moves() });
    step(&mut world, 1, &id, AutomationStep::Claim(Queue::Clock)).unwrap();
    use Outcome::{Late, Missing, OnTime};
    for (due, outcome, notices) in
        [(1, Missing, 1), (1, Missing, 1), (1, Late, 2), (1, Late, 2), (2, OnTime, 2), (2, Late, 2)]
    {
        let (value, report) =
            (MarkValue::Verdict { due, late_until: 9, outcome }, OutcomeReport { outcome, ..Default::default() });
        let mark = QueueStep::Mark { subject: "demo".into(), value: Some(value), report: Some(report.into()) };
        step(&mut world, 1, &id, AutomationStep::Run(Queue::Clock, mark)).unwrap();
        assert_eq!(world.state.job_count(&id, Pending), notices, "{due} {outcome:?}");
    }
}

fn deadline(minutes: &[u16], within_hours: u16) -> Trigger {
    let due = minutes.iter().map(|minute| AccessTime { day_of_week: 1, from_minute: *minute, to_minute: *minute });
    Trigger::Missing(Deadline { due: due.collect(), zone: "UTC".into(), within_hours, skip: Vec::new() })
}

#[test]
fn bad_input_is_refused_with_its_field() {
    let (mut world, _) = logged_in(level::JOB_METHODS);
    for (field, spec) in [
        ("move_to", AutomationSpec { move_to: to(Some("nowhere"), "/"), ..moves() }),
        ("move_to", AutomationSpec { move_to: to(None, "/%role%"), ..moves() }),
        ("move_to", AutomationSpec { move_to: to(None, "/a/../b"), ..moves() }),
        ("move_to", AutomationSpec { move_to: to(None, "/in"), ..moves() }),
        ("move_to", AutomationSpec { trigger: Trigger::Download, ..moves() }),
        ("path", AutomationSpec { path: "/..".into(), ..moves() }),
        ("names", AutomationSpec { names: vec!["[a".into()], ..moves() }),
        ("groups", AutomationSpec { groups: vec![kept("nowhere")], ..moves() }),
        ("within_hours", AutomationSpec { move_to: None, trigger: deadline(&[360, 720], 7), ..moves() }),
        ("mail", AutomationSpec { move_to: None, call: String::new(), ..moves() }),
        ("mail", AutomationSpec { mail: vec!["a@example.com".into(); 21], ..moves() }),
    ] {
        let refusal = world.run(put("a", spec)).unwrap_err().to_string();
        assert!(refusal.contains(&format!("{field}: ")), "{field}: {refusal}");
    }
}

#[test]
fn a_target_folder_stays_and_the_numbers_of_automations_are_bounded() {
    let (mut world, _) = logged_in(level::JOB_METHODS);
    let absent = WriteCondition::Absent;
    world.run(RoleSpec::put(Put { name: kept("r"), expected: absent, spec: RoleSpec::default() })).unwrap();
    let folder = FolderSpec { root: Some(root("inbox")), ..folder_spec("/inbox") };
    world.run(FolderSpec::put(Put { name: kept("inbox"), expected: absent, spec: folder })).unwrap();
    let outside = AutomationSpec { move_to: to(Some("inbox"), "/"), ..moves() };
    add(&mut world, "a", outside.clone());
    let removal = world.run(FolderSpec::delete(Delete { name: kept("inbox"), expected_revision: None }));
    assert!(matches!(removal, Err(Refusal::InUse { .. })), "{removal:?}");
    assert!(world.run(put("b", AutomationSpec { owner: Some(kept("r")), ..outside })).is_err());

    let mut accepted = |prefix: &str, owner: Option<&str>, users: fn(usize) -> Vec<Username>| {
        let spec = |at| AutomationSpec { owner: owner.map(kept), users: users(at), ..moves() };
        (0..1_000).take_while(|at| world.run(put(&format!("{prefix}{at}"), spec(*at))).is_ok()).count()
    };
    assert_eq!(accepted("all", Some("r"), |_| Vec::new()), 10);
    assert_eq!(accepted("one", Some("r"), |_| vec![name("demo")]), 10);
    assert_eq!(accepted("each", Some("r"), |at| vec![name(&format!("u{at}"))]), 80);
    assert_eq!(accepted("operator", None, |at| vec![name(&format!("u{at}"))]), 899);
}

#[test]
fn the_patterns_of_a_role_are_bounded_and_older_ones_can_shrink() {
    let (mut world, _) = logged_in(level::PATTERN_BYTES - 1);
    let role = Put { name: kept("r"), expected: WriteCondition::Absent, spec: RoleSpec::default() };
    world.run(RoleSpec::put(role)).unwrap();

    let with = |owner: Option<&str>, count: usize| {
        let names = (0..count).map(|number| format!("{number:0>128}")).collect();
        AutomationSpec { owner: owner.map(kept), names, ..moves() }
    };
    let change = |spec| AutomationSpec::put(Put { name: kept("old"), expected: WriteCondition::Present, spec });
    add(&mut world, "old", with(Some("r"), 40));
    world.run(Command::RaiseFeatureLevel(level::PATTERN_BYTES)).unwrap();

    assert!(world.run(change(with(Some("r"), 41))).is_err());
    assert!(world.run(put("new", with(Some("r"), 1))).is_err());
    world.run(change(with(Some("r"), 39))).unwrap();

    world.run(change(with(Some("r"), 31))).unwrap();
    assert!(world.run(put("new", with(Some("r"), 2))).is_err());
    add(&mut world, "new", with(Some("r"), 1));
    add(&mut world, "operator", with(None, 64));
}

#[test]
fn a_restore_stops_automations_and_gives_their_jobs_up() {
    let (mut world, session) = logged_in(level::JOB_METHODS);
    let id = add(&mut world, "a", moves());
    let disabled = add(&mut world, "b", AutomationSpec { is_disabled: true, ..moves() });
    world.record_files(vec![arrival(session, None, "/in/a", 1)]);
    let state = world.state.restored("new", &Default::default(), put_node(1), WallTime(world.wall)).unwrap();
    assert!(state.automation(&id).unwrap().spec.is_disabled);
    assert_eq!([&id, &disabled].map(|id| state.automation(id).unwrap().spec.queues_jobs()), [true, false]);
    assert_eq!((state.job_count(&id, Pending), state.job_count(&id, GivenUp)), (0, 1));
}
