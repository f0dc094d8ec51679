//! Pins the encoding and the results of what feature levels 15 to 17 added for the sources of users.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::world::*;

fn mapped_answer() -> Command {
    let mut spec = spec("u");
    spec.rules.checked_by = "corp".into();

    let answer =
        DirectoryAnswer { directory: "corp".into(), username: name("u"), expected_revision: None, spec, sealed: None };
    let identified =
        IdentifiedAnswer { answer, entry: None, cases: vec![['u', 'U']], credentials: HookCredentials::default() };
    let mapped = MappedGroups { groups: Vec::new(), has_mappings: true };
    Command::Directory(DirectoryCommand::Mapped(Box::new(identified), mapped))
}

#[test]
fn the_records_of_separate_sources_stay_the_same() {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level::SEPARATE_SOURCES)).unwrap();

    let patch = UserPatch { status: Some(Status::Disabled), ..UserPatch::default() };
    let begin = BeginRun { source: kept("old"), plan: [1; 32], follows: 0, to_create: 0, sealed_key: vec![1] };
    let step = RunStep::NoteDirectory { directory: "corp".into(), has_waiting_rows: true };
    let commands = [
        mapped_answer(),
        Command::UpdateUser(UpdateUser { username: name("u"), expected_revision: None, patch }),
        Command::BeginRun(begin),
        Command::AdvanceRun(AdvanceRun { source: kept("old"), run: 0, step }),
    ];

    let mut now = String::new();
    for command in commands {
        world.run(command.clone()).unwrap();
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry(command).encode()));
    }

    let removal = RunStep::RemoveListEntry { range: "192.0.2.0/24".parse().unwrap(), revision: 1 };
    let parties = [Party::Admin, Party::Tenant, Party::Import, Party::Directory];
    now += &format!("{}\n", hex(&codec::encode(&(removal, parties))));

    let names = [DeletedRows::digest("ann")].into();
    let step = RunStep::NoteDeletedRows { directory: "corp".into(), names };
    let groups = vec![MemberOf { group: kept("staff"), membership: Membership::Primary }];
    for command in [
        Command::AdvanceRun(AdvanceRun { source: kept("old"), run: 0, step }),
        Command::Directory(DirectoryCommand::NoteGroups(name("u"), groups)),
    ] {
        world.run(command.clone()).unwrap();
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry(command).encode()));
    }

    hold_against_golden("separate_sources.txt", &now, "the stored bytes or the behaviour of level 15 have changed");
}

#[test]
fn the_records_of_single_owners_stay_the_same() {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level::SINGLE_OWNERS)).unwrap();

    let begin = BeginRun { source: kept("old"), plan: [1; 32], follows: 0, to_create: 1, sealed_key: vec![1] };
    world.run(Command::BeginRun(begin)).unwrap();
    let run = world.state.source(&kept("old")).unwrap().run;
    let advance = |step| Command::AdvanceRun(AdvanceRun { source: kept("old"), run, step });

    let mut row = ImportedUser { username: name("v"), spec: spec("v"), password: Some([1; 16]) };
    row.spec.rules.checked_by = "corp".into();
    let link = DirectoryLink { username: name("v"), directory: "corp".into(), entry: "id".into() };
    let patch = UserPatch { status: Some(Status::Disabled), ..UserPatch::default() };
    let commands = [
        advance(RunStep::Stage(vec![row])),
        advance(RunStep::Show),
        advance(RunStep::HandOverGroups { username: name("v"), groups: vec![kept("staff")] }),
        advance(RunStep::OwnUsers(true)),
        advance(RunStep::Finish),
        Command::Directory(DirectoryCommand::Checked(link)),
        Command::UpdateUser(UpdateUser { username: name("v"), expected_revision: None, patch }),
        Command::TakeOverUser(name("v")),
        Command::SettleLeftovers(SettleLeftovers { username: name("v"), adopts: true }),
        advance(RunStep::OwnUsers(false)),
    ];

    let mut now = String::new();
    for command in commands {
        world.run(command.clone()).unwrap();
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry(command).encode()));
    }
    hold_against_golden("single_owners.txt", &now, "the stored bytes or the behaviour of level 16 have changed");
}

#[test]
fn the_records_of_field_writers_stay_the_same() {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level::FIELD_WRITERS)).unwrap();

    let mut now = String::new();
    let mut run = |world: &mut World, command: Command| {
        world.run(command.clone()).unwrap();
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry(command).encode()));
    };
    let advance = |world: &World, step| {
        let run = world.state.source(&kept("old")).unwrap().run;
        Command::AdvanceRun(AdvanceRun { source: kept("old"), run, step })
    };

    let row = ImportedUser { username: name("v"), spec: spec("v"), password: Some([1; 16]) };
    let mapping = RunStep::NoteMapping { fields: ["password".into()].into(), directories: ["corp".into()].into() };
    let folder = |description: &str| FolderSpec { description: description.into(), ..FolderSpec::default() };
    let record = |description| ImportedRecord::Folder(kept("f"), folder(description).into());

    for plan in 0..4 {
        let follows = world.state.source(&kept("old")).map_or(0, |source| source.run);
        let to_create = u64::from(plan == 0);
        let begin = BeginRun { source: kept("old"), plan: [plan; 32], follows, to_create, sealed_key: vec![1] };
        run(&mut world, Command::BeginRun(begin));

        let revision = world.state.user(&name("v")).map_or(0, |user| user.revision);
        let write = |mode| RowWrite { user: row.clone(), revision, secrets: UserSecrets::NONE.clone(), mode };
        let steps = match plan {
            0 => {
                let record = RunStep::Record { record: record("first"), revision: 0 };
                vec![mapping.clone(), record, RunStep::Stage(vec![row.clone()]), RunStep::Show]
            }
            1 => {
                let revision = world.state.record_revision(&record("").key());
                let record = RunStep::FollowRecord { record: record("second"), revision };
                vec![record, RunStep::Show, RunStep::Write(write(RowMode::KeepsHeld).into())]
            }
            2 => vec![RunStep::Vanish { username: name("v"), revision }, RunStep::Show],
            _ => vec![RunStep::Show, RunStep::Write(write(RowMode::Renews).into()), RunStep::Retire],
        };
        for step in steps.into_iter().chain([RunStep::Finish]) {
            let command = advance(&world, step);
            run(&mut world, command);
        }

        if plan == 0 {
            let patch = UserPatch { password_hash: Some(None), ..UserPatch::default() };
            run(&mut world, Command::UpdateUser(UpdateUser { username: name("v"), expected_revision: None, patch }));
            run(
                &mut world,
                Command::PutFolder(Put { name: kept("f"), expected: WriteCondition::Present, spec: folder("held") }),
            );
        }
    }

    let mut spec = spec("u");
    spec.rules.checked_by = "corp".into();
    let answer =
        DirectoryAnswer { directory: "corp".into(), username: name("u"), expected_revision: None, spec, sealed: None };
    run(&mut world, answer_write(answer));

    let expected_revision = world.state.user(&name("u")).unwrap().revision;
    for command in [
        Command::Directory(DirectoryCommand::Dispute {
            username: name("u"),
            expected_revision,
            reason: "why".into(),
            answer: None,
        }),
        Command::TakeOverUser(name("u")),
        Command::Directory(DirectoryCommand::Release { username: name("u"), fields: Some(vec!["groups".into()]) }),
    ] {
        run(&mut world, command);
    }
    hold_against_golden("field_writers.txt", &now, "the stored bytes or the behaviour of level 17 have changed");
}
