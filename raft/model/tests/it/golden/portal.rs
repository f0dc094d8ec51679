//! Pins the encoding and the results of the portal's commands.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::downloads::Reader;
use crate::portal::{
    demo, download, drop_id, drop_link, hash, ticket, with_drop_link, with_folder_link, with_guided_portal, with_portal,
};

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

#[test]
fn the_records_of_the_guided_portal_stay_the_same() {
    let (mut world, mut now, link, transfer) = (with_guided_portal(), String::new(), LinkId::of(&[1; 16]), [2; 16]);
    let options = LinkOptions {
        label: "l".into(),
        has_subfolders: true,
        folders_left: 2,
        folder: "f".into(),
        ..Default::default()
    };

    for step in [
        PortalStep::IssueToken(ticket(3)),
        PortalStep::CreateLink { spec: LinkSpec { options, ..drop_link(1, 2) }, ticket: [3; 16] },
        PortalStep::BeginTransfer { link, transfer },
        PortalStep::PassUse { link, from: transfer, to: [4; 16], is_shared: false },
        PortalStep::ReturnUse { link, transfer: Some([4; 16]) },
        PortalStep::SpendFolder(link),
        PortalStep::EndLink(link),
        PortalStep::OpenSetup { needs_password: true, needs_codes: true, hours: 1 },
        PortalStep::CancelSetup,
        PortalStep::OpenSetup { needs_password: true, needs_codes: false, hours: 1 },
        PortalStep::IssueTicket(ticket(5)),
        PortalStep::FinishSetup { ticket: [5; 16], password_hash: Some(hash(1)), totp: None },
    ] {
        let command = step.of(&demo(&world));
        world.run(command.clone()).unwrap();

        let entry = entry(command);
        assert_eq!(Entry::decode(&entry.encode()).unwrap(), entry);
        assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry.encode()));
    }

    let mut reader = Reader::new();
    reader.fetch(4..8);
    assert_eq!(State::from_snapshot(reader.world.state.to_snapshot()).unwrap(), reader.world.state);
    now += &format!("{}\n", hex(&reader.world.state.hash()[..8]));
    hold_against_golden("guided_portal.txt", &now, "the stored bytes or the behaviour of the portal have changed");
}

#[test]
fn the_records_of_dropped_files_stay_the_same() {
    let (mut world, link) = with_drop_link(2);
    let transfer = [2; 16];
    let mut now = String::new();

    for step in [
        PortalStep::BeginTransfer { link, transfer },
        PortalStep::EndDrop { link, transfer, file: drop_id(3) },
        PortalStep::SettleDrop { link, file: drop_id(3), is_stored: true },
    ] {
        let command = step.of(&demo(&world));
        world.run(command.clone()).unwrap();

        let entry = entry(command);
        assert_eq!(Entry::decode(&entry.encode()).unwrap(), entry);
        assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap(), world.state);
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry.encode()));
    }
    hold_against_golden("dropped_files.txt", &now, "the stored bytes or the behaviour of the portal have changed");
}

#[test]
fn the_records_of_a_guests_archive_stay_the_same() {
    let (mut world, link) = with_folder_link(level::GUEST_ARCHIVES, 2);
    let files = vec![download(0, 1), download(0, 2)];
    let mut now = String::new();

    for step in [PortalStep::BeginArchive { link, files: files.clone() }, PortalStep::LeaveArchive { link, files }] {
        let command = step.of(&demo(&world));
        world.run(command.clone()).unwrap();

        let transfers = world.state.link(link).unwrap().transfers().concat();
        now += &format!("{} {}\n", hex(&transfers), hex(&entry(command).encode()));
    }
    hold_against_golden("guest_archives.txt", &now, "the stored bytes or the behaviour of archives have changed");
}
