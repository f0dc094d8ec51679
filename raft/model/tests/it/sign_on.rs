//! Tests the tokens and the bindings of people who sign on (protocol section 27).

use flotilla_model::command::*;
use flotilla_model::*;
use proptest::prelude::*;

use crate::portal::{demo, is_valid, open_by_ticket, step, ticket, update, with_portal_at};
use crate::world::*;

pub fn person(name: &str, subject: &str) -> Person {
    let identity = Identity { issuer: "https://id.example".into(), subject: subject.into() };
    Person { name: name.into(), identity, admin: None }
}

/// Returns a world with the user `demo` and the admin `boss`, and the admin's revision.
pub fn with_boss() -> (World, LogIndex) {
    // The golden file pins states of this level.
    let mut world = with_portal_at(16);
    let put = Put { name: kept("boss"), expected: WriteCondition::Absent, spec: admin_spec() };
    world.run(Command::PutAdmin(put)).unwrap();

    let revision = world.index;
    (world, revision)
}

/// Signs Ann on as `boss`. The token's hash is all ones.
pub fn log_in(revision: LogIndex) -> Command {
    let token = IssueToken { admin: kept("boss"), revision, hash: [1; 32], expires_at: u64::MAX };
    Command::SignOn(Box::new(SignOnCommand::LogIn { token, person: person("ann", "1") }))
}

pub fn put_token(number: u8, maker: u8) -> Command {
    let name = format!("token{number}");
    let token = PutToken { name, hash: [number; 32], permissions: vec!["*".into()], expires_at: 0, replace: false };
    Command::SignOn(Box::new(SignOnCommand::PutToken { token, maker: [maker; 32] }))
}

pub fn make_join_token(number: u8, life_ms: u64) -> Command {
    let token = MakeJoinToken { hash: [number; 32], life_ms };
    Command::SignOn(Box::new(SignOnCommand::MakeJoinToken { token, maker: [1; 32] }))
}

pub fn api_key(number: u8) -> PutApiKey {
    PutApiKey {
        id: kept("key"),
        expected: WriteCondition::Absent,
        hash: Some([number; 32]),
        label: "a key".into(),
        description: String::new(),
        admin: Some(kept("boss")),
        expires_at: 0,
    }
}

fn person_of(world: &World, number: u8) -> Option<Person> {
    world.state.token_by_hash(&[number; 32])?.person.clone()
}

fn enrol(world: &mut World, owner: TotpOwner, owner_revision: LogIndex, keep_token: Option<String>) {
    let new = Some(NewTotp { sealed: vec![1], protocols: vec!["SSH".into()], used_step: 0 });
    let set = SetTotp { owner, new, owner_revision, keep_token };
    world.run(Command::Login(LoginCommand::SetTotp(set))).unwrap();
}

fn bind(world: &mut World, name: &str) -> Reply {
    step(world, PortalStep::Bind(Some(name.into())))
}

fn sign_on(world: &mut World, number: u8, person: Person) -> Reply {
    step(world, PortalStep::SignOn { ticket: ticket(number), person })
}

fn with_bound_user() -> World {
    let mut world = with_portal_at(level::FEATURE_LEVEL);
    bind(&mut world, "Ann").unwrap();
    world
}

#[test]
fn what_a_person_makes_names_that_person_over_any_number_of_steps() {
    let (mut world, revision) = with_boss();
    world.run(log_in(revision)).unwrap();
    world.run(put_token(2, 1)).unwrap();
    world.run(Command::SignOn(Box::new(SignOnCommand::PutApiKey { key: api_key(3), maker: [2; 32] }))).unwrap();

    let update = PutApiKey { expected: WriteCondition::Revision(world.index), hash: None, ..api_key(3) };
    world.run(Command::PutApiKey(PutApiKey { label: "another label".into(), ..update })).unwrap();

    for number in 1..=3 {
        assert_eq!(person_of(&world, number), Some(person("ann", "1")));
    }
}

#[test]
fn a_revoked_token_makes_no_other() {
    let (mut world, revision) = with_boss();
    world.run(log_in(revision)).unwrap();
    world.run(put_token(2, 1)).unwrap();

    world.run(Command::DeleteToken(DeleteToken { name: "token2".into(), expected_revision: None })).unwrap();

    world.run(put_token(3, 2)).unwrap_err();
    world.run(Command::SignOn(Box::new(SignOnCommand::PutApiKey { key: api_key(3), maker: [2; 32] }))).unwrap_err();
    assert!(world.state.token_by_hash(&[3; 32]).is_none());
}

#[test]
fn a_persons_join_token_admits_a_node_unless_it_is_revoked() {
    let (mut world, revision) = with_boss();
    world.run(log_in(revision)).unwrap();
    world.run(make_join_token(2, 60_000)).unwrap();
    world.run(make_join_token(3, 60_000)).unwrap();
    assert_eq!(person_of(&world, 2), Some(person("ann", "1")));

    let name = world.state.token_by_hash(&[2; 32]).unwrap().name.clone();
    world.run(Command::DeleteToken(DeleteToken { name, expected_revision: None })).unwrap();

    let refused = world.run(Command::AdmitNode(admit_node([2; 32], 9)));
    assert_eq!(refused, Err(Refusal::Membership(MembershipRefusal::UnknownToken)));
    world.run(Command::AdmitNode(admit_node([3; 32], 9))).unwrap();
}

