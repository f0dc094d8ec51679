//! Tests that the event history is gapless, chained, bounded and resumable.

use flotilla_model::command::*;
use flotilla_model::event::EventKind;
use flotilla_model::level::FEATURE_LEVEL;
use flotilla_model::*;

use crate::world::*;

fn put_token(world: &mut World) {
    let command = PutToken { name: "t".into(), hash: [1; 32], permissions: vec![], expires_at: 0, replace: true };
    world.run(Command::PutToken(command)).unwrap();
}

#[test]
fn watching_resumes_behind_the_last_number_seen() {
    let mut world = World::new(1);
    let seen = world.state.last_event_number();
    world.create("demo", spec("demo"));
    let facts: Vec<EventKind> = world.state.events_after(seen).unwrap().map(|event| event.fact.clone()).collect();
    assert!(matches!(&facts[..], [EventKind::UserCreated { username, .. }] if *username == name("demo")), "{facts:?}");
    assert_eq!(world.state.events_after(seen + 1).unwrap().count(), 0);
    let ahead = world.state.events_after(seen + 2).err();
    assert_eq!(ahead, Some(EventsError::Ahead { number: seen + 2, last: seen + 1 }));
}

#[test]
fn compaction_is_announced_and_the_chain_goes_on_from_the_hash_before_the_window() {
    let mut world = World::new(1);
    for _ in 0..10_050 {
        put_token(&mut world);
    }
    let last = world.state.last_event_number();
    let through = last - 10_000;
    assert_eq!(world.state.events_compacted_through(), through);
    assert_eq!(world.state.events_after(through - 1).err(), Some(EventsError::Compacted { through }));
    assert_eq!(world.state.events_after(through).unwrap().count(), 10_000);
    assert!(world.state.event_hash(through).is_some() && world.state.event_hash(through - 1).is_none());
    invariant::check_all(&world.state).unwrap();
}

#[test]
fn an_update_s_event_tells_the_fields_before_and_after_and_holds_no_hash() {
    let mut world = World::new(1);
    world.create("demo", spec("demo"));
    let password_hash = Some(Some("$argon2id$secret".to_owned()));
    world.update("demo", UserPatch { password_hash, max_sessions: Some(3), ..UserPatch::default() }).unwrap();
    let [event] = &world.last.events[..] else { panic!("one event") };
    let change = |field: &str, before: &str, after: &str| FieldChange {
        field: field.into(),
        before: before.into(),
        after: after.into(),
    };
    let changes = vec![change("password", "\"[redacted]\"", "\"[redacted]\""), change("max_sessions", "0", "3")];
    assert_eq!(event.fact, EventKind::UserUpdated { username: name("demo"), changes });
    assert!(!format!("{event:?}").contains("secret"));
}

#[test]
fn a_refused_login_is_told_but_a_stale_one_is_not() {
    let mut world = World::new(1);
    world.create("demo", UserSpec { max_sessions: 1, ..spec("demo") });
    world.open(1, "demo").unwrap();
    world.open(1, "demo").unwrap_err();
    assert!(matches!(&world.last.events[..], [event] if matches!(event.fact, EventKind::SessionRefused { .. })));
    let (id, stale) = (world.id(1), world.open_command("demo"));
    world.update("demo", UserPatch { public_keys: Some(vec![]), ..UserPatch::default() }).unwrap();
    assert!(matches!(world.run_as(id, stale), Err(Refusal::UserChanged { .. })));
    assert!(world.last.events.is_empty());
}

#[test]
fn sessions_of_an_ended_epoch_are_told_closed_with_the_reason() {
    let mut world = World::new(1);
    world.create("demo", spec("demo"));
    let session = world.open(1, "demo").unwrap();
    world.expire(1).unwrap();
    let facts: Vec<&EventKind> = world.last.events.iter().map(|event| &event.fact).collect();
    let closed = EventKind::SessionClosed {
        session,
        username: name("demo"),
        reason: "lease expired".into(),
        bytes_uploaded: 0,
        bytes_downloaded: 0,
    };
    assert_eq!(facts, [&EventKind::NodeDown { node: NodeId(1), epoch: session.epoch }, &closed]);
    let session = {
        world.register(1);
        world.open(1, "demo").unwrap()
    };
    world.register(1);
    let told = world.last.events.iter().any(|event| {
        matches!(&event.fact, EventKind::SessionClosed { session: s, reason, .. } if *s == session && reason == "node registered again")
    });
    assert!(told);
}

