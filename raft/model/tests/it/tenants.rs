//! Tests that apply confines an admin with a role to that role's users and homes.

mod ceilings;
mod delegation;
mod mounts;
mod names;
mod random;
mod reach;
pub mod scene;

use flotilla_model::command::*;
use flotilla_model::level::FEATURE_LEVEL;
use flotilla_model::*;

use crate::world::*;

fn of(role: Option<&str>, home: &str) -> UserSpec {
    UserSpec { role: role.map(kept), ..spec(home) }
}

fn by_east(world: &mut World, change: UserChange) -> Reply {
    world.run(Command::ChangeOfRole(TenantChange { role: kept("east"), change }))
}

fn create(world: &mut World, username: &str, spec: UserSpec) -> Reply {
    by_east(world, UserChange::Create(CreateUser { username: name(username), spec }))
}

fn move_to(world: &mut World, username: &str, home: &str) -> Reply {
    let patch = UserPatch { home: Some(root(home)), ..UserPatch::default() };
    let update = UpdateUser { username: name(username), expected_revision: None, patch };
    by_east(world, UserChange::Update(update))
}

/// Creates two tenants and some users without a role. The role `east` owns `acme`.
fn tenants() -> World {
    let mut world = World::new(1);
    for role in ["east", "west"] {
        let put = Put { name: kept(role), expected: WriteCondition::Absent, spec: RoleSpec::default() };
        world.run(Command::PutRole(put)).unwrap();
    }
    world.create("e", of(Some("east"), "acme"));
    world.create("w", of(Some("west"), "deep/west/home"));
    world.create("n", of(None, "none"));
    world.create("mixed-e", of(Some("east"), "mixed"));
    world.create("mixed-n", of(None, "mixed"));
    world
}

#[test]
fn a_home_is_the_roles_own_or_refused() {
    let homes = [
        ("acme", true),
        ("acme/x", true),
        ("acme/x/y", true),
        ("new", true),
        // Other users' homes, and folders above and inside them.
        ("", false),
        ("deep", false),
        ("deep/west", false),
        ("deep/west/home", false),
        ("deep/west/home/x", false),
        ("none", false),
        ("none/x", false),
        ("mixed", false),
        ("mixed/x", false),
        // Unowned folders that are not the user's default home.
        ("other", false),
        ("deep/east", false),
        ("deep/new", false),
        ("acmes", false),
    ];
    for (home, may) in homes {
        let judged = |reply: Reply| match reply {
            Ok(_) => true,
            Err(Refusal::HomeOfOthers { .. }) => false,
            other => panic!("{home}: {other:?}"),
        };
        let mut world = tenants();
        assert_eq!(judged(create(&mut world, "new", of(Some("east"), home))), may, "{home:?} made");
        let mut world = tenants();
        world.create("new", of(Some("east"), "acme/old"));
        assert_eq!(judged(move_to(&mut world, "new", home)), may, "{home:?} moved to");
        let replace = ReplaceUser {
            username: name("new"),
            expected_revision: None,
            spec: of(Some("east"), home),
            keep_password: true,
        };
        let mut world = tenants();
        world.create("new", of(Some("east"), "acme/old"));
        assert_eq!(judged(by_east(&mut world, UserChange::Replace(replace))), may, "{home:?} replaced");
        invariant::check_all(&world.state).unwrap();
    }
}

#[test]
fn a_folder_of_the_users_name_is_refused_once_others_live_in_it_or_above() {
    let mut world = tenants();
    world.create("other", of(None, "new/inside"));
    assert!(matches!(create(&mut world, "new", of(Some("east"), "new")), Err(Refusal::HomeOfOthers { .. })));
    let mut world = tenants();
    world.create("whole", of(None, ""));
    assert!(matches!(create(&mut world, "new", of(Some("east"), "new")), Err(Refusal::HomeOfOthers { .. })));
    assert!(matches!(create(&mut world, "new", of(Some("east"), "acme/new")), Err(Refusal::HomeOfOthers { .. })));
}

