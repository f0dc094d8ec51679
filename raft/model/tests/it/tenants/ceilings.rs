//! Tests that a tenant stays within the ceilings of its role, and stands in the way of no group.

use super::scene::*;

fn limited(username: &str, [quota_size, sessions, total_bytes]: [u64; 3]) -> UserChange {
    let mut spec = UserSpec { quota_size, max_sessions: sessions as u32, ..of("east", username, &[]) };
    spec.rules.transfer_quota.total_bytes = total_bytes;
    add(username, spec)
}

fn set_ceilings(world: &mut World, amount: u64) {
    let ceilings = Ceilings { quota_size: amount, sessions: amount, transfer_size: amount };
    save(world, "east", RoleSpec { ceilings, ..RoleSpec::default() }).unwrap();
}

#[test]
fn the_limits_of_all_users_together_stay_within_each_ceiling() {
    let mut world = scene();
    set_ceilings(&mut world, 10);
    by_east(&mut world, limited("ann", [6; 3])).unwrap();
    for (at, field) in ["quota_size", "max_sessions", "total_data_transfer"].into_iter().enumerate() {
        for wanted in [0, 5] {
            let limits = std::array::from_fn(|other| if other == at { wanted } else { 4 });
            assert_refused(by_east(&mut world, limited("bob", limits)), &format!("{field}: role east has a ceiling"));
        }
    }
    by_east(&mut world, limited("bob", [4; 3])).unwrap();
    assert_refused(by_east(&mut world, edit("bob", |patch| patch.quota_size = Some(0))), "ceiling");

    set_ceilings(&mut world, 1);
    by_east(&mut world, edit("bob", |patch| (patch.status, patch.max_sessions) = (Some(Status::Disabled), Some(3))))
        .unwrap();
    by_operator(&mut world, limited("cy", [50; 3])).unwrap();
    assert_eq!(world.state.allotted(&kept("east")), [60, 59, 60]);
    assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
}

#[test]
fn a_limit_from_a_group_counts_and_cannot_be_left_behind() {
    let mut world = scene();
    set_ceilings(&mut world, 10);
    save(&mut world, "main", group(|group| group.settings.max_sessions = 8)).unwrap();
    world.create("ann", of("east", "ann", &["main"]));
    assert_refused(by_east(&mut world, limited("bob", [3; 3])), "2 sessions are left");
    assert_refused(by_east(&mut world, edit("ann", |patch| patch.groups = Some(Vec::new()))), "max_sessions");
}

#[test]
fn what_a_user_has_transferred_or_stored_cannot_be_given_out_again() {
    let counters = |role: Option<&str>, upload| {
        let step = RulesStep::SetTransferred { bytes: Transferred { upload, download: 0 }, adds: false };
        Command::Rules(RulesCommand { username: name("ann"), role: role.map(kept), step })
    };
    let mut world = scene();
    set_ceilings(&mut world, 10);
    by_east(&mut world, limited("ann", [10; 3])).unwrap();
    world.run(counters(None, 7)).unwrap();
    assert_refused(world.run(counters(Some("east"), 0)), "reset the counters");
    assert_refused(by_east(&mut world, remove("ann")), "has transferred 7 bytes");
    let lowered = Rule::TransferQuota(TransferQuota { total_bytes: 6, ..TransferQuota::default() });
    assert_refused(by_east(&mut world, edit("ann", |patch| patch.rules = vec![lowered])), "has transferred");
    world.run(counters(None, 0)).unwrap();
    by_east(&mut world, remove("ann")).unwrap();
}

#[test]
fn a_group_changes_although_a_tenant_has_nested_a_user_in_a_member() {
    let quota = || group(|group| group.settings.quota_size = 100);
    for is_by_tenant in [true, false] {
        let mut world = scene();
        save(&mut world, "main", group(|group| group.settings.max_sessions = 1)).unwrap();
        world.create("ann", of("east", "ann", &["main"]));
        let nested = add("inner", of("east", "ann/inner", &[]));
        let added = if is_by_tenant { by_east(&mut world, nested) } else { by_operator(&mut world, nested) };
        added.unwrap();
        assert_eq!(world.state.try_group(&put(&world, "main", quota()), WallTime(0)).map(drop).is_ok(), is_by_tenant);
    }
}

#[test]
fn a_hidden_group_is_refused_like_a_missing_one() {
    let join = |world: &mut World| {
        let groups = vec![MemberOf { group: kept("main"), membership: Membership::Plain }];
        by_east(world, add("ann", UserSpec { groups, ..of("east", "ann", &[]) }))
    };
    let mut world = scene();
    let missing = join(&mut world);
    save(&mut world, "main", homes_at("homes/%username%")).unwrap();
    assert!(missing.is_err());
    assert_eq!(join(&mut world), missing);
    world.create("member", of("east", "member", &["main"]));
    join(&mut world).unwrap();
}
