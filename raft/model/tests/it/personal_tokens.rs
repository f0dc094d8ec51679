//! Tests the bound on the tokens that a person makes, and the end of an admin's API keys (protocol rule 27.6).

use flotilla_model::command::*;
use flotilla_model::*;

use crate::sign_on::{api_key, log_in, make_join_token, put_token, with_boss};
use crate::world::*;

const DAY_MS: u64 = Person::TOKEN_LIFETIME_MS;

fn raise(world: &mut World) {
    world.run(Command::RaiseFeatureLevel(level::PERSONAL_TOKENS)).unwrap();
}

/// Returns a world in which Ann has signed on as `boss`. Her login has the number 1.
pub fn signed_on() -> World {
    let (mut world, revision) = with_boss();
    raise(&mut world);
    world.run(log_in(revision)).unwrap();
    world
}

pub fn put_key(key: PutApiKey, maker: u8) -> Command {
    Command::SignOn(Box::new(SignOnCommand::PutApiKey { key, maker: [maker; 32] }))
}

pub fn keep(name: &str) -> Command {
    Command::SignOn(Box::new(SignOnCommand::KeepToken(KeepToken { name: name.into(), expires_at: 0 })))
}

fn put_boss(spec: AdminSpec) -> Command {
    Command::PutAdmin(Put { name: kept("boss"), expected: WriteCondition::Present, spec })
}

fn end_of(world: &World, number: u8) -> Option<u64> {
    Some(world.state.token_by_hash(&[number; 32])?.expires_at)
}

#[test]
fn a_token_lasts_a_day_and_neither_a_successor_nor_an_edit_extends_that() {
    let mut world = signed_on();
    world.run(put_token(2, 1)).unwrap();
    let end = world.wall + DAY_MS;

    world.wall += DAY_MS / 2;
    world.run(put_key(api_key(3), 2)).unwrap();
    let edit = PutApiKey { expected: WriteCondition::Present, hash: None, ..api_key(3) };
    world.run(put_key(edit.clone(), 1)).unwrap();
    world.run(Command::PutApiKey(edit)).unwrap();

    assert_eq!([end_of(&world, 2), end_of(&world, 3)], [Some(end); 2]);
    assert_eq!(world.state.ending_tokens(WallTime(world.wall)).count(), 0);
}

#[test]
fn an_earlier_expiry_stays() {
    let mut world = signed_on();
    let soon = world.wall + 60_000;

    world.run(put_key(PutApiKey { expires_at: soon, ..api_key(2) }, 1)).unwrap();

    assert_eq!(end_of(&world, 2), Some(soon));
}

#[test]
fn all_that_a_person_has_made_ends_with_its_admin_unless_it_is_kept() {
    let ends = [
        Command::DeleteAdmin(Delete { name: kept("boss"), expected_revision: None }),
        put_boss(AdminSpec { status: Status::Disabled, ..admin_spec() }),
        put_boss(AdminSpec { permissions: vec!["view_users".into()], ..admin_spec() }),
    ];

    for end in ends {
        let mut world = signed_on();
        let unbound_key = PutApiKey { admin: None, ..api_key(4) };
        for command in [put_token(2, 1), put_token(3, 2), put_key(unbound_key, 3), make_join_token(5, 60_000)] {
            world.run(command).unwrap();
        }
        world.run(keep("token2")).unwrap();
        world.run(put_boss(AdminSpec { description: "an edit".into(), ..admin_spec() })).unwrap();
        assert!(end_of(&world, 3).is_some());

        world.run(end).unwrap();

        assert_eq!([2, 3, 4, 5].map(|number| end_of(&world, number)), [Some(0), None, None, None]);
        world.run(Command::AdmitNode(admit_node([5; 32], 9))).unwrap_err();
        invariant::check_all(&world.state).unwrap();
    }
}

#[test]
fn the_rise_of_the_level_gives_earlier_tokens_thirty_days() {
    let (mut world, revision) = with_boss();
    world.run(log_in(revision)).unwrap();
    world.run(put_token(2, 1)).unwrap();
    world.run(put_key(api_key(3), 1)).unwrap();
    assert_eq!(end_of(&world, 2), Some(0));

    raise(&mut world);

    let end = world.wall + 30 * DAY_MS;
    assert_eq!([1, 2, 3].map(|number| end_of(&world, number)), [Some(u64::MAX), Some(end), Some(end)]);
    assert_eq!([end - 1, end].map(|now| world.state.ending_tokens(WallTime(now)).count()), [2, 0]);

    world.run(keep("key:key")).unwrap();
    let ending = Vec::from_iter(world.state.ending_tokens(WallTime(world.wall)).map(|token| token.name.as_str()));
    assert_eq!((ending, end_of(&world, 3)), (vec!["token2"], Some(0)));
}

#[test]
fn a_login_cannot_be_kept() {
    let mut world = signed_on();
    let login = world.state.token_by_hash(&[1; 32]).unwrap().name.clone();

    world.run(keep(&login)).unwrap_err();
}

#[test]
fn turning_api_keys_off_removes_the_admins_keys_from_level_17_on() {
    for is_raised in [false, true] {
        let (mut world, _) = with_boss();
        if is_raised {
            raise(&mut world);
        }
        world.run(Command::PutApiKey(api_key(2))).unwrap();
        world.run(put_boss(AdminSpec { allow_api_key_auth: true, ..admin_spec() })).unwrap();

        world.run(put_boss(admin_spec())).unwrap();

        assert_eq!(end_of(&world, 2).is_none(), is_raised);
    }
}
