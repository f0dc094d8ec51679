//! Tests the import and the undo of roles, folders, groups, list entries and secrets.

use super::*;
use crate::world::{group_spec, put_node, root};

fn folder(name: &str) -> ImportedRecord {
    ImportedRecord::Folder(kept(name), FolderSpec { root: Some(root(name)), ..FolderSpec::default() }.into())
}

fn group(folders: &[&str]) -> ImportedRecord {
    ImportedRecord::Group(kept("staff"), GroupSpec { is_active: true, ..group_spec(folders) }.into())
}

fn member(username: &str) -> ImportedUser {
    let mut user = user(username);
    user.spec.groups.push(MemberOf { group: kept("staff"), membership: Membership::Primary });
    user
}

fn secrets(byte: u8) -> UserSecrets {
    UserSecrets { filesystem: Some(vec![byte]), totp: None }
}

impl World {
    fn import_all(&mut self, records: &[ImportedRecord], users: Vec<ImportedUser>) {
        self.begin(self.index as u8, users.len() as u64).unwrap();
        for record in records {
            let step = RunStep::Record { record: record.clone(), revision: self.state.record_revision(&record.key()) };
            self.step(step.clone()).unwrap();
            assert_eq!(self.step(step), Ok(CommandOutput::Nothing));
        }
        self.run(Command::UpdateMembers(kept("staff"))).unwrap();
        for step in [RunStep::Stage(users), RunStep::Show, RunStep::Finish] {
            self.step(step).unwrap();
        }
    }

    fn import_secrets(&mut self, secrets: UserSecrets) {
        self.begin(self.index as u8, 0).unwrap();
        let revision = self.state.user(&name("ann")).unwrap().revision;
        let write = RowWrite { user: user("ann"), revision, secrets, mode: RowMode::Overwrites };
        for step in [RunStep::Show, self.state.row_step(&kept("old"), write), RunStep::Finish] {
            self.step(step).unwrap();
        }
    }

    fn store_secrets(&self) -> Vec<u8> {
        self.state.filesystems().flat_map(|secret| secret.sealed.clone()).collect()
    }

    fn standing_of(&self, record: &ImportedRecord) -> ImportState {
        self.state.record_state(&kept("old"), &record.key())
    }
}

#[test]
fn an_undo_removes_more_records_than_fit_one_command() {
    let mut world = World::current(1);
    let mut records = Vec::from_iter((0..60).map(|at| folder(&format!("f{at}"))));
    records.extend([
        group(&["f0"]),
        ImportedRecord::Role(kept("tenant"), RoleSpec::default()),
        ImportedRecord::ListEntry(
            "192.0.2.9/24".parse().unwrap(),
            BanSpec::from_sftpgo(2, 2, 0, String::new()).unwrap(),
        ),
    ]);
    world.import_all(&records, vec![member("ann")]);
    assert!(records.iter().all(|record| world.standing_of(record) == ImportState::InStep));
    world.undo(false);
    assert!(records.iter().all(|record| world.standing_of(record) == ImportState::Free));
    assert_eq!((world.source().counts.undone, world.source().counts.left), (64, 0));
}

#[test]
fn a_removed_list_entry_is_free_and_an_undo_spares_its_successor() {
    let range = "192.0.2.0/24".parse().unwrap();
    let spec = |mode| BanSpec::from_sftpgo(2, mode, 0, String::new()).unwrap();
    let (safe, block) = (ImportedRecord::ListEntry(range, spec(1)), ImportedRecord::ListEntry(range, spec(2)));
    let mut world = World::current(1);
    world.import_all(&[group(&[]), safe.clone()], Vec::new());

    world.begin(world.index as u8, 0).unwrap();
    let revision = world.state.record_revision(&safe.key());
    assert!(world.step(RunStep::RemoveListEntry { range, revision: revision + 1 }).is_err());
    world.step(RunStep::RemoveListEntry { range, revision }).unwrap();
    assert_eq!(world.step(RunStep::RemoveListEntry { range, revision }), Ok(CommandOutput::Nothing));
    assert_eq!(world.standing_of(&safe), ImportState::Free);

    world.run(block.put(0)).unwrap();
    world.undo(false);
    assert_eq!(world.standing_of(&safe), ImportState::MadeByHand);
    assert_eq!(world.state.list_entry(range).unwrap().spec, spec(2));
}