#[test]
fn who_lives_with_others_already_may_stay_and_be_changed() {
    let mut world = tenants();
    assert!(move_to(&mut world, "mixed-e", "mixed").is_ok());
    let patch = UserPatch { description: Some("d".into()), ..UserPatch::default() };
    let update = UpdateUser { username: name("mixed-e"), expected_revision: None, patch };
    assert!(by_east(&mut world, UserChange::Update(update)).is_ok());
    // A role owns a folder only while it has a user there.
    world.update("mixed-n", UserPatch { home: Some(root("elsewhere")), ..UserPatch::default() }).unwrap();
    assert!(create(&mut world, "x", of(Some("east"), "mixed/x")).is_ok());
    world.update("e", UserPatch { role: Some(Some(kept("west"))), ..UserPatch::default() }).unwrap();
    assert!(matches!(create(&mut world, "y", of(Some("east"), "acme/y")), Err(Refusal::HomeOfOthers { .. })));
    invariant::check_all(&world.state).unwrap();
}

#[test]
fn users_of_other_roles_are_not_there_and_none_is_given_away() {
    let mut world = tenants();
    let missing = |user: &str| Err(Refusal::UserNotFound { username: name(user) });
    for user in ["w", "n", "nobody"] {
        assert_eq!(move_to(&mut world, user, "acme"), missing(user));
        let delete = DeleteUser { username: name(user), expected_revision: None };
        assert_eq!(by_east(&mut world, UserChange::Delete(delete)), missing(user));
        let replace = ReplaceUser {
            username: name(user),
            expected_revision: None,
            spec: of(Some("east"), "acme"),
            keep_password: true,
        };
        assert_eq!(by_east(&mut world, UserChange::Replace(replace)), missing(user));
    }
    let taken = Err(Refusal::UserExists { username: name("w") });
    assert_eq!(create(&mut world, "w", of(Some("east"), "acme")), taken);
    for role in [None, Some("west")] {
        assert!(matches!(create(&mut world, "new", of(role, "new")), Err(Refusal::Invalid(_))));
        let patch = UserPatch { role: Some(role.map(kept)), ..UserPatch::default() };
        let update = UpdateUser { username: name("e"), expected_revision: None, patch };
        assert!(matches!(by_east(&mut world, UserChange::Update(update)), Err(Refusal::Invalid(_))));
    }
    let delete = DeleteUser { username: name("e"), expected_revision: None };
    assert!(by_east(&mut world, UserChange::Delete(delete)).is_ok());
}

#[test]
fn more_homes_inside_than_can_be_looked_at_are_refused() {
    let mut world = tenants();
    for at in 0..2_001 {
        world.create(&format!("u{at}"), of(Some("east"), &format!("new/{at}")));
    }
    assert!(matches!(create(&mut world, "new", of(Some("east"), "new")), Err(Refusal::HomeOfOthers { .. })));
    world.update("u0", UserPatch { home: Some(root("away")), ..UserPatch::default() }).unwrap();
    assert!(create(&mut world, "new", of(Some("east"), "new")).is_ok());
}

fn delete(world: &mut World, username: &str) {
    let delete = DeleteUser { username: name(username), expected_revision: None };
    world.run(Command::DeleteUser(delete)).unwrap();
}

/// Creates a user on behalf of an admin with the role `east`. `free_at` is the log index at which a node found the
/// user's home folder missing or empty, if it did.
fn create_seen(world: &mut World, username: &str, free_at: Option<LogIndex>) -> Reply {
    let create = CreateUser { username: name(username), spec: of(Some("east"), username) };
    let change = TenantChange { role: kept("east"), change: UserChange::Create(create) };
    world.run(Command::ChangeOfRoleSeen(InspectedTenantChange { change, free_at }))
}

fn is_of_others(reply: Reply) -> bool {
    matches!(reply, Err(Refusal::HomeOfOthers { .. }))
}

/// Returns a cluster with the abandoned homes of deleted users. These users had the role `east`, the role `west` or no
/// role.
fn deserted() -> World {
    let mut world = tenants();
    world.run(Command::RaiseFeatureLevel(FEATURE_LEVEL)).unwrap();
    for (user, role) in [("miller-e", Some("east")), ("miller-w", Some("west")), ("miller-n", None)] {
        world.create(user, of(role, user));
    }
    world.create("inner", of(Some("west"), "outer/inner"));
    ["miller-e", "miller-w", "miller-n", "inner"].into_iter().for_each(|user| delete(&mut world, user));
    world
}

