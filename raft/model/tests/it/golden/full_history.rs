//! Pins the entries, state hashes and snapshot of feature level `FULL_HISTORY`.

use flotilla_model::command::*;
use flotilla_model::event::Detail;
use flotilla_model::level::FULL_HISTORY;
use flotilla_model::*;

use super::{entry, hold_against_golden};
use crate::file_events::{give_up, load, logged_in, upload};
use crate::reference::KEYS;
use crate::world::*;

pub(super) fn hex(bytes: &[u8]) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).concat()
}

/// Returns commands that each change the world, if they run in order.
fn script(world: &World, session: SessionId) -> Vec<(&'static str, Command)> {
    let SessionId { node, epoch, .. } = session;
    let (first, key) = (world.state.last_event_number() + 1, KeyFingerprint::of(KEYS[0]).unwrap());
    let mut reports = vec![upload(session); 4];
    reports[0].details = vec![Detail::Refused, Detail::reason("r"), Detail::ReachedEnd(true)];
    reports[1].details = vec![Detail::Role(kept("r")), Detail::Key(key)];
    let patch = UserPatch { public_keys: Some(vec![KEYS[0].into()]), ..UserPatch::default() };
    let begin = BeginRun { source: kept("s"), plan: [1; 32], follows: 0, to_create: 1, sealed_key: vec![1] };
    let step = |step| Command::AdvanceRun(AdvanceRun { source: kept("s"), run: world.index + 6, step });
    let imported = ImportedUser { username: name("new"), spec: spec("new"), password: Some([1; 16]) };
    vec![
        ("record", Command::Files(FilesCommand::Record { batch: BatchId { node, epoch, sequence: 7 }, reports })),
        ("give_up", Command::Files(give_up(&[first, first + 1, first + 2, first + 3]))),
        ("resend", Command::Files(FilesCommand::Resend(vec![first, first + 1]))),
        ("load", Command::Files(load(session, &[first]))),
        ("dismiss", Command::Files(FilesCommand::Dismiss(vec![first + 2]))),
        ("begin_run", Command::BeginRun(begin)),
        ("stage", step(RunStep::Stage(vec![imported]))),
        ("undo", step(RunStep::Undo { all: false })),
        ("change_keys", Command::UpdateUser(UpdateUser { username: name("demo"), expected_revision: None, patch })),
        ("expire", Command::Expire(Expire { node, epoch, last_renewal: 0 })),
        ("restored", Command::Note(Note::Restored { from: "c".into() })),
    ]
}

#[test]
fn the_entries_hashes_and_snapshot_of_level_9_stay_the_same() {
    let ((mut world, session), mut now) = (logged_in(FULL_HISTORY), String::new());
    for (step, command) in script(&world, session) {
        world.run(command.clone()).unwrap();
        let entry = entry(command);
        assert_eq!(Entry::decode(&entry.encode()).unwrap(), entry);
        now += &format!("{step} {} {}\n", hex(&world.state.hash()[..8]), hex(&entry.encode()));
    }
    now.extend(world.state.to_snapshot().map(|chunk| format!("chunk {}\n", hex(&chunk))));
    hold_against_golden("level_9.txt", &now, "the stored bytes or the behaviour of level 9 have changed");
}
