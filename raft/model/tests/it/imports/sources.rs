//! Tests one user with several sources, as in the logs of earlier feature levels.

use flotilla_model::command::*;
use flotilla_model::level::{IMPORT_REVOCATIONS, SEPARATE_SOURCES};
use flotilla_model::*;

use crate::random_run::generate::Random;
use crate::world::{World, group_spec, kept, name};

const GROUPS: [&str; 3] = ["a", "b", "c"];

pub(super) fn cluster(level: u32) -> World {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level)).unwrap();
    for group in GROUPS {
        put_group(&mut world, group, |_| {});
    }
    world
}

pub(super) fn put_group(world: &mut World, group: &str, change: impl FnOnce(&mut GroupSpec)) {
    let mut spec = GroupSpec { is_active: true, ..group_spec(&[]) };
    change(&mut spec);

    let is_new = world.state.record::<GroupSpec>(&kept(group)).is_none();
    let expected = if is_new { WriteCondition::Absent } else { WriteCondition::Present };
    world.run(Command::PutGroup(Put { name: kept(group), expected, spec })).unwrap();
}

/// Parses names such as `A b`. A capital stands for the primary group.
pub(super) fn groups(names: &str) -> Vec<MemberOf> {
    let member_of = |name: &str| MemberOf {
        group: kept(&name.to_lowercase()),
        membership: if name == name.to_lowercase() { Membership::Secondary } else { Membership::Primary },
    };
    names.split_whitespace().map(member_of).collect()
}

pub(super) fn values(status: Status, names: &str) -> UserSpec {
    let mut spec = UserSpec { status, groups: groups(names), ..UserSpec::new(crate::world::root("homes/ann")) };
    spec.rules.checked_by = "corp".into();
    spec
}

pub(super) fn only(permission: Permission) -> rights::Permissions {
    [("/".to_owned(), vec![permission])].into()
}

pub(super) fn stored(world: &World) -> UserSpec {
    world.state.user(&name("ann")).unwrap().spec()
}

fn sorted(mut groups: Vec<MemberOf>) -> Vec<MemberOf> {
    groups.sort_by(|one, other| one.group.cmp(&other.group));
    groups
}

/// Makes a run with the step that a planner chooses for the row.
pub(super) fn round(world: &mut World, spec: UserSpec) {
    let user = ImportedUser { username: name("ann"), spec, password: None };
    let stored = world.state.user(&user.username).cloned();

    world.begin(world.index as u8, u64::from(stored.is_none())).unwrap();
    world.step(RunStep::Stage(Vec::from_iter(stored.is_none().then(|| user.clone())))).unwrap();
    world.step(RunStep::Show).unwrap();
    if let Some(stored) = stored {
        let is_in_step = world.state.import_state(&kept("old"), &user.username) == ImportState::InStep;
        let is_replaced = is_in_step || world.state.owns_users(&kept("old"));
        let (user, revision) = (Box::new(user), stored.revision);
        let secrets = UserSecrets::NONE.clone();
        let step =
            if is_replaced { RunStep::Change { user, revision } } else { RunStep::Merge { user, revision, secrets } };
        world.step(step).unwrap();
    }
    world.step(RunStep::Finish).unwrap();
}

fn identified(world: &World, spec: UserSpec) -> Box<IdentifiedAnswer> {
    let expected_revision = world.state.user(&name("ann")).map(|user| user.revision);
    let answer =
        DirectoryAnswer { directory: "corp".into(), username: name("ann"), expected_revision, spec, sealed: None };
    let cases = "ann".chars().map(|letter| [letter, letter.to_ascii_uppercase()]).collect();
    Box::new(IdentifiedAnswer { answer, entry: Some("id".into()), cases, credentials: HookCredentials::default() })
}

/// Stores an LDAP server's answer, which a node completes from the stored user.
pub(super) fn ldap(world: &mut World, names: &str) -> Reply {
    let base = world.state.user(&name("ann")).map_or_else(|| values(Status::Enabled, ""), |user| user.spec());
    let answer = identified(world, UserSpec { status: Status::Enabled, groups: groups(names), ..base });

    world.run(Command::Directory(if world.state.feature_level() < SEPARATE_SOURCES {
        DirectoryCommand::Identified(answer)
    } else {
        DirectoryCommand::Mapped(answer, MappedGroups { groups: groups(names), has_mappings: true })
    }))
}

fn hook(world: &mut World, status: Status) {
    let answer = identified(world, values(status, ""));
    world.run(Command::Directory(DirectoryCommand::Identified(answer))).unwrap();
}

pub(super) fn set_status(world: &mut World, status: Status) {
    world.update("ann", UserPatch { status: Some(status), ..UserPatch::default() }).unwrap();
}

