//! Revoking a credential ends only the sessions that it opened (protocol rule 3.1).

use std::collections::BTreeMap;

use flotilla_model::command::*;
use flotilla_model::level::PRECISE_CUTS;
use flotilla_model::*;

use crate::world::*;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJwRXsLPCBr9ZfOTYLRZUcSRjBmhvQSVrJHVAvNwPXVk ann";
const OTHER: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAKJuOLFkyRrCFiSPjdC+GRjEuoA0jHu7m7xD5oqGyBP bob";

fn world(feature_level: u32) -> World {
    let mut world = World::new(3);
    world.run(Command::RaiseFeatureLevel(feature_level)).unwrap();
    world.create("demo", UserSpec { public_keys: vec![KEY.into(), OTHER.into()], ..spec("demo") });
    world
}

fn open_by(world: &mut World, node: u64, method: String) -> SessionId {
    let id = world.id(node);
    let Command::OpenSession(open) = world.open_command("demo") else { panic!("an open") };
    match world.run_as(id, Command::OpenSession(OpenSession { method, ..open })) {
        Ok(CommandOutput::Opened { session }) => session,
        other => panic!("an open answered {other:?}"),
    }
}

/// Opens four sessions: with the first key, the second key, the password and an unrecorded key.
fn sessions(world: &mut World) -> [SessionId; 4] {
    let methods = [method_of_key(KEY), method_of_key(OTHER), "password".into(), "publickey".into()];
    let mut node = 0;
    methods.map(|method| {
        node = node % 3 + 1;
        open_by(world, node, method)
    })
}

fn cuts(world: &World, sessions: [SessionId; 4]) -> [bool; 4] {
    sessions.map(|session| world.cut(session).is_some())
}

fn keys(lines: &[&str]) -> UserPatch {
    UserPatch { public_keys: Some(lines.iter().map(|line| (*line).to_owned()).collect()), ..UserPatch::default() }
}

fn password(hash: &str) -> UserPatch {
    UserPatch { password_hash: Some(Some(hash.into())), ..UserPatch::default() }
}

#[test]
fn a_removed_key_ends_what_it_opened_and_a_new_password_what_the_old_one_did() {
    let mut world = world(PRECISE_CUTS);
    let sessions = sessions(&mut world);
    assert_eq!(world.state.session(sessions[0]).unwrap().login_method(), "publickey");
    world.update("demo", keys(&[&KEY.replace("ann", "Ann"), OTHER])).unwrap();
    assert_eq!(cuts(&world, sessions), [false; 4], "a comment opens nothing");
    let reply = world.update("demo", keys(&[OTHER]));
    assert_eq!(reply, Ok(CommandOutput::Revoked { revision: world.index, nodes: vec![NodeId(1)] }));
    assert_eq!(cuts(&world, sessions), [true, false, false, true]);
    world.update("demo", password("$argon2id$2")).unwrap();
    assert_eq!(cuts(&world, sessions), [true, false, true, true]);
    assert_eq!(world.cut(sessions[2]), Some(CutReason::CredentialChanged));
    invariant::check_all(&world.state).unwrap();
}

#[test]
fn whatever_else_is_taken_with_a_credential_ends_all_sessions() {
    let narrower = BTreeMap::from([("/".to_owned(), vec![Permission::List])]);
    for patch in [
        UserPatch { permissions: Some(narrower), ..keys(&[OTHER]) },
        UserPatch { status: Some(Status::Disabled), ..password("$argon2id$2") },
        UserPatch { max_sessions: Some(1), ..password("$argon2id$2") },
    ] {
        let mut world = world(PRECISE_CUTS);
        let sessions = sessions(&mut world);
        world.update("demo", patch).unwrap();
        assert_eq!(cuts(&world, sessions), [true; 4]);
    }
}

#[test]
fn below_the_feature_level_a_credential_ends_all_sessions() {
    let mut world = world(1);
    let sessions = sessions(&mut world);
    world.update("demo", keys(&[OTHER])).unwrap();
    assert_eq!(cuts(&world, sessions), [true; 4]);
}

#[test]
fn another_owner_of_files_ends_the_sessions_that_make_them_under_the_old_one() {
    for patch in
        [UserPatch { uid: Some(1_001), ..UserPatch::default() }, UserPatch { gid: Some(1_001), ..UserPatch::default() }]
    {
        let mut world = world(PRECISE_CUTS);
        let session = open_by(&mut world, 1, "password".into());
        world.update("demo", patch).unwrap();
        assert_eq!(world.cut(session), Some(CutReason::UserChanged));
    }
}

/// A permission change ends the user's sessions if it removes a permissive wildcard entry, or adds a stricter entry
/// that might override it. Changes that only add permissions do not.
#[test]
fn an_entry_that_may_take_over_from_a_pattern_that_allowed_more_ends_sessions() {
    let entries = |entries: &[(&str, &[Permission])]| -> BTreeMap<String, Vec<Permission>> {
        entries.iter().map(|(path, rights)| ((*path).to_owned(), rights.to_vec())).collect()
    };
    let (list, any) = (&[Permission::List][..], &[Permission::Any][..]);
    let before = entries(&[("/", list), ("/in*", any)]);
    for (after, ends) in [
        (entries(&[("/", list), ("/in*", any), ("/inbox", list)]), true),
        (entries(&[("/", list)]), true),
        (entries(&[("/", any), ("/in*", any)]), false),
        (entries(&[("/", list), ("/in*", any), ("/new", any)]), false),
    ] {
        let mut world = world(PRECISE_CUTS);
        world.update("demo", UserPatch { permissions: Some(before.clone()), ..UserPatch::default() }).unwrap();
        let session = open_by(&mut world, 1, "password".into());
        world.update("demo", UserPatch { permissions: Some(after.clone()), ..UserPatch::default() }).unwrap();
        assert_eq!(world.cut(session).is_some(), ends, "{after:?}");
    }
}
