//! Tests that imported users appear atomically, steps are idempotent, and an undo restores the former users.

mod edits;
mod held;
mod memory;
mod owners;
mod records;
mod sources;
mod tenants;

use flotilla_model::command::*;
use flotilla_model::event::EventKind;
use flotilla_model::level::{FEATURE_LEVEL, FULL_HISTORY, IMPORTS};
use flotilla_model::*;

use crate::world::{World, kept, name, open_many, spec};

const OLD_HASH: &str = "$1$old";

fn world() -> World {
    let mut world = World::new(3);
    world.run(Command::RaiseFeatureLevel(IMPORTS)).unwrap();
    world
}

fn user(username: &str) -> ImportedUser {
    let spec = UserSpec { password_hash: Some(OLD_HASH.into()), quota_size: 100, ..spec(username) };
    ImportedUser { username: name(username), spec, password: Some([1; 16]) }
}

/// Returns a step with as many users as the levels below `FULL_HISTORY` accept.
fn batch(number: usize) -> RunStep {
    RunStep::Stage((0..100).map(|at| user(&format!("u{number}-{at}"))).collect())
}

impl World {
    fn source(&self) -> &Source {
        self.state.source(&kept("old")).unwrap()
    }

    fn begin(&mut self, plan: u8, to_create: u64) -> Reply {
        let follows = self.state.source(&kept("old")).map_or(0, |source| source.effective_run());
        self.run(Command::BeginRun(BeginRun {
            source: kept("old"),
            plan: [plan; 32],
            follows,
            to_create,
            sealed_key: vec![1],
        }))
    }

    /// Applies a step, and checks the invariants and a snapshot round trip.
    fn step(&mut self, step: RunStep) -> Reply {
        let reply = self.run(Command::AdvanceRun(AdvanceRun { source: kept("old"), run: self.source().run, step }));
        invariant::check_all(&self.state).unwrap();
        assert!(State::from_snapshot(self.state.to_snapshot()).unwrap() == self.state);
        reply
    }

    fn import(&mut self, new: &[&str], changed: Vec<ImportedUser>) {
        self.begin(self.index as u8, new.len() as u64).unwrap();
        self.step(RunStep::Stage(new.iter().map(|name| user(name)).collect())).unwrap();
        self.step(RunStep::Show).unwrap();
        for user in changed {
            let revision = self.state.user(&user.username).unwrap().revision;
            let write = RowWrite { user, revision, secrets: UserSecrets::NONE.clone(), mode: RowMode::Overwrites };
            let change = self.state.row_step(&kept("old"), write);
            self.step(change.clone()).unwrap();
            assert_eq!(self.step(change), Ok(CommandOutput::Nothing));
        }
        self.step(RunStep::Finish).unwrap();
    }

    fn difference(&self, row: &ImportedUser) -> Difference {
        let preview =
            self.state.preview_import(&kept("old"), (row, UserSecrets::NONE), RowMode::KeepsHeld, WallTime(0));
        preview.unwrap().unwrap().1
    }

    fn undo(&mut self, all: bool) {
        assert!((0..20).any(|_| self.step(RunStep::Undo { all }) == Ok(CommandOutput::Nothing)), "it ends");
    }

    fn specs(&self) -> Vec<(Username, UserSpec)> {
        self.state.users_after(None).map(|user| (user.username.clone(), user.spec())).collect()
    }

    fn upgrade(&mut self, username: &str, was: &str, now: &str) {
        self.run(Command::UpgradePassword(UpgradePassword::new(PasswordOwner::User(name(username)), was, now.into())))
            .unwrap();
    }
}

#[test]
fn a_run_that_is_cut_behind_any_step_shows_all_or_none_and_goes_on_or_leaves_nothing() {
    let steps = [batch(0), batch(1), batch(2), RunStep::Show, RunStep::Finish];
    for (cut, goes_on) in (0..=steps.len()).flat_map(|cut| [(cut, true), (cut, false)]) {
        let mut world = world();
        let events = world.state.last_event_number();
        let begun = world.begin(1, 300);
        steps[..cut].iter().for_each(|step| _ = world.step(step.clone()).unwrap());
        assert_eq!(world.specs().len(), if cut > 3 { 300 } else { 0 });
        if goes_on {
            assert_eq!(world.begin(1, 300), begun);
            steps.iter().for_each(|step| _ = world.step(step.clone()).unwrap());
            assert_eq!((world.specs().len(), world.state.last_event_number()), (300, events + 3));
        } else {
            world.undo(false);
            assert!(world.step(batch(0)).is_err(), "a step that comes late");
            assert_eq!((world.state.hashes_of_users().len(), world.state.accounts().count()), (0, 0));
            assert!(world.state.last_event_number() <= events + 4);
        }
    }
}

