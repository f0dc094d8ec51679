//! Tests which users a tenant may enable, and which parts of the portal it may grant.

use super::scene::*;

const LOCKED: &str = "an admin without a role has disabled ann";

fn status(status: Status) -> UserChange {
    edit("ann", |patch| patch.status = Some(status))
}

fn ann(role: &str, status: Status) -> UserSpec {
    UserSpec { status, ..of(role, "ann", &[]) }
}

fn replace(spec: UserSpec) -> UserChange {
    UserChange::Replace(ReplaceUser { username: name("ann"), expected_revision: None, spec, keep_password: true })
}

fn granting(right: &str) -> RoleSpec {
    RoleSpec { may_grant_portal: vec![right.into()], ..RoleSpec::default() }
}

#[test]
fn a_user_stays_disabled_however_the_operator_has_disabled_it() {
    let ways = [
        vec![add("ann", ann("east", Status::Disabled))],
        vec![add("ann", ann("east", Status::Enabled)), status(Status::Disabled)],
        vec![add("ann", ann("east", Status::Enabled)), replace(ann("east", Status::Disabled))],
        vec![add("ann", ann("", Status::Disabled)), replace(ann("east", Status::Disabled))],
    ];
    for changes in ways {
        let mut world = scene();
        for change in changes {
            by_operator(&mut world, change).unwrap();
        }
        by_east(&mut world, status(Status::Disabled)).unwrap();
        by_east(&mut world, edit("ann", |patch| patch.description = Some("edited".into()))).unwrap();
        world.state = State::from_snapshot(world.state.to_snapshot()).unwrap();

        for change in [status(Status::Enabled), replace(ann("east", Status::Enabled)), remove("ann")] {
            assert_refused(by_east(&mut world, change), LOCKED);
        }
    }
}

#[test]
fn a_tenant_undoes_its_own_disabling_unless_the_operator_has_repeated_it() {
    let mut world = scene();
    by_east(&mut world, add("ann", ann("east", Status::Disabled))).unwrap();
    by_operator(&mut world, replace(UserSpec { max_sessions: 2, ..ann("east", Status::Disabled) })).unwrap();
    by_east(&mut world, status(Status::Enabled)).unwrap();

    by_east(&mut world, status(Status::Disabled)).unwrap();
    by_operator(&mut world, status(Status::Disabled)).unwrap();
    assert_refused(by_east(&mut world, status(Status::Enabled)), LOCKED);

    by_operator(&mut world, remove("ann")).unwrap();
    by_east(&mut world, add("ann", ann("east", Status::Disabled))).unwrap();
    by_east(&mut world, status(Status::Enabled)).unwrap();
}

#[test]
fn entries_of_the_level_before_get_their_old_replies() {
    let mut world = scene_at(level::DELEGATION - 1);
    world.create("ann", ann("east", Status::Enabled));
    by_operator(&mut world, status(Status::Disabled)).unwrap();
    by_east(&mut world, status(Status::Enabled)).unwrap();

    let ceilings = Ceilings { quota_size: 2048, ..Ceilings::default() };
    save(&mut world, "east", RoleSpec { ceilings, ..RoleSpec::default() }).unwrap();
    assert_refused(by_east(&mut world, add("bob", of("east", "bob", &[]))), "2048 bytes, and 2048 are left");
}

#[test]
fn a_tenant_grants_only_what_its_own_role_may_and_lifts_no_denial() {
    let rule = |rule: Rule| edit("ann", |patch| patch.rules = vec![rule]);
    let mut world = scene();
    save(&mut world, "east", granting("files")).unwrap();
    save(&mut world, "west", granting("links")).unwrap();
    world.create("ann", ann("east", Status::Enabled));

    assert_refused(by_east(&mut world, rule(Rule::Portal(vec!["links".into()]))), "only files");
    by_east(&mut world, rule(Rule::Portal(vec!["files".into()]))).unwrap();

    by_operator(&mut world, rule(Rule::WebClient(vec!["write-disabled".into()]))).unwrap();
    assert_refused(by_east(&mut world, rule(Rule::WebClient(Vec::new()))), "only an admin without a role");
}

#[test]
fn a_tenant_leaves_a_group_only_if_its_denial_restricts_nothing() {
    // Each row has the group's denial, the user's own right, the right that the role may grant, and the outcome.
    for (denial, own, grantable, may_leave) in [
        ("shares-disabled", "links", "keys", false),
        ("shares-disabled", "files", "links", false),
        ("shares-without-password-disabled", "links", "keys", false),
        ("write-disabled", "files", "keys", false),
        ("shares-disabled", "files", "keys", true),
        ("shares-without-password-disabled", "files", "keys", true),
    ] {
        for level in [level::PORTAL, level::DELEGATION] {
            let mut world = scene_at(level);
            if level == level::DELEGATION {
                save(&mut world, "east", granting(grantable)).unwrap();
            }
            let denying = group(|group| {
                group.rules.portal = vec!["links".into()];
                group.rules.web_client = vec![denial.into()];
            });
            save(&mut world, "denying", denying).unwrap();
            let mut ann = of("east", "ann", &["denying"]);
            ann.rules.portal = vec![own.into()];
            world.create("ann", ann);
            by_east(&mut world, edit("ann", |patch| patch.description = Some("edited".into()))).unwrap();

            let reply = by_east(&mut world, edit("ann", |patch| patch.groups = Some(Vec::new())));

            if may_leave || level < level::DELEGATION {
                reply.unwrap();
            } else {
                assert_refused(reply, "denying denies a part of the portal");
            }
        }
    }
}
