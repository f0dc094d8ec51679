//! Tests a source that owns its users (protocol rule 19.12).

use flotilla_model::command::*;
use flotilla_model::level::SINGLE_OWNERS;
use flotilla_model::*;

use super::sources::{cluster, groups, ldap, only, round, set_status, stored, values};
use crate::random_run::generate::Random;
use crate::world::{World, kept, name};

fn owned() -> World {
    let mut world = cluster(SINGLE_OWNERS);
    round(&mut world, values(Status::Enabled, ""));
    world.step(RunStep::OwnUsers(true)).unwrap();
    world
}

/// Returns a command that would change the user's own values.
fn edit(world: &World, random: &mut Random) -> Command {
    let username = name("ann");
    let patch = |patch| Command::UpdateUser(UpdateUser { username: name("ann"), expected_revision: None, patch });

    match random.below(7) {
        0 => patch(UserPatch { groups: Some(groups("c")), ..UserPatch::default() }),
        1 => patch(UserPatch { status: Some(Status::Disabled), quota_files: Some(1), ..UserPatch::default() }),
        2 => patch(UserPatch { password_hash: Some(Some("$1$new".into())), ..UserPatch::default() }),
        3 => {
            let spec = UserSpec { permissions: only(Permission::List), ..stored(world) };
            Command::ReplaceUser(ReplaceUser { username, expected_revision: None, spec, keep_password: true })
        }
        4 => Command::DeleteUser(DeleteUser { username, expected_revision: None }),
        5 => Command::Directory(DirectoryCommand::NoteGroups(username, groups("c"))),
        _ => Command::Directory(DirectoryCommand::Reset(username)),
    }
}

#[test]
fn an_owned_user_equals_its_row_or_is_kept_out() {
    for seed in 0..40 {
        let mut random = Random::new(seed);
        let mut world = owned();
        let mut row = values(Status::Enabled, "");
        let mut is_closed_here = false;

        for step in 0..30 {
            let status = if random.chance(40) { Status::Disabled } else { Status::Enabled };
            match random.below(4) {
                0 => {
                    let names = if random.chance(50) { "A b" } else { "b" };
                    row = UserSpec { quota_size: random.below(3), ..values(status, names) };
                    round(&mut world, row.clone());
                }
                1 => {
                    let done = world.update("ann", UserPatch { status: Some(status), ..UserPatch::default() });
                    assert_eq!(done.is_err(), status == Status::Enabled && row.status == Status::Disabled);
                    if done.is_ok() {
                        is_closed_here = status == Status::Disabled;
                    }
                }
                2 => assert!(ldap(&mut world, "c").is_err()),
                _ => {
                    let refusal = world.run(edit(&world, &mut random)).unwrap_err().to_string();
                    assert!(refusal.contains("the import old owns ann"), "{refusal}");
                }
            }

            let status = if is_closed_here { Status::Disabled } else { row.status };
            assert_eq!(stored(&world), UserSpec { status, ..row.clone() }, "seed {seed}, step {step}");
        }
    }
}

#[test]
fn a_users_closure_outlasts_the_ownership() {
    let mut world = owned();
    set_status(&mut world, Status::Disabled);

    world.step(RunStep::OwnUsers(false)).unwrap();
    world.update("ann", UserPatch { quota_files: Some(1), ..UserPatch::default() }).unwrap();
    round(&mut world, UserSpec { max_sessions: 2, ..values(Status::Enabled, "") });

    assert_eq!(stored(&world), UserSpec { max_sessions: 2, quota_files: 1, ..values(Status::Disabled, "") });
}

#[test]
fn a_takeover_opens_no_account() {
    let mut world = owned();
    round(&mut world, values(Status::Disabled, ""));

    world.run(Command::TakeOverUser(name("ann"))).unwrap();

    let user = world.state.user(&name("ann")).unwrap();
    assert_eq!(world.state.disabled_by(user), ["an admin"]);
    assert_eq!(world.state.import_state(&kept("old"), &name("ann")), ImportState::MadeByHand);
    set_status(&mut world, Status::Enabled);
}

#[test]
fn an_ownership_needs_its_feature_level() {
    let mut world = cluster(SINGLE_OWNERS - 1);
    round(&mut world, values(Status::Enabled, ""));

    assert!(world.step(RunStep::OwnUsers(true)).is_err());
}