#[test]
fn a_staged_user_holds_its_name_and_is_nobody_yet() {
    let mut world = world();
    world.create("taken", spec("elsewhere"));
    world.begin(1, 2).unwrap();
    let staged = world.step(RunStep::Stage(vec![user("ann"), user("taken")]));
    assert!(matches!(staged, Ok(CommandOutput::StagedUpTo { username, .. }) if username == name("taken")));
    let (Command::OpenSession(open), at) = (world.open_command("taken"), world.index) else { unreachable!() };
    let (id, open) =
        (world.id(1), OpenSession { username: name("ann"), incarnation: at, credential_revision: at, ..open });
    let nobody = Err(Refusal::UserNotFound { username: name("ann") });
    assert_eq!(world.run_as(id, Command::OpenSession(open)), nobody);
    assert_eq!(world.update("ann", UserPatch::default()), nobody);
    let by_hand = world.run(Command::CreateUser(CreateUser { username: name("ann"), spec: spec("x") }));
    assert!(matches!(by_hand, Err(Refusal::Import(ImportRefusal::BeingImported { .. }))));
    assert_eq!(world.step(RunStep::Show), Err(ImportRefusal::NotShown { staged: 1, of: 2 }.into()));
    assert_eq!(world.begin(2, 1), Err(ImportRefusal::RunOpen { name: kept("old") }.into()));
}

#[test]
fn an_upgraded_password_is_no_change_to_sessions_revisions_or_the_next_run() {
    let mut world = world();
    world.import(&["ann"], vec![]);
    let session = world.open(1, "ann").unwrap();
    let before = User::clone(world.state.user(&name("ann")).unwrap());
    world.upgrade("ann", OLD_HASH, "$argon2id$first");
    assert!(world.last.events.is_empty());
    world.upgrade("ann", OLD_HASH, "$argon2id$second");
    let password_hash = Some("$argon2id$first".to_owned());
    assert_eq!(**world.state.user(&name("ann")).unwrap(), User { password_hash: password_hash.clone(), ..before });
    assert_eq!(world.difference(&user("ann")), Difference::default());
    let mut described = user("ann");
    described.spec.description = "new".into();
    world.import(&[], vec![described]);
    world.undo(false);
    assert_eq!((world.cut(session), &world.specs()[0].1.password_hash), (None, &password_hash));
    let mut other = ImportedUser { password: Some([2; 16]), ..user("ann") };
    other.spec.password_hash = Some("$1$other".into());
    assert_eq!(world.difference(&other), Difference { fields: vec!["password".into()], cuts: true });
}

#[test]
fn an_undo_puts_back_what_was_there_and_leaves_edits_by_hand() {
    let mut world = world();
    world.create("own", spec("own"));
    world.import(&["ann", "bob"], vec![]);
    let before = world.specs();
    world.import(
        &["cid"],
        vec![ImportedUser { spec: spec("moved"), password: Some([2; 16]), ..user("ann") }, user("own")],
    );
    // This is the most sessions that are cut individually. Apply asserts the bound on rows.
    ["ann", "cid"].into_iter().for_each(|user| open_many(&mut world, user, 360, |_| {}));
    world.undo(false);
    assert_eq!(world.specs(), before);
    assert!(world.state.live_sessions().all(|session| world.cut(session.id).is_some()));
    world.update("bob", UserPatch { max_sessions: Some(3), ..UserPatch::default() }).unwrap();
    let standings = ["ann", "bob", "cid", "own"].map(|user| world.state.import_state(&kept("old"), &name(user)));
    assert_eq!(standings, [ImportState::InStep, ImportState::EditedByHand, ImportState::Free, ImportState::MadeByHand]);
    world.undo(true);
    assert_eq!(Vec::from_iter(world.specs().into_iter().map(|user| user.0)), ["bob", "own"].map(name));
    assert_eq!((world.source().counts.undone, world.source().counts.left), (1, 1));
}

