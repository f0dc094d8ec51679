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

fn edit(world: &mut World, patch: UserPatch) {
    world.run(Command::UpdateUser(UpdateUser { username: name("ann"), expected_revision: None, patch })).unwrap();
}

fn ann(world: &World) -> &User {
    world.state.user(&name("ann")).unwrap()
}

#[test]
fn an_edit_holds_until_a_reset_even_if_the_directory_once_agrees() {
    let mut world = World::current(1);
    answer(&mut world, "corp", |spec| spec.max_sessions = 9).unwrap();
    assert_eq!(world.state.given_by(ann(&world)), Some("corp"));
    let rules = vec![Rule::RequireFtpTls(true)];
    edit(&mut world, UserPatch { max_sessions: Some(2), rules, ..UserPatch::default() });
    for number in [2, 7] {
        answer(&mut world, "corp", |spec| (spec.max_sessions, spec.uid) = (number, number)).unwrap();
        assert_eq!((ann(&world).max_sessions, ann(&world).uid), (2, number));
    }
    assert_eq!(world.state.edited_fields(ann(&world)), ["max_sessions", "ftp_security"]);
    assert_eq!(world.state.given_by(ann(&world)), None);
    world.run(Command::Directory(DirectoryCommand::Reset(name("ann")))).unwrap();
    answer(&mut world, "corp", |spec| spec.max_sessions = 7).unwrap();
    assert_eq!((ann(&world).max_sessions, ann(&world).rules.require_ftp_tls), (7, false));
}

#[test]
fn a_user_who_is_handed_over_stays_disabled_and_belongs_to_no_other_directory() {
    let mut world = World::current(1);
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
    let mut world = World::current(1);
    answer(&mut world, "corp", |spec| spec.status = Status::Disabled).unwrap();
    edit(&mut world, UserPatch { status: Some(Status::Disabled), ..UserPatch::default() });
    answer(&mut world, "corp", |_| ()).unwrap();
    assert_eq!(ann(&world).status, Status::Disabled);
}
