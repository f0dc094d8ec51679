//! Tests of virtual folders in the state machine (protocol section 17).

mod limits;
mod roots;
mod visits;

use flotilla_model::command::*;
use flotilla_model::*;

use crate::world::*;

/// Creates or replaces a folder at `path`, which is split as the API splits it.
pub fn put_folder(world: &mut World, folder: &str, path: &str, quota_size: u64) -> Reply {
    let name = kept(folder);
    let (root, subpath) = world.state.place_folder(&name, &root(path));
    let spec = FolderSpec { root: Some(root), subpath, quota_size, ..FolderSpec::default() };
    let exists = world.state.record::<FolderSpec>(&name).is_some();
    let expected = if exists { WriteCondition::Present } else { WriteCondition::Absent };
    run(world, Command::PutFolder(Put { name, expected, spec }))
}

pub fn delete_folder(world: &mut World, folder: &str) -> Reply {
    run(world, Command::DeleteFolder(Delete { name: kept(folder), expected_revision: None }))
}

/// Gives the user these mounts and no others.
pub fn mount(world: &mut World, user: &str, folders: &[&str]) -> Reply {
    world.update(
        user,
        UserPatch { rules: vec![Rule::Mounts(group_spec(folders).virtual_folders)], ..UserPatch::default() },
    )
}

pub fn account_at(world: &World, path: &str) -> AccountId {
    world.state.account_by_root(&root(path)).unwrap().id
}

pub fn visit(session: SessionId, account: AccountId, step: VisitStep) -> Command {
    Command::Account(AccountCommand::Visit { session: session.number, account, step })
}

/// Applies a numbered command of the session's node.
pub fn send(world: &mut World, session: SessionId, command: Command) -> Reply {
    let id = world.id(session.node.0);
    let reply = world.run_as(id, command);
    invariant::check_all(&world.state).unwrap();
    reply
}

/// Requests room in an account that was empty at its first use. Returns whether it is granted at once.
pub fn grant(world: &mut World, session: SessionId, account: AccountId, bytes: i64) -> Result<bool, Refusal> {
    let inspection = RootInspection { account, found: Amount::ZERO, uncounted: false };
    world.run(Command::Account(AccountCommand::Inspected(inspection)))?;
    let Session { username, incarnation, .. } = Session::clone(world.state.session(session).unwrap());
    let (need, ahead, holds) = (Amount::new(bytes, 0), Amount::ZERO, Amount::ZERO);
    let grant = Grant { account, username, incarnation, need, ahead, holds, order: None };
    let reply = send(world, session, Command::Account(AccountCommand::Grant(grant)))?;
    Ok(matches!(reply, CommandOutput::Account(AccountOutput::Granted { .. })))
}

fn run(world: &mut World, command: Command) -> Reply {
    let reply = world.run(command);
    invariant::check_all(&world.state).unwrap();
    reply
}

fn create(world: &mut World, user: &str, home: &str, quota_size: u64) -> Reply {
    run(world, Command::CreateUser(CreateUser { username: name(user), spec: UserSpec { quota_size, ..spec(home) } }))
}

fn set_quota(world: &mut World, user: &str, quota_size: u64) -> Reply {
    world.update(user, UserPatch { quota_size: Some(quota_size), ..UserPatch::default() })
}

fn delete_user(world: &mut World, user: &str) {
    run(world, Command::DeleteUser(DeleteUser { username: name(user), expected_revision: None })).unwrap();
}

/// Creates a user without a quota who mounts the folder, and opens its session.
fn guest(world: &mut World, node: u64, user: &str, folder: &str) -> SessionId {
    create(world, user, user, 0).unwrap();
    mount(world, user, &[folder]).unwrap();
    world.open(node, user).unwrap()
}

fn enter(world: &mut World, session: SessionId, account: AccountId) -> Reply {
    send(world, session, visit(session, account, VisitStep::Enter))
}

/// Returns a world with the folder `shared` of 10 bytes, its account, and a session of the guest `ann` on node 1.
fn shared() -> (World, AccountId, SessionId) {
    let mut world = World::current(3);
    put_folder(&mut world, "shared", "shared", 10).unwrap();
    let (account, session) = (account_at(&world, "shared"), guest(&mut world, 1, "ann", "shared"));
    (world, account, session)
}
