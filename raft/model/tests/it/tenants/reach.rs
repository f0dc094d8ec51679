//! Tests that no writer leads a user to the files of another role.

use super::scene::*;

fn claimed(username: &str) -> World {
    let mut world = scene();
    by_east(&mut world, add(username, of("east", username, &[]))).unwrap();
    world
}

fn confirm(world: &mut World, username: &str) {
    let home = stored(world, username).home;
    by_operator(world, edit(username, |patch| patch.home = Some(home))).unwrap();
}

#[test]
fn nothing_of_another_role_lands_in_a_tenants_home_until_the_operator_confirms_that_home() {
    let writers: [fn(&mut World) -> Reply; 7] = [
        |world| by_operator(world, add("new", of("west", "teams/new", &[]))),
        |world| by_operator(world, add("new", of("", "teams", &[]))),
        |world| by_operator(world, add("new", of("west", "new", &["main"]))),
        |world| folder(world, "parts", "teams/%role%").and_then(|_| by_operator(world, mount("w", "parts"))),
        |world| by_operator(world, edit("inner", |patch| patch.role = Some(Some(kept("west"))))),
        |world| world.run(answer("new", of("west", "teams/new", &[]))),
        |world| {
            let step = MoveStep::Begin { to: root("teams/w"), sealed: None, options: MoveOptions::default() };
            let read_only = [("/".to_owned(), vec![Permission::Download])].into();
            by_east(world, edit("teams", |patch| patch.permissions = Some(read_only))).unwrap();
            world.run(Command::Move(MoveCommand { username: name("w"), step }))
        },
    ];
    for write in writers {
        let mut world = claimed("teams");
        world.create("w", of("west", "w", &[]));
        world.create("inner", of("east", "teams/inner", &[]));
        save(&mut world, "main", homes_at("teams/%username%")).unwrap();
        assert_refused(write(&mut world), "teams (role east) reaches");
        confirm(&mut world, "teams");
        write(&mut world).unwrap();
    }
}

#[test]
fn an_operator_names_a_home_around_others_and_a_template_or_a_directory_does_not() {
    let mut world = claimed("shop");
    world.create("w", of("west", "clients/w", &[]));
    save(&mut world, "main", homes_at("%username%")).unwrap();
    assert_refused(by_operator(&mut world, add("clients", of("east", "own", &["main"]))), "the home of w");
    assert_refused(world.run(answer("clients", of("", "clients", &[]))), "the home of w");

    world.create("office", of("east", "clients", &[]));
    save(&mut world, "main", homes_at("clients/%username%")).unwrap();
    world.create("later", of("west", "later", &["main"]));
    folder(&mut world, "out", "shop/out").unwrap();
    world.create("collector", of("", "collector", &[]));
    by_operator(&mut world, mount("collector", "out")).unwrap();
}

#[test]
fn a_home_that_a_group_has_left_goes_neither_to_a_tenant_nor_to_a_template() {
    let mut world = claimed("clients");
    by_east(&mut world, remove("clients")).unwrap();
    save(&mut world, "main", homes_at("clients/%username%")).unwrap();
    let create = Command::from(add("w", of("west", "w", &["main"])));
    assert_refused(world.run(create.clone()), "former home or folder (role east)");
    let (home, role) = world.state.homes_to_inspect(&create).remove(0);
    assert_refused(
        world.run(Command::ReleaseHome(ReleaseHome { home: home.clone(), role: None, free_at: 1 })),
        "in use",
    );
    world.run(Command::ReleaseHome(ReleaseHome { home, role, free_at: world.index })).unwrap();
    world.run(create).unwrap();

    save(&mut world, "main", homes_at("customers/%username%")).unwrap();
    assert_refused(by_tenant(&mut world, "east", false, add("clients", of("east", "clients", &[]))), "files of others");
    by_operator(&mut world, remove("w")).unwrap();
    assert_refused(by_operator(&mut world, add("w", of("east", "w", &["main"]))), "(role west)");
    world.create("w", of("east", "customers/w", &["main"]));
}

#[test]
fn a_claim_from_before_the_upgrade_or_of_an_earlier_role_proves_nothing() {
    let reclaim = |world: &mut World, is_empty| by_tenant(world, "north", is_empty, add("a", of("north", "a", &[])));
    let mut world = scene_at(level::ACCOUNTS);
    save(&mut world, "north", RoleSpec::default()).unwrap();
    reclaim(&mut world, true).unwrap();
    by_operator(&mut world, remove("a")).unwrap();
    world.run(Command::RaiseFeatureLevel(level::TENANTS)).unwrap();
    assert_refused(reclaim(&mut world, false), "files of others");
    for is_empty in [true, false] {
        reclaim(&mut world, is_empty).unwrap();
        by_operator(&mut world, remove("a")).unwrap();
    }
    world.run(Command::DeleteRole(Delete { name: kept("north"), expected_revision: None })).unwrap();
    save(&mut world, "north", RoleSpec::default()).unwrap();
    assert_refused(reclaim(&mut world, false), "files of others");
}

#[test]
fn an_overlap_from_before_the_upgrade_is_listed_and_blocks_no_revocation() {
    let mut world = scene_at(level::ACCOUNTS);
    by_east(&mut world, add("teams", of("east", "teams", &[]))).unwrap();
    save(&mut world, "main", homes_at("teams/%username%")).unwrap();
    world.create("w", of("west", "w", &["main"]));
    world.run(Command::RaiseFeatureLevel(level::TENANTS)).unwrap();

    let overlap = world.state.overlaps_of(&stored(&world, "w")).remove(0);
    assert_eq!((overlap.username, overlap.place, overlap.is_intended), (name("teams"), root("teams/w"), false));
    save(
        &mut world,
        "main",
        group(|group| (group.home, group.settings.max_sessions) = (Some(root("teams/%username%")), 1)),
    )
    .unwrap();
    assert_eq!(stored(&world, "w").max_sessions, 1);
    for (role, user) in [("west", "w"), ("east", "teams")] {
        by_operator(&mut world, edit(user, |patch| patch.public_keys = Some(Vec::new()))).unwrap();
        by_tenant(&mut world, role, false, edit(user, |patch| patch.status = Some(Status::Disabled))).unwrap();
    }
    assert_refused(by_operator(&mut world, add("next", of("west", "next", &["main"]))), "teams (role east)");
}

#[test]
fn a_tenant_cannot_unlock_a_member_into_files_that_another_role_has_left() {
    let mut world = scene();
    world.create("w", of("west", "new/ann", &[]));
    by_operator(&mut world, remove("w")).unwrap();
    save(&mut world, "main", homes_at("old/%username%")).unwrap();
    world.create("ann", of("east", "ann", &["main"]));
    save(&mut world, "main", homes_at("new/%username%")).unwrap();
    assert!(stored(&world, "ann").lockout().is_some());
    assert_refused(by_east(&mut world, edit("ann", |_| {})), "files of others");
}
