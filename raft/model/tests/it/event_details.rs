//! Tests the keys, roles and whole values in events, and each user's last activity.

use flotilla_model::command::*;
use flotilla_model::event::Detail;
use flotilla_model::level::FULL_HISTORY;
use flotilla_model::*;

use crate::file_events::{logged_in, upload};
use crate::reference::KEYS;
use crate::world::*;

fn set_keys(world: &mut World, keys: &[impl ToString]) -> Event {
    let public_keys = Some(keys.iter().map(ToString::to_string).collect());
    world.update("demo", UserPatch { public_keys, ..UserPatch::default() }).unwrap();
    Event::clone(world.last.events.last().unwrap())
}

#[test]
fn a_key_is_named_when_it_is_used_added_and_removed() {
    let (mut world, _) = logged_in(FULL_HISTORY);
    let [used, _, added] = KEYS.map(|line| KeyFingerprint::of(line).unwrap());
    assert_eq!(used.to_string(), "SHA256:DzpJp+x13YGfVS8ICZ71hb8YMwOIJqE+mguMn6R73Y8");
    set_keys(&mut world, &[KEYS[1], KEYS[0]]);
    let (id, Command::OpenSession(open)) = (world.id(1), world.open_command("demo")) else { unreachable!() };
    world.run_as(id, Command::OpenSession(OpenSession { method: method_of_key(KEYS[0]), ..open })).unwrap();
    assert_eq!(world.last.events[0].details, [Detail::Method("publickey".into()), Detail::Key(used)]);
    let activity = world.state.activity(&name("demo"));
    assert_eq!((activity.last_login, activity.keys), (world.wall, [(used, world.wall)].into()));
    assert_eq!(set_keys(&mut world, &KEYS[1..]).details, [Detail::KeyAdded(added), Detail::KeyRemoved(used)]);
    assert!(world.state.activity(&name("demo")).keys.is_empty());
}

#[test]
fn only_a_successful_upload_counts_as_the_last_upload() {
    let (mut world, session) = logged_in(FULL_HISTORY);
    world.record_files(vec![upload(session)]);
    let (uploaded, mut others) = (world.wall, vec![upload(session); 2]);
    (others[0].event.status, others[1].event.verb) = (FileStatus::Failed, FileVerb::Download);
    world.record_files(others);
    assert_eq!(world.state.activity(&name("demo")).last_upload, uploaded);
}

#[test]
fn a_namesake_inherits_neither_the_activity_nor_the_events_of_a_deleted_user() {
    let (mut world, session) = logged_in(FULL_HISTORY);
    let role = Put { name: kept("east"), expected: WriteCondition::Absent, spec: RoleSpec::default() };
    world.run(Command::PutRole(role)).unwrap();
    world.run(Command::DeleteUser(DeleteUser { username: name("demo"), expected_revision: None })).unwrap();
    world.create("demo", UserSpec { role: Some(kept("east")), ..spec("other") });
    let created = world.state.last_event_number();
    world.record_files(vec![upload(session)]);
    world.expire(1).unwrap();
    let of_role = world.state.events_after(0).unwrap().filter(|event| event.role().is_some());
    assert_eq!(Vec::from_iter(of_role.map(|event| event.number)), [created]);
    let activity = world.state.activity(&name("demo"));
    assert_eq!((activity.last_login, activity.last_upload), (0, 0));
}

/// Returns `count` keys of 8 kB each, which differ from those of other turns in their comments.
fn long_keys(count: usize, turn: usize) -> Vec<String> {
    (0..count).map(|key| format!("ssh-ed25519 AAA{key} {turn}{}", "é".repeat(4_000))).collect()
}

#[test]
fn a_value_is_whole_up_to_the_limit_of_its_level() {
    for (level, count, cut_at) in [(FULL_HISTORY - 1, 1, 512), (FULL_HISTORY, 8, usize::MAX), (FULL_HISTORY, 9, 65_536)]
    {
        let keys = long_keys(count, 0);
        let mut expected = format!("[\"{}\"]", keys.join("\",\""));
        if cut_at < expected.len() {
            expected.replace_range(expected.floor_char_boundary(cut_at).., FieldChange::CUT);
        }
        assert!(set_keys(&mut logged_in(level).0, &keys).fact.changes()[0].after == expected, "{count} keys");
    }
}

#[test]
fn long_values_are_evicted_by_their_size() {
    let (mut world, _) = logged_in(FULL_HISTORY);
    (0..560).for_each(|turn| _ = set_keys(&mut world, &long_keys(8, turn)));
    let changes = world.state.events_in(1..=u64::MAX).flat_map(|event| event.fact.changes());
    let bytes: usize = changes.map(|change| change.before.len() + change.after.len()).sum();
    assert!((63 << 20..=64 << 20).contains(&bytes), "{bytes}");
    assert!(world.state.changes_compacted_through() > 0);
    assert!(State::from_snapshot(world.state.to_snapshot()).unwrap() == world.state);
}

#[test]
fn a_login_over_ftp_names_its_protocol_from_the_level_of_details_on() {
    for level in [FULL_HISTORY - 1, FULL_HISTORY] {
        let (mut world, _) = logged_in(level);
        let (id, Command::OpenSession(open)) = (world.id(1), world.open_command("demo")) else { unreachable!() };
        world.run_as(id, Command::OpenSession(OpenSession { protocol: "FTP".into(), ..open })).unwrap();
        assert_eq!(world.last.events[0].details.contains(&Detail::Protocol("FTP".into())), level == FULL_HISTORY);
    }
}

#[test]
fn a_login_over_ftp_says_whether_it_used_tls_from_that_level_on() {
    for (level, tls) in [(level::ACCOUNTS, true), (level::RECORDS_TLS, true), (level::RECORDS_TLS, false)] {
        let (mut world, _) = logged_in(level);
        let (id, Command::OpenSession(open)) = (world.id(1), world.open_command("demo")) else { unreachable!() };
        let parts = StoredProtocol { name: "FTP", tls: Some(tls), link: None };
        assert_eq!(StoredProtocol::parse(&parts.to_string()), parts);
        world.run_as(id, Command::OpenSession(OpenSession { protocol: parts.to_string(), ..open })).unwrap();
        let is_told = world.last.events[0].details.contains(&Detail::Protocol(parts.to_string()));
        assert_eq!(is_told, level == level::RECORDS_TLS);
    }
}
