//! Tests that each field of a user has one writer (protocol rules 19.8, 19.10 and 19.12).

use flotilla_model::command::*;
use flotilla_model::level::{FIELD_WRITERS, SINGLE_OWNERS};
use flotilla_model::*;

use super::sources::{self, cluster, groups, only, put_group, stored, values};
use super::user;
use crate::random_run::generate::Random;
use crate::world::{World, kept, name};

const MAPPED: [&str; 5] = ["password", "public_keys", "quota_files", "permissions", "groups"];

fn row(change: impl FnOnce(&mut UserSpec)) -> ImportedUser {
    let mut row = user("ann");
    row.spec.quota_size = 0;
    row.spec.public_keys = vec!["ssh-ed25519 a".into()];
    change(&mut row.spec);
    row
}

fn with_password(number: u8, row: ImportedUser) -> ImportedUser {
    let spec = UserSpec { password_hash: Some(format!("$1${number}")), ..row.spec };
    ImportedUser { password: Some([number; 16]), spec, ..row }
}

fn mapping(fields: &[&str]) -> RunStep {
    RunStep::NoteMapping { fields: fields.iter().map(ToString::to_string).collect(), directories: Default::default() }
}

fn imported(first: ImportedUser) -> World {
    let mut world = cluster(FIELD_WRITERS);
    world.begin(0, 1).unwrap();
    for step in [mapping(&MAPPED), RunStep::Stage(vec![first]), RunStep::Show, RunStep::Finish] {
        world.step(step).unwrap();
    }
    world
}

fn ann(world: &World) -> &User {
    world.state.user(&name("ann")).unwrap()
}

fn run(world: &mut World, step: RunStep) {
    world.begin(world.index as u8, 0).unwrap();
    for step in [RunStep::Show, step.clone(), step, RunStep::Finish] {
        world.step(step).unwrap();
    }
}

/// Writes a row as a plan would, and returns why the plan suspends the user.
fn round(world: &mut World, row: &ImportedUser, mode: RowMode) -> Option<String> {
    let outcome_of = |world: &World| {
        let change = RowChange::Imported { row, has_other_store: false, mode };
        world.state.row_outcome(&kept("old"), ann(world), change)
    };

    let outcome = outcome_of(world);
    let plan = PlannedRound::new(world.state.clone(), kept("old"), WallTime(0));
    let checked = plan.check_imported(ann(world), &row.spec, &outcome);
    if outcome.is_due {
        let revision = ann(world).revision;
        let write = RowWrite { user: row.clone(), revision, secrets: UserSecrets::NONE.clone(), mode };
        run(world, RunStep::Write(write.into()));

        assert_eq!(stored(world), outcome.spec, "the plan has shown other values");
        assert!(!outcome_of(world).is_due, "the same row changes the user again");
    }
    checked.err().map(|unapplied| unapplied.reason)
}

fn edit(world: &mut World, change: impl FnOnce(&mut UserPatch)) {
    let mut patch = UserPatch::default();
    change(&mut patch);
    world.update("ann", patch).unwrap();
}

#[test]
fn each_field_has_the_value_of_its_writer_or_the_user_is_suspended() {
    for seed in 0..60 {
        let mut random = Random::new(seed);
        let mut world = imported(row(|_| {}));
        // The quota of files is mapped, and the session limit is not.
        let (mut of_row, mut seen, mut quota, mut sessions) = (0, 0, 0, 0);

        for step in 0..30 {
            let value = random.below(3);
            match random.below(6) {
                0 => {
                    quota = value;
                    edit(&mut world, |patch| patch.quota_files = Some(value));
                }
                1 => {
                    sessions = value as u32;
                    edit(&mut world, |patch| patch.max_sessions = Some(sessions));
                }
                2 => of_row = value,
                kind => {
                    let mode = if kind == 3 { RowMode::Overwrites } else { RowMode::KeepsHeld };
                    if quota == seen || quota == of_row || mode == RowMode::Overwrites {
                        (quota, seen) = (of_row, of_row);
                    }

                    let suspended = round(&mut world, &row(|spec| spec.quota_files = of_row), mode);
                    assert_eq!(suspended.is_some(), seen != of_row, "seed {seed}, step {step}");
                }
            }

            let held = world.state.held_fields(&kept("old"), ann(&world));
            assert_eq!(
                (ann(&world).quota_files, ann(&world).max_sessions),
                (quota, sessions),
                "seed {seed}, step {step}"
            );
            assert_eq!(held, Vec::from_iter((quota != seen).then_some("quota_files")), "seed {seed}, step {step}");
        }
    }
}

