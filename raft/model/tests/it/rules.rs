//! Tests of transfer quotas and retention runs.

use flotilla_model::Direction::{Download, Upload};
use flotilla_model::command::*;
use flotilla_model::*;

use crate::world::{World, kept, name, root, spec};

const QUOTA: u64 = 100_000;

fn world(monthly: bool) -> World {
    let (mut world, mut user) = (World::current(3), UserSpec { max_sessions: 1, ..spec("ann") });
    user.rules.transfer_quota = TransferQuota { total_bytes: QUOTA, monthly, ..TransferQuota::default() };
    user.rules.retention = vec![Retention { path: "/".into(), hours: 1, delete_empty_dirs: false }];
    world.create("ann", user);
    world
}

fn command(step: RulesStep) -> Command {
    Command::Rules(RulesCommand { username: name("ann"), role: None, step })
}

fn exchange(world: &mut World, node: u64, direction: Direction, unused: u64, needed: u64) -> u64 {
    let (id, incarnation) = (world.id(node), world.state.user(&name("ann")).unwrap().incarnation);
    let command = command(RulesStep::ExchangeShare(ExchangeShare { incarnation, direction, unused, needed }));
    let reply = world.run_as(id, command.clone());
    assert_eq!(world.run_as(id, command), reply, "a repeated command has no further effect");
    let Ok(CommandOutput::TransferShare(bytes)) = reply else { panic!("{reply:?}") };
    bytes
}

fn used(world: &World) -> u64 {
    let used = world.state.transferred(world.state.user(&name("ann")).unwrap(), WallTime(world.wall));
    used.upload + used.download
}

#[test]
fn three_nodes_can_use_the_whole_quota_and_no_more() {
    let (mut world, mut shares, mut moved) = (world(false), [0_u64; 6], 0);
    for turn in 0..600 {
        let (share, direction) = (&mut shares[turn % 6], [Upload, Download][turn % 2]);
        let spent = share.div_ceil(1 + turn as u64 % 5);
        moved += spent;
        *share = exchange(&mut world, 1 + turn as u64 % 3, direction, *share - spent, [1, 9_000][turn % 7 / 6]);
        assert!(moved + shares.iter().sum::<u64>() <= QUOTA);
    }
    assert_eq!((moved, used(&world)), (QUOTA, QUOTA));
}

#[test]
fn a_reset_forgets_a_dead_nodes_share_but_not_a_living_one() {
    let mut world = world(false);
    let [lost, held] = [1, 2].map(|node| exchange(&mut world, node, Upload, 0, 1));
    world.expire(1).unwrap();
    assert_eq!(used(&world), lost);
    world.run(command(RulesStep::SetTransferred { bytes: Transferred::default(), adds: false })).unwrap();
    assert_eq!(exchange(&mut world, 3, Upload, 0, QUOTA - held + 1), 0);
    assert_eq!(exchange(&mut world, 3, Upload, 0, QUOTA - held), QUOTA - held);
}

#[test]
fn a_month_resets_a_monthly_quota_once_even_if_the_clock_goes_back() {
    const DECEMBER: u64 = 1_701_388_800_000;
    for monthly in [false, true] {
        let mut world = world(monthly);
        let given = [DECEMBER - 99, DECEMBER - 9, DECEMBER, DECEMBER - 99, DECEMBER].map(|wall| {
            world.wall = wall;
            exchange(&mut world, 1, Upload, 0, QUOTA) + exchange(&mut world, 1, Upload, 0, 0)
        });
        assert_eq!(given, [QUOTA, 0, QUOTA * u64::from(monthly), 0, 0]);
    }
}

#[test]
fn a_month_from_a_wrong_clock_puts_off_no_reset() {
    const MONTH_MS: u64 = 31 * 86_400_000;
    let mut world = world(true);
    let start = world.wall;
    let given = [12, 0, 0, 1].map(|months| {
        world.wall = start + months * MONTH_MS;
        exchange(&mut world, 1, Upload, 0, QUOTA) + exchange(&mut world, 1, Upload, 0, 0)
    });
    assert_eq!(given, [QUOTA, QUOTA, 0, QUOTA]);
}

