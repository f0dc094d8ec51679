//! Tests that a snapshot written by the program's first version still loads and behaves the same. A state at that
//! version's feature level must also still encode to the same bytes.

use std::fmt::Write as _;
use std::path::Path;

use flotilla_model::command::*;
use flotilla_model::*;

use super::{hold_against_golden, samples};
use crate::world::*;

/// Builds a state with nearly every kind of row: the samples' records, a session on each node, a dead epoch and an
/// answered request.
fn busy_world() -> World {
    let mut world = World::new(3);
    for (verb, command) in samples() {
        if !verb.starts_with("delete") && !verb.starts_with("remove") {
            // Some samples are refused, because they reference missing records.
            let _ = world.run(command);
        }
    }
    let folder = Put { name: kept("f"), expected: WriteCondition::Absent, spec: folder_spec("/srv/f") };
    world.run(Command::PutFolder(folder)).unwrap();
    let group = Put { name: kept("g"), expected: WriteCondition::Absent, spec: group_spec(&["f"]) };
    world.run(Command::PutGroup(group)).unwrap();
    let quota = UserSpec { quota_size: 1_000, quota_files: 10, max_sessions: 3, ..spec("busy") };
    let create = CreateUser { username: name("busy"), spec: quota };
    world.run_as(CommandId::Request(RequestId(1)), Command::CreateUser(create)).unwrap();
    for node in 1..=3 {
        world.open(node, "busy").unwrap();
    }
    world.expire(2).unwrap();
    world
}

#[test]
fn a_snapshot_of_the_first_version_is_read_and_goes_on_alike() {
    let mut world = busy_world();
    let mut now = String::new();
    for chunk in world.state.to_snapshot() {
        for byte in chunk {
            write!(now, "{byte:02x}").unwrap();
        }
        now.push('\n');
    }
    hold_against_golden("snapshot_v1.txt", &now, "the bytes of snapshots have changed");

    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/golden/snapshot_v1.txt");
    let byte = |digits: &[u8]| u8::from_str_radix(std::str::from_utf8(digits).unwrap(), 16).unwrap();
    let stored = std::fs::read_to_string(golden).unwrap();
    let chunks = stored.lines().map(|line| line.as_bytes().chunks(2).map(byte).collect::<Vec<u8>>());
    let mut restored = State::from_snapshot(chunks).unwrap();
    assert!(restored == world.state);
    let entry = Entry {
        time: LogTime(world.index + 1),
        wall: WallTime(world.wall + 1),
        commands: vec![envelope(Command::RaiseFeatureLevel(2)), envelope(world.open_command("busy"))],
    };
    assert_eq!(restored.apply(world.index + 1, &entry), world.state.apply(world.index + 1, &entry));
    assert!(restored == world.state);
}
