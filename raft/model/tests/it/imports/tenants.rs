//! Tests that a tenant cannot return to a right that an import, a directory or an operator has revoked.

use Permission::{Any, Download, List, Upload};

use crate::tenants::scene::*;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Merge,
    RefusedRow,
    Overwrite,
    Directory,
    /// A row from the level on at which fields are held.
    Write,
}

fn ann(in_mount: &[Permission]) -> UserSpec {
    let mut spec = of("east", "ann", &["main"]);
    spec.permissions = [("/".into(), vec![Any]), ("/m".into(), in_mount.to_vec())].into();
    spec
}

fn allows(in_mount: &[Permission]) -> UserChange {
    edit("ann", |patch| patch.permissions = Some(ann(in_mount).permissions))
}

fn patterns(allowed: &[&str], denied: &[&str]) -> Vec<FilePatterns> {
    let owned = |list: &[&str]| list.iter().map(ToString::to_string).collect();
    vec![FilePatterns { path: "/m".into(), allowed: owned(allowed), denied: owned(denied), hides: false }]
}

fn filters(entries: Vec<FilePatterns>) -> UserChange {
    edit("ann", |patch| patch.rules = vec![Rule::FilePatterns(entries)])
}

/// Returns a cluster in which the source has given `first`. The user's group mounts `/m` for listing.
fn given(way: Way, first: UserSpec) -> World {
    let mut world = scene_at(level::SINGLE_OWNERS);
    folder(&mut world, "payroll", "payroll").unwrap();
    let mounting = group(|group| {
        group.virtual_folders = vec![Mount::new(kept("payroll"), "/m")];
        group.settings.permissions = [("/m".into(), vec![List])].into();
    });
    save(&mut world, "main", mounting).unwrap();

    if way == Way::Directory {
        let Command::Directory(write) = answer("ann", first) else { unreachable!() };
        world.run(Command::Directory(world.state.directory_command(write))).unwrap();
    } else {
        world.import(&["ann"], Vec::new());
        send(&mut world, Way::Overwrite, first);
    }
    world
}

fn send(world: &mut World, way: Way, mut spec: UserSpec) {
    let username = name("ann");
    let revision = stored(world, "ann").revision;
    let password = spec.password_hash.as_ref().map(|_| [1; 16]);
    let user = Box::new(ImportedUser { username: username.clone(), spec: spec.clone(), password });

    let step = match way {
        Way::Merge => RunStep::Merge { user, revision, secrets: UserSecrets::NONE.clone() },
        Way::RefusedRow => {
            RunStep::Narrow { username, revision, revoked: LostCredentials::default(), row: spec.into() }
        }
        Way::Overwrite => RunStep::Change { user, revision },
        Way::Write => {
            world.run(Command::RaiseFeatureLevel(level::FIELD_WRITERS)).unwrap();
            let secrets = UserSecrets::NONE.clone();
            RunStep::Write(RowWrite { user: *user, revision, secrets, mode: RowMode::KeepsHeld }.into())
        }
        Way::Directory => {
            spec.rules.checked_by = "ldap".into();
            let expected_revision = Some(revision);
            let answer = DirectoryAnswer { directory: "ldap".into(), username, expected_revision, spec, sealed: None };
            world.run(Command::Directory(DirectoryCommand::Answer(Box::new(answer)))).unwrap();
            return;
        }
    };

    world.begin(world.index as u8, 0).unwrap();
    for step in [RunStep::Show, step, RunStep::Finish] {
        world.step(step).unwrap();
    }
}

#[test]
fn a_permission_stays_revoked_if_the_tenant_has_taken_it_away_first() {
    for way in [Way::Merge, Way::RefusedRow, Way::Overwrite, Way::Directory, Way::Write] {
        let mut world = given(way, ann(&[List, Download]));
        by_east(&mut world, allows(&[List])).unwrap();

        send(&mut world, way, ann(&[List]));

        assert!(by_east(&mut world, allows(&[List, Download])).is_err(), "{way:?}");
    }
}

