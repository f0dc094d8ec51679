//! Helpers that make changes as the operator, as a tenant's admin or as a directory.

pub use flotilla_model::command::*;
pub use flotilla_model::*;

pub use crate::world::*;

/// Returns a cluster at `level` with the roles `east` and `west`, each with an admin.
pub fn scene_at(level: u32) -> World {
    let mut world = World::new(1);
    world.run(Command::RaiseFeatureLevel(level)).unwrap();
    for role in ["east", "west"] {
        save(&mut world, role, RoleSpec::default()).unwrap();
        let admin = AdminSpec { role: Some(kept(role)), permissions: vec!["edit_users".into()], ..admin_spec() };
        save(&mut world, role, admin).unwrap();
    }
    world
}

pub fn scene() -> World {
    scene_at(level::FEATURE_LEVEL)
}

pub fn put<S: Spec>(world: &World, record: &str, spec: S) -> Put<S> {
    let exists = world.state.record::<S>(&kept(record)).is_some();
    Put { name: kept(record), expected: if exists { WriteCondition::Present } else { WriteCondition::Absent }, spec }
}

/// Stores a record, and passes a group's change on to all members.
pub fn save<S: Spec>(world: &mut World, record: &str, spec: S) -> Reply {
    let done = world.run(S::put(put(world, record, spec)))?;
    while world.state.group_update(&kept(record)).is_some() {
        world.run(Command::UpdateMembers(kept(record))).unwrap();
    }
    Ok(done)
}

pub fn group(edit: impl FnOnce(&mut GroupSpec)) -> GroupSpec {
    let mut group = GroupSpec { is_active: true, ..GroupSpec::default() };
    edit(&mut group);
    group
}

pub fn homes_at(template: &str) -> GroupSpec {
    group(|group| group.home = Some(root(template)))
}

pub fn folder(world: &mut World, folder: &str, path: &str) -> Reply {
    let (at, subpath) = world.state.place_folder(&kept(folder), &root(path));
    save(world, folder, FolderSpec { root: Some(at), subpath, ..FolderSpec::default() })
}

/// Returns memberships. The group `main` is the primary one.
pub fn groups(names: &[&str]) -> Vec<MemberOf> {
    let kind = |group: &str| if group == "main" { Membership::Primary } else { Membership::Secondary };
    names.iter().map(|group| MemberOf { group: kept(group), membership: kind(group) }).collect()
}

/// Returns a user's spec. An empty role stands for none.
pub fn of(role: &str, home: &str, memberships: &[&str]) -> UserSpec {
    UserSpec { role: (!role.is_empty()).then(|| kept(role)), groups: groups(memberships), ..spec(home) }
}

pub fn add(username: &str, spec: UserSpec) -> UserChange {
    UserChange::Create(CreateUser { username: name(username), spec })
}

pub fn edit(username: &str, edit: impl FnOnce(&mut UserPatch)) -> UserChange {
    let mut patch = UserPatch::default();
    edit(&mut patch);
    UserChange::Update(UpdateUser { username: name(username), expected_revision: None, patch })
}

pub fn remove(username: &str) -> UserChange {
    UserChange::Delete(DeleteUser { username: name(username), expected_revision: None })
}

pub fn mount(username: &str, folder: &str) -> UserChange {
    edit(username, |patch| patch.rules = vec![Rule::Mounts(vec![Mount::new(kept(folder), "/m")])])
}

pub fn by_operator(world: &mut World, change: UserChange) -> Reply {
    world.run(change.into())
}

/// Makes a change as the admin of `role`. `is_empty` is what a node has found in the home.
pub fn by_tenant(world: &mut World, role: &str, is_empty: bool, change: UserChange) -> Reply {
    let (change, free_at) = (TenantChange { role: kept(role), change }, is_empty.then_some(world.index));
    world.run(Command::ChangeOfRoleSeen(InspectedTenantChange { change, free_at }))
}

pub fn by_east(world: &mut World, change: UserChange) -> Reply {
    by_tenant(world, "east", true, change)
}

pub fn answer(username: &str, mut spec: UserSpec) -> Command {
    spec.rules.checked_by = "ldap".into();
    let (directory, username) = ("ldap".into(), name(username));
    let answer = DirectoryAnswer { directory, username, expected_revision: None, spec, sealed: None };
    crate::world::answer_write(answer)
}

pub fn stored(world: &World, username: &str) -> User {
    User::clone(world.state.user(&name(username)).unwrap())
}

#[track_caller]
pub fn assert_refused<T: std::fmt::Debug>(reply: Result<T, Refusal>, text: &str) {
    let refusal = reply.unwrap_err().to_string();
    assert!(refusal.contains(text), "{refusal}");
}
