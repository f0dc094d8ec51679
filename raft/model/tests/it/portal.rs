//! Tests tickets, a user's own credentials and links (protocol section 24).

use flotilla_model::command::*;
use flotilla_model::*;
use proptest::prelude::*;

use crate::file_events::logged_in;
use crate::world::*;

const NEVER: WallTime = WallTime(u64::MAX);

pub fn demo(world: &World) -> User {
    User::clone(world.state.user(&name("demo")).unwrap())
}

pub fn step(world: &mut World, step: PortalStep) -> Reply {
    let command = step.of(&demo(world));
    world.run(command)
}

pub fn update(world: &mut World, patch: UserPatch) {
    world.run(Command::UpdateUser(UpdateUser { username: name("demo"), expected_revision: None, patch })).unwrap();
}

fn granting(rights: &[&str]) -> UserPatch {
    UserPatch { rules: vec![Rule::Portal(rights.iter().map(ToString::to_string).collect())], ..UserPatch::default() }
}

/// The first level at which links have options.
const GUIDED_PORTAL: u32 = 14;
/// The first level at which the state lists what a visit has sent through a drop link.
const REPEATED_DROPS: u32 = 15;

pub fn with_portal() -> World {
    with_portal_at(level::PORTAL)
}

pub fn with_guided_portal() -> World {
    with_portal_at(GUIDED_PORTAL)
}

/// Returns a world with a link that gives a folder.
pub fn with_folder_link(level: u32, max_uses: u32) -> (World, LinkId) {
    let mut world = with_portal_at(level);
    let spec = LinkSpec { kind: LinkKind::Folder, max_size: 0, ..drop_link(1, max_uses) };

    step(&mut world, PortalStep::IssueTicket(ticket(255))).unwrap();
    step(&mut world, PortalStep::CreateLink { spec, ticket: [255; 16] }).unwrap();
    (world, LinkId::of(&[1; 16]))
}

/// Names the download of a file by a visit. All visits have one address.
pub fn download(visit: u8, file: u16) -> DownloadNames {
    let name = |holder: u128| ((holder << 16) + u128::from(file)).to_be_bytes();
    DownloadNames { own: name(u128::from(visit) + 1), left: name(0) }
}

pub fn with_portal_at(level: u32) -> World {
    let (mut world, _) = logged_in(level);
    update(
        &mut world,
        UserPatch { max_sessions: Some(0), password_hash: Some(Some(hash(0))), ..granting(&PortalRight::NAMES) },
    );
    world
}

pub fn hash(number: u64) -> String {
    format!("$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHRzYWx0$hash{number}")
}

pub fn ticket(number: u8) -> Ticket {
    Ticket { digest: [number; 16], enrolment: None, expires: NEVER }
}

pub fn is_valid(world: &World, number: u8) -> bool {
    world.state.ticket(&demo(world), &[number; 16], WallTime(world.wall)).is_some()
}

/// Opens a session as a node would that knows `user`.
pub fn open_as(world: &mut World, user: &User, protocol: String, method: String) -> Option<SessionId> {
    let open = OpenSession {
        username: user.username.clone(),
        incarnation: user.incarnation,
        credential_revision: user.credential_revision,
        remote: String::new(),
        protocol,
        method,
        ahead: Amount::ZERO,
        handshake: None,
    };
    let id = world.id(1);
    match world.run_as(id, Command::OpenSession(open)) {
        Ok(CommandOutput::Opened { session }) => Some(session),
        _ => None,
    }
}

pub fn open_by_ticket(world: &mut World, number: u8) -> Option<SessionId> {
    open_as(world, &demo(world), HTTP.into(), format!("password:{}", ticket(number).suffix()))
}

fn open_by_link(world: &mut World, link: LinkId) -> Option<SessionId> {
    open_as(world, &demo(world), StoredProtocol { name: HTTP, tls: None, link: Some(link) }.to_string(), "link".into())
}

