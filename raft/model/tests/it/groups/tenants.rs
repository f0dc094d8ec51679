//! Tests that an admin with a role gains no files through groups and mounts.

use super::*;

fn as_tenant(world: &mut World, patch: UserPatch) -> Reply {
    let change = UserChange::Update(UpdateUser { username: name("ann"), expected_revision: None, patch });
    world.run(Command::ChangeOfRole(TenantChange { role: kept("acme"), change }))
}

fn groups(names: &[&str]) -> UserPatch {
    UserPatch { groups: Some(member("", names).groups), ..UserPatch::default() }
}

fn mounts(list: &[Mount]) -> UserPatch {
    UserPatch { rules: vec![Rule::Mounts(list.into())], ..UserPatch::default() }
}

#[test]
fn a_tenant_takes_groups_and_mounts_away_but_adds_and_uncovers_none() {
    let (mut world, writable) = (furnished(), [Mount::new(kept("a"), "/a")]);
    save(&mut world, "second", group(|group| group.virtual_folders = writable.to_vec()));
    save(&mut world, "label", GroupSpec::default());
    world.create("ann", UserSpec { role: Some(kept("acme")), ..member("ann", &["second"]) });
    world.update("ann", mounts(&[Mount { read_only: true, ..writable[0].clone() }])).unwrap();

    assert_refused(as_tenant(&mut world, mounts(&writable)), "virtual_folders: only an admin without a role");
    assert_refused(as_tenant(&mut world, mounts(&[])), "virtual_folders: only an admin without a role");
    assert_refused(as_tenant(&mut world, groups(&["label"])), "groups: only an admin without a role");
    as_tenant(&mut world, groups(&[])).unwrap();
    as_tenant(&mut world, mounts(&[])).unwrap();
    assert_refused(as_tenant(&mut world, groups(&["second"])), "groups: only an admin without a role");
}

#[test]
fn a_tenant_cannot_uncover_a_home_that_somebody_else_has_taken() {
    let mut world = furnished();
    save(&mut world, "main", group(|group| group.home = Some(root("acme/%username%"))));
    world.create("ann", UserSpec { role: Some(kept("acme")), ..member("ann", &["main"]) });
    world.create("other", spec("ann"));
    assert_refused(as_tenant(&mut world, groups(&[])), "does not belong to role acme");
}
