//! Tests of how a group's change reaches the members.

use super::*;

fn with_sessions(max_sessions: u32) -> GroupSpec {
    group(|group| group.settings.max_sessions = max_sessions)
}

/// Returns a world whose group `main` has the members `user0`, `user1` and so on.
fn with_members(count: u32) -> World {
    let mut world = furnished();
    save(&mut world, "main", GroupSpec::default());
    for username in (0..count).map(|number| format!("user{number}")) {
        world.create(&username, member(&username, &["main"]));
    }
    world
}

#[test]
fn a_group_of_an_earlier_version_changes_nobody_until_it_is_saved_again() {
    let mut world = World::new(1);
    save(&mut world, "main", GroupSpec { is_active: false, ..with_sessions(1) });
    world.create("ann", member("ann", &["main"]));
    world.run(Command::RaiseFeatureLevel(level::FEATURE_LEVEL)).unwrap();
    world.update("ann", UserPatch { email: Some("ann@example.org".into()), ..UserPatch::default() }).unwrap();
    assert_eq!((user(&world, "ann").max_sessions, user(&world, "ann").own), (0, None));
    save(&mut world, "main", with_sessions(1));
    assert_eq!(user(&world, "ann").max_sessions, 1);
}

#[test]
fn an_edit_stores_none_of_the_groups_values_and_a_merge_is_no_edit() {
    let mut world = with_members(1);
    save(&mut world, "main", with_sessions(1));
    world
        .update("user0", UserPatch { password_hash: Some(Some("$argon2id$2".into())), ..UserPatch::default() })
        .unwrap();
    let edited = user(&world, "user0");
    save(&mut world, "main", GroupSpec::default());
    assert_eq!(user(&world, "user0"), User { max_sessions: 0, ..edited });
}

#[test]
fn each_narrower_rule_ends_sessions_and_logins_in_progress_but_a_wider_one_does_not() {
    let wide = group(|group| {
        (group.virtual_folders, group.rules.allow_certificates) = (vec![Mount::new(kept("a"), "/a")], true)
    });
    let narrowings: [fn(&mut GroupSpec); 9] = [
        |group| group.virtual_folders.clear(),
        |group| group.virtual_folders[0].read_only = true,
        |group| group.settings.filters.denied_protocols = vec!["FTP".into()],
        |group| group.rules.allow_certificates = false,
        |group| group.rules.require_ftp_tls = true,
        |group| group.rules.two_factor_protocols = vec!["FTP".into()],
        |group| group.rules.transfer_quota.total_bytes = 1,
        |group| group.rules.access_times = vec![AccessTime { day_of_week: 0, from_minute: 0, to_minute: 1 }],
        |group| group.rules.file_patterns = vec![FilePatterns { path: "/".into(), ..FilePatterns::default() }],
    ];
    let mut world = with_members(1);
    for narrow in narrowings {
        let session = world.open(2, "user0").unwrap();
        save(&mut world, "main", wide.clone());
        assert_eq!(world.cut(session), None);
        let (mut narrower, late_login, id) = (wide.clone(), world.open_command("user0"), world.id(1));
        narrow(&mut narrower);
        save(&mut world, "main", narrower);
        assert_eq!(world.cut(session), Some(CutReason::UserChanged));
        assert_eq!(world.state.nodes_to_confirm_group(&kept("main")), [NodeId(2)].into());
        assert_refused(world.run_as(id, late_login), "has changed");
    }
}

#[test]
fn a_member_whom_a_change_does_not_fit_fails_the_trial_or_is_locked_out() {
    let mut world = with_members(1);
    let (session, by_role) = (world.open(1, "user0").unwrap(), group(|group| group.home = Some(root("%role%"))));
    assert_refused(world.state.try_group(&put(&world, "main", by_role.clone()), WallTime(0)).map(drop), "member user0");

    save(&mut world, "main", by_role);
    assert!(user(&world, "user0").lockout().unwrap().contains("needs a role"));
    assert_eq!(world.cut(session), Some(CutReason::UserDisabled));
    assert_refused(world.open(1, "user0"), "disabled");
    world.update("user0", UserPatch { role: Some(Some(kept("acme"))), ..UserPatch::default() }).unwrap();
    assert_eq!((user(&world, "user0").status, user(&world, "user0").home), (Status::Enabled, root("acme")));
}

#[test]
fn an_update_survives_a_snapshot_and_a_second_change_starts_it_over() {
    let mut world = with_members(300);
    world.run(Command::PutGroup(put(&world, "main", with_sessions(1)))).unwrap();
    world.run(Command::UpdateMembers(kept("main"))).unwrap();
    world.state = State::from_snapshot(world.state.to_snapshot()).unwrap();
    assert!(world.state.group_update(&kept("main")).unwrap().after.is_some());
    save(&mut world, "main", with_sessions(2));
    assert!(world.state.users_after(None).all(|user| user.max_sessions == 2));
}

#[test]
fn a_group_of_100_000_members_changes_within_the_bounds_of_a_command() {
    let mut world = with_members(100_000);
    for (username, sessions) in [("user5", 360), ("user50", 200), ("user500", 2_000)] {
        open_many(&mut world, username, sessions, |_| {});
    }
    save(
        &mut world,
        "main",
        group(|group| (group.settings.quota_size, group.settings.filters.denied_ip) = (1, vec!["::/0".into()])),
    );
    assert!(world.state.users_after(None).all(|user| user.quota_size == 1 && user.sessions_cut_through > 0));
}
