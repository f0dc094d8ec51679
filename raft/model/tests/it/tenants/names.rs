//! Tests that a new user inherits nothing from an earlier user of its name.

use super::scene::*;
use crate::automations::moves;

fn collector(world: &World) -> &AutomationSpec {
    &world.state.record::<AutomationSpec>(&kept("collect")).unwrap().spec
}

fn with_collector(level: u32) -> World {
    let mut world = scene_at(level);
    world.create("orders", of("west", "west/orders", &[]));
    world.create("stays", of("west", "west/stays", &[]));
    save(&mut world, "collect", AutomationSpec { users: vec![name("orders"), name("stays")], ..moves() }).unwrap();
    world
}

fn selected(world: &World) -> Vec<&str> {
    world.state.users_selected_by(collector(world)).map(|user| user.username.as_str()).collect()
}

#[test]
fn a_reference_ends_with_its_user_even_if_that_left_before_the_upgrade() {
    for level in [level::PORTAL, level::BOUND_NAMES] {
        let mut world = with_collector(level);
        by_operator(&mut world, remove("orders")).unwrap();
        world.run(Command::RaiseFeatureLevel(level::BOUND_NAMES)).unwrap();

        by_east(&mut world, add("orders", of("east", "orders", &[]))).unwrap();

        assert_eq!(selected(&world), ["stays"]);
        assert_eq!(Vec::from_iter(world.state.removed_users(collector(&world))), [&name("orders")]);
        assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
    }
}

#[test]
fn the_upgrade_binds_a_reference_to_the_present_holder() {
    let mut world = with_collector(level::PORTAL);
    by_operator(&mut world, remove("orders")).unwrap();
    world.create("orders", of("west", "west/orders", &[]));

    world.run(Command::RaiseFeatureLevel(level::BOUND_NAMES)).unwrap();

    assert_eq!(selected(&world), ["orders", "stays"]);
}

#[test]
fn a_name_with_a_folder_stays_with_its_role() {
    for unmounts_first in [false, true] {
        let mut world = scene();
        folder(&mut world, "archive", "archive/%username%").unwrap();
        world.create("orders", of("west", "west/orders", &[]));
        by_operator(&mut world, mount("orders", "archive")).unwrap();
        if unmounts_first {
            by_operator(&mut world, edit("orders", |patch| patch.rules = vec![Rule::Mounts(Vec::new())])).unwrap();
        }
        by_operator(&mut world, remove("orders")).unwrap();

        assert_refused(by_east(&mut world, add("orders", of("east", "orders", &[]))), "under this name");
        assert_refused(world.run(answer("orders", of("east", "orders", &[]))), "under this name");
        assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
        by_tenant(&mut world, "west", true, add("orders", of("west", "orders", &[]))).unwrap();
    }
}

#[test]
fn a_name_stays_with_its_role_after_the_automation_that_filled_its_folder() {
    let to = |folder: &str, path: &str| Some(Destination { folder: Some(kept(folder)), path: path.into() });
    let filters = [
        AutomationSpec { users: vec![name("orders")], ..moves() },
        AutomationSpec { groups: vec![kept("crew")], ..moves() },
        AutomationSpec { role: Some(kept("west")), ..moves() },
        moves(),
    ];
    let targets = [(to("archive", "/%username%"), true), (to("parts", "/"), true), (to("archive", "/all"), false)];

    for filter in filters {
        for (move_to, is_reserved) in targets.clone() {
            let first = AutomationSpec { move_to, ..filter.clone() };
            let endings = [
                None,
                Some(filter.clone()),
                Some(AutomationSpec { users: vec![name("other")], ..first.clone() }),
                Some(AutomationSpec { is_disabled: true, ..first.clone() }),
            ];

            for ending in endings {
                let mut world = after_automation(first.clone(), ending.clone());
                world.create("later", of("west", "west/later", &["crew"]));
                by_operator(&mut world, edit("orders", |patch| patch.groups = Some(Vec::new()))).unwrap();
                by_operator(&mut world, remove("orders")).unwrap();
                by_operator(&mut world, remove("later")).unwrap();

                let reply = world.run(answer("orders", of("east", "orders", &[])));
                assert_eq!(reply.is_err(), is_reserved, "{first:?}, then {ending:?}");
                if ending.is_none() {
                    world.run(answer("later", of("east", "later", &[]))).unwrap();
                }
            }
        }
    }
}

/// Returns a cluster with the user `orders`, in which an automation was replaced by `ending`, or removed.
fn after_automation(first: AutomationSpec, ending: Option<AutomationSpec>) -> World {
    let mut world = scene();
    folder(&mut world, "archive", "archive").unwrap();
    folder(&mut world, "parts", "parts/%username%").unwrap();
    save(&mut world, "crew", GroupSpec::default()).unwrap();
    world.create("orders", of("west", "west/orders", &["crew"]));
    save(&mut world, "collect", first).unwrap();

    match ending {
        Some(spec) => save(&mut world, "collect", spec).unwrap(),
        None => world.run(AutomationSpec::delete(Delete { name: kept("collect"), expected_revision: None })).unwrap(),
    };
    world.state = State::from_snapshot(world.state.to_snapshot()).unwrap();
    world
}

#[test]
fn a_former_home_that_was_found_empty_is_no_overlap() {
    let mut world = scene();
    world.create("orders", of("west", "orders", &[]));
    by_operator(&mut world, remove("orders")).unwrap();

    by_east(&mut world, add("orders", of("east", "orders", &[]))).unwrap();

    assert_eq!(world.state.overlaps_of(&stored(&world, "orders")), []);
}

#[test]
fn the_search_for_neighbours_misses_no_place_that_a_walk_over_all_users_finds() {
    let paths = ["f", "f/%username%", "f/%role%", "f/x-%username%", "f/%role%-%username%", "f/a"];
    let subpaths = ["", "%username%", "a", "%role%/%username%"];

    for (path, subpath) in paths.into_iter().flat_map(|path| subpaths.map(|subpath| (path, subpath))) {
        let mut world = scene();
        folder(&mut world, "f", path).unwrap();
        let shared = Mount { subpath: subpath.into(), ..Mount::new(kept("f"), "/m") };
        save(&mut world, "main", group(|group| group.virtual_folders = vec![shared])).unwrap();

        world.create("a", of("east", "homes/a", &["main"]));
        world.create("b", of("west", "homes/b", &["main"]));
        world.create("c", of("east", "homes/c", &[]));
        world.create("d", of("east", "homes/c/d", &[]));
        by_operator(&mut world, mount("c", "f")).unwrap();
        let move_to = Some(Destination { folder: Some(kept("f")), path: "/%username%/%date%".into() });
        save(&mut world, "collect", AutomationSpec { users: vec![name("d")], move_to, ..moves() }).unwrap();

        for user in world.state.users_after(None) {
            for Place { root, .. } in world.state.places_of(user) {
                for near in root.ancestors().chain([root.clone(), root.join("below").unwrap()]) {
                    let is_found = world.state.users_near(&near).any(|found| found == user);
                    assert!(is_found, "{} has {root}, and is not found from {near}", user.username);
                }
            }
        }
    }
}
