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
