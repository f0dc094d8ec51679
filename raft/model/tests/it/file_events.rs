//! Tests that file events are recorded once, and that no hook call is dropped.

use flotilla_model::ActionSet::{Backlog, GivenUp};
use flotilla_model::command::*;
use flotilla_model::event::EventKind;
use flotilla_model::level::FULL_HISTORY;
use flotilla_model::*;

use crate::world::*;

/// Returns a cluster of two nodes, and a session of the user `demo` on node 1.
pub fn logged_in(level: u32) -> (World, SessionId) {
    let mut world = World::new(2);
    world.run(Command::RaiseFeatureLevel(level)).unwrap();
    world.create("demo", spec("demo"));
    let session = world.open(1, "demo").unwrap();
    (world, session)
}

/// Returns an upload of `demo` that owes a hook call.
pub fn upload(session: SessionId) -> FileReport {
    let event = FileEvent {
        verb: FileVerb::Upload,
        status: FileStatus::Ok,
        session,
        username: name("demo"),
        role: None,
        address: "192.0.2.1".into(),
        protocol: "SFTP".into(),
        home: root("demo"),
        path: b"/a\xff".into(),
        target: Vec::new(),
        command: String::new(),
        size: 1,
        elapsed_ms: 2,
        at_ms: 3,
        mounts: Vec::new(),
    };
    FileReport { event, details: Vec::new(), owes_action: true }
}

pub fn load(session: SessionId, actions: &[u64]) -> FilesCommand {
    let pending =
        |&number| PendingAction { number, runner: (session.node, session.epoch), event: upload(session).event };
    FilesCommand::Load(actions.iter().map(pending).collect())
}

pub fn give_up(actions: &[u64]) -> FilesCommand {
    FilesCommand::GiveUp { actions: actions.into(), reason: "502".into() }
}

/// Returns the pending, the backlogged and the given-up actions.
pub fn actions(state: &State) -> [Vec<u64>; 3] {
    let [backlog, given_up] = [Backlog, GivenUp].map(|set| state.actions_in(set, 0).collect());
    [state.pending_actions().map(|action| action.number).collect(), backlog, given_up]
}

impl World {
    /// Applies a command, and returns the facts of its events.
    pub fn run_files(&mut self, command: FilesCommand) -> Vec<EventKind> {
        self.run(Command::Files(command)).unwrap();
        self.last.events.iter().map(|event| event.fact.clone()).collect()
    }

    /// Records a new batch of node 1, and returns the numbers of its events.
    pub fn record_files(&mut self, reports: Vec<FileReport>) -> Vec<u64> {
        let batch = BatchId { node: NodeId(1), epoch: self.epoch(1), sequence: self.index };
        self.run_files(FilesCommand::Record { batch, reports });
        self.last.events.iter().map(|event| event.number).collect()
    }
}

#[test]
fn a_batch_applies_once_even_after_its_epoch() {
    let (mut world, session @ SessionId { node, epoch, .. }) = logged_in(FULL_HISTORY);
    let batch = |epoch, sequence, count| FilesCommand::Record {
        batch: BatchId { node, epoch, sequence },
        reports: vec![upload(session); count],
    };
    assert_eq!(world.run_files(batch(epoch, 0, 2)).len(), 2);
    assert_eq!(world.last.events[0].actor, "user demo from 192.0.2.1");
    let next = world.register(1);
    let batches = [batch(epoch, 0, 2), batch(epoch, 2, 3), batch(next, 0, 1), batch(next, 0, 1)];
    assert_eq!(batches.map(|batch| world.run_files(batch).len()), [0, 3, 1, 0]);
    assert_eq!(world.run(Command::Files(batch(epoch, 2, 3))), Err(Refusal::StaleEpoch { node, epoch }));
    assert!(matches!(world.run(Command::Files(batch(next, 1, MAX_BATCH + 1))), Err(Refusal::Invalid(_))));
    assert_eq!(world.state.pending_actions().len(), 6);
}