#[test]
fn a_tenant_still_returns_to_what_the_source_has_left() {
    for way in [Way::Merge, Way::RefusedRow, Way::Directory] {
        let mut world = given(way, ann(&[List, Download, Upload]));
        by_east(&mut world, allows(&[List])).unwrap();

        send(&mut world, way, ann(&[List, Upload]));

        assert_refused(by_east(&mut world, allows(&[List, Download])), "mount /m");
        by_east(&mut world, allows(&[List, Upload])).unwrap();
    }
}

#[test]
fn a_tenant_cannot_return_to_an_entry_that_has_given_way_to_the_groups() {
    for narrowed in [&[List][..], &[List, Download]] {
        let mut world = given(Way::Merge, ann(&[List, Download, Upload]));
        by_east(&mut world, allows(narrowed)).unwrap();

        send(&mut world, Way::Merge, of("east", "ann", &["main"]));

        by_east(&mut world, allows(&[List])).unwrap();
        assert_refused(by_east(&mut world, allows(&[List, Download])), "mount /m");
    }
}

#[test]
fn a_name_stays_denied_and_the_user_can_still_be_changed() {
    for narrowed in [patterns(&[], &["*.exe"]), patterns(&["*.csv"], &[])] {
        let mut world = given(Way::Merge, ann(&[List]));
        by_east(&mut world, filters(narrowed)).unwrap();

        let mut row = ann(&[List]);
        row.rules.file_patterns = patterns(&[], &["*.exe"]);
        send(&mut world, Way::Merge, row);

        assert_refused(by_east(&mut world, filters(Vec::new())), "mount /m");
        by_operator(&mut world, edit("ann", |patch| patch.max_sessions = Some(2))).unwrap();
    }
}

#[test]
fn an_operator_who_repeats_the_tenants_value_makes_it_the_limit() {
    let changes =
        [(allows(&[List]), allows(&[List, Download])), (filters(patterns(&[], &["*.exe"])), filters(Vec::new()))];
    for (narrow, wide) in changes {
        let mut world = given(Way::Merge, ann(&[List, Download]));
        by_east(&mut world, narrow.clone()).unwrap();
        by_operator(&mut world, edit("ann", |patch| patch.max_sessions = Some(2))).unwrap();
        by_east(&mut world, wide.clone()).unwrap();
        by_east(&mut world, narrow.clone()).unwrap();

        by_operator(&mut world, narrow).unwrap();

        assert_refused(by_east(&mut world, wide), "mount /m");
    }
}

#[test]
fn a_hook_that_seemed_to_repeat_the_tenants_value_revokes_at_its_next_answer() {
    let log_in = |world: &mut World| {
        let stated = world.state.follow_answer(&stored(world, "ann"), &ann(&[List]), None).given;
        send(world, Way::Directory, stated);
    };
    let mut world = given(Way::Directory, ann(&[List, Download]));
    by_east(&mut world, allows(&[List])).unwrap();
    log_in(&mut world);
    by_east(&mut world, allows(&[List, Download])).unwrap();

    log_in(&mut world);

    assert_eq!(stored(&world, "ann").permissions["/m"], [List]);
    assert_refused(by_east(&mut world, allows(&[List, Download])), "mount /m");
}

#[test]
fn a_failed_import_stops_only_the_new_users_that_it_would_take_over() {
    let mut world = given(Way::Merge, ann(&[List]));
    world.step(RunStep::Report { failure: Some("the table is empty".into()) }).unwrap();
    let source = world.state.sources().next().unwrap().name.to_string();

    let new_user = |checked_by: &str| {
        let mut spec = of("east", "bob", &[]);
        spec.rules.checked_by = checked_by.into();
        let directory = source.clone();
        let answer = DirectoryAnswer { directory, username: name("bob"), expected_revision: None, spec, sealed: None };
        Command::Directory(DirectoryCommand::Answer(Box::new(answer)))
    };

    assert_refused(world.run(new_user("")), "new users wait");
    world.run(new_user(&source)).unwrap();
}
