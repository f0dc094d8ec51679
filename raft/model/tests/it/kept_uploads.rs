//! Tests an administrator's removal of an interrupted upload.

use flotilla_model::command::*;
use flotilla_model::event::EventKind;
use flotilla_model::reply::AccountRefusal;
use flotilla_model::*;

use crate::world::*;

fn note(world: &mut World, session: SessionId, step: NoteStep) -> Reply {
    let (id, command) = (world.id(session.node.0), UploadCommand::Note { file: "part".into(), step });
    world.run_as(id, Command::Account(AccountCommand::Upload { session: session.number, command }))
}

fn remove(world: &mut World, user: &str, role: Option<&str>) -> Reply {
    world.run(Command::RemoveUpload(RemoveUpload { username: name(user), file: "part".into(), role: role.map(kept) }))
}

#[test]
fn the_origins_of_level_13_are_encoded_like_its_optional_tag() {
    let tag = UploadTag { digest: [7; 16], is_guest: true };

    for (origin, released) in [(UploadOrigin::Unknown, None), (UploadOrigin::Tagged(tag), Some(tag))] {
        assert_eq!(postcard::to_vec(&origin).unwrap(), postcard::to_vec(&released).unwrap());
    }
}

#[test]
fn a_note_has_an_origin_only_from_its_level_on() {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level::NOTE_ORIGINS - 1)).unwrap();
    world.create("demo", spec("demo"));
    let account = world.state.user(&name("demo")).unwrap().account;
    let writer = world.open(1, "demo").unwrap();
    let inode = CreditedInode { inode: 1, birth_ns: 1 };
    let old = ReplacedFile { inode, size: 3, modified: (1, 0) };
    let target = UploadTarget { folder: inode, name: b"f".into() };
    let step = NoteStep::WithOrigin { target, keep_ms: Some(1_000), origin: UploadOrigin::Over(old) };
    note(&mut world, writer, step.clone()).unwrap_err();

    world.run(Command::RaiseFeatureLevel(level::NOTE_ORIGINS)).unwrap();
    note(&mut world, writer, step).unwrap();

    let noted = &world.state.noted_uploads(account)[0];
    let edited = ReplacedFile { modified: (1, 1), ..old };
    assert!(!noted.is_overtaken_by(old));
    assert!(noted.is_overtaken_by(edited));
    assert!(!NotedUpload { origin: UploadOrigin::Unknown, ..noted.clone() }.is_overtaken_by(edited));
}

#[test]
fn an_upload_is_removed_only_at_rest_and_its_note_still_guards_the_old_file() {
    let mut world = World::new(2);
    world.run(Command::RaiseFeatureLevel(level::FULL_HISTORY)).unwrap();
    world.create("demo", spec("demo"));
    world.create("housemate", spec("demo"));
    let account = world.state.user(&name("demo")).unwrap().account;
    let (writer, resumer) = (world.open(1, "demo").unwrap(), world.open(2, "demo").unwrap());
    let target = UploadTarget { folder: CreditedInode { inode: 1, birth_ns: 1 }, name: b"f".into() };
    note(&mut world, writer, NoteStep::Replace { target: target.clone(), keep_ms: 1_000 }).unwrap();
    note(&mut world, writer, NoteStep::Synced { length: 7, keep_ms: 1_000, is_over: false }).unwrap();

    let in_use = Err(Refusal::Account(AccountRefusal::UploadInUse));
    assert_eq!(remove(&mut world, "demo", None), in_use);
    world.expire(1).unwrap();
    assert_eq!(remove(&mut world, "demo", None), in_use, "its writer may only be frozen");
    world.register(1);
    assert!(matches!(remove(&mut world, "demo", Some("east")), Err(Refusal::UserNotFound { .. })));
    assert!(matches!(remove(&mut world, "housemate", None), Err(Refusal::NameNotFound { .. })));

    remove(&mut world, "demo", None).unwrap();
    let removed = EventKind::UploadRemoved { username: name("demo"), name: b"f".into(), size: 7 };
    assert_eq!(world.last.events[0].fact, removed);
    assert!(world.state.account(account).is_some_and(|row| row.marked && row.asked));
    world.run(Command::Account(AccountCommand::ExpireUploads(account))).unwrap();
    assert!(matches!(world.state.noted_uploads(account), [left] if left.target == target && !left.has_file()));
    let resumed = note(&mut world, resumer, NoteStep::Resume { length: 7 });
    assert_eq!(resumed, Err(Refusal::Account(AccountRefusal::UploadTaken)));
    assert!(matches!(remove(&mut world, "demo", None), Err(Refusal::NameNotFound { .. })));
}
