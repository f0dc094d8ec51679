//! Tests that a tenant narrows the access to a mount, and never widens it.

use Permission::{Any, Download, List, Upload};

use super::scene::*;

fn plan(permissions: &[Permission]) -> GroupSpec {
    group(|group| {
        group.virtual_folders = vec![Mount::new(kept("drop"), "/drop")];
        group.settings.permissions = [("/drop".to_owned(), permissions.to_vec())].into();
        group.rules.file_patterns = vec![denies("/drop", &["*.exe"])];
        group.rules.retention = vec![keeps("/drop", 48), keeps("/drop/legal", 0)];
    })
}

fn denies(path: &str, denied: &[&str]) -> FilePatterns {
    FilePatterns { path: path.into(), denied: denied.iter().map(|it| it.to_string()).collect(), ..Default::default() }
}

fn keeps(path: &str, hours: u32) -> Retention {
    Retention { path: path.into(), hours, delete_empty_dirs: false }
}

fn allows(path: &str, list: &[Permission]) -> UserChange {
    let entries = [("/".to_owned(), vec![Any]), (path.to_owned(), list.to_vec())];
    edit("ann", |patch| patch.permissions = Some(entries.into()))
}

fn furnished(memberships: &[&str]) -> World {
    let mut world = scene();
    folder(&mut world, "drop", "drop").unwrap();
    save(&mut world, "main", plan(&[List, Upload])).unwrap();
    world.create("ann", of("east", "ann", memberships));
    world
}

#[test]
fn each_entry_of_a_tenant_is_taken_only_if_it_allows_no_more() {
    let rule = |rule: Rule| edit("ann", |patch| patch.rules = vec![rule]);
    let patterns = |entry| rule(Rule::FilePatterns(vec![entry]));
    let retention = |path, hours| rule(Rule::Retention(vec![keeps(path, hours)]));
    let wider =
        ["/drop", "/drop/x", "/drop/*", "/*/x", "/dro?/*", "/DROP/x"].map(|path| (allows(path, &[Download]), false));
    let others = [
        (allows("/drop", &[Upload]), true),
        (allows("/drop/*", &[List]), true),
        (allows("/dro?", &[Any]), true),
        (allows("/dropped", &[Any]), true),
        (patterns(denies("/drop", &[])), false),
        (patterns(denies("/drop/x", &["*.bat"])), false),
        (patterns(FilePatterns { allowed: vec!["*.exe".into()], ..denies("/drop", &["*.exe"]) }), false),
        (patterns(denies("/drop/x", &["*.bat", "*.exe"])), true),
        (retention("/drop", 1), false),
        (retention("/drop/legal", 999), false),
        (retention("/drop/legal/old", 999), false),
        (retention("/drop/LEGAL/old", 999), false),
        (retention("/drop/LEGAL", 999), false),
        (retention("/drop/x", 72), true),
        (retention("/", 1), true),
    ];
    for (change, is_taken) in wider.into_iter().chain(others) {
        match by_east(&mut furnished(&["main"]), change.clone()) {
            Ok(_) => assert!(is_taken, "{change:?}"),
            Err(why) => assert!(!is_taken && why.to_string().contains("mount /drop"), "{change:?}: {why}"),
        }
        by_operator(&mut furnished(&["main"]), change).unwrap();
    }
}

#[test]
fn a_tenant_returns_to_what_the_operator_gave_and_no_further() {
    let mut world = furnished(&["main"]);
    by_operator(&mut world, allows("/drop", &[Download])).unwrap();
    by_east(&mut world, allows("/drop", &[])).unwrap();
    by_east(&mut world, allows("/drop", &[Download])).unwrap();
    assert_refused(by_east(&mut world, allows("/elsewhere", &[])), "mount /drop");
}

#[test]
fn an_entry_that_a_tenant_set_beforehand_does_not_outlast_the_operators_change() {
    let mut world = furnished(&[]);
    by_east(&mut world, allows("/drop", &[Any])).unwrap();
    assert_refused(by_operator(&mut world, edit("ann", |patch| patch.groups = Some(groups(&["main"])))), "mount /drop");

    let mut world = furnished(&["main"]);
    by_east(&mut world, allows("/drop", &[List])).unwrap();
    world.state.try_group(&put(&world, "main", plan(&[Upload])), WallTime(0)).unwrap();
    save(&mut world, "main", plan(&[Upload])).unwrap();
    assert_eq!(stored(&world, "ann").status, Status::Disabled);
    by_east(&mut world, allows("/drop", &[Upload])).unwrap();
    assert_eq!(stored(&world, "ann").status, Status::Enabled);
}

#[test]
fn a_tenant_cannot_leave_the_group_that_restricts_and_keep_the_mount() {
    let mut world = furnished(&[]);
    save(&mut world, "open", plan(&[Any])).unwrap();
    by_operator(&mut world, edit("ann", |patch| patch.groups = Some(groups(&["main", "open"])))).unwrap();
    assert_refused(by_east(&mut world, edit("ann", |patch| patch.groups = Some(groups(&["open"])))), "mount /drop");
    by_east(&mut world, edit("ann", |patch| patch.groups = Some(Vec::new()))).unwrap();
}

#[test]
fn a_tenant_opens_no_way_to_rename_files_out_of_a_drop_box() {
    let at_home =
        |list: &[Permission]| edit("ann", |patch| patch.permissions = Some([("/".into(), list.into())].into()));
    let mut world = furnished(&["main"]);
    save(&mut world, "main", plan(&[List, Upload, Permission::Rename])).unwrap();
    by_operator(&mut world, at_home(&[List])).unwrap();

    assert_refused(by_east(&mut world, at_home(&[Any])), "a rename into the home");
    by_east(&mut world, at_home(&[List, Download, Upload])).unwrap();
}
