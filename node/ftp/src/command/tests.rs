//! Property tests of the command parser.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;

/// Parses `input` as it arrives in pieces of `step` bytes, until a reply closes the connection.
fn parse_all(input: &[u8], step: usize) -> Vec<Result<Command, u16>> {
    let (mut parser, mut all) = (Parser::default(), Vec::new());
    for piece in input.chunks(step) {
        parser.feed(piece);
        assert!(parser.buffer.len() < MAX_LINE + step);
        while let Some(next) = parser.next() {
            let is_last = next.as_ref().is_err_and(|reply| reply.is_last);
            all.push(next.map_err(|reply| reply.code));
            if is_last {
                return all;
            }
        }
    }
    all
}

fn command(verb: &str, argument: &[u8]) -> Result<Command, u16> {
    Ok(Command { verb: verb.into(), argument: argument.into() })
}

/// Random bytes between the pieces that commands are made of.
fn noise() -> impl Strategy<Value = Vec<u8>> {
    const PIECES: &[&[u8]] = &[b"\r\n", b"\r\n", b"\r", b"\n", b" ", b"\xff", b"\0", b"ABOR", b"stor ", &[b'a'; 3_000]];
    vec(prop_oneof![4 => select(PIECES).prop_map(Vec::from), 1 => vec(any::<u8>(), 0..8)], 0..40)
        .prop_map(|pieces| pieces.concat())
}

proptest! {
    #[test]
    fn any_input_gives_the_same_clean_commands_however_it_is_split(input in noise(), step in 1..50_usize) {
        let whole = parse_all(&input, input.len() + 1);
        prop_assert_eq!(&parse_all(&input, step), &whole);
        for command in whole.iter().flatten() {
            prop_assert!(command.argument.iter().all(|byte| !b"\r\n\0".contains(byte)));
        }
    }

    #[test]
    fn a_name_arrives_unchanged_or_is_refused_whole(name in vec(any::<u8>(), 0..60), step in 1..50_usize) {
        prop_assume!(!name.windows(2).any(|pair| pair == b"\r\n"));
        let parsed = parse_all(&[b"NOOP\r\nStor ", &name[..], b"\r\n"].concat(), step);
        let is_clean = name.iter().all(|byte| !b"\r\n\0".contains(byte));
        prop_assert_eq!(parsed, [command("NOOP", b""), if is_clean { command("STOR", &name) } else { Err(501) }]);
    }

    #[test]
    fn addresses_and_times_are_read_as_written(v4: Ipv4Addr, ip: IpAddr, port: u16, time in 0..1_i64 << 36) {
        let text = format!("{},{},{}", v4.to_string().replace('.', ","), port >> 8, port & 0xFF);
        prop_assert_eq!(argument::port_address(text.as_bytes()), Some(SocketAddr::from((v4, port))));
        prop_assert_eq!(argument::port_address(format!("{text},1").as_bytes()), None);
        for family in [1, 2] {
            let expected = (ip.is_ipv4() == (family == 1)).then_some(SocketAddr::new(ip, port));
            prop_assert_eq!(argument::extended_address(format!("!{family}!{ip}!{port}!").as_bytes()), expected);
        }
        let text = crate::listing::time(time);
        prop_assert_eq!(argument::time(format!("{text}.25").as_bytes()), Some(time));
        prop_assert_eq!(argument::time(&text.as_bytes()[1..]), None);
    }
}

#[test]
fn abor_is_read_with_and_without_its_urgent_byte() {
    for abor in [&b"\xff\xf4\xff\xf2ABOR\r\n"[..], b"\xff\xf4\xf2ABOR\r\n", b"ABOR\r\n", b"ABOR\r", b"abor\n"] {
        assert_eq!(parse_all(&[abor, b"PWD\r\n"].concat(), 1), [command("ABOR", b""), command("PWD", b"")]);
    }
}

#[test]
fn the_longest_line_is_read_and_a_longer_one_ends_the_connection() {
    let name = [b'a'; MAX_LINE - 7];
    let input = [b"RETR ", &name[..], b"\r\nRETR a", &name[..], b"\r\nNOOP\r\n"].concat();
    assert_eq!(parse_all(&input, 4_096), [command("RETR", &name), Err(500)]);
}

#[test]
fn a_doubled_escape_byte_is_one_only_for_a_client_that_doubles_it() {
    for (doubles_iac, name) in [(true, &b"a\xff"[..]), (false, b"a\xff\xff")] {
        assert_eq!(parse(b"STOR a\xff\xff", doubles_iac).map_err(|reply| reply.code), command("STOR", name));
    }
}