fn create_link(world: &mut World, number: u8, max_uses: u32) -> Result<LinkId, Refusal> {
    step(world, PortalStep::IssueTicket(ticket(255)))?;
    let mut spec = drop_link(number, max_uses);
    spec.options.tracks_transfers = world.state.feature_level() >= GUIDED_PORTAL;
    let create = PortalStep::CreateLink { spec, ticket: [255; 16] };
    step(world, create).map(|_| LinkId::of(&[number; 16]))
}

pub fn drop_link(number: u8, max_uses: u32) -> LinkSpec {
    let (kind, path, name, message) = (LinkKind::Drop, b"/in".into(), "n".into(), String::new());
    LinkSpec {
        digest: [number; 16],
        kind,
        path,
        name,
        message,
        expires: NEVER,
        max_uses,
        max_size: 1,
        password_hash: None,
        options: LinkOptions::default(),
    }
}

proptest! {
    /// The model: a ticket is valid from a login that no revocation has overtaken until the next revocation. A session
    /// works exactly as long as its ticket.
    #[test]
    fn tickets_and_their_sessions_follow_the_model(steps in prop::collection::vec((0..9_u8, 0..3_u8), 1..40)) {
        let mut world = with_portal();
        let (mut valid, mut sessions, mut verified) = ([false; 3], Vec::new(), demo(&world));
        for (at, (action, number)) in steps.into_iter().enumerate() {
            let slot = usize::from(number);
            match action {
                0 => verified = demo(&world),
                1 | 2 => {
                    let is_current = verified.credential_revision == demo(&world).credential_revision;
                    prop_assert_eq!(world.run(PortalStep::IssueTicket(ticket(number)).of(&verified))
                        .is_ok(), is_current);
                    valid[slot] |= is_current;
                }
                3 => {
                    let opened = open_by_ticket(&mut world, number);
                    prop_assert_eq!(opened.is_some(), valid[slot]);
                    sessions.extend(opened.map(|id| (id, slot)));
                }
                4 => valid[slot] &= step(&mut world, PortalStep::EndTicket([number; 16])).is_err(),
                5 => {
                    let new = OwnCredential::PasswordHash(hash(at as u64 + 1));
                    step(&mut world, PortalStep::ChangeCredential { new, enrolment: None }).unwrap();
                    valid = [false; 3];
                }
                6 => {
                    update(&mut world, granting(&["files"]));
                    update(&mut world, granting(&PortalRight::NAMES));
                    valid = [false; 3];
                }
                7 => {
                    let new = OwnCredential::Keys(vec![format!("ssh-ed25519 {at:0>68}")]);
                    step(&mut world, PortalStep::ChangeCredential { new, enrolment: None }).unwrap();
                }
                _ => if let Some(&(session, slot)) = sessions.first() {
                    world.run(Command::KillSession(KillSession { session })).unwrap();
                    valid[slot] = false;
                },
            }
            prop_assert_eq!([0, 1, 2].map(|number| is_valid(&world, number)), valid);
            prop_assert!(sessions.iter().all(|(id, slot)| world.cut(*id).is_none() == valid[*slot]));
            sessions.retain(|(_, slot)| valid[*slot]);
        }
    }

    #[test]
    fn a_link_publishes_no_more_files_than_it_has_uses(steps in prop::collection::vec((any::<bool>(), 0..4_u8),
        1..40)) {
        let (mut world, mut published) = (with_portal(), 0);
        let link = create_link(&mut world, 1, 3).unwrap();
        for (begins, number) in steps {
            let transfer = [number; 16];
            match begins {
                true => drop(step(&mut world, PortalStep::BeginTransfer { link, transfer })),
                false => published += u32::from(step(&mut world, PortalStep::EndTransfer { link, transfer }).is_ok()),
            }
            let uses = world.state.link(link).unwrap().uses;
            prop_assert!(published <= uses && uses <= 3);
        }
    }

    /// The model: a visit pays once for each file, unless it takes over what a broken archive has left.
    #[test]
    fn an_archive_spends_a_use_for_each_new_file_or_none(
        steps in prop::collection::vec((any::<bool>(), 0..3_u8, prop::collection::btree_set(0..5_u16, 0..5)), 1..30),
    ) {
        let (mut world, link) = with_folder_link(level::GUEST_ARCHIVES, 8);
        let mut held = std::collections::BTreeSet::new();
        let mut left = std::collections::BTreeSet::new();
        let mut spent = 0;

        for (begins, visit, numbers) in steps {
            let files = Vec::from_iter(numbers.iter().map(|file| download(visit, *file)));

            if begins {
                let new = numbers.iter().filter(|file| !held.contains(&(visit, **file)) && !left.contains(*file));
                let needed = new.count();
                let has_room = spent + needed <= 8;
                prop_assert_eq!(step(&mut world, PortalStep::BeginArchive { link, files }).is_ok(), has_room);

                if has_room {
                    spent += needed;
                    held.extend(numbers.iter().map(|file| (visit, *file)));
                    left.retain(|file| !numbers.contains(file));
                }
            } else {
                step(&mut world, PortalStep::LeaveArchive { link, files }).unwrap();
                left.extend(numbers.into_iter().filter(|file| held.contains(&(visit, *file))));
            }
            prop_assert_eq!(world.state.link(link).unwrap().uses as usize, spent);
        }
    }

    /// The model: a use is either published or held by a running upload, which needs a session.
    #[test]
    fn returned_uses_publish_no_further_file(steps in prop::collection::vec((0..6_u8, 0..4_u8), 1..60)) {
        let mut world = with_guided_portal();
        let link = create_link(&mut world, 1, 3).unwrap();
        let mut session = open_by_link(&mut world, link).unwrap();
        let (mut published, mut running) = (0, std::collections::BTreeSet::new());

        for (action, number) in steps {
            let transfer = [number; 16];
            match action {
                0 | 1 => {
                    let has_room = running.contains(&number) || published + running.len() < 3;
                    prop_assert_eq!(step(&mut world, PortalStep::BeginTransfer { link, transfer }).is_ok(), has_room);
                    running.extend(has_room.then_some(number));
                }
                2 | 3 => {
                    let has_ended = step(&mut world, PortalStep::EndTransfer { link, transfer }).is_ok();
                    prop_assert_eq!(has_ended, running.remove(&number));
                    if has_ended && action == 3 {
                        step(&mut world, PortalStep::ReturnUse { link, transfer: None }).unwrap();
                    } else {
                        published += usize::from(has_ended);
                    }
                }
                4 => {
                    let returned = step(&mut world, PortalStep::ReturnUse { link, transfer: Some(transfer) });
                    prop_assert_eq!(returned.is_ok(), running.remove(&number));
                }
                _ => {
                    world.close(session).unwrap();
                    session = open_by_link(&mut world, link).unwrap();
                    running.clear();
                }
            }
            prop_assert_eq!(world.state.link(link).unwrap().uses as usize, published + running.len());
        }
    }
}