#[test]
fn an_undo_deletes_a_folder_only_after_the_members_have_lost_it() {
    let mut world = World::current(1);
    world.import_all(&[group(&[])], vec![member("ann")]);
    world.import_all(&[folder("new"), group(&["new"])], Vec::new());
    for _ in 0..5 {
        world.step(RunStep::Undo { all: false }).unwrap();
    }
    assert!(world.source().is_open());
    world.run(Command::UpdateMembers(kept("staff"))).unwrap();
    world.undo(false);
    assert_eq!(world.state.user(&name("ann")).unwrap().rules.mounts, []);
    assert_eq!(
        [folder("new"), group(&[])].map(|one| world.standing_of(&one)),
        [ImportState::Free, ImportState::InStep]
    );
}

#[test]
fn an_undo_leaves_records_that_are_edited_or_in_use() {
    let mut world = World::current(1);
    world.import_all(&[folder("used"), group(&[])], Vec::new());
    let edited = group(&["used"]);
    world.run(edited.put(world.state.record_revision(&edited.key()))).unwrap();
    world.undo(true);
    assert_eq!((world.source().counts.undone, world.source().counts.left), (0, 2));
    assert_eq!(world.state.record_difference(&edited), Some(Difference::default()));
}

#[test]
fn a_group_change_is_no_new_password() {
    let mut world = World::current(1);
    world.import_all(&[group(&[])], vec![member("ann")]);
    world.upgrade("ann", OLD_HASH, "$argon2id$new");
    let mut narrowed = GroupSpec { is_active: true, ..GroupSpec::default() };
    narrowed.settings.filters.denied_protocols.push("FTP".into());
    world.import_all(&[ImportedRecord::Group(kept("staff"), narrowed.into())], Vec::new());
    assert_eq!(world.difference(&member("ann")), Difference::default());
}

#[test]
fn former_keys_of_a_store_outlast_a_restore_and_come_back_with_an_undo() {
    let mut world = World::current(1);
    let change = UserChange::Create(CreateUser { username: name("ann"), spec: spec("ann") });
    world.run(Command::WithFilesystem(WithFilesystem { change, sealed: vec![1] })).unwrap();
    world.import_secrets(secrets(2));
    world.import_secrets(secrets(3));
    assert!(world.state.filesystems().all(|secret| secret.sealed_as() == "~ann"));
    let sealed = world.state.filesystems().map(|secret| (secret.name.clone(), Vec::new())).collect();
    assert_eq!(world.state.restored("new", &sealed, put_node(1), WallTime(0)).unwrap().filesystems().count(), 3);
    world.undo(false);
    assert_eq!(world.store_secrets(), [2, 1]);
    world.undo(true);
    assert_eq!(world.store_secrets(), [1]);
}

#[test]
fn a_full_step_of_users_with_secrets_fits_a_command_and_leaves_none_when_discarded() {
    let mut world = World::current(1);
    let totp = Some(NewTotp { sealed: vec![2], protocols: vec!["SSH".into()], used_step: 0 });
    let both = UserSecrets { totp, ..secrets(1) };
    let count = MAX_STAGED_USERS / world.state.staging_weight(&user("ann"), &both);
    world.begin(1, count as u64).unwrap();
    world.step(RunStep::StageWith((0..count).map(|at| (user(&format!("u{at}")), both.clone())).collect())).unwrap();
    assert_eq!(world.store_secrets().len(), 2 * count);
    world.undo(false);
    assert_eq!((world.store_secrets().len(), world.state.totps().count()), (0, 0));
}
