//! Tests the setup that an admin demands of a user (protocol rule 24.11).

use flotilla_model::command::*;
use flotilla_model::*;

use crate::portal::*;
use crate::world::*;

fn open(world: &mut World, needs_password: bool, needs_codes: bool) -> Reply {
    step(world, PortalStep::OpenSetup { needs_password, needs_codes, hours: 1 })
}

fn totp() -> NewTotp {
    NewTotp { sealed: vec![1; 40], protocols: vec![HTTP.into()], used_step: 0 }
}

fn finish(world: &mut World, has_password: bool, has_codes: bool) -> Reply {
    let password_hash = has_password.then(|| hash(1));
    step(world, PortalStep::FinishSetup { ticket: [1; 16], password_hash, totp: has_codes.then(totp) })
}

fn log_in(world: &mut World, protocol: &str, method: &str) -> Option<SessionId> {
    open_as(world, &demo(world), protocol.into(), method.into())
}

#[test]
fn a_forced_change_stops_each_login_with_a_password_and_no_other() {
    let methods = ["password", "keyboard-interactive", "publickey+password:k", "publickey:k", "publickey+totp:k"];
    let stopped = [true, true, true, false, false];

    let mut world = with_guided_portal();
    let sessions = methods.map(|method| log_in(&mut world, "SFTP", method).unwrap());
    open(&mut world, true, false).unwrap();

    assert_eq!(sessions.map(|session| world.cut(session).is_some()), stopped);
    assert_eq!(methods.map(|method| log_in(&mut world, "SFTP", method).is_none()), stopped);
}

#[test]
fn a_ticket_of_a_setup_only_finishes_it_and_only_once() {
    let mut world = with_guided_portal();
    update(&mut world, UserPatch { rules: vec![Rule::TwoFactorProtocols(vec![HTTP.into()])], ..UserPatch::default() });
    assert!(step(&mut world, PortalStep::IssueTicket(ticket(1))).is_err());

    open(&mut world, true, true).unwrap();
    step(&mut world, PortalStep::IssueTicket(ticket(1))).unwrap();
    assert_eq!(open_by_ticket(&mut world, 1), None);
    for other in [
        PortalStep::IssueToken(ticket(2)),
        PortalStep::CreateLink { spec: drop_link(1, 1), ticket: [1; 16] },
        PortalStep::ChangeCredential { new: OwnCredential::Keys(Vec::new()), enrolment: None },
    ] {
        assert!(step(&mut world, other).is_err());
    }

    assert!(finish(&mut world, true, false).is_err() && finish(&mut world, false, true).is_err());
    finish(&mut world, true, true).unwrap();
    assert_eq!((demo(&world).password_hash, world.state.setup(&name("demo"))), (Some(hash(1)), None));
    assert!(!is_valid(&world, 1) && finish(&mut world, true, true).is_err());
    assert!(open(&mut world, false, true).is_err());
}

#[test]
fn after_its_time_or_a_restore_a_setup_still_stops_the_password_but_cannot_be_finished() {
    let mut world = with_guided_portal();
    open(&mut world, true, false).unwrap();
    step(&mut world, PortalStep::IssueTicket(ticket(1))).unwrap();

    let now = WallTime(world.wall);
    let restored = world.state.restored("new", &Default::default(), put_node(1), now).unwrap();
    assert!(restored.setup(&name("demo")).is_some() && restored.open_setup(&name("demo"), now).is_none());

    world.wall += 3_600_000;
    assert!(finish(&mut world, true, false).is_err());
    assert_eq!(log_in(&mut world, "SFTP", "password"), None);
}

#[test]
fn a_new_user_of_the_same_name_has_no_setup() {
    let mut world = with_guided_portal();
    open(&mut world, true, false).unwrap();
    world.run(Command::DeleteUser(DeleteUser { username: name("demo"), expected_revision: None })).unwrap();
    assert_eq!(world.state.setup(&name("demo")), None);
}

#[test]
fn a_second_demand_adds_to_the_first() {
    let mut world = with_guided_portal();
    open(&mut world, true, false).unwrap();
    open(&mut world, false, true).unwrap();

    assert_eq!(world.state.setup(&name("demo")).unwrap().task(), "change the password and set up one-time codes");
}
