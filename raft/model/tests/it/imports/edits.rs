//! Tests how the logs of earlier feature levels merge rows into edited users.

use flotilla_model::command::*;
use flotilla_model::level::{ACCOUNTS, IMPORT_REVOCATIONS, MERGES_IMPORTS};
use flotilla_model::*;

use super::user;
use crate::world::{World, kept, name};

fn keys(names: &str) -> Vec<String> {
    names.split_whitespace().map(|key| format!("ssh-ed25519 {key}")).collect()
}

fn row(change: impl FnOnce(&mut UserSpec)) -> ImportedUser {
    let mut row = user("ann");
    row.spec.public_keys = keys("a b");
    change(&mut row.spec);
    row
}

/// Returns a cluster at `level` with the imported user `ann`, who has the keys `a` and `b`.
fn imported_at(level: u32) -> World {
    let mut world = World::new(3);
    world.run(Command::RaiseFeatureLevel(level)).unwrap();
    world.import(&["ann"], vec![]);
    world.import(&[], vec![row(|_| {})]);
    world
}

impl World {
    fn ann(&self) -> UserSpec {
        self.state.user(&name("ann")).unwrap().spec()
    }

    /// Makes a run with one step on `ann`, and sends the step twice.
    fn run_on_ann(&mut self, step: impl FnOnce(LogIndex) -> RunStep) {
        self.begin(self.index as u8, 0).unwrap();
        self.step(RunStep::Show).unwrap();
        let step = step(self.state.user(&name("ann")).unwrap().revision);
        self.step(step.clone()).unwrap();
        let _ = self.step(step);
        self.step(RunStep::Finish).unwrap();
    }

    fn merge(&mut self, row: ImportedUser) {
        let (user, secrets) = (Box::new(row), UserSecrets::NONE.clone());
        self.run_on_ann(|revision| RunStep::Merge { user, revision, secrets });
    }

    fn edit(&mut self, patch: UserPatch) {
        self.update("ann", patch).unwrap();
    }
}

#[test]
fn an_edited_user_follows_its_source_in_all_other_fields() {
    let mut world = imported_at(MERGES_IMPORTS);
    world.edit(UserPatch { max_sessions: Some(9), ..UserPatch::default() });
    let session = world.open(1, "ann").unwrap();
    let changed = row(|spec| {
        (spec.public_keys, spec.password_hash) = (Vec::new(), Some("$1$new".into()));
        (spec.quota_size, spec.max_sessions) = (5, 2);
    });
    world.merge(ImportedUser { password: Some([2; 16]), ..changed.clone() });
    let expected = UserSpec { max_sessions: 9, ..changed.spec };
    assert_eq!(world.ann(), expected, "broken promise P3");
    assert_eq!(world.cut(session), Some(CutReason::CredentialChanged));
    world.undo(false);
    assert_eq!(world.ann(), expected);
}

#[test]
fn a_key_that_either_side_has_removed_stays_removed() {
    let mut world = imported_at(MERGES_IMPORTS);
    world.edit(UserPatch { public_keys: Some(keys("b own")), ..UserPatch::default() });
    world.merge(row(|spec| spec.public_keys = vec!["ssh-ed25519 a renamed".into(), "ssh-ed25519 c".into()]));
    assert_eq!(world.ann().public_keys, keys("own c"), "broken promise P3");
}

#[test]
fn an_admins_password_lasts_until_the_source_changes_its_own() {
    let mut world = imported_at(MERGES_IMPORTS);
    world.edit(UserPatch { password_hash: Some(Some("$1$own".into())), ..UserPatch::default() });
    world.merge(row(|spec| spec.quota_size = 1));
    assert_eq!(world.ann().password_hash.as_deref(), Some("$1$own"));
    world.merge(ImportedUser { password: None, ..row(|spec| spec.password_hash = None) });
    assert_eq!(world.ann().password_hash, None, "broken promise P3");
}

#[test]
fn each_side_ends_only_its_own_disabling() {
    let mut world = imported_at(MERGES_IMPORTS);
    let by_hand = |status| UserPatch { status: Some(status), ..UserPatch::default() };
    let says = |world: &mut World, status| {
        world.merge(row(|spec| spec.status = status));
        world.ann().status
    };
    world.edit(UserPatch { max_sessions: Some(9), ..UserPatch::default() });
    world.run_on_ann(|revision| RunStep::Disable { username: name("ann"), revision });
    assert_eq!(says(&mut world, Status::Enabled), Status::Enabled);
    assert_eq!(says(&mut world, Status::Disabled), Status::Disabled);
    world.edit(by_hand(Status::Enabled));
    assert_eq!(says(&mut world, Status::Disabled), Status::Disabled, "broken promise P3");
    world.edit(by_hand(Status::Disabled));
    assert_eq!(says(&mut world, Status::Enabled), Status::Disabled, "broken promise P3");
}

