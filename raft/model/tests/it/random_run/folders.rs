//! Runs random changes of homes, folders and mounts beside visits and grants. The invariants must hold, and the limits
//! must equal those that a search of all records finds.

use flotilla_model::command::*;
use flotilla_model::*;

use super::generate::Random;
use crate::folders::{delete_folder, grant, mount, put_folder, send, visit};
use crate::world::*;

const USERS: [&str; 4] = ["ann", "bob", "cy", "dan"];
const FOLDERS: [&str; 4] = ["f", "g", "h", "i"];
const PATHS: [&str; 8] = ["a", "a/b", "a/b/c", "a/d", "a-b", "b", "b/c", "c"];

fn administer(world: &mut World, random: &mut Random) -> Reply {
    let (user, folder, path) = (random.of(&USERS), random.of(&FOLDERS), random.of(&PATHS));
    let quota_size = random.of(&[0, 0, 20, 50]);
    let permissions = [("/".into(), vec![random.of(&[Permission::Any, Permission::Any, Permission::List])])].into();
    let stored = world.state.record::<FolderSpec>(&kept(folder)).and_then(|row| row.spec.location());
    match random.below(12) {
        0 | 1 => {
            let spec = UserSpec { quota_size, permissions, ..spec(path) };
            world.run(Command::CreateUser(CreateUser { username: name(user), spec }))
        }
        2 => world.run(Command::DeleteUser(DeleteUser { username: name(user), expected_revision: None })),
        3 => world.update(user, UserPatch { quota_size: Some(quota_size), ..UserPatch::default() }),
        4 => world.update(user, UserPatch { home: Some(root(path)), ..UserPatch::default() }),
        5 => put_folder(world, folder, path, quota_size),
        6 | 7 => put_folder(world, folder, stored.as_ref().map_or(path, Root::path), quota_size),
        8 => delete_folder(world, folder),
        _ => mount(world, user, &Vec::from_iter(FOLDERS.into_iter().filter(|_| random.chance(40)))),
    }
}

/// Takes one step of a node. Returns whether it got a grant outside its user's home.
fn serve(world: &mut World, random: &mut Random) -> bool {
    let (node, user) = (1 + random.below(2), random.of(&USERS));
    let Some(row) = world.state.user(&name(user)).cloned() else { return false };
    let account = random.of(&Vec::from_iter(world.state.accounts_of(&row)));
    let oldest = world.state.user_sessions(&row.username).next().map(|session| session.id);
    let session = oldest.unwrap_or_else(|| world.open(node, user).unwrap());
    let visited = world.state.visits().next().map(|visit| **visit);
    match (random.below(40), visited) {
        (0, _) => _ = world.register(node),
        (1..10, _) => _ = world.close(session).unwrap(),
        (10..20, Some(left)) => {
            _ = send(world, left.session, visit(left.session, left.account, VisitStep::Leave(left.number))).unwrap()
        }
        _ => {
            let _ = send(world, session, visit(session, account, VisitStep::Enter));
            return grant(world, session, account, 1 + random.below(9) as i64) == Ok(true) && account != row.account;
        }
    }
    false
}

/// Computes the limit of protocol rule 17.2 without any index.
fn expected_limit(state: &State, user: &User, root: &Root) -> Option<i64> {
    let folders = || state.records_after::<FolderSpec>(None).filter(|row| row.spec.root.as_ref() == Some(root));
    let is_mounted = |row: &Folder| user.rules.mounts.iter().any(|mount| mount.folder == row.name);
    if !folders().any(|row| is_mounted(row)) {
        return (user.home == *root).then(|| user.limits().bytes);
    }
    let of_homes = state.users_after(None).filter(|other| other.home == *root).map(|other| other.limits());
    let of_folders =
        folders().filter(|row| is_mounted(row) || row.spec.subpath.is_empty()).map(|row| row.spec.limits());
    of_homes.chain(of_folders).map(|limits| limits.bytes).min()
}

#[test]
fn random_homes_folders_and_visits_keep_the_invariants_and_the_limits() {
    let (mut granted, mut overlaps) = (0, 0);
    for seed in 1..=60 {
        println!("seed {seed}");
        let (mut world, mut random) = (World::current(2), Random::new(seed));
        for _ in 0..120 {
            overlaps += u32::from(matches!(administer(&mut world, &mut random), Err(Refusal::RootOverlaps { .. })));
            granted += u32::from(serve(&mut world, &mut random));
            let state = &world.state;
            invariant::check_all(state).unwrap();
            for (user, row) in state.users_after(None).flat_map(|user| state.accounts().map(move |row| (user, row))) {
                assert_eq!(
                    state.limits_in(user, row.id).map(|limits| limits.bytes),
                    expected_limit(state, user, &row.root)
                );
            }
        }
        assert!(State::from_snapshot(world.state.to_snapshot()).unwrap() == world.state);
    }
    assert!(granted > 50 && overlaps > 100, "{granted} grants, {overlaps} overlaps");
}
