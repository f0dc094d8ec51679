//! Pins the encoding and the results of what feature level 15 added: upload modes, resumes' details and append queues.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::world::*;

fn commands() -> [Command; 3] {
    let rules = || Rules::from_iter([Rule::UploadMode("whole".into())]);
    let patch = UserPatch { rules: vec![Rule::UploadMode(String::new())], ..UserPatch::default() };
    let group = GroupSpec { rules: rules(), ..group_spec(&[]) };
    [
        Command::CreateUser(CreateUser { username: name("u"), spec: UserSpec { rules: rules(), ..spec("u") } }),
        Command::UpdateUser(UpdateUser { username: name("u"), expected_revision: None, patch }),
        Command::PutGroup(Put { name: kept("g"), expected: WriteCondition::Absent, spec: group }),
    ]
}

#[test]
fn the_rule_of_level_17_stays_the_same() {
    let rules = Rules::from_iter([Rule::FtpTlsReuse("optional".into())]);

    assert_eq!(codec::encode(&rules), b"\x01\x01\x13\x08optional");
}

#[test]
fn the_records_of_level_15_stay_the_same() {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level::SEPARATE_SOURCES)).unwrap();

    let mut now = String::new();
    for command in commands() {
        world.run(command.clone()).unwrap();
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry(command).encode()));
    }

    let resumed = event::Detail::ResumedAt { offset: 1, part_age_seconds: 2 };
    now += &format!("{}\n", hex(&codec::encode(&(resumed, UploadOrigin::AppendQueue))));

    hold_against_golden("level_15.txt", &now, "the stored bytes or the behaviour of level 15 have changed");
}