#[test]
fn a_new_hash_in_the_row_never_undoes_a_reset() {
    let mut world = imported(with_password(1, row(|_| {})));
    edit(&mut world, |patch| patch.password_hash = Some(Some("$1$reset".into())));
    assert_eq!(round(&mut world, &with_password(1, row(|spec| spec.quota_files = 5)), RowMode::KeepsHeld), None);

    for _ in 0..2 {
        let why = round(&mut world, &with_password(2, row(|_| {})), RowMode::KeepsHeld).unwrap();
        assert!(why.starts_with("password: held here"), "{why}");
        assert_eq!(ann(&world).password_hash.as_deref(), Some("$1$reset"), "broken promise P3");
    }

    assert_eq!(round(&mut world, &with_password(2, row(|_| {})), RowMode::Overwrites), None);
    assert_eq!(ann(&world).password_hash.as_deref(), Some("$1$2"));
}

#[test]
fn an_upgraded_hash_and_a_disabling_hold_nothing() {
    let mut world = imported(with_password(1, row(|_| {})));
    world.upgrade("ann", "$1$1", "$argon2id$better");
    for status in [Status::Disabled, Status::Enabled] {
        sources::set_status(&mut world, status);
    }

    assert_eq!(round(&mut world, &with_password(2, row(|_| {})), RowMode::KeepsHeld), None);
    assert_eq!(ann(&world).password_hash.as_deref(), Some("$1$2"));
}

#[test]
fn a_held_key_keeps_the_user_out_once_the_row_has_changed_its_password() {
    let mut world = imported(with_password(1, row(|_| {})));
    edit(&mut world, |patch| patch.public_keys = Some(vec!["ssh-ed25519 planted".into()]));

    for _ in 0..2 {
        let why = round(&mut world, &with_password(2, row(|_| {})), RowMode::KeepsHeld).unwrap();
        assert!(why.contains("another credential"), "{why}");
        assert_eq!(ann(&world).password_hash.as_deref(), Some("$1$2"));
    }

    edit(&mut world, |patch| patch.public_keys = Some(row(|_| {}).spec.public_keys));
    assert_eq!(round(&mut world, &with_password(2, row(|_| {})), RowMode::KeepsHeld), None);
}

#[test]
fn a_held_group_keeps_the_user_out_once_it_hides_a_revocation() {
    let mut world = imported(row(|_| {}));
    put_group(&mut world, "a", |group| group.settings.permissions = only(Permission::Any));
    edit(&mut world, |patch| patch.groups = Some(groups("A")));

    let why = round(&mut world, &row(|spec| spec.permissions = only(Permission::List)), RowMode::KeepsHeld).unwrap();

    assert!(why.starts_with("groups: held here") && why.contains("permissions"), "{why}");
}

#[test]
fn an_owner_refuses_only_the_edits_of_its_fields() {
    let mut world = imported(with_password(1, row(|_| {})));
    world.step(mapping(&["quota_files"])).unwrap();
    world.step(RunStep::OwnUsers(true)).unwrap();

    assert!(world.update("ann", UserPatch { quota_files: Some(1), ..UserPatch::default() }).is_err());
    edit(&mut world, |patch| patch.password_hash = Some(Some("$1$own".into())));

    let mut without_password = row(|spec| spec.quota_files = 7);
    (without_password.password, without_password.spec.password_hash) = (None, None);
    assert_eq!(round(&mut world, &without_password, RowMode::KeepsHeld), None);
    assert_eq!((ann(&world).password_hash.as_deref(), ann(&world).quota_files), (Some("$1$own"), 7));

    world.undo(false);
    assert_eq!((ann(&world).password_hash.as_deref(), ann(&world).quota_files), (Some("$1$own"), 0));
    world.undo(true);
    assert!(world.state.user(&name("ann")).is_some(), "an undo has removed a user with its own password");
}

