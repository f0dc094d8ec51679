//! Tests the block and safe lists, and the automatic bans.

use std::net::{IpAddr, Ipv4Addr};

use flotilla_model::command::{BanCommand, BannedSource};
use flotilla_model::{BanMode, BanSpec, Command, CommandOutput, NodeId, Reply, WallTime, invariant};

use crate::world::{World, put_node};

fn ip(text: &str) -> IpAddr {
    text.parse().expect("an address")
}

fn list(world: &mut World, range: &str, mode: BanMode, protocols: &[&str]) -> Reply {
    let spec =
        BanSpec { mode, protocols: protocols.iter().map(ToString::to_string).collect(), description: String::new() };
    world.run(Command::Ban(BanCommand::Put { range: range.parse().expect("a range"), expected: None, spec }))
}

fn share(world: &mut World, addresses: impl IntoIterator<Item = IpAddr>, length_ms: u64) {
    let sources =
        addresses.into_iter().map(|address| BannedSource { address, length_ms, reason: String::new() }).collect();
    world.run(Command::Ban(BanCommand::Share { node: NodeId(1), sources })).expect("shared");
    assert_eq!(world.last.events, []);
}

#[test]
fn the_narrowest_entry_for_the_protocol_decides() {
    let mut world = World::current(1);
    for range in ["0.0.0.0/0", "192.0.2.7", "2001:db8::5/32"] {
        list(&mut world, range, BanMode::Block, &[]).unwrap();
    }
    list(&mut world, "192.0.2.9/24", BanMode::Safe, &["SSH"]).unwrap();
    list(&mut world, "192.0.2.1", BanMode::Block, &["DAV"]).unwrap_err();
    for (address, protocol, expected) in [
        ("192.0.2.1", "SSH", None),
        ("192.0.2.1", "FTP", Some("0.0.0.0/0")),
        ("::ffff:192.0.2.7", "SSH", Some("192.0.2.7")),
        ("2001:db8:1::1", "FTP", Some("2001:db8::/32")),
        ("2001:db9::1", "FTP", None),
    ] {
        let range = world.state.blocking_range(ip(address), protocol).map(|range| range.to_string());
        assert_eq!(range.as_deref(), expected, "{address} over {protocol}");
    }
}

#[test]
fn a_ban_covers_its_network_until_its_longest_end() {
    let mut world = World::current(1);
    share(&mut world, [ip("2001:db8::1")], 4);
    share(&mut world, [ip("2001:db8::2")], 1);
    assert!(!world.state.is_banned(ip("2001:db8:0:1::1")));
    // Each entry takes one millisecond.
    for expected in [true, true, false] {
        world.entry(Vec::new());
        assert_eq!(world.state.is_banned(ip("2001:db8::3")), expected);
    }
}

#[test]
fn a_flood_evicts_the_bans_that_end_first_and_a_lift_leaves_the_lists() {
    let mut world = World::current(1);
    list(&mut world, "10.0.0.0", BanMode::Block, &[]).unwrap();
    share(&mut world, [ip("192.0.2.1")], 600_000);
    for batch in 0..=100 {
        share(&mut world, (0..100).map(|host| Ipv4Addr::new(10, 0, batch, host).into()), 60_000);
    }
    assert_eq!(world.state.automatic_bans().count(), BanCommand::MAX_AUTOMATIC);
    assert_eq!(["10.0.0.1", "10.0.100.1"].map(|address| world.state.is_banned(ip(address))), [false, true]);

    let lift = Command::Ban(BanCommand::Lift("10.0.50.0/8".parse().unwrap()));
    assert_eq!((1..20).find(|_| world.run(lift.clone()) == Ok(CommandOutput::Nothing)), Some(12));
    assert_eq!(Vec::from_iter(world.state.automatic_bans().map(|ban| ban.range.address())), [ip("192.0.2.1")]);
    assert_eq!(world.state.list_entry_count(), 1);
    invariant::indices_agree(&world.state).unwrap();
}

#[test]
fn a_restore_retains_only_the_lists() {
    let mut world = World::current(1);
    list(&mut world, "192.0.2.1", BanMode::Block, &[]).unwrap();
    share(&mut world, [ip("192.0.2.1")], 600_000);
    let state = world.state.restored("other", &Default::default(), put_node(1), WallTime(world.wall)).unwrap();
    assert_eq!((state.list_entries(None).count(), state.automatic_bans().count()), (1, 0));
    invariant::indices_agree(&state).unwrap();
}