/// A log entry without commands has no timestamp. When it cleans up the sessions of an expired node, their close events
/// get the time of the previous event.
#[test]
fn what_an_entry_without_commands_sweeps_is_dated_like_the_last_event() {
    let mut world = World::new(3);
    world.create("crowd", spec("crowd"));
    open_many(&mut world, "crowd", 3 * 300, |_| {});
    world.expire(1).unwrap();
    let last = world.state.last_event_number();
    world.state.skip(world.index + 1);
    let swept: Vec<(WallTime, bool)> = world.state.events_after(last).unwrap().map(dated).collect();
    assert_eq!(swept, vec![(WallTime(world.wall), true); 300 - 256]);
}

fn dated(event: &std::sync::Arc<Event>) -> (WallTime, bool) {
    (event.wall, matches!(event.fact, EventKind::SessionClosed { .. }))
}

fn changes(world: &World, after: u64) -> Vec<u64> {
    world.state.changes_after(after).unwrap().map(|event| event.number).collect()
}

/// After enough logins to overflow the window of recent events, all earlier administrative events can still be read.
#[test]
fn changes_outlive_any_number_of_logins() {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(FEATURE_LEVEL)).unwrap();
    world.create("demo", spec("demo"));
    let made = world.state.last_event_number();
    let kept = changes(&world, 0);
    assert_eq!(kept.last(), Some(&made));
    for _ in 0..6_000 {
        let session = world.open(1, "demo").unwrap();
        world.close(session).unwrap();
    }
    assert!(world.state.events_compacted_through() > made);
    assert_eq!(changes(&world, 0), kept);
    assert_eq!(world.state.changes_compacted_through(), 0);
    put_token(&mut world);
    let last = world.state.last_event_number();
    assert_eq!(changes(&world, made), [last], "a reader goes on behind the last change that it has seen");
    assert_eq!(world.state.last_change_through(last - 1).0, made);
    let chunks: Vec<Vec<u8>> = world.state.to_snapshot().collect();
    assert!(State::from_snapshot(&chunks).unwrap() == world.state);
    invariant::check_all(&world.state).unwrap();
}

#[test]
fn changes_end_by_age_and_by_count_and_that_is_told() {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(FEATURE_LEVEL)).unwrap();
    let put = PutSecret { name: "s".into(), expected_revision: None, sealed: vec![1] };
    let put = || envelope(Command::PutSecret(put.clone()));
    let write = |world: &mut World, count: usize| {
        (0..count).step_by(250).for_each(|_| _ = world.entry((0..250).map(|_| put()).collect()));
    };
    write(&mut world, 61_000);
    let last = world.state.last_event_number();
    assert_eq!(world.state.changes_after(last - 60_000).unwrap().count(), 60_000);
    let through = last - 60_000;
    assert_eq!(world.state.changes_compacted_through(), through);
    assert_eq!(world.state.changes_after(through - 1).err(), Some(EventsError::ChangesCompacted { through }));
    world.wall += 401 * 24 * 60 * 60 * 1_000;
    write(&mut world, 20_000);
    let last = world.state.last_event_number();
    assert_eq!(world.state.changes_compacted_through(), last - 20_000, "only what is new is left");
    invariant::check_all(&world.state).unwrap();
}

#[test]
fn a_login_that_is_ended_is_no_change() {
    let mut world = World::new(1);
    let put = Put { name: kept("a"), expected: WriteCondition::Absent, spec: admin_spec() };
    world.run(Command::PutAdmin(put)).unwrap();
    let made = world.state.last_event_number();
    let revision = world.index;
    let issue = IssueToken { admin: kept("a"), revision, hash: [8; 32], expires_at: u64::MAX };
    world.run(Command::IssueToken(issue)).unwrap();
    let token = Token::login_name(&kept("a"), &[8; 32]);
    world.run(Command::DeleteToken(DeleteToken { name: token, expected_revision: None })).unwrap();
    assert_eq!(changes(&world, made), []);
}
