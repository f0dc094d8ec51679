//! Pins the encoding and the results of the portal's commands.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::portal::{demo, drop_link, ticket, with_portal};

#[test]
fn the_records_of_the_portal_stay_the_same() {
    let (mut world, mut now, link, transfer) = (with_portal(), String::new(), LinkId::of(&[1; 16]), [2; 16]);
    for step in [
        PortalStep::IssueTicket(ticket(3)),
        PortalStep::CreateLink { spec: drop_link(1, 2), ticket: [3; 16] },
        PortalStep::BeginTransfer { link, transfer },
        PortalStep::EndTransfer { link, transfer },
        PortalStep::MakeRoom,
        PortalStep::ChangeCredential { new: OwnCredential::Keys(Vec::new()), enrolment: None },
        PortalStep::RevokeLink(link),
        PortalStep::EndTicket([3; 16]),
    ] {
        let command = step.of(&demo(&world));
        world.run(command.clone()).unwrap();
        let entry = entry(command);
        assert_eq!(Entry::decode(&entry.encode()).unwrap(), entry);
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry.encode()));
    }
    hold_against_golden("portal.txt", &now, "the stored bytes or the behaviour of the portal have changed");
}