#[test]
fn an_account_is_open_only_if_each_source_that_has_closed_it_has_opened_it() {
    for seed in 0..40 {
        let mut random = Random::new(seed);
        let mut world = cluster(SEPARATE_SOURCES);
        round(&mut world, values(Status::Enabled, ""));

        let [mut by_import, mut by_hook, mut by_admin, mut hook_said_closed] = [false; 4];
        for step in 0..25 {
            let closes = random.chance(40);
            let status = if closes { Status::Disabled } else { Status::Enabled };
            match random.below(5) {
                0 | 1 => {
                    round(&mut world, values(status, ""));
                    by_import = closes;
                }
                // A node does not ask about an account that another source has closed.
                2 | 3 if !by_import && !by_admin => {
                    hook(&mut world, status);
                    by_hook = closes && (by_hook || !hook_said_closed);
                    hook_said_closed = closes;
                }
                _ => {
                    set_status(&mut world, status);
                    by_admin = closes;
                    by_import &= closes;
                    by_hook &= closes;
                }
            }

            let is_closed = stored(&world).status == Status::Disabled;
            assert_eq!(is_closed, by_import || by_hook || by_admin, "seed {seed}, step {step}");
        }
    }
}

#[test]
fn a_user_has_each_group_that_one_of_its_sources_gives() {
    for seed in 0..40 {
        let mut random = Random::new(seed);
        let mut world = cluster(SEPARATE_SOURCES);
        round(&mut world, values(Status::Enabled, ""));

        let [mut imported, mut mapped] = [String::new(), String::new()];
        for step in 0..25 {
            let names = Vec::from_iter(GROUPS.into_iter().filter(|_| random.chance(50))).join(" ");
            if random.chance(50) {
                round(&mut world, values(Status::Enabled, &names));
                imported = names;
            } else {
                ldap(&mut world, &names).unwrap();
                mapped = names;
            }

            let expected =
                Vec::from_iter(GROUPS.into_iter().filter(|one| imported.contains(one) || mapped.contains(one)));
            assert_eq!(sorted(stored(&world).groups), groups(&expected.join(" ")), "seed {seed}, step {step}");
        }
    }
}

#[test]
fn an_ldap_server_opens_no_account_and_leaves_an_admins_group() {
    let mut world = cluster(SEPARATE_SOURCES);
    world.create("ann", values(Status::Disabled, "a"));

    ldap(&mut world, "b").unwrap();
    ldap(&mut world, "").unwrap();

    assert_eq!(stored(&world), values(Status::Disabled, "a"));
    assert!(!world.state.may_take_over(&kept("old"), world.state.user(&name("ann")).unwrap()));
}

#[test]
fn the_imported_primary_group_stays_the_only_one() {
    let mut world = cluster(SEPARATE_SOURCES);
    round(&mut world, values(Status::Enabled, ""));
    ldap(&mut world, "B").unwrap();

    round(&mut world, values(Status::Enabled, "A"));
    assert_eq!(stored(&world).groups, groups("A b"));

    round(&mut world, values(Status::Enabled, ""));
    assert_eq!(stored(&world).groups, groups("B"));
}

#[test]
fn a_row_that_turns_read_only_makes_the_mapped_primary_group_a_secondary_one() {
    let mut world = cluster(SEPARATE_SOURCES);
    put_group(&mut world, "b", |group| group.settings.permissions = only(Permission::Any));
    ldap(&mut world, "B").unwrap();

    for _ in 0..2 {
        round(&mut world, UserSpec { permissions: only(Permission::List), ..values(Status::Enabled, "") });
        assert_eq!(*world.state.user(&name("ann")).unwrap().permissions, only(Permission::List));
    }

    ldap(&mut world, "").unwrap();
    assert_eq!(stored(&world).groups, []);
}

#[test]
fn a_disabling_beside_another_edit_counts_unless_it_only_repeats_the_whole_user() {
    let mut world = cluster(SEPARATE_SOURCES);
    round(&mut world, values(Status::Disabled, ""));

    let repeated = UserSpec { max_sessions: 3, ..stored(&world) };
    world.update("ann", repeated.into()).unwrap();
    round(&mut world, values(Status::Enabled, ""));
    assert_eq!(stored(&world).status, Status::Enabled);

    round(&mut world, values(Status::Disabled, ""));

    let patch = UserPatch { status: Some(Status::Disabled), description: Some("fraud".into()), ..UserPatch::default() };
    world.update("ann", patch).unwrap();
    round(&mut world, values(Status::Enabled, ""));

    assert_eq!(stored(&world).status, Status::Disabled);
}

#[test]
fn a_takeover_only_narrows_a_user_whom_an_admin_may_have_added_at_an_earlier_level() {
    let mut world = cluster(IMPORT_REVOCATIONS);
    let home = crate::world::root("elsewhere");
    let added = UserSpec { home, quota_size: 5, permissions: only(Permission::List), ..values(Status::Enabled, "") };
    world.create("ann", added.clone());
    ldap(&mut world, "").unwrap();

    world.run(Command::RaiseFeatureLevel(SEPARATE_SOURCES)).unwrap();
    ldap(&mut world, "").unwrap();
    round(&mut world, values(Status::Enabled, "a"));

    assert_eq!(stored(&world), UserSpec { groups: groups("a"), ..added });
}

