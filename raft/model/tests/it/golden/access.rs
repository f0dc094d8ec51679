//! Pins the encoding and the results of what feature level 14 added to names, roles and automations.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::automations::{add, arrival, moves};
use crate::file_events::logged_in;
use crate::world::*;

fn put<S: Spec>(record: &str, spec: S) -> Command {
    S::put(Put { name: kept(record), expected: WriteCondition::Absent, spec })
}

#[test]
fn the_records_of_level_14_stay_the_same() {
    let rules = Rules::from_iter([Rule::Mounts(vec![Mount::new(kept("f"), "/m")])]);
    let user = UserSpec { role: Some(kept("east")), status: Status::Disabled, rules, ..spec("u") };
    let create = Command::CreateUser(CreateUser { username: name("u"), spec: user });
    let commands = [
        Command::RaiseFeatureLevel(level::BOUND_NAMES),
        put("east", RoleSpec { may_grant_portal: vec!["files".into()], ..RoleSpec::default() }),
        put("f", FolderSpec { root: Some(root("f")), subpath: "%username%".into(), ..FolderSpec::default() }),
        create.clone(),
        put("a", AutomationSpec { users: vec![name("u")], ..moves() }),
        Command::DeleteUser(DeleteUser { username: name("u"), expected_revision: None }),
        create,
    ];

    let mut world = World::new(1);
    let mut now = String::new();
    for command in commands {
        world.run(command.clone()).unwrap();
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry(command).encode()));
    }

    // A waiting file has a row of its own.
    let (mut world, session) = logged_in(level::ORDERED_JOBS);
    add(&mut world, "a", moves());
    world.record_files(vec![arrival(session, None, "/in/a", 1)]);
    now += &format!("{}\n", hex(&world.state.hash()[..8]));

    hold_against_golden("level_14.txt", &now, "the stored bytes or the behaviour of level 14 have changed");
}
