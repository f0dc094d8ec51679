//! Tests that a directory's answers change only its own users, and only the fields that no admin has edited.

use flotilla_model::command::*;
use flotilla_model::*;

use crate::world::*;

fn answer(world: &mut World, directory: &str, change: impl FnOnce(&mut UserSpec)) -> Reply {
    let (username, mut spec) = (name("ann"), spec("homes/ann"));
    spec.rules.checked_by = directory.into();
    change(&mut spec);
    let expected_revision = world.state.user(&username).map(|user| user.revision);
    let answer = DirectoryAnswer { directory: directory.into(), username, expected_revision, spec, sealed: None };
    world.run(Command::Directory(DirectoryCommand::Answer(Box::new(answer))))
}

fn before_field_writers() -> World {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level::SINGLE_OWNERS)).unwrap();
    world
}

fn edit(world: &mut World, patch: UserPatch) {
    world.run(Command::UpdateUser(UpdateUser { username: name("ann"), expected_revision: None, patch })).unwrap();
}

fn ann(world: &World) -> &User {
    world.state.user(&name("ann")).unwrap()
}

#[test]
fn an_edit_holds_until_a_reset_even_if_the_directory_once_agrees() {
    let mut world = before_field_writers();
    answer(&mut world, "corp", |spec| spec.max_sessions = 9).unwrap();
    assert_eq!(world.state.given_by(ann(&world)), Some("corp"));
    let rules = vec![Rule::RequireFtpTls(true)];
    edit(&mut world, UserPatch { max_sessions: Some(2), rules, ..UserPatch::default() });
    for number in [2, 7] {
        answer(&mut world, "corp", |spec| (spec.max_sessions, spec.uid) = (number, number)).unwrap();
        assert_eq!((ann(&world).max_sessions, ann(&world).uid), (2, number));
    }
    assert_eq!(world.state.held_from_directory(ann(&world), None), ["max_sessions", "ftp_security"]);
    assert_eq!(world.state.given_by(ann(&world)), None);
    world.run(Command::Directory(DirectoryCommand::Reset(name("ann")))).unwrap();
    answer(&mut world, "corp", |spec| spec.max_sessions = 7).unwrap();
    assert_eq!((ann(&world).max_sessions, ann(&world).rules.require_ftp_tls), (7, false));
}

#[test]
fn a_right_that_the_directory_revokes_leaves_an_edited_list_until_an_admin_grants_it() {
    let rights = |names: &str| Vec::from_iter(names.split(' ').map(String::from));
    let grant = |names: &str| UserPatch { rules: vec![Rule::Portal(rights(names))], ..UserPatch::default() };
    let mut world = before_field_writers();
    answer(&mut world, "corp", |spec| spec.rules.portal = rights("files links")).unwrap();
    edit(&mut world, grant("codes files links"));

    answer(&mut world, "corp", |spec| spec.rules.portal = rights("files")).unwrap();
    assert_eq!(ann(&world).rules.portal, rights("codes files"));

    edit(&mut world, grant("codes files links"));
    answer(&mut world, "corp", |spec| spec.rules.portal = rights("files")).unwrap();
    assert_eq!(ann(&world).rules.portal, rights("codes files links"));
}

#[test]
fn a_user_who_is_handed_over_stays_disabled_and_belongs_to_no_other_directory() {
    let mut world = before_field_writers();
    let spec = UserSpec { status: Status::Disabled, uid: 5, ..spec("homes/ann") };
    world.run(Command::CreateUser(CreateUser { username: name("ann"), spec })).unwrap();
    let taken = Err(Refusal::UserExists { username: name("ann") });
    assert_eq!(answer(&mut world, "corp", |_| ()), taken);
    edit(&mut world, UserPatch { rules: vec![Rule::CheckedBy("corp".into())], ..UserPatch::default() });
    assert_eq!(answer(&mut world, "other", |_| ()), taken);
    answer(&mut world, "corp", |_| ()).unwrap();
    assert_eq!((ann(&world).status, ann(&world).uid), (Status::Disabled, 0));
}

#[test]
fn an_admins_disabling_holds_even_if_the_directory_was_first() {
    let mut world = before_field_writers();
    answer(&mut world, "corp", |spec| spec.status = Status::Disabled).unwrap();
    edit(&mut world, UserPatch { status: Some(Status::Disabled), ..UserPatch::default() });
    answer(&mut world, "corp", |_| ()).unwrap();
    assert_eq!(ann(&world).status, Status::Disabled);
}

