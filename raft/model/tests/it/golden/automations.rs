//! Pins the encoding and the results of what feature level 13 added: automations.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::automations::{arrival, command, finish, moves, put};
use crate::file_events::logged_in;
use crate::world::*;

#[test]
fn the_records_of_level_13_stay_the_same() {
    let ((mut world, session), mut now) = (logged_in(level::JOB_METHODS), String::new());
    let mut run = |world: &mut World, id, command: Command| {
        world.run_as(id, command.clone()).unwrap();
        let entry = entry(command);
        assert_eq!(Entry::decode(&entry.encode()).unwrap(), entry);
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry.encode()));
    };
    run(&mut world, CommandId::Unnumbered, put("a", moves()));
    let (batch, reports) =
        (BatchId { node: session.node, epoch: session.epoch, sequence: 0 }, vec![arrival(session, None, "/in/a", 1)]);
    run(&mut world, CommandId::Unnumbered, Command::Files(FilesCommand::Record { batch, reports }));
    let (id, job) = (world.state.record::<AutomationSpec>(&kept("a")).unwrap().id(), world.state.last_event_number());
    let rewritten = AutomationStep::Rewritten { from: 1, to: 2 };
    for step in
        [AutomationStep::Claim(Queue::Files), rewritten, finish(job, Outcome::Gone), AutomationStep::Resend(vec![job])]
    {
        let sender = world.id(1);
        run(&mut world, sender, command(&id, step));
    }
    assert_eq!(world.state.delivered(&id, job).rewritten_as, Some(2));
    hold_against_golden("level_13.txt", &now, "the stored bytes or the behaviour of level 13 have changed");
}
