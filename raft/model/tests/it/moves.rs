//! Tests moving a user's files to another home. Only one node works on a move, the home changes only while the user has
//! been continuously locked out, and no other user may use either home.

use flotilla_model::command::*;
use flotilla_model::level::FEATURE_LEVEL;
use flotilla_model::*;

use crate::world::*;

const FOUND: Amount = Amount { bytes: 70, files: 7 };
const OVERTAKEN: Reply = Err(Refusal::Move(MoveRefusal::Overtaken));

fn command(user: &str, step: MoveStep) -> Command {
    Command::Move(MoveCommand { username: name(user), step })
}

fn begin(user: &str, to: &str) -> Command {
    command(user, MoveStep::Begin { to: root(to), sealed: Some(b"new".into()), options: MoveOptions::default() })
}

/// Returns a cluster in which a move of the user `ann` from `homes/ann` to `new/ann` has begun. Each home has its own
/// storage secret.
fn moving() -> World {
    let mut world = World::new(3);
    world.run(Command::RaiseFeatureLevel(FEATURE_LEVEL)).unwrap();
    let change = UserChange::Create(CreateUser { username: name("ann"), spec: spec("homes/ann") });
    world.run(Command::WithFilesystem(WithFilesystem { change, sealed: b"old".into() })).unwrap();
    world.run(begin("ann", "new/ann")).unwrap();
    world
}

fn step(world: &mut World, node: u64, step: RunnerStep) -> Reply {
    let id = world.id(node);
    let reply = world.run_as(id, command("ann", MoveStep::Run(step)));
    invariant::check_all(&world.state).unwrap();
    reply
}

fn lock(world: &mut World, node: u64) {
    for next in [RunnerStep::Adopt, RunnerStep::Claim, RunnerStep::Lock] {
        step(world, node, next).unwrap();
    }
}

fn row(world: &World) -> Move {
    Move::clone(world.state.move_of(&name("ann")).unwrap())
}

fn secrets(world: &World) -> [Option<&[u8]>; 2] {
    let (state, ann) = (&world.state, &name("ann"));
    [state.filesystem(ann), state.other_filesystem(ann)].map(|secret| secret.map(|secret| &*secret.sealed))
}

#[test]
fn the_switch_waits_for_the_cut_sessions_and_gives_home_keys_and_count_at_once() {
    let mut world = moving();
    let session = world.open(2, "ann").unwrap();
    lock(&mut world, 1);
    assert_eq!(world.cut(session), Some(CutReason::FilesMoving));
    assert_eq!(world.open(3, "ann"), Err(MoveRefusal::Locked.into()));
    assert_eq!(step(&mut world, 1, RunnerStep::Switch(FOUND)), Err(Refusal::Account(AccountRefusal::InUse)));
    world.close(session).unwrap();
    step(&mut world, 1, RunnerStep::Switch(FOUND)).unwrap();
    let accounts: Vec<_> = world.state.accounts().map(|row| (row.root.clone(), row.used, row.inspected)).collect();
    assert_eq!(accounts, [(root("new/ann"), FOUND, true)]);
    assert_eq!(secrets(&world), [Some(&b"new"[..]), Some(b"old")]);
    world.open(3, "ann").unwrap();
    step(&mut world, 2, RunnerStep::Adopt).unwrap();
    step(&mut world, 2, RunnerStep::Finish).unwrap();
    assert_eq!((row(&world).stage, secrets(&world)), (MoveStage::Done, [Some(&b"new"[..]), None]));
}

#[test]
fn a_dead_runner_keeps_nobody_out_and_its_successor_must_lock_anew() {
    let mut world = moving();
    lock(&mut world, 1);
    assert_eq!(step(&mut world, 2, RunnerStep::Adopt), OVERTAKEN);
    world.expire(1).unwrap();
    let session = world.open(3, "ann").unwrap();
    world.close(session).unwrap();
    assert!(matches!(step(&mut world, 1, RunnerStep::Switch(FOUND)), Err(Refusal::StaleEpoch { .. })));
    step(&mut world, 2, RunnerStep::Adopt).unwrap();
    assert_eq!(step(&mut world, 2, RunnerStep::Switch(FOUND)), OVERTAKEN);
}

#[test]
fn no_switch_comes_while_a_dead_node_may_write_or_publish_in_the_old_home() {
    let mut world = moving();
    let (session, account) = (world.open(2, "ann").unwrap(), world.state.user(&name("ann")).unwrap().account);
    let SessionId { node, epoch, .. } = session;
    lock(&mut world, 1);
    world.expire(2).unwrap();
    let switch = |world: &mut World| step(world, 1, RunnerStep::Switch(FOUND));
    assert_eq!(switch(&mut world), Err(Refusal::Account(AccountRefusal::MayStillWrite { node, epoch })));
    world.register(2);
    assert_eq!(switch(&mut world), Err(Refusal::Account(AccountRefusal::Unfenced { node, epoch })));
    world.run(Command::Account(AccountCommand::Fenced(FenceReport { account, node, epoch }))).unwrap();
    switch(&mut world).unwrap();
    assert!(world.state.account(account).is_none());
}

