//! Checks random file commands against plain sets. Commands are repeated late, across epochs and snapshots.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::command::*;
use flotilla_model::event::EventKind;
use flotilla_model::level::FULL_HISTORY;
use flotilla_model::*;

use super::generate::Random;
use crate::file_events::{actions, give_up, load, logged_in, upload};
use crate::world::World;

#[derive(Default)]
struct Reference {
    last_batches: BTreeMap<NodeId, BatchId>,
    /// The pending, the backlogged and the given-up actions.
    sets: [BTreeSet<u64>; 3],
}

impl Reference {
    /// Applies a command, and returns the facts of the events that must follow the event `last`.
    fn apply(&mut self, command: FilesCommand, last: u64) -> Vec<EventKind> {
        let ([pending, backlog, given_up], mut facts) = (&mut self.sets, Vec::new());
        match command {
            FilesCommand::Record { batch, reports } if self.last_batches.get(&batch.node) < Some(&batch) => {
                self.last_batches.insert(batch.node, batch);
                let set = if backlog.is_empty() { pending } else { backlog };
                for (number, report) in (last + 1..).zip(reports) {
                    set.extend(report.owes_action.then_some(number));
                    facts.push(EventKind::File(Box::new(report.event)));
                }
            }
            FilesCommand::Done { action } => _ = pending.remove(&action),
            FilesCommand::Load(loaded) => pending.extend(loaded.iter().filter_map(|one| backlog.take(&one.number))),
            FilesCommand::GiveUp { actions, reason } => {
                for action in actions.into_iter().filter(|one| pending.remove(one) || backlog.remove(one)) {
                    given_up.insert(action);
                    facts.push(EventKind::ActionGivenUp { action, reason: reason.clone() });
                }
            }
            FilesCommand::Resend(actions) => {
                let count = actions.iter().filter(|one| given_up.remove(one) && backlog.insert(**one)).count() as u64;
                facts.extend((count > 0).then_some(EventKind::ActionsResent { count }));
            }
            FilesCommand::Dismiss(actions) => {
                let count = actions.iter().filter(|one| given_up.remove(one)).count() as u64;
                facts.extend((count > 0).then_some(EventKind::ActionsDismissed { count }));
            }
            _ => {}
        }
        facts
    }
}

fn generate(random: &mut Random, world: &World) -> FilesCommand {
    let node = NodeId(1 + random.below(2));
    let session = SessionId { node, epoch: world.epoch(node.0), number: 1 };
    let known = [actions(&world.state).concat(), vec![0, 1, u64::MAX]].concat();
    let some = Vec::from_iter((0..=random.below(20)).map(|_| random.of(&known)));
    match random.below(6) {
        0 => FilesCommand::Record {
            batch: BatchId { node, epoch: session.epoch, sequence: world.index },
            reports: (0..3).map(|_| FileReport { owes_action: random.chance(70), ..upload(session) }).collect(),
        },
        1 => FilesCommand::Done { action: some[0] },
        2 => load(session, &some),
        3 => give_up(&some),
        4 => FilesCommand::Resend(some),
        _ => FilesCommand::Dismiss(some),
    }
}

#[test]
fn random_file_commands_neither_lose_nor_repeat_an_event_or_an_action() {
    for seed in 1..=5 {
        let (mut world, mut random) = (logged_in(FULL_HISTORY).0, Random::new(seed));
        let (mut reference, mut sent) = (Reference::default(), Vec::new());
        for turn in 0..2_000_usize {
            sent.push(generate(&mut random, &world));
            let age = if random.chance(30) { random.below(20) as usize } else { 0 };
            let command = &sent[turn.saturating_sub(age)];
            let expected = reference.apply(command.clone(), world.state.last_event_number());
            let _ = world.run(Command::Files(command.clone()));
            assert!(world.last.events.iter().map(|event| &event.fact).eq(&expected), "seed {seed}: {command:?}");
            assert_eq!(actions(&world.state).map(BTreeSet::from_iter), reference.sets, "seed {seed}: {command:?}");
            if random.chance(1) {
                world.register(1 + random.below(2));
                world.state = State::from_snapshot(world.state.to_snapshot()).unwrap();
            }
        }
        invariant::check_all(&world.state).unwrap();
    }
}