#[test]
fn expired_join_tokens_leave_the_list_of_tokens() {
    let (mut world, revision) = with_boss();
    world.run(log_in(revision)).unwrap();
    world.run(make_join_token(2, 1)).unwrap();

    world.run(make_join_token(3, 1)).unwrap();

    assert_eq!([2, 3].map(|number| person_of(&world, number).is_some()), [false, true]);
}

#[test]
fn an_admins_codes_end_and_refuse_sign_ons() {
    let (mut world, revision) = with_boss();
    world.run(log_in(revision)).unwrap();
    let own_token = world.state.token_by_hash(&[1; 32]).unwrap().name.clone();

    enrol(&mut world, TotpOwner::Admin(kept("boss")), revision, Some(own_token));

    let enrolled = world.index;
    assert!(world.state.token_by_hash(&[1; 32]).is_none());
    world.run(log_in(revision)).unwrap_err();
    assert!(world.run(log_in(enrolled)).unwrap_err().to_string().contains("one-time code"));
}

#[test]
fn a_name_has_one_binding_in_any_case() {
    let mut world = with_bound_user();
    world.create("other", spec("homes/other"));
    let other = User::clone(world.state.user(&name("other")).unwrap());

    world.run(PortalStep::Bind(Some("aNN".into())).of(&other)).unwrap_err();
    step(&mut world, PortalStep::Bind(None)).unwrap();
    world.run(PortalStep::Bind(Some("aNN".into())).of(&other)).unwrap();

    sign_on(&mut world, 1, person("ann", "1")).unwrap_err();
}

#[test]
fn a_new_user_of_the_same_name_has_no_binding() {
    let mut world = with_bound_user();
    sign_on(&mut world, 1, person("ann", "1")).unwrap();

    world.run(Command::DeleteUser(DeleteUser { username: name("demo"), expected_revision: None })).unwrap();

    assert!(world.state.binding(&name("demo")).is_none());
    assert!(world.state.binding_of_person(&person("ann", "1")).is_none());
}

#[test]
fn a_link_to_another_entry_of_a_directory_removes_the_binding() {
    let mut world = with_portal_at(level::FEATURE_LEVEL);
    let rules = vec![Rule::CheckedBy("corp".into())];
    update(&mut world, UserPatch { password_hash: Some(None), rules, ..UserPatch::default() });
    bind(&mut world, "ann").unwrap();

    let link = DirectoryLink { username: name("demo"), directory: "corp".into(), entry: "new".into() };
    world.run(Command::Directory(DirectoryCommand::Link(link))).unwrap();

    assert!(world.state.binding(&name("demo")).is_none());
}

#[test]
fn a_restriction_that_comes_after_the_nodes_check_refuses_the_ticket() {
    let restrictions: [fn(&mut World); 3] = [
        |world| update(world, UserPatch { status: Some(Status::Disabled), ..UserPatch::default() }),
        |world| enrol(world, TotpOwner::User(name("demo")), demo(world).revision, None),
        |world| _ = step(world, PortalStep::OpenSetup { needs_password: true, needs_codes: false, hours: 1 }),
    ];

    for restrict in restrictions {
        let mut world = with_bound_user();
        let checked = PortalStep::SignOn { ticket: ticket(1), person: person("ann", "1") }.of(&demo(&world));
        restrict(&mut world);

        world.run(checked).unwrap_err();
        assert_eq!(world.state.binding(&name("demo")).unwrap().pin, None);
    }
}

proptest! {
    /// The model: the first person with the bound name gets the user, whatever that person is called later. Each change
    /// of the binding ends the tickets and their sessions.
    #[test]
    fn bindings_follow_the_model(steps in prop::collection::vec((0..4_u8, 0..2_usize, 0..2_usize), 1..40)) {
        let names = ["ann", "bob"];
        let subjects = ["1", "2"];
        let mut world = with_portal_at(level::FEATURE_LEVEL);
        let mut bound = None;
        let mut pinned = None;
        let mut session = None;

        for (action, who, subject) in steps {
            let name = names[who];
            if action < 2 {
                let is_admitted = pinned.map_or(bound == Some(name), |pinned| pinned == subject);
                let reply = sign_on(&mut world, 1, person(&name.to_uppercase(), subjects[subject]));
                prop_assert_eq!(reply.is_ok(), is_admitted);
                if is_admitted {
                    pinned = Some(subject);
                    session = open_by_ticket(&mut world, 1);
                    prop_assert!(session.is_some());
                }
            } else {
                let new = (action == 2).then_some(name);
                let reply = step(&mut world, PortalStep::Bind(new.map(String::from)));
                prop_assert_eq!(reply.is_ok(), new.or(bound).is_some());
                prop_assert!(session.take().is_none_or(|session| world.cut(session).is_some()));
                bound = new;
                pinned = None;
            }

            prop_assert_eq!(is_valid(&world, 1), pinned.is_some());
            prop_assert_eq!(&State::from_snapshot(world.state.to_snapshot()).unwrap(), &world.state);
        }
    }
}