#[test]
fn what_a_deleted_user_left_goes_to_no_other_role_with_the_name() {
    for (user, may) in [("miller-e", true), ("miller-w", false), ("miller-n", false), ("outer", false), ("new", true)] {
        let mut world = deserted();
        assert_eq!(is_of_others(create(&mut world, user, of(Some("east"), user))), !may, "{user} made");
        let mut world = deserted();
        world.create("temp", of(Some("east"), "acme/temp"));
        let patch = UserPatch { home: Some(root(user)), ..UserPatch::default() };
        let update = UpdateUser { username: name("temp"), expected_revision: None, patch };
        assert!(is_of_others(by_east(&mut world, UserChange::Update(update))), "not the folder of its name");
        // An admin without a role may assign the home. The new user's role then becomes its last owner.
        world.create(user, of(Some("east"), user));
        delete(&mut world, user);
        assert_eq!(create(&mut world, user, of(Some("east"), user)).is_ok(), user != "outer", "{user} made again");
        invariant::check_all(&world.state).unwrap();
    }
}

#[test]
fn a_home_that_a_user_was_moved_out_of_stays_its_role_s() {
    let mut world = deserted();
    world.create("mover", of(Some("west"), "mover"));
    let patch = UserPatch { home: Some(root("deep/west/home/mover")), ..UserPatch::default() };
    let update = UpdateUser { username: name("mover"), expected_revision: None, patch };
    let change = UserChange::Update(update);
    world.run(Command::ChangeOfRole(TenantChange { role: kept("west"), change })).unwrap();
    delete(&mut world, "mover");
    assert!(is_of_others(create(&mut world, "mover", of(Some("east"), "mover"))));
}

#[test]
fn of_a_folder_that_the_log_does_not_know_the_look_of_a_node_decides() {
    let mut world = deserted();
    let now = world.index;
    assert!(is_of_others(create_seen(&mut world, "archive", None)), "an operator's files");
    create_seen(&mut world, "fresh", Some(now)).unwrap();
    create_seen(&mut world, "miller-e", None).unwrap();
    assert!(is_of_others(create_seen(&mut world, "miller-w", None)));
    create_seen(&mut world, "miller-w", Some(now)).expect("nothing is left there");
}

#[test]
fn a_look_from_before_somebody_left_the_folder_or_while_its_transfers_end_is_worth_nothing() {
    let mut world = deserted();
    let seen = world.index;
    world.create("late", of(Some("west"), "late"));
    world.open(1, "late").unwrap();
    delete(&mut world, "late");
    assert!(is_of_others(create_seen(&mut world, "late", Some(seen))));
    let now = world.index;
    assert!(is_of_others(create_seen(&mut world, "late", Some(now))), "its session may still store something");
    let session = world.state.live_sessions().next().unwrap().id;
    world.close(session).unwrap();
    create_seen(&mut world, "late", Some(now)).unwrap();
}

#[test]
fn entries_from_before_the_feature_level_are_applied_as_they_were() {
    let mut world = tenants();
    world.create("miller", of(Some("west"), "miller"));
    delete(&mut world, "miller");
    create(&mut world, "miller", of(Some("east"), "miller")).expect("as it was answered then");
}

#[test]
fn a_role_without_the_added_fields_keeps_its_bytes() {
    let plain = RoleSpec { description: "x".into(), ..RoleSpec::default() };
    let ceilings = Ceilings { quota_size: 7, sessions: 8, transfer_size: 9 };
    let may_grant_portal = vec!["keys".to_owned()];
    let cases: [(RoleSpec, &[u8]); 3] = [
        (plain.clone(), b"\x01x"),
        (RoleSpec { ceilings, ..plain.clone() }, b"\x01\xff\x07\x08\x09\x01x"),
        (RoleSpec { may_grant_portal, ..plain }, b"\x01\xff\x00\x00\x00\x01\xff\x01\x04keys\x01x"),
    ];

    for (role, bytes) in cases {
        assert_eq!(postcard::to_slice(&role, &mut [0; 32]).unwrap().to_vec(), bytes);
        assert_eq!(postcard::from_bytes::<RoleSpec>(bytes).unwrap(), role);
    }
}
