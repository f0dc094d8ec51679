//! Simulates a shared folder. Each node serves another user, who has no quota and visits the folder's account.

use flotilla_model::command::VisitStep;
use flotilla_model::*;
use flotilla_quota::ProposalKind;

use super::super::process::Process;
use super::{Game, NODES};
use crate::folders::{mount, put_folder, visit};
use crate::world::*;

const GUESTS: [&str; NODES as usize] = ["demo", "second", "third"];

/// Returns a cluster with the folder `home` and its guests.
pub(super) fn world(quota_size: u64) -> World {
    let mut world = World::current(NODES);
    put_folder(&mut world, "home", "home", quota_size).unwrap();
    for guest in GUESTS {
        world.create(guest, spec(guest));
        mount(&mut world, guest, &["home"]).unwrap();
    }
    world
}

impl Game {
    pub(super) fn user_of(&self, process: &Process) -> &'static str {
        if self.rules.in_folder { GUESTS[process.node.0 as usize - 1] } else { "demo" }
    }

    /// Enters the folder. The command stays in flight, so it arrives again later.
    pub(super) fn enter(&mut self, process: &mut Process, session: SessionId) {
        let command = visit(session, self.account, VisitStep::Enter);
        process.send(ProposalKind::Notice, command.clone());
        self.run(process.id(process.commands), command).unwrap();
    }

    /// Returns the command that ends the session's visit or, after that, the session.
    pub(super) fn leave_or_close(&self, session: SessionId) -> Command {
        match self.world.state.visits().find(|visit| visit.session == session) {
            Some(open) => visit(session, self.account, VisitStep::Leave(open.number)),
            None => close_command(session),
        }
    }
}