#[test]
fn the_oldest_ticket_makes_way_and_an_enrolment_demands_its_code() {
    let mut world = with_portal();
    for number in 0..=64 {
        step(&mut world, PortalStep::IssueTicket(ticket(number))).unwrap();
    }
    assert_eq!((is_valid(&world, 0), is_valid(&world, 1)), (false, true));
    let enrol = |world: &mut World, protocol: &str, enrolment| {
        let new = OwnCredential::Totp(NewTotp { sealed: vec![1; 40], protocols: vec![protocol.into()], used_step: 0 });
        step(world, PortalStep::ChangeCredential { new, enrolment })
    };
    enrol(&mut world, "SSH", None).unwrap();
    let enrolment = Some(world.state.applied_index());
    assert!(!is_valid(&world, 1) && step(&mut world, PortalStep::IssueTicket(ticket(1))).is_err());
    assert!(enrol(&mut world, HTTP, None).is_err());
    enrol(&mut world, HTTP, enrolment).unwrap();
    assert_eq!(world.state.totp(&TotpOwner::User(name("demo"))).unwrap().protocols, [HTTP, "SSH"]);
}

#[test]
fn a_link_outlives_a_password_but_not_its_revocation_its_home_or_its_owner() {
    let mut world = with_portal();
    let [first, second] = [1, 2].map(|number| create_link(&mut world, number, 1).unwrap());
    let guests = [first, second].map(|link| open_by_link(&mut world, link).unwrap());
    update(&mut world, UserPatch { password_hash: Some(Some(hash(1))), ..UserPatch::default() });
    step(&mut world, PortalStep::RevokeLink(first)).unwrap();
    assert_eq!(guests.map(|guest| world.cut(guest)), [Some(CutReason::AccessEnded), None]);
    assert_eq!(open_by_link(&mut world, first), None);

    let home = demo(&world).home;
    let restored = world.state.restored("new", &Default::default(), put_node(1), WallTime(world.wall)).unwrap();
    assert_eq!(restored.link(second), None);
    update(&mut world, UserPatch { home: Some(root("elsewhere")), ..UserPatch::default() });
    assert_eq!(open_by_link(&mut world, second), None);
    update(&mut world, UserPatch { home: Some(home), ..UserPatch::default() });
    assert_eq!(open_by_link(&mut world, second), None);
    assert_eq!(State::from_snapshot(world.state.to_snapshot()).unwrap().link(second), world.state.link(second));
    world.run(Command::DeleteUser(DeleteUser { username: name("demo"), expected_revision: None })).unwrap();
    assert_eq!(world.state.link(second), None);
}