#[test]
fn a_sooner_expiry_wins_over_an_edit() {
    let (mut world, far) = (imported_at(MERGES_IMPORTS), u64::MAX / 4);
    world.edit(UserPatch { expiration_date: Some(far), ..UserPatch::default() });
    for (given, expected) in [(far + 1, far), (far - 1, far - 1)] {
        world.merge(row(|spec| spec.expiration_date = given));
        assert_eq!(world.ann().expiration_date, expected);
    }
}

#[test]
fn a_user_edited_before_the_level_keeps_only_the_keys_that_both_sides_have() {
    let mut world = imported_at(ACCOUNTS);
    world.edit(UserPatch { max_sessions: Some(9), public_keys: Some(keys("b own")), ..UserPatch::default() });
    world.run(Command::RaiseFeatureLevel(MERGES_IMPORTS)).unwrap();
    world.merge(row(|_| {}));
    assert_eq!((world.ann().public_keys, world.ann().max_sessions), (keys("b"), 9));
    world.merge(row(|spec| spec.quota_size = 7));
    assert_eq!(world.ann().quota_size, 7);
}

#[test]
fn narrower_access_at_the_source_replaces_a_wider_edit_also_from_before_the_level() {
    let only = |rights: &[Permission]| [("/".to_owned(), rights.to_vec())].into();
    for level in [ACCOUNTS, MERGES_IMPORTS] {
        let mut world = imported_at(level);
        let filters = Filters { denied_protocols: vec!["FTP".into()], ..Filters::default() };
        let permissions = Some(only(&[Permission::List, Permission::Upload]));
        world.edit(UserPatch { permissions, filters: Some(filters), ..UserPatch::default() });
        world.run(Command::RaiseFeatureLevel(MERGES_IMPORTS)).unwrap();
        world.merge(row(|spec| {
            spec.permissions = only(&[Permission::List]);
            spec.filters.allowed_ip = vec!["10.0.0.0/8".into()];
        }));
        let UserSpec { permissions, filters, .. } = world.ann();
        assert_eq!(permissions, only(&[Permission::List]));
        assert_eq!([filters.allowed_ip, filters.denied_protocols], [["10.0.0.0/8"], ["FTP"]]);
    }
}

#[test]
fn a_new_user_under_an_imported_name_does_not_follow_the_source() {
    let mut world = imported_at(MERGES_IMPORTS);
    world.edit(UserPatch { max_sessions: Some(9), ..UserPatch::default() });
    world.run(Command::DeleteUser(DeleteUser { username: name("ann"), expected_revision: None })).unwrap();
    world.create("ann", row(|_| {}).spec);
    assert!(!world.state.follows_source(&kept("old"), &name("ann")));
}

#[test]
fn a_row_that_is_not_imported_takes_only_the_sources_credentials_away() {
    for (own, left) in [("a b", "b"), ("a b own", "b own")] {
        let mut world = imported_at(MERGES_IMPORTS);
        world.edit(UserPatch { public_keys: Some(keys(own)), ..UserPatch::default() });
        let ann = world.state.user(&name("ann")).unwrap();
        assert_eq!(world.state.revocation(ann, None, Some(&[[9; 16], [1; 16]])), LostCredentials::default());
        let revoked = world.state.revocation(ann, Some(&keys("b new")), Some(&[[2; 16]]));
        world.run_on_ann(|revision| RunStep::Revoke { username: name("ann"), revision, revoked });
        assert_eq!((world.ann().public_keys, world.ann().password_hash), (keys(left), None), "broken promise P3");
    }
}

#[test]
fn a_source_is_failing_until_a_round_succeeds() {
    let mut world = imported_at(MERGES_IMPORTS);
    for failure in [Some("no connection"), Some("a question"), None] {
        world.step(RunStep::Report { failure: failure.map(String::from) }).unwrap();
        assert_eq!(world.state.import_failure(&kept("old")).map(|row| row.reason.as_str()), failure);
    }
    assert!(imported_at(ACCOUNTS).step(RunStep::Report { failure: None }).is_err());
}

/// Returns `ann` after the source has given `last`, an admin has set `own`, and the source has changed to `now`.
fn after_both_changed<T>(set: impl Fn(&mut UserSpec, T), [last, own, now]: [T; 3]) -> UserSpec {
    let mut world = imported_at(IMPORT_REVOCATIONS);
    world.import(&[], vec![row(|spec| set(spec, last))]);
    world.edit(row(|spec| set(spec, own)).spec.into());
    world.merge(row(|spec| set(spec, now)));
    world.ann()
}

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(String::from).collect()
}

#[test]
fn a_revoked_address_leaves_each_range_that_contains_it() {
    for (values, left) in [
        (["10.0.0.1", "10.0.0.1 10.0.0.3", "10.0.0.4"], "10.0.0.3 10.0.0.4"),
        (["10.0.0.1 10.0.0.2", "10.0.0.0/8 ::1", "10.0.0.2"], "10.0.0.2 ::1"),
        (["10.0.0.0/8", "10.1.0.0/16", "10.0.0.0/9"], "10.1.0.0/16"),
        (["10.0.0.1 10.0.0.2", "", "10.0.0.2"], "10.0.0.2"),
    ] {
        let ann = after_both_changed(|spec, list| spec.filters.allowed_ip = list, values.map(words));
        assert_eq!(ann.filters.allowed_ip, words(left), "broken promise P3: {values:?}");
    }
}