/// Proposes an answer as a node does that has seen no user but this one.
fn identified(world: &mut World, username: &str, entry: &str, credentials: HookCredentials) -> Reply {
    let cases = username.chars().map(|letter| [letter.to_ascii_lowercase(), letter.to_ascii_uppercase()]).collect();
    let (username, mut spec) = (name(username), spec(&format!("homes/{username}")));
    spec.rules.checked_by = "corp".into();
    let expected_revision = world.state.user(&username).map(|user| user.revision);
    let answer = DirectoryAnswer { directory: "corp".into(), username, expected_revision, spec, sealed: None };
    let identified = IdentifiedAnswer { answer, entry: Some(entry.into()), cases, credentials };
    world.run(Command::Directory(DirectoryCommand::Identified(Box::new(identified))))
}

fn log_in(world: &mut World, username: &str, entry: &str) -> Result<(), Refusal> {
    identified(world, username, entry, HookCredentials::default()).map(drop)
}

fn link(world: &mut World, username: &str, entry: &str) -> Reply {
    let link = DirectoryLink { username: name(username), directory: "corp".into(), entry: entry.into() };
    world.run(Command::Directory(DirectoryCommand::Link(link)))
}

fn delete_ann(world: &mut World) {
    world.run(Command::DeleteUser(DeleteUser { username: name("ann"), expected_revision: None })).unwrap();
}

#[test]
fn neither_a_spelling_nor_a_new_name_of_an_entry_makes_a_second_user() {
    let (mut world, taken) = (before_field_writers(), Err(Refusal::UserExists { username: name("ann") }));
    answer(&mut world, "corp", |_| ()).unwrap();
    assert_eq!(log_in(&mut world, "aNn", ""), taken);
    log_in(&mut world, "ann", "1").unwrap();
    assert_eq!(log_in(&mut world, "a.ann", "1"), taken);
    log_in(&mut world, "anna", "2").unwrap();
    assert_eq!(log_in(&mut world, "anna", "1"), taken);
    assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
}

#[test]
fn a_name_stays_with_its_entry_until_an_admin_gives_it_away() {
    let (mut world, taken) = (before_field_writers(), Err(Refusal::UserExists { username: name("ann") }));
    log_in(&mut world, "ann", "1").unwrap();
    assert_eq!([log_in(&mut world, "ann", "2"), log_in(&mut world, "ann", "")], [taken.clone(), taken.clone()]);
    assert!(link(&mut world, "bob", "1").is_err(), "the entry is a living user");
    delete_ann(&mut world);
    assert_eq!(log_in(&mut world, "ann", "2"), taken);
    link(&mut world, "ann", "2").unwrap();
    log_in(&mut world, "ann", "2").unwrap();
    log_in(&mut world, "bob", "1").unwrap();
    delete_ann(&mut world);
    world.run(Command::CreateUser(CreateUser { username: name("ann"), spec: spec("homes/other") })).unwrap();
    assert_eq!(world.state.linked_name("corp", "2"), None);
    assert!(link(&mut world, "ann", "2").is_err(), "the directory does not check this user");
}

#[test]
fn a_key_that_a_hook_accepted_counts_without_changing_the_user() {
    let mut world = before_field_writers();
    log_in(&mut world, "ann", "").unwrap();
    let (before, events) = (ann(&world).clone(), world.state.last_event_number());
    let keys = vec![KeyFingerprint::of_blob(b"unlisted")];
    identified(&mut world, "ann", "", HookCredentials { keys: Some(keys.clone()), has_password: false }).unwrap();
    assert_eq!((ann(&world), world.state.last_event_number()), (&before, events));
    assert_eq!(world.state.accepted_keys(ann(&world)), keys);
    assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
    let own = "ssh-ed25519 AAAA";
    edit(&mut world, UserPatch { public_keys: Some(vec![own.into()]), ..UserPatch::default() });
    assert_eq!(world.state.accepted_keys(ann(&world)), Vec::from_iter(KeyFingerprint::of(own)));
}

#[test]
fn a_key_that_the_directory_revokes_leaves_a_list_that_an_admin_has_edited() {
    let [theirs, added] = ["ssh-ed25519 AAAA theirs", "ssh-ed25519 BBBB added"].map(String::from);
    let mut world = before_field_writers();
    answer(&mut world, "corp", |spec| spec.public_keys = vec![theirs.clone()]).unwrap();
    edit(&mut world, UserPatch { public_keys: Some(vec![theirs, added.clone()]), ..UserPatch::default() });
    answer(&mut world, "corp", |spec| spec.public_keys.clear()).unwrap();
    assert_eq!(ann(&world).public_keys, [added]);
}