#[test]
fn only_sessions_that_were_open_at_the_end_of_their_epoch_are_in_doubt() {
    for level in [FULL_HISTORY - 1, FULL_HISTORY] {
        let (mut world, session) = logged_in(level);
        let doubt = EventKind::FileEventsInDoubt { session, username: name("demo"), since: WallTime(world.wall) };
        let closed = world.open(1, "demo").unwrap();
        world.close(closed).unwrap();
        world.open(2, "demo").unwrap();
        world.expire(1).unwrap();
        let facts = world.state.events_after(0).unwrap().map(|event| &event.fact);
        let doubts = facts.filter(|fact| matches!(fact, EventKind::FileEventsInDoubt { .. }));
        assert_eq!(Vec::from_iter(doubts), Vec::from_iter((level == FULL_HISTORY).then_some(&doubt)));
    }
}

#[test]
fn actions_beyond_the_pending_ones_wait_in_the_backlog_in_order() {
    let (mut world, session) = logged_in(FULL_HISTORY);
    let mut owed = Vec::from_iter((0..75).flat_map(|_| world.record_files(vec![upload(session); MAX_BATCH])));
    let full = MAX_PENDING_ACTIONS;
    assert!(actions(&world.state) == [&owed[..full], &owed[full..], &[]]);
    world.run_files(FilesCommand::Done { action: owed[0] });
    let given_up = EventKind::ActionGivenUp { action: owed[1], reason: "502".into() };
    assert_eq!(world.run_files(give_up(&owed[..2])), [given_up]);
    owed.extend(world.record_files(vec![upload(session)]));
    world.run_files(load(session, &owed[full..full + MAX_BATCH]));
    assert!(actions(&world.state) == [&owed[2..full + 2], &owed[full + 2..], &owed[1..2]]);
    assert_eq!(world.state.action_count(Backlog), 499);
    assert_eq!(world.state.actions_in(Backlog, owed[full + 200]).next(), Some(owed[full + 201]));
}

/// Returns a cluster with one pending, one backlogged and one given-up action.
fn with_each_kind_of_action() -> (World, Vec<u64>) {
    let (mut world, session) = logged_in(FULL_HISTORY);
    let owed = world.record_files(vec![upload(session); 3]);
    world.run_files(give_up(&owed[1..]));
    world.run_files(FilesCommand::Resend(vec![owed[1]]));
    (world, owed)
}

#[test]
fn a_snapshot_has_version_2_only_from_the_level_on_and_needs_all_its_chunks() {
    let (mut old, session) = logged_in(FULL_HISTORY - 1);
    old.run_files(FilesCommand::Owe(Box::new(upload(session).event)));
    assert!(old.state.events_after(0).unwrap().all(|event| event.details.is_empty()));
    assert!(old.state.to_snapshot().all(|chunk| chunk[0] == 1 && chunk[1] <= 24), "level 8 knows nothing else");

    let (world, _) = with_each_kind_of_action();
    let chunks = Vec::from_iter(world.state.to_snapshot());
    assert_eq!(chunks[0][0], 2);
    assert!(State::from_snapshot(&chunks).unwrap() == world.state);
    for missing in &chunks {
        let rest = chunks.iter().filter(|chunk| *chunk != missing);
        assert!(State::from_snapshot(rest).is_err(), "section {}", missing[1]);
    }
}

#[test]
fn a_restore_gives_up_the_owed_actions_and_marks_the_end_of_the_old_history() {
    let (world, owed) = with_each_kind_of_action();
    let state = world.state.restored("another", &Default::default(), put_node(1), WallTime(world.wall)).unwrap();
    assert_eq!(actions(&state), [vec![], vec![], owed]);
    let next = state.events_after(world.state.last_event_number()).unwrap().next().unwrap();
    assert_eq!(next.fact, EventKind::Noted(Note::Restored { from: "test".into() }));
    assert_eq!(state.activity(&name("demo")), world.state.activity(&name("demo")));
    assert!(State::from_snapshot(state.to_snapshot()).unwrap() == state);
    invariant::check_all(&state).unwrap();
}