/// The edits stay. If the row has a password, the round stores it anew, and that ends the user's sessions.
#[test]
fn an_edited_user_of_a_lookup_follows_its_row() {
    let mut world = cluster(SEPARATE_SOURCES);
    let row = |status| UserSpec { status, ..UserSpec::new(crate::world::root("homes/ann")) };
    let spec = row(Status::Enabled);
    let answer =
        DirectoryAnswer { directory: "old".into(), username: name("ann"), expected_revision: None, spec, sealed: None };
    world.run(Command::Directory(DirectoryCommand::Answer(Box::new(answer)))).unwrap();
    world.update("ann", UserPatch { quota_size: Some(5), ..UserPatch::default() }).unwrap();
    assert_eq!(world.state.awaiting_import(&kept("old")).count(), 1);

    round(&mut world, row(Status::Disabled));

    assert_eq!(stored(&world), UserSpec { quota_size: 5, ..row(Status::Disabled) });
}

#[test]
fn a_takeover_keeps_what_an_admin_has_restricted_even_after_a_reset() {
    let mut world = cluster(SEPARATE_SOURCES);
    ldap(&mut world, "b").unwrap();
    world.update("ann", UserPatch { permissions: Some(only(Permission::List)), ..UserPatch::default() }).unwrap();
    world.run(Command::Directory(DirectoryCommand::Reset(name("ann")))).unwrap();
    set_status(&mut world, Status::Disabled);

    round(&mut world, UserSpec { max_sessions: 2, ..values(Status::Enabled, "a") });

    let user = UserSpec { groups: sorted(stored(&world).groups), ..stored(&world) };
    assert_eq!(
        user,
        UserSpec { max_sessions: 2, permissions: only(Permission::List), ..values(Status::Disabled, "a b") }
    );
    assert!(world.state.follows_source(&kept("old"), &name("ann")));
}

#[test]
fn a_created_user_is_disabled_until_its_row_can_be_imported() {
    let mut world = cluster(SEPARATE_SOURCES);
    ldap(&mut world, "b").unwrap();
    let revision = world.state.user(&name("ann")).unwrap().revision;
    let disable = RunStep::Disable { username: name("ann"), revision };

    world.begin(1, 0).unwrap();
    for step in [RunStep::Show, disable.clone(), disable, RunStep::Finish] {
        world.step(step).unwrap();
    }
    world.run(Command::Directory(DirectoryCommand::Reset(name("ann")))).unwrap();
    ldap(&mut world, "b").unwrap();
    assert_eq!(stored(&world), values(Status::Disabled, "b"));

    round(&mut world, values(Status::Enabled, "a"));
    assert_eq!(stored(&world), values(Status::Enabled, "a b"));
}

#[test]
fn a_directory_creates_nobody_while_a_row_may_wait() {
    let mut world = cluster(SEPARATE_SOURCES);
    let note = |has_waiting_rows| RunStep::NoteDirectory { directory: "corp".into(), has_waiting_rows };
    let waits = |world: &World| world.state.check_no_row_waits("corp", Some(&kept("old")), &name("ann")).is_err();
    assert!(waits(&world));

    world.import(&["bob"], vec![]);
    world.step(note(true)).unwrap();
    assert!(ldap(&mut world, "").is_err());

    world.step(note(false)).unwrap();
    world.step(RunStep::Report { failure: Some("the table is locked".into()) }).unwrap();
    assert!(ldap(&mut world, "").is_err());

    world.step(RunStep::Report { failure: None }).unwrap();
    assert!(!waits(&world));

    round(&mut world, values(Status::Enabled, ""));
    world.run(Command::DeleteUser(DeleteUser { username: name("ann"), expected_revision: None })).unwrap();
    assert!(ldap(&mut world, "").is_err(), "a removed user returns without its row");

    world.undo(true);
    ldap(&mut world, "").unwrap();
}

/// Returns a cluster in which logins at level 14 have reopened a user, and have removed its imported group.
fn upgraded() -> World {
    let mut world = cluster(IMPORT_REVOCATIONS);
    round(&mut world, values(Status::Enabled, "A"));
    ldap(&mut world, "B").unwrap();
    round(&mut world, values(Status::Disabled, "A"));
    ldap(&mut world, "B").unwrap();
    assert_eq!(stored(&world), values(Status::Enabled, "B"));

    world.run(Command::RaiseFeatureLevel(SEPARATE_SOURCES)).unwrap();
    world
}

#[test]
fn the_first_round_after_an_upgrade_corrects_a_user_once() {
    let mut world = upgraded();

    round(&mut world, values(Status::Disabled, "A"));
    assert_eq!(stored(&world), values(Status::Disabled, "A b"));

    world.update("ann", UserPatch { groups: Some(groups("b")), ..UserPatch::default() }).unwrap();
    round(&mut world, values(Status::Enabled, "A"));
    assert_eq!(stored(&world), values(Status::Enabled, "b"));
}

#[test]
fn a_login_before_that_round_brings_the_groups_back_too() {
    let mut world = upgraded();

    ldap(&mut world, "B").unwrap();

    assert_eq!(stored(&world).groups, groups("A b"));
}