#[test]
fn a_pause_ends_the_lock_and_nobody_takes_over_before_the_runner_has_let_go() {
    let mut world = moving();
    lock(&mut world, 1);
    world.run(command("ann", MoveStep::Pause)).unwrap();
    let session = world.open(3, "ann").unwrap();
    world.close(session).unwrap();
    world.run(command("ann", MoveStep::Resume { bandwidth: Some(5) })).unwrap();
    for (node, late) in
        [(1, RunnerStep::Switch(FOUND)), (1, RunnerStep::Lock), (2, RunnerStep::Adopt), (2, RunnerStep::Release(None))]
    {
        assert_eq!(step(&mut world, node, late), OVERTAKEN);
    }
    step(&mut world, 1, RunnerStep::Release(None)).unwrap();
    step(&mut world, 2, RunnerStep::Adopt).unwrap();
    assert_eq!(row(&world).options.bandwidth, 5);
}

#[test]
fn failures_in_a_row_pause_it_and_each_ends_the_lock() {
    let mut world = moving();
    let failure = MoveFailure { why: "no answer".into(), is_lasting: false, has_advanced: false };
    for failures in 1..=10 {
        lock(&mut world, 1);
        step(&mut world, 1, RunnerStep::Release(Some(failure.clone()))).unwrap();
        assert_eq!((row(&world).stage, row(&world).is_paused), (MoveStage::Copying, failures == 10));
        assert_eq!(step(&mut world, 1, RunnerStep::Adopt), OVERTAKEN, "not at once");
        // The world's time is its index.
        world.index += 60_000;
    }
    assert_eq!((step(&mut world, 1, RunnerStep::Adopt), &*row(&world).error), (OVERTAKEN, "no answer"));
}

#[test]
fn nobody_else_comes_to_live_where_a_move_reads_or_removes() {
    let mut world = moving();
    let in_the_way = Err(MoveRefusal::Moving { username: name("ann") }.into());
    let create = |world: &mut World, spec| world.run(Command::CreateUser(CreateUser { username: name("bob"), spec }));
    for home in ["homes/ann", "homes/ann/in", "homes", "new/ann", "new/ann/in", ""] {
        assert_eq!(create(&mut world, spec(home)), in_the_way, "{home}");
    }
    assert_eq!(world.update("ann", UserPatch { home: Some(root("else")), ..Default::default() }), in_the_way);
    world.update("ann", UserPatch { max_sessions: Some(3), ..Default::default() }).unwrap();
    create(&mut world, UserSpec { permissions: [("/".into(), vec![Permission::List])].into(), ..spec("") }).unwrap();
    world.create("eve", spec("eve"));
    assert_eq!(world.run(begin("eve", "new/ann/in")), in_the_way);
    lock(&mut world, 1);
    step(&mut world, 1, RunnerStep::Switch(FOUND)).unwrap();
    assert_eq!(world.update("ann", UserPatch { home: Some(root("homes/ann")), ..Default::default() }), in_the_way);
}

#[test]
fn a_home_that_others_use_is_neither_left_nor_entered() {
    let mut world = World::new(1);
    for (user, home) in [("a", "shared"), ("b", "shared"), ("outer", "top"), ("inner", "top/in"), ("alone", "alone")] {
        world.create(user, spec(home));
    }
    for (user, to) in [
        ("a", "new"),
        ("outer", "new"),
        ("inner", "new"),
        ("alone", "shared"),
        ("alone", "top/x"),
        ("alone", "alone/x"),
    ] {
        let refused = world.run(begin(user, to));
        assert!(
            matches!(refused, Err(Refusal::Move(MoveRefusal::Shared { .. }) | Refusal::Invalid(_))),
            "{user} to {to}"
        );
    }
    world.run(begin("alone", "new")).unwrap();
}

#[test]
fn a_deleted_users_move_is_undone_and_a_switched_one_is_not() {
    let mut world = moving();
    lock(&mut world, 1);
    world.run(Command::DeleteUser(DeleteUser { username: name("ann"), expected_revision: None })).unwrap();
    assert_eq!((row(&world).stage, secrets(&world)), (MoveStage::Undoing, [None, Some(&b"new"[..])]));
    let mut world = moving();
    lock(&mut world, 1);
    step(&mut world, 1, RunnerStep::Switch(FOUND)).unwrap();
    world.run(command("ann", MoveStep::Cancel { keeps_files: false })).unwrap_err();
    world.run(command("ann", MoveStep::Cancel { keeps_files: true })).unwrap();
    assert_eq!((row(&world).stage, row(&world).options.keeps_files), (MoveStage::Removing, true));
}

#[test]
fn a_snapshot_holds_it_and_a_restored_cluster_does_not() {
    let world = moving();
    let chunks: Vec<Vec<u8>> = world.state.to_snapshot().collect();
    assert!(State::from_snapshot(&chunks).unwrap() == world.state);
    State::from_snapshot(&chunks[..chunks.len() - 1]).map(drop).unwrap_err();
    let sealed = world.state.filesystems().map(|secret| (secret.name.clone(), Vec::new())).collect();
    let restored = world.state.restored("another", &sealed, put_node(1), WallTime(world.wall)).unwrap();
    assert_eq!((restored.moves().count(), restored.filesystems().count()), (0, 1));
}
