//! Pins the encoding and the results of what feature level 16 added for joins and removals.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::world::*;

#[test]
fn joins_with_the_secret_and_removals_of_members_stay_the_same() {
    let mut world = World::new(2);
    world.run(Command::RaiseFeatureLevel(level::SINGLE_OWNERS)).unwrap();

    let removal = RemoveMember { node: NodeId(2), voters: vec![NodeId(1)] };
    let mut now = String::new();
    for command in [Command::AdmitWithSecret(new_node(3)), Command::RemoveMember(removal)] {
        world.run(command.clone()).unwrap();
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry(command).encode()));
    }
    hold_against_golden("membership.txt", &now, "the stored bytes or the behaviour of level 16 have changed");
}