#[test]
fn an_undone_overwrite_brings_the_dispute_back() {
    let mut world = imported(with_password(1, row(|_| {})));
    edit(&mut world, |patch| patch.password_hash = Some(Some("$1$reset".into())));
    round(&mut world, &with_password(2, row(|_| {})), RowMode::Overwrites);

    world.undo(false);

    assert_eq!(ann(&world).password_hash.as_deref(), Some("$1$reset"));
    assert!(round(&mut world, &with_password(2, row(|_| {})), RowMode::KeepsHeld).is_some());
}

#[test]
fn a_put_that_disables_counts_although_the_row_was_first() {
    let closed = row(|spec| spec.status = Status::Disabled);
    let mut world = imported(closed);

    let spec = stored(&world);
    world
        .run(Command::ReplaceUser(ReplaceUser {
            username: name("ann"),
            expected_revision: None,
            spec,
            keep_password: true,
        }))
        .unwrap();
    round(&mut world, &row(|_| {}), RowMode::Overwrites);

    assert_eq!(world.state.disabled_by(ann(&world)), ["an admin"]);
}

#[test]
fn only_the_same_date_shows_that_a_returning_row_is_the_same_user() {
    let mut world = imported(row(|_| {}));
    world.step(RunStep::NoteRows(vec![(name("ann"), 7)])).unwrap();
    edit(&mut world, |patch| patch.max_sessions = Some(3));
    let is_new = |world: &World| [7, 0].map(|created_at| world.state.is_new_row(ann(world), created_at));
    assert_eq!(is_new(&world), [false, false]);

    let vanish = RunStep::Vanish { username: name("ann"), revision: ann(&world).revision };
    run(&mut world, vanish);
    assert_eq!(is_new(&world), [false, true]);

    let incarnation = ann(&world).incarnation;
    round(&mut world, &row(|_| {}), RowMode::KeepsHeld);
    assert_eq!((ann(&world).incarnation, ann(&world).max_sessions, is_new(&world)), (incarnation, 3, [false; 2]));
}

#[test]
fn the_upgrade_holds_what_was_mixed_and_ends_the_merging() {
    let mut world = cluster(SINGLE_OWNERS);
    put_group(&mut world, "b", |group| group.settings.permissions = only(Permission::List));
    sources::round(&mut world, values(Status::Enabled, "a"));
    sources::ldap(&mut world, "B").unwrap();
    let before = ann(&world).effective();

    world.run(Command::RaiseFeatureLevel(FIELD_WRITERS)).unwrap();
    world.step(mapping(&["quota_files", "checked_by"])).unwrap();
    let same = ImportedUser { username: name("ann"), spec: values(Status::Enabled, "a"), password: None };
    let mut changed = same.clone();
    changed.spec.quota_files = 5;
    assert_eq!(round(&mut world, &changed, RowMode::KeepsHeld), None);

    assert_eq!(ann(&world).effective(), UserSpec { quota_files: 5, ..before });
    assert_eq!(world.state.held_fields(&kept("old"), ann(&world)), ["groups"]);
    assert!(sources::ldap(&mut world, "").is_err());

    let dispute = |names| {
        let answer = UserSpec { groups: groups(names), ..stored(&world) };
        world.state.dispute_of_mixed(ann(&world), &answer, Some(&["groups"]))
    };
    assert_eq!([dispute("B").is_some(), dispute("").is_some()], [false, true]);

    world.begin(9, 0).unwrap();
    world.step(RunStep::Show).unwrap();
    let merge =
        RunStep::Merge { user: same.into(), revision: ann(&world).revision, secrets: UserSecrets::NONE.clone() };
    assert!(world.step(merge).is_err());
}
