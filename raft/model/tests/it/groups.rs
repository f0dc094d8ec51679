//! Tests of what members inherit from groups, and of how a group's change reaches them.

mod merge;
mod tenants;
mod updates;

use flotilla_model::command::*;
use flotilla_model::*;

use crate::world::*;

/// Returns an active group after `edit`.
fn group(edit: impl FnOnce(&mut GroupSpec)) -> GroupSpec {
    let mut group = GroupSpec { is_active: true, ..GroupSpec::default() };
    edit(&mut group);
    group
}

/// Returns a user's spec. The group `main` is the primary one, `plain` has no effect, and all others are secondary.
fn member(home: &str, groups: &[&str]) -> UserSpec {
    let kind = |group| match group {
        "main" => Membership::Primary,
        "plain" => Membership::Plain,
        _ => Membership::Secondary,
    };
    UserSpec {
        groups: groups.iter().map(|group| MemberOf { group: kept(group), membership: kind(*group) }).collect(),
        ..spec(home)
    }
}

fn put<S: Spec>(world: &World, record: &str, spec: S) -> Put<S> {
    let exists = world.state.record::<S>(&kept(record)).is_some();
    Put { name: kept(record), expected: if exists { WriteCondition::Present } else { WriteCondition::Absent }, spec }
}

/// Stores a record, and passes a group's change on to all members.
fn save<S: Spec>(world: &mut World, record: &str, spec: S) {
    world.run(S::put(put(world, record, spec))).unwrap();
    while world.state.group_update(&kept(record)).is_some() {
        world.run(Command::UpdateMembers(kept(record))).unwrap();
        assert!(world.last.most_rows_by_a_command <= COMMAND_ROWS);
    }
    invariant::check_all(&world.state).unwrap();
}

/// Returns a world with the role `acme` and the folders `a` and `b`.
fn furnished() -> World {
    let mut world = World::current(3);
    save(&mut world, "acme", RoleSpec::default());
    for folder in ["a", "b"] {
        save(&mut world, folder, FolderSpec { root: Some(root(&format!("shared/{folder}"))), ..FolderSpec::default() });
    }
    world
}

fn user(world: &World, username: &str) -> User {
    User::clone(world.state.user(&name(username)).unwrap())
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(reply: Result<T, Refusal>, text: &str) {
    let refusal = reply.unwrap_err().to_string();
    assert!(refusal.contains(text), "{refusal}");
}