fn open_runner(world: &mut World, node: u64, method: &str) -> Option<SessionId> {
    let (id, Command::OpenSession(open)) = (world.id(node), world.open_command("ann")) else { unreachable!() };
    let open = OpenSession { protocol: RetentionRun::PROTOCOL.into(), method: method.into(), ..open };
    let Ok(CommandOutput::Opened { session }) = world.run_as(id, Command::OpenSession(open)) else { return None };
    Some(session)
}

fn report(world: &mut World, runner: SessionId, outcome: Option<Result<(), String>>) -> Reply {
    let removed = RetentionCounts { files: 1, ..RetentionCounts::default() };
    world.run(command(RulesStep::ReportRetention(RetentionReport { runner, removed, outcome })))
}

#[test]
fn only_an_open_move_keeps_a_run_from_starting() {
    for (level, starts) in [(level::RETENTION_AFTER_MOVES - 1, false), (level::RETENTION_AFTER_MOVES, true)] {
        let (mut world, mut user) = (World::new(1), spec("ann"));
        user.rules.retention = vec![Retention { path: "/".into(), hours: 1, delete_empty_dirs: false }];
        world.run(Command::RaiseFeatureLevel(level)).unwrap();
        world.create("ann", user);
        let command = |step| Command::Move(MoveCommand { username: name("ann"), step });
        world.run(command(MoveStep::Begin { to: root("new"), sealed: None, options: MoveOptions::default() })).unwrap();
        assert_eq!(open_runner(&mut world, 1, RetentionRun::START), None);
        world.run(command(MoveStep::Cancel { keeps_files: true })).unwrap();
        for step in [RunnerStep::Adopt, RunnerStep::Finish] {
            if world.state.move_of(&name("ann")).unwrap().is_open() {
                let id = world.id(1);
                world.run_as(id, command(MoveStep::Run(step))).unwrap();
            }
        }
        assert_eq!(open_runner(&mut world, 1, RetentionRun::START).is_some(), starts);
    }
}

#[test]
fn a_run_has_one_runner_at_a_time_and_ends_once() {
    let mut world = world(false);
    let first = open_runner(&mut world, 1, RetentionRun::START).unwrap();
    assert_eq!(world.state.activity(&name("ann")).last_login, 0);
    world.open(2, "ann").expect("the runner takes no slot");
    assert_eq!(open_runner(&mut world, 2, RetentionRun::START), None);
    assert_eq!(world.run(command(RulesStep::RequestRetention)), Ok(CommandOutput::Nothing));
    report(&mut world, first, None).unwrap();

    world.expire(1).unwrap();
    let second = open_runner(&mut world, 2, RetentionRun::TAKE).unwrap();
    report(&mut world, first, Some(Ok(()))).unwrap_err();
    report(&mut world, second, Some(Ok(()))).unwrap();
    assert_eq!(open_runner(&mut world, 3, RetentionRun::TAKE), None);
    assert_eq!(world.state.retention_run(RetentionStage::Finished, &name("ann")).unwrap().removed.files, 2);
}

#[test]
fn counters_and_runs_are_closed_to_other_tenants_and_end_with_their_user() {
    let mut world = world(false);
    let bytes = Transferred { upload: 5, download: 0 };
    for step in [RulesStep::RequestRetention, RulesStep::SetTransferred { bytes, adds: true }] {
        let foreign = RulesCommand { username: name("ann"), role: Some(kept("red")), step: step.clone() };
        assert_eq!(world.run(Command::Rules(foreign)), Err(Refusal::UserNotFound { username: name("ann") }));
        world.run(command(step)).unwrap();
    }
    assert_eq!((used(&world), world.state.open_retention_runs().count()), (5, 1));
    world.run(Command::DeleteUser(DeleteUser { username: name("ann"), expected_revision: None })).unwrap();
    world.create("ann", spec("ann"));
    assert_eq!((used(&world), world.state.open_retention_runs().count()), (0, 0));
}

#[test]
fn each_month_of_500_years_starts_at_its_first_midnight() {
    let world = world(true);
    let user = world.state.user(&name("ann")).unwrap();
    let month_of = |wall| world.state.transfer_usage(user, wall).month;

    let mut start = 0;
    for month in 0..6_000_u64 {
        let year = 1970 + month / 12;
        let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
        let days = [31, 28 + u64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month as usize % 12];
        let end = start + days * 86_400_000;
        assert_eq!([start, end - 1].map(|ms| month_of(WallTime(ms))), [month; 2]);
        start = end;
    }
}
