//! Login steps, one-time codes and certificates (protocol section 19).

use std::collections::BTreeMap;

use flotilla_model::command::*;
use flotilla_model::*;

use crate::world::*;

fn enrol(world: &mut World, owner: &TotpOwner, owner_revision: LogIndex) -> LogIndex {
    let new = Some(NewTotp { sealed: vec![1], protocols: vec!["SSH".into()], used_step: 0 });
    let set = SetTotp { owner: owner.clone(), new, owner_revision, keep_token: None };
    world.run(Command::Login(LoginCommand::SetTotp(set))).unwrap();
    world.index
}

fn spend(world: &mut World, owner: &TotpOwner, revision: LogIndex, step: u64) -> bool {
    world.run(Command::Login(LoginCommand::UseCode { owner: owner.clone(), revision, step })).is_ok()
}

#[test]
fn a_list_that_an_older_version_stored_opens_nothing_new() {
    let all = ["password", "publickey", "keyboard-interactive", "publickey+password", "publickey+keyboard-interactive"];
    let left = |denied: &[&str]| {
        let denied_login_methods = denied.iter().map(ToString::to_string).collect();
        LoginMethods::over_ssh(&Filters { denied_login_methods, ..Filters::default() })
    };
    for stored in [&all[..0], &all[..1], &all[1..2], &all[..2], &all] {
        let (key, password) = (!stored.contains(&"publickey"), !stored.contains(&"password"));
        let same = LoginMethods { key, password, prompt: password, key_then_password: false, key_then_prompt: false };
        assert_eq!(left(stored), same, "{stored:?}");
    }
    assert!(left(&all[..3]).has_two_steps() && left(&[]).covers(left(&all[..3])));
    assert!(!left(&all[..2]).covers(left(&all[..3])));
}

/// Returns the credentials that let a user in: a key, a password over SSH, a prompt, both steps, a password over FTP.
fn ways_in(world: &World) -> [bool; 5] {
    let filters = &world.state.user(&name("ann")).expect("the user").filters;
    let ssh = LoginMethods::over_ssh(filters);
    let over_ftp = !filters.denied_login_methods.iter().any(|name| name == "password");
    [ssh.key, ssh.password, ssh.prompt, ssh.key || ssh.password || ssh.has_two_steps(), over_ftp]
}

#[test]
fn denying_one_more_method_never_opens_a_way_in() {
    let names = [&LoginMethods::ALL[..], &["password-over-SSH", "TLSCertificate"]].concat();
    let (count, short_for_all, all) = (1_usize << names.len(), 0b11, 0b1_1111);
    let filters = |set: usize| {
        let chosen = names.iter().enumerate().filter(|(bit, _)| set >> bit & 1 == 1);
        Filters { denied_login_methods: chosen.map(|(_, name)| name.to_string()).collect(), ..Filters::default() }
    };
    let mut world = World::current(1);
    for set in 0..count {
        let mut spec = GroupSpec { is_active: true, ..group_spec(&[]) };
        spec.settings.filters = filters(set);
        let name = kept(&format!("g{set}"));
        world.run(Command::PutGroup(Put { name, expected: WriteCondition::Absent, spec })).unwrap();
    }
    world.create("ann", spec("ann"));
    let mut ways = BTreeMap::new();
    for (own, group) in (0..count).flat_map(|own| (0..count).map(move |group| (own, group))) {
        let groups = vec![MemberOf { group: kept(&format!("g{group}")), membership: Membership::Secondary }];
        let patch = UserPatch { filters: Some(filters(own)), groups: Some(groups), ..UserPatch::default() };
        world.run(Command::UpdateUser(UpdateUser { username: name("ann"), expected_revision: None, patch })).unwrap();
        ways.insert((own, group), ways_in(&world));
    }
    let with = |set: usize, bit: usize| (if set == short_for_all { all } else { set }) | 1 << bit;
    for (&(own, group), before) in &ways {
        for more in (0..names.len()).flat_map(|bit| [(with(own, bit), group), (own, with(group, bit))]) {
            let opens = before.iter().zip(ways[&more]).any(|(before, after)| after && !before);
            assert!(!opens, "{:?} opens more than {:?}", [more.0, more.1].map(filters), [own, group].map(filters));
        }
    }
    assert_eq!(ways[&(short_for_all, 0)], [false; 5]);
    assert_eq!(ways[&(0b111, 0)], [false, false, false, true, false]);
}

#[test]
fn a_code_is_good_once_and_only_for_its_enrolment() {
    let (mut world, owner) = (World::current(1), TotpOwner::User(name("ann")));
    let user = world.create("ann", spec("ann"));
    let session = world.open(1, "ann").unwrap();
    let first = enrol(&mut world, &owner, user);
    assert_eq!(world.cut(session), Some(CutReason::CredentialChanged));
    assert_eq!([7, 7, 6, 8].map(|step| spend(&mut world, &owner, first, step)), [true, false, false, true]);
    let second = enrol(&mut world, &owner, user);
    let tries = [(first, 9), (second, 8), (second, 9)];
    assert_eq!(tries.map(|(revision, step)| spend(&mut world, &owner, revision, step)), [false, false, true]);
}

