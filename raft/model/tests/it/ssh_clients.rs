//! Tests of each user's list of SSH clients, and of the announced host keys that they have learnt.

use std::ops::Bound;
use std::sync::Arc;

use flotilla_model::command::*;
use flotilla_model::*;

use crate::world::{World, name, spec};

pub fn key(number: u8) -> KeyFingerprint {
    KeyFingerprint::of_blob(&[number])
}

/// Returns the command for a login of the user `u`.
pub fn login(world: &World, software: &str, remote: &str) -> Command {
    let Command::OpenSession(open) = world.open_command("u") else { panic!("no login") };
    let [software, kex, host_key_algorithm, cipher, mac, compression, signature] =
        [software, "k", "h", "c1,c2", "m", "z", "s"].map(String::from);
    let handshake =
        Handshake { software, kex, host_key_algorithm, host_key: key(0), cipher, mac, compression, signature };
    Command::OpenSession(OpenSession { remote: remote.into(), handshake: Some(Arc::new(handshake)), ..open })
}

fn world() -> World {
    let mut world = World::current(1);
    world.create("u", spec("u"));
    world
}

/// Logs in, fetches the keys, and leaves.
fn visit(world: &mut World, software: &str, remote: &str, keys: &[u8]) {
    let (id, command) = (world.id(1), login(world, software, remote));
    let Ok(CommandOutput::Opened { session }) = world.run_as(id, command) else { panic!("the login failed") };
    let keys = keys.iter().copied().map(key).collect();
    world.run(Command::Login(LoginCommand::FetchHostKeys { session, keys })).unwrap();
    world.close(session).unwrap();
}

fn clients(world: &World) -> Vec<&SshClient> {
    world.state.ssh_clients(Bound::Unbounded).flat_map(|row| &row.clients).collect()
}

#[test]
fn a_key_is_learnt_only_by_a_client_that_does_not_fetch_it_again() {
    use Learnt::{Fetched, No, Yes};
    let mut world = world();
    for (port, (fetched, learnt)) in
        [(&[][..], [No, No]), (&[1], [Fetched, No]), (&[2], [Yes, Fetched]), (&[1], [Fetched, Yes]), (&[], [Yes, Yes])]
            .into_iter()
            .enumerate()
    {
        visit(&mut world, "a", &format!("[2001:db8::1]:{port}"), fetched);
        let [client] = clients(&world)[..] else { panic!("each port counts as a client") };
        assert_eq!(([1, 2].map(|one| client.has_learnt(key(one))), &*client.address), (learnt, "2001:db8::1"));
    }
    visit(&mut world, "a", "192.0.2.1:1", &[]);
    visit(&mut world, "b", "[2001:db8::1]:1", &[]);
    assert_eq!(Vec::from_iter(clients(&world).iter().map(|client| client.has_learnt(key(1)))), [Yes, No, No]);
}

#[test]
fn the_lists_are_bounded_and_changing_addresses_push_no_other_program_out() {
    let mut world = world();
    visit(&mut world, "monthly", "192.0.2.1:1", &[]);
    for number in 1..40 {
        visit(&mut world, "cloud", &format!("198.51.100.{number}:1"), &[]);
    }
    assert_eq!((clients(&world).len(), &*clients(&world)[0].handshake.software), (8, "monthly"));
    for number in 1..40 {
        visit(&mut world, "monthly", "192.0.2.1:1", &[number]);
    }
    let last = clients(&world)[7];
    assert_eq!([29, 30, 39].map(|one| last.has_learnt(key(one))), [Learnt::No, Learnt::Yes, Learnt::Fetched]);

    let (id, long) = (world.id(1), login(&world, &"x".repeat(Handshake::MAX_TEXT + 1), "192.0.2.1:1"));
    assert!(matches!(world.run_as(id, long), Err(Refusal::Invalid(_))));
}

#[test]
fn the_clients_of_a_login_before_the_level_are_unknown_until_the_next() {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level::SSH_CLIENTS - 1)).unwrap();
    for user in ["u", "never"] {
        world.create(user, spec(user));
    }
    world.open(1, "u").unwrap();
    world.run(Command::RaiseFeatureLevel(level::SSH_CLIENTS)).unwrap();
    assert_eq!(Vec::from_iter(world.state.users_with_unknown_clients()), [&name("u")]);
    world.open(1, "u").unwrap();
    assert_eq!((world.state.users_with_unknown_clients().count(), clients(&world).len()), (0, 0));
}

#[test]
fn the_clients_survive_a_snapshot_and_go_with_their_user() {
    let mut world = world();
    visit(&mut world, "a", "192.0.2.1:1", &[1]);
    let (id, command) = (world.id(1), login(&world, "b", "192.0.2.1:1"));
    world.run_as(id, command).unwrap();
    assert!(State::from_snapshot(world.state.to_snapshot()).unwrap() == world.state);
    world.run(Command::DeleteUser(DeleteUser { username: name("u"), expected_revision: None })).unwrap();
    assert!(clients(&world).is_empty());
}
