//! Pins the encoding and the results of sign-on's commands.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::personal_tokens::{keep, put_key, signed_on};
use crate::portal::{demo, ticket};
use crate::sign_on::{api_key, log_in, make_join_token, person, put_token, with_boss};

#[test]
fn the_records_of_sign_on_stay_the_same() {
    let (mut world, revision) = with_boss();
    let user = demo(&world);
    let mut now = String::new();

    for command in [
        log_in(revision),
        put_token(2, 1),
        Command::SignOn(Box::new(SignOnCommand::PutApiKey { key: api_key(3), maker: [2; 32] })),
        PortalStep::Bind(Some("ann".into())).of(&user),
        PortalStep::SignOn { ticket: ticket(1), person: person("ann", "1") }.of(&user),
        PortalStep::Bind(None).of(&user),
        make_join_token(4, 60_000),
    ] {
        world.run(command.clone()).unwrap();

        let entry = entry(command);
        assert_eq!(Entry::decode(&entry.encode()).unwrap(), entry);
        assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry.encode()));
    }
    hold_against_golden("sign_on.txt", &now, "the stored bytes or the behaviour of sign-on have changed");
}

#[test]
fn a_persons_tokens_of_level_17_stay_the_same() {
    let mut world = signed_on();
    let mut now = String::new();

    for command in [put_token(2, 1), put_key(api_key(3), 2), keep("token2")] {
        world.run(command.clone()).unwrap();

        assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry(command).encode()));
    }
    hold_against_golden("personal_tokens.txt", &now, "the stored bytes or the behaviour of level 17 have changed");
}
