//! Tests where folders may lie, and what they keep others from (protocol rules 17.1 and 17.3).

use super::*;

fn assert_refused(reply: Reply, text: &str) {
    let refusal = reply.unwrap_err().to_string();
    assert!(refusal.contains(text), "{refusal}");
}

#[test]
fn a_path_is_split_at_the_home_or_folder_around_it_or_at_a_placeholder() {
    let (mut world, ..) = shared();
    world.create("auditor", UserSpec { permissions: [("/".into(), vec![Permission::List])].into(), ..spec("") });
    for (path, top, subpath) in [
        ("ann", "ann", ""),
        ("ann/a/%username%", "ann", "a/%username%"),
        ("anne", "anne", ""),
        ("shared/in", "shared", "in"),
        ("drop/box-%role%/in", "drop", "box-%role%/in"),
        ("%username%", "", "%username%"),
    ] {
        assert_eq!(world.state.place_folder(&kept("new"), &root(path)), (root(top), subpath.into()));
    }
}

#[test]
fn a_mount_never_resolves_to_more_than_its_part() {
    let mut world = World::current(1);
    put_folder(&mut world, "drop", "drop/%role%", 0).unwrap();
    let resolve = |role: Option<&str>, subpath: &str| {
        let mount = Mount { subpath: subpath.into(), ..Mount::new(kept("drop"), "/drop") };
        world.state.resolve_mount(&name("ann"), role.map(kept).as_ref(), &mount).ok().map(|target| target.subpath)
    };
    assert_eq!(resolve(Some("east"), "in").as_deref(), Some("east/in"));
    assert_eq!(resolve(None, ""), None);
    for subpath in ["..", "/in", "in/", ".Flotilla"] {
        assert_eq!(resolve(Some("east"), subpath), None, "{subpath}");
    }
}

#[test]
fn nobody_writes_past_a_quota_whether_the_home_or_the_folder_comes_first() {
    let (mut world, ..) = shared();
    create(&mut world, "acme", "partners/acme", 10).unwrap();
    assert_refused(put_folder(&mut world, "all", "partners", 0), "overlaps");
    assert_refused(put_folder(&mut world, "in", "ann/in", 5), "written without one");
    assert_refused(create(&mut world, "bob", "shared", 0), "written without one");
    assert_refused(create(&mut world, "bob", "shared/bob", 5), "(folder shared)");
    put_folder(&mut world, "in", "partners/acme/in", 5).unwrap();
    assert_refused(set_quota(&mut world, "acme", 0), "written without one");
    put_folder(&mut world, "deep", "a/b", 5).unwrap();
    assert_refused(create(&mut world, "bob", "a", 0), "(folder deep)");
}

#[test]
fn a_folder_joins_a_later_home_when_it_is_saved_again() {
    let mut world = World::current(1);
    put_folder(&mut world, "out", "acme/out", 0).unwrap();
    assert_refused(create(&mut world, "acme", "acme", 10), "(folder out)");
    create(&mut world, "acme", "acme", 0).unwrap();
    put_folder(&mut world, "out", "acme/out", 0).unwrap();
    set_quota(&mut world, "acme", 10).unwrap();
    let account = account_at(&world, "acme");
    delete_user(&mut world, "acme");
    assert!(world.state.accounts().map(|row| row.id).eq([account]));
    delete_folder(&mut world, "out").unwrap();
    assert_eq!(world.state.accounts().count(), 0);
}

#[test]
fn a_folder_stays_in_place_until_the_last_member_has_lost_its_mount() {
    let (mut world, ..) = shared();
    assert_refused(put_folder(&mut world, "shared", "shared/%username%", 10), "user ann");
    mount(&mut world, "ann", &[]).unwrap();
    let group = |expected, folders: &[&str]| {
        Command::PutGroup(Put {
            name: kept("staff"),
            expected,
            spec: GroupSpec { is_active: true, ..group_spec(folders) },
        })
    };
    world.run(group(WriteCondition::Absent, &["shared"])).unwrap();
    let groups = vec![MemberOf { group: kept("staff"), membership: Membership::Secondary }];
    world.create("bob", UserSpec { groups, ..spec("bob") });
    world.run(group(WriteCondition::Present, &[])).unwrap();
    assert_refused(put_folder(&mut world, "shared", "other", 10), "group staff");
    assert_refused(delete_folder(&mut world, "shared"), "group staff");
    while world.state.group_update(&kept("staff")).is_some() {
        world.run(Command::UpdateMembers(kept("staff"))).unwrap();
    }
    put_folder(&mut world, "shared", "other", 10).unwrap();
}

#[test]
fn moves_and_folders_keep_each_other_out() {
    let (mut world, ..) = shared();
    let begin = |to| {
        let step = MoveStep::Begin { to: root(to), sealed: None, options: MoveOptions::default() };
        Command::Move(MoveCommand { username: name("ann"), step })
    };
    assert_refused(world.run(begin("shared/ann")), "exclusive use");
    put_folder(&mut world, "out", "ann/out", 0).unwrap();
    assert_refused(world.run(begin("new/ann")), "exclusive use");
    delete_folder(&mut world, "out").unwrap();
    world.run(begin("new/ann")).unwrap();
    for path in ["ann/out", "new", "new/ann/out"] {
        assert_refused(put_folder(&mut world, "out", path, 0), "a move");
    }
}

#[test]
fn a_tenant_gets_no_home_on_a_folder_or_on_the_files_that_it_left() {
    for path in ["", "eve", "eve/in"] {
        let mut world = World::current(1);
        let role = Put { name: kept("east"), expected: WriteCondition::Absent, spec: RoleSpec::default() };
        world.run(Command::PutRole(role)).unwrap();
        put_folder(&mut world, "theirs", path, 0).unwrap();
        let user = CreateUser { username: name("eve"), spec: UserSpec { role: Some(kept("east")), ..spec("eve") } };
        let create = Command::ChangeOfRole(TenantChange { role: kept("east"), change: UserChange::Create(user) });
        assert_refused(world.run(create.clone()), "virtual folder");
        if !path.is_empty() {
            delete_folder(&mut world, "theirs").unwrap();
            assert_refused(world.run(create), "files of others");
        }
    }
}