#[test]
fn a_denial_takes_from_the_rule() {
    let mut world = with_portal();
    for (denial, rights) in [("shares-disabled", 4), ("write-disabled", 0)] {
        update(&mut world, UserPatch { rules: vec![Rule::WebClient(vec![denial.into()])], ..UserPatch::default() });
        assert_eq!(demo(&world).rules.portal_rights().count(), rights);
        assert!(create_link(&mut world, 1, 1).is_err());
    }
}

#[test]
fn tokens_and_browsers_displace_only_their_own_kind() {
    let mut world = with_guided_portal();
    step(&mut world, PortalStep::IssueTicket(ticket(0))).unwrap();
    for number in 1..=65 {
        step(&mut world, PortalStep::IssueToken(ticket(number))).unwrap();
    }
    assert_eq!([0, 1, 2].map(|number| is_valid(&world, number)), [true, false, true]);

    for number in 100..164 {
        step(&mut world, PortalStep::IssueTicket(ticket(number))).unwrap();
    }
    assert_eq!([0, 2, 100].map(|number| is_valid(&world, number)), [false, true, true]);
}

#[test]
fn a_link_is_found_by_its_folder_and_by_those_above_it() {
    let mut world = with_guided_portal();
    let link = create_link(&mut world, 1, 1).unwrap();
    let home = demo(&world).home;
    let count = |world: &World, below: &str| {
        world.state.links_to_folder(&home.storage, format!("{}{below}", home.path()).as_bytes()).len()
    };
    assert_eq!(["", "/in", "/i", "/in/a", "/inn"].map(|below| count(&world, below)), [1, 1, 0, 0, 0]);

    let guest = open_by_link(&mut world, link).unwrap();
    step(&mut world, PortalStep::EndLink(link)).unwrap();
    assert_eq!((world.cut(guest), open_by_link(&mut world, link)), (Some(CutReason::AccessEnded), None));

    step(&mut world, PortalStep::RevokeLink(link)).unwrap();
    assert_eq!(count(&world, "/in"), 0);
}

#[test]
fn a_link_that_an_earlier_version_has_spent_stays_spent() {
    let mut world = with_guided_portal();
    let link = LinkId::of(&[1; 16]);
    step(&mut world, PortalStep::IssueTicket(ticket(1))).unwrap();
    step(&mut world, PortalStep::CreateLink { spec: drop_link(1, 1), ticket: [1; 16] }).unwrap();
    step(&mut world, PortalStep::BeginTransfer { link, transfer: [1; 16] }).unwrap();

    open_by_link(&mut world, link).unwrap();
    assert!(step(&mut world, PortalStep::BeginTransfer { link, transfer: [2; 16] }).is_err());
}

pub fn with_drop_link(max_uses: u32) -> (World, LinkId) {
    let mut world = with_portal_at(REPEATED_DROPS);
    let link = create_link(&mut world, 1, max_uses).unwrap();
    (world, link)
}