#[test]
fn an_enrolment_outlives_a_lost_secret_but_not_its_user() {
    let mut world = World::current(1);
    let user = world.create("move", spec("move"));
    enrol(&mut world, &TotpOwner::User(name("move")), user);
    assert!(world.state.filesystems().all(|secret| secret.sealed_as() == secret.name));
    let restored = world.state.restored("another", &BTreeMap::new(), put_node(1), WallTime(world.wall)).unwrap();
    assert!(restored.needs_code(restored.user(&name("move")).unwrap(), "SSH"));
    world.run(Command::DeleteUser(DeleteUser { username: name("move"), expected_revision: None })).unwrap();
    assert_eq!((world.state.totps().count(), world.state.filesystems().count()), (0, 0));
}

#[test]
fn an_admins_enrolment_ends_its_logins_and_those_in_progress() {
    let mut world = World::current(1);
    world
        .run(Command::PutAdmin(Put { name: kept("boss"), expected: WriteCondition::Absent, spec: admin_spec() }))
        .unwrap();
    let revision = world.index;
    let login = |byte| {
        Command::IssueToken(IssueToken { admin: kept("boss"), revision, hash: [byte; 32], expires_at: u64::MAX })
    };
    world.run(login(1)).unwrap();
    enrol(&mut world, &TotpOwner::Admin(kept("boss")), revision);
    assert!(matches!(world.run(login(2)), Err(Refusal::RevisionMismatch { .. })));
    assert_eq!(world.state.tokens().count(), 0);
    world.run(Command::DeleteAdmin(Delete { name: kept("boss"), expected_revision: None })).unwrap();
    assert_eq!((world.state.totps().count(), world.state.filesystems().count()), (0, 0));
}

fn add_authority(world: &mut World, name: &str) -> Reply {
    world.run(Command::Login(LoginCommand::AddAuthority {
        name: kept(name),
        public_key: format!("ssh-ed25519 AAAA {name}"),
    }))
}

fn open_with(world: &mut World, certificate: CertificateId) -> Option<SessionId> {
    let Command::OpenSession(open) = world.open_command("ann") else { panic!("an open") };
    let (id, method) = (world.id(1), format!("certificate+keyboard-interactive+totp:{certificate}"));
    let reply = world.run_as(id, Command::OpenSession(OpenSession { method, ..open }));
    if let Ok(CommandOutput::Opened { session }) = reply { Some(session) } else { None }
}

#[test]
fn a_revocation_cuts_and_refuses_only_its_certificates_and_for_good() {
    let mut world = World::current(2);
    world.create("ann", spec("ann"));
    add_authority(&mut world, "office").unwrap();
    assert!(matches!(add_authority(&mut world, "same-key"), Err(Refusal::NameExists { .. })));
    let authority = world.state.ssh_authorities().next().unwrap().id;
    let ids = [0, 1, u64::MAX].map(|serial| CertificateId {
        authority,
        serial,
        key: KeyFingerprint::of_blob(&[serial as u8]),
    });
    let sessions = ids.map(|id| open_with(&mut world, id).unwrap());

    let certificates = vec![Revocation::Serial(0), Revocation::Key(ids[1].key)];
    let reply = world.run(Command::Login(LoginCommand::Revoke { authority: kept("office"), certificates }));
    assert_eq!(reply, Ok(CommandOutput::Revoked { revision: world.index, nodes: vec![NodeId(1), NodeId(2)] }));
    assert_eq!(sessions.map(|session| world.cut(session).is_some()), [true, true, false]);
    assert_eq!(ids.map(|id| open_with(&mut world, id).is_some()), [false, false, true]);

    world.run(Command::Login(LoginCommand::RemoveAuthority { name: kept("office") })).unwrap();
    add_authority(&mut world, "office").unwrap();
    assert_eq!(sessions.map(|session| world.cut(session).is_some()), [true; 3]);
}

#[test]
fn revoking_the_authoritys_own_key_cuts_all_its_certificates() {
    let mut world = World::current(1);
    world.create("ann", spec("ann"));
    add_authority(&mut world, "office").unwrap();
    let row = world.state.ssh_authorities().next().unwrap().clone();
    let id = CertificateId { authority: row.id, serial: 1, key: KeyFingerprint::of_blob(&[1]) };
    let session = open_with(&mut world, id).unwrap();
    let certificates = vec![Revocation::Key(KeyFingerprint::of(&row.public_key).unwrap())];
    world.run(Command::Login(LoginCommand::Revoke { authority: kept("office"), certificates })).unwrap();
    assert!(world.cut(session).is_some());
    assert_eq!(open_with(&mut world, id), None);
}
