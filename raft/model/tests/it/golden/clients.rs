//! Pins the encoding and the results of what feature level 12 added: SSH clients, and the quirks of FTP clients.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::ssh_clients::{key, login};
use crate::world::*;

fn quirks() -> [Rule; 3] {
    [Rule::FtpUploadEnd("any".into()), Rule::FtpAscii("on".into()), Rule::FtpDataAddresses(vec!["10.0.0.0/8".into()])]
}

#[test]
fn the_records_of_level_12_stay_the_same() {
    let (mut world, mut now) = (World::new(1), String::new());
    let mut run = |world: &mut World, id, command: Command| {
        let reply = world.run_as(id, command.clone()).unwrap();
        let entry = entry(command);
        assert_eq!(Entry::decode(&entry.encode()).unwrap(), entry);
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry.encode()));
        reply
    };
    let user = CreateUser { username: name("u"), spec: UserSpec { rules: Rules::from_iter(quirks()), ..spec("u") } };
    for command in [Command::RaiseFeatureLevel(level::SSH_CLIENTS), Command::CreateUser(user)] {
        run(&mut world, CommandId::Unnumbered, command);
    }
    let (id, login) = (world.id(1), login(&world, "a", "192.0.2.1:1"));
    let CommandOutput::Opened { session } = run(&mut world, id, login) else { panic!("the login failed") };
    run(&mut world, CommandId::Unnumbered, Command::Login(LoginCommand::FetchHostKeys { session, keys: vec![key(1)] }));
    hold_against_golden("level_12.txt", &now, "the stored bytes or the behaviour of level 12 have changed");
}
