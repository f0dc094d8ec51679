//! Prints the time to apply entries with a million users. No entry may take more than 20 ms.
//!
//! Run it with `cargo bench -p flotilla-model`.
#![allow(clippy::unwrap_used, reason = "a benchmark may panic")]

#[allow(dead_code, reason = "a benchmark needs little of it")]
#[path = "../tests/it/world.rs"]
mod world;

use flotilla_model::command::{Put, WriteCondition};
use flotilla_model::*;
use world::*;

fn main() {
    let begun = std::time::Instant::now();
    let mut world = crowded(1_000_000, 10_000, |_| {});
    println!("1,000,000 users and 10,000 sessions in {:?}", begun.elapsed());
    let mut timed = |what: &str, run: &mut dyn FnMut(&mut World)| {
        // Hold a clone, as a node does with its published state, so that the cost of copy-on-write is measured.
        let published = world.state.clone();
        let begun = std::time::Instant::now();
        run(&mut world);
        println!("{what}: {:?}, {} rows", begun.elapsed(), world.last.rows_touched);
        drop(published);
    };
    timed("one open", &mut |world| _ = world.open(1, "user77"));
    timed("256 opens in one entry", &mut |world| open_many(world, "user78", 256, |_| {}));
    timed("lowered limit", &mut |world| {
        _ = world.update("crowd", UserPatch { max_sessions: Some(9_700), ..UserPatch::default() });
    });
    timed("disabled", &mut |world| {
        _ = world.update("crowd", UserPatch { status: Some(Status::Disabled), ..UserPatch::default() });
    });
    timed("expiry and a slice of its sweep", &mut |world| _ = world.expire(1));
    timed("a slice of the sweep", &mut |world| _ = world.entry(Vec::new()));
    let begun = std::time::Instant::now();
    let bytes: usize = world.state.to_snapshot().map(|chunk| chunk.len()).sum();
    println!("snapshot of {bytes} bytes in {:?}", begun.elapsed());
    let begun = std::time::Instant::now();
    let restored = State::from_snapshot(world.state.to_snapshot()).unwrap();
    println!("written and restored in {:?}", begun.elapsed());
    assert_eq!(restored.hash(), world.state.hash());
    change_group(&mut world);
}

/// Prints the time to pass a group's change on to 100,000 members.
fn change_group(world: &mut World) {
    let put = |expected, quota_size| {
        let spec = GroupSpec {
            is_active: true,
            settings: GroupSettings { quota_size, ..GroupSettings::default() },
            ..GroupSpec::default()
        };
        Command::PutGroup(Put { name: kept("all"), expected, spec })
    };
    world.run(Command::RaiseFeatureLevel(level::FEATURE_LEVEL)).unwrap();
    world.run(put(WriteCondition::Absent, 2)).unwrap();
    for user in 0..100_000 {
        let groups = Some(vec![MemberOf { group: kept("all"), membership: Membership::Primary }]);
        world.update(&format!("user{user}"), UserPatch { groups, ..UserPatch::default() }).unwrap();
    }
    world.run(put(WriteCondition::Present, 1)).unwrap();
    let mut times = Vec::new();
    while world.state.group_update(&kept("all")).is_some() {
        let (_published, begun) = (world.state.clone(), std::time::Instant::now());
        world.run(Command::UpdateMembers(kept("all"))).unwrap();
        times.push(begun.elapsed());
    }
    times.sort();
    println!(
        "100,000 members in {} entries: median {:?}, longest {:?}",
        times.len(),
        times[times.len() / 2],
        times[times.len() - 1]
    );
}