/// Creates three users in every combination of nested homes, quotas and write access. A home with a quota may contain
/// no other home, and may lie only inside homes of read-only users without a quota.
#[test]
fn only_a_reader_without_a_quota_stands_above_a_quota() {
    let kinds = (0..12).map(|n| (["a", "a/b", "a/b/c"][n / 4], n & 1 == 1, n & 2 == 2)).collect::<Vec<_>>();
    let spec_of = |(home, limited, writes): (&str, bool, bool)| UserSpec {
        quota_size: limited.into(),
        permissions: [
            ("/".into(), vec![Permission::List]),
            ("/in".into(), Vec::from_iter(writes.then_some(Permission::Delete))),
        ]
        .into(),
        ..spec(home)
    };
    let above =
        |outer: (&str, bool, bool), inner: (&str, bool, bool)| outer.0 < inner.0 && (outer.1 || inner.1 && outer.2);
    for picks in (0..12 * 12 * 12).map(|n| [n / 144, n / 12 % 12, n % 12]) {
        let (mut world, mut there) = (world(), Vec::new());
        for (username, kind) in ["x", "y", "z"].into_iter().zip(picks.map(|pick| kinds[pick])) {
            // Create the user without rights or quota first, to test that adding them later is checked too.
            let made = world.run(Command::CreateUser(CreateUser {
                username: name(username),
                spec: spec_of((kind.0, false, false)),
            }));
            let replace = ReplaceUser {
                username: name(username),
                expected_revision: None,
                spec: spec_of(kind),
                keep_password: false,
            };
            let fits = there.iter().all(|other| !above(*other, kind) && !above(kind, *other));
            assert_eq!(world.run(Command::ReplaceUser(replace)).is_ok(), fits, "{kind:?} beside {there:?}");
            there.extend(made.ok().map(|_| if fits { kind } else { (kind.0, false, false) }));
            invariant::check_all(&world.state).unwrap();
        }
    }
}

#[test]
fn a_user_that_was_taken_over_is_put_back_after_any_number_of_runs() {
    let mut world = world();
    world.run(Command::RaiseFeatureLevel(FEATURE_LEVEL)).unwrap();
    world.create("hand", spec("hand"));
    let by_hand = world.specs();
    let with = |comment: &str| ImportedUser {
        spec: UserSpec { description: comment.into(), ..user("hand").spec },
        ..user("hand")
    };
    world.import(&[], vec![with("first")]);
    world.import(&[], vec![with("second")]);
    let second = world.specs();
    world.import(&[], vec![with("third")]);
    world.undo(false);
    assert_eq!(world.specs(), second);
    world.import(&[], vec![with("fourth")]);
    world.undo(true);
    assert_eq!(world.specs(), by_hand);
}

#[test]
fn each_imported_user_has_an_event_and_so_has_its_undo() {
    let mut world = world();
    world.run(Command::RaiseFeatureLevel(FULL_HISTORY)).unwrap();
    world.begin(1, MAX_STAGED_USERS as u64).unwrap();
    assert!(matches!(world.step(batch(0)), Err(Refusal::Invalid(_))));
    let users = Vec::from_iter((0..MAX_STAGED_USERS).map(|at| user(&format!("u{at:02}"))));
    for step in [RunStep::Stage(users.clone()), RunStep::Stage(users.clone()), RunStep::Show, RunStep::Finish] {
        world.step(step).unwrap();
    }
    world.undo(false);
    let facts = world.state.events_after(0).unwrap().map(|event| &event.fact);
    let facts = Vec::from_iter(facts.filter(|fact| fact.username().is_some()));
    assert_eq!(facts.len(), 2 * users.len());
    for (at, ImportedUser { username, spec, .. }) in users.into_iter().enumerate() {
        let undone = facts[MAX_STAGED_USERS + at];
        assert!(matches!(undone, EventKind::UserImportUndone { .. }) && undone.username() == Some(&username));
        assert_eq!(*facts[at], EventKind::UserImported { username, source: kept("old"), changes: spec.as_changes() });
    }
    assert!(!format!("{facts:?}").contains(OLD_HASH));
}