pub fn drop_id(number: u64) -> DropId {
    DropId { visit: [1; 8], path: [2; 8], content: number.to_be_bytes() }
}

proptest! {
    /// The model: a node publishes a file only after its `EndDrop`. It then reports the result, or dies. All files have
    /// one path, so a stored one lets the others come again.
    #[test]
    fn a_visit_publishes_each_file_once(steps in prop::collection::vec((0..3_u8, 0..3_u64, 0..3_u8), 1..40)) {
        let (mut world, link) = with_drop_link(100);
        let mut may_stand = std::collections::BTreeMap::new();
        let mut uses = 0;

        for (result, number, tag) in steps {
            let file = drop_id(number);
            let transfer = [tag; 16];
            step(&mut world, PortalStep::BeginTransfer { link, transfer }).unwrap();

            let may_publish = step(&mut world, PortalStep::EndDrop { link, transfer, file }).is_ok();
            prop_assert_eq!(may_publish, !may_stand.contains_key(&number));
            if !may_publish {
                step(&mut world, PortalStep::ReturnUse { link, transfer: Some(transfer) }).unwrap();
            } else if result == 0 {
                step(&mut world, PortalStep::SettleDrop { link, file, is_stored: false }).unwrap();
                step(&mut world, PortalStep::ReturnUse { link, transfer: None }).unwrap();
            } else if result == 1 {
                step(&mut world, PortalStep::SettleDrop { link, file, is_stored: true }).unwrap();
                may_stand = [(number, true)].into();
                uses += 1;
            } else {
                may_stand.insert(number, false);
                uses += 1;
            }

            let listed = world.state.dropped_files(link).iter();
            let listed = listed.map(|file| (u64::from_be_bytes(file.id.content), file.is_stored));
            prop_assert_eq!(&std::collections::BTreeMap::from_iter(listed), &may_stand);
            prop_assert_eq!(world.state.link(link).unwrap().uses, uses);
        }
    }
}

#[test]
fn the_dropped_files_go_with_their_link() {
    let removal = Command::DeleteUser(DeleteUser { username: name("demo"), expected_revision: None });

    for is_revoked in [true, false] {
        let (mut world, link) = with_drop_link(1);
        step(&mut world, PortalStep::SettleDrop { link, file: drop_id(1), is_stored: true }).unwrap();

        let end = if is_revoked { PortalStep::RevokeLink(link).of(&demo(&world)) } else { removal.clone() };
        world.run(end).unwrap();
        assert_eq!(world.state.dropped_files(link), []);
    }
}

#[test]
fn a_link_remembers_64_downloads_before_level_15_and_1000_from_then_on() {
    for (level, remembered) in [(GUIDED_PORTAL, 64), (level::GUEST_ARCHIVES, 1_000)] {
        let (mut world, link) = with_folder_link(level, 1_001);
        for file in 0..=1_000 {
            step(&mut world, PortalStep::BeginTransfer { link, transfer: download(0, file).own }).unwrap();
        }

        let spent = world.state.link(link).unwrap();
        assert_eq!((0..=1_000).filter(|file| spent.admits(&download(0, *file).own)).count(), remembered);
    }
}

#[test]
fn the_largest_archive_can_be_repeated_on_a_link_that_remembers_no_more() {
    let (mut world, link) = with_folder_link(level::GUEST_ARCHIVES, 1_499);
    let archive = |visit, count| Vec::from_iter((0..count).map(|file| download(visit, file)));
    assert!(step(&mut world, PortalStep::BeginArchive { link, files: archive(0, 501) }).is_err());

    // The visit's first file is the oldest transfer of a full link.
    for files in [archive(0, 1), archive(1, 500), archive(2, 499), archive(0, 500)] {
        step(&mut world, PortalStep::BeginArchive { link, files }).unwrap();
    }
    step(&mut world, PortalStep::LeaveArchive { link, files: archive(0, 500) }).unwrap();

    let spent = world.state.link(link).unwrap();
    assert_eq!(spent.uses_left(), Some(0));
    assert!(archive(0, 500).iter().all(|file| spent.admits(&file.own) && spent.admits(&file.left)));
}