#[test]
fn shorter_hours_at_the_source_cut_an_edited_period() {
    let period = |from_minute, to_minute| vec![AccessTime { day_of_week: 1, from_minute, to_minute }];
    let values = [period(480, 1080), period(600, 1080), period(480, 720)];
    let ann = after_both_changed(|spec, times| spec.rules.access_times = times, values);
    assert_eq!(ann.rules.access_times, period(600, 720), "broken promise P3");
}

#[test]
fn a_revoked_file_pattern_takes_the_edits_that_overlap_it() {
    let only = |names: &str| vec![FilePatterns { path: "/".into(), allowed: words(names), ..FilePatterns::default() }];
    let values = ["*.csv *.xml", "*.csv *.xml *.pdf pay*", "*.xml"].map(only);
    let ann = after_both_changed(|spec, entries| spec.rules.file_patterns = entries, values);
    assert_eq!(ann.rules.file_patterns, only("*.xml *.pdf"), "broken promise P3");
}

#[test]
fn a_revoked_permission_leaves_an_admins_wildcard_entry() {
    let with =
        |path: &str, held| rights::Permissions::from([("/".into(), vec![Permission::Any]), (path.into(), vec![held])]);
    let values = [with("/in", Permission::Any), with("/*/new", Permission::Upload), with("/in", Permission::List)];
    let ann = after_both_changed(|spec, permissions| spec.permissions = permissions, values);
    assert!(rights::rights_in(&ann.permissions, b"/in/new").is_empty(), "broken promise P3");
    assert_eq!(rights::rights_in(&ann.permissions, b"/in"), [Permission::List], "broken promise P3");
}

#[test]
fn the_end_of_a_suspension_restores_the_status_that_an_admin_has_set() {
    for status in [Status::Enabled, Status::Disabled] {
        let mut world = imported_at(IMPORT_REVOCATIONS);
        let session = world.open(1, "ann").unwrap();
        world.begin(0, 0).unwrap();
        world.step(RunStep::Suspend { username: name("ann"), reason: "why".into(), locks_out: true }).unwrap();
        assert_eq!(world.cut(session), Some(CutReason::UserDisabled));

        world.edit(UserPatch { status: Some(status), max_sessions: Some(9), ..UserPatch::default() });
        assert_eq!(world.state.user(&name("ann")).unwrap().status, Status::Disabled);

        world.step(RunStep::Show).unwrap();
        world.step(RunStep::Resume { username: name("ann") }).unwrap();
        assert_eq!(world.state.user(&name("ann")).unwrap().status, status);
    }
}

#[test]
fn a_followed_import_has_stopped_once_its_round_is_overdue() {
    let mut world = imported_at(IMPORT_REVOCATIONS);
    world.step(RunStep::Follow { due_in_ms: Some(60_000) }).unwrap();
    let due_at = world.state.followed_source(&kept("old")).unwrap().due_at;
    let stopped = [due_at, due_at + 1].map(|now| world.state.import_has_stopped(&kept("old"), WallTime(now)));
    assert_eq!(stopped, [false, true]);

    world.step(RunStep::Follow { due_in_ms: None }).unwrap();
    assert!(!world.state.import_has_stopped(&kept("old"), WallTime(due_at + 1)));
    assert!(imported_at(IMPORT_REVOCATIONS - 1).step(RunStep::Follow { due_in_ms: None }).is_err());
}

#[test]
fn a_row_is_another_user_by_its_date_or_else_by_a_disabled_users_role() {
    let signs = |world: &World| {
        [(None, 7), (None, 8), (None, 0), (Some("other"), 7), (Some("other"), 0)].map(|(role, created_at)| {
            let row = row(|spec| spec.role = role.map(kept));
            world.state.sign_of_another_user(&kept("old"), &row, created_at).unwrap_or_default()
        })
    };
    for is_disabled in [false, true] {
        let mut world = imported_at(IMPORT_REVOCATIONS);
        world.step(RunStep::NoteRows(vec![(name("ann"), 7)])).unwrap();
        if is_disabled {
            world.run_on_ann(|revision| RunStep::Disable { username: name("ann"), revision });
        }
        let expected = ["", "created_at", "", "", if is_disabled { "role" } else { "" }];
        assert_eq!(signs(&world), expected);

        world.run(Command::DeleteUser(DeleteUser { username: name("ann"), expected_revision: None })).unwrap();
        assert_eq!(signs(&world), [""; 5]);

        world.import(&["ann"], vec![]);
        assert_eq!(signs(&world), [""; 5]);
    }
    assert!(imported_at(IMPORT_REVOCATIONS - 1).step(RunStep::NoteRows(Vec::new())).is_err());
}
