//! Tests restoring a saved state as a new cluster.

use std::collections::BTreeMap;

use flotilla_model::command::*;
use flotilla_model::*;

use crate::world::{World, name, put_node, root, spec};

/// Returns a cluster with two nodes, two secrets, a storage, and two users with one session each. One user has a quota.
fn lived_in() -> World {
    let mut world = World::new(2);
    world.create("limited", UserSpec { quota_size: 1000, max_sessions: 1, ..spec("limited") });
    world.create("free", spec("free"));
    world.open(1, "limited").unwrap();
    world.open(2, "free").unwrap();
    for secret in ["keep", "drop"] {
        let put = PutSecret { name: secret.into(), expected_revision: Some(0), sealed: b"old".to_vec() };
        world.run(Command::PutSecret(put)).unwrap();
    }
    let adopt = AdoptStorage { name: crate::world::storage(), storage_id: "s".into(), node: NodeId(1) };
    world.run(Command::AdoptStorage(adopt)).unwrap();
    world
}

fn restored(world: &World) -> State {
    let secrets = BTreeMap::from([("keep".to_owned(), b"new".to_vec())]);
    world.state.restored("another", &secrets, put_node(1), WallTime(world.wall)).unwrap()
}

#[test]
fn nobody_is_connected_nothing_is_leased_and_people_and_settings_are_there() {
    let world = lived_in();
    assert!(world.state.live_sessions().count() == 2 && world.state.nodes().count() == 2);
    let state = restored(&world);
    assert_eq!(state.settings().unwrap().cluster_id, "another");
    assert_eq!(state.live_sessions().count() + state.storages().count(), 0);
    let nodes: Vec<_> = state.nodes().map(|node| (node.id, node.alive, node.last_epoch)).collect();
    assert_eq!(nodes, [(NodeId(1), false, Epoch(0))]);
    assert_eq!(state.slots_in_use(&name("limited")), 0);
    assert_eq!(state.user(&name("limited")), world.state.user(&name("limited")));
    assert_eq!(state.user_count(), 2);
    assert_eq!(state.secret("keep").unwrap().sealed, b"new");
    assert!(state.secret("drop").is_none());
    assert_eq!(invariant::check_all(&state), Ok(()));
}

#[test]
fn grants_count_as_used_and_every_account_waits_for_a_scan() {
    let world = lived_in();
    let before = world.state.account_by_root(&root("limited")).unwrap();
    let state = restored(&world);
    let after = state.account_by_root(&root("limited")).unwrap();
    assert_eq!(after.used, before.taken());
    assert!(after.holders.is_empty() && after.waiters.is_empty());
    for account in state.accounts() {
        assert!(account.marked && account.uncertain && state.wants_scan(account));
        assert!(state.account_is_uncertain(account));
        assert_eq!(state.scan_obstacle(account, false), None);
    }
}

#[test]
fn a_restored_state_travels_as_a_snapshot_and_lives_on() {
    let world = lived_in();
    let state = restored(&world);
    let chunks: Vec<Vec<u8>> = state.to_snapshot().collect();
    assert_eq!(State::from_snapshot(&chunks).unwrap(), state);
    let old_epoch = world.epoch(1);
    let mut again = World::empty();
    again.index = state.applied_index();
    again.state = state;
    let epoch = again.register(1);
    assert!(epoch > old_epoch, "{epoch:?} must not be an epoch of the old cluster");
    again.open(1, "limited").unwrap();
    assert!(again.open(1, "limited").is_err(), "the limit of one session holds");
}

const HOUR_MS: u64 = 3_600_000;

fn restored_at(state: &State, wall: u64) -> State {
    state.restored("another", &BTreeMap::new(), put_node(1), WallTime(wall)).unwrap()
}

#[test]
fn the_lost_period_starts_at_the_last_event_with_a_right_date() {
    let mut world = lived_in();
    let saved_at = world.wall;
    world.wall += 1_000 * HOUR_MS;
    world.create("misdated", spec("misdated"));
    let state = restored_at(&world.state, saved_at + HOUR_MS);
    let periods = Vec::from_iter(state.lost_periods().map(|period| (period.next_event, period.from.0, period.until.0)));
    assert_eq!(periods, [(world.state.last_event_number() + 1, saved_at, saved_at + HOUR_MS)]);
}

#[test]
fn no_two_histories_share_a_hook_id_for_different_events() {
    const EVENTS: u64 = 100_000;
    let world = lived_in();
    let once = restored_at(&world.state, world.wall + HOUR_MS);
    let again = restored_at(&world.state, world.wall + HOUR_MS + 1_000);
    let of_restored = restored_at(&once, world.wall + 2 * HOUR_MS);
    let [behind, behind_again] = [0, 1_000].map(|later| restored_at(&once, world.wall - HOUR_MS + later));
    let mut series = Vec::from_iter(std::iter::once(1..EVENTS));
    for state in [&once, &again, &of_restored, &behind, &behind_again] {
        let next = state.lost_periods().next_back().unwrap().next_event;
        series.push(state.hook_id(next)..state.hook_id(next + EVENTS));
        for number in 1..next + 3 {
            let (id, next_id) = (state.hook_id(number), state.hook_id(number + 1));
            assert!(id < next_id && next_id < 1 << 53);
            assert_eq!([id, next_id - 1].map(|id| state.event_at_hook_id(id)), [number; 2]);
        }
        let saved = world.state.last_event_number();
        assert_eq!(state.hook_id(saved), saved, "a repeat keeps its id");
    }
    series.sort_by_key(|ids| ids.start);
    assert!(series.windows(2).all(|pair| pair[0].end <= pair[1].start), "{series:?}");
}

#[test]
fn a_restored_cluster_spares_only_the_saved_clusters_epochs_until_removals_are_allowed() {
    let mut saved = lived_in();
    let mut world = World::empty();
    world.state = restored(&saved);
    world.index = world.state.applied_index();

    // Both clusters go on from the backup.
    let own = world.register(1);
    saved.index += 1_000_000;
    let foreign = saved.register(1);
    assert!(world.state.spares_epoch(foreign) && !world.state.spares_epoch(own));

    world.run(Command::Note(Note::RemovalsAllowed)).unwrap();
    assert!(!world.state.removals_are_stopped() && !world.state.spares_epoch(foreign));
    assert_eq!(world.run(Command::Note(Note::RemovalsAllowed)), Ok(CommandOutput::Nothing));
    assert!(restored(&world).removals_are_stopped(), "each restore asks anew");
}
