//! Tests how sessions enter and leave the accounts of folders (protocol rules 17.4 and 17.5).

use super::*;

#[test]
fn only_a_living_session_with_the_mount_enters() {
    let (mut world, account, ann) = shared();
    let bob = guest(&mut world, 2, "bob", "shared");
    assert_eq!(grant(&mut world, ann, account, 1), Err(Refusal::Account(AccountRefusal::NoSession)));
    world.close(bob).unwrap();
    assert_eq!(enter(&mut world, bob, account), Err(Refusal::SessionNotFound { session: bob }));
    mount(&mut world, "ann", &[]).unwrap();
    let later = world.open(1, "ann").unwrap();
    assert_eq!(enter(&mut world, later, account), Err(Refusal::Account(AccountRefusal::NotMounted)));
    mount(&mut world, "ann", &["shared"]).unwrap();
    assert_eq!(enter(&mut world, ann, account), Err(Refusal::SessionNotFound { session: ann }));
    assert!(world.state.account(account).unwrap().holders.is_empty());
}

#[test]
fn a_repeated_enter_or_leave_counts_once_and_a_visit_outlasts_its_folder() {
    let (mut world, account, ann) = shared();
    let id = world.id(1);
    for _ in 0..2 {
        world.run_as(id, visit(ann, account, VisitStep::Enter)).unwrap();
    }
    enter(&mut world, ann, account).unwrap();
    world.close(ann).unwrap();
    delete_user(&mut world, "ann");
    delete_folder(&mut world, "shared").unwrap();
    for (number, is_kept) in [(2, true), (2, true), (3, false)] {
        send(&mut world, ann, visit(ann, account, VisitStep::Leave(number))).unwrap();
        assert_eq!(world.state.account(account).is_some(), is_kept);
    }
}

#[test]
fn visits_are_bounded_and_those_of_a_dead_epoch_go_in_slices_while_its_grants_stay() {
    let (mut world, account, ann) = shared();
    let refused = (0..2_000).find_map(|_| {
        let id = world.id(1);
        world.run_as(id, visit(ann, account, VisitStep::Enter)).err()
    });
    assert_eq!((refused, world.state.visits().count()), (Some(Refusal::Account(AccountRefusal::TooManyVisits)), 1_024));
    assert_eq!(grant(&mut world, ann, account, 6), Ok(true));
    world.expire(1).unwrap();
    for _ in 0..5 {
        assert!(world.last.rows_touched < 400);
        invariant::check_all(&world.state).unwrap();
        world.entry(Vec::new());
    }
    let row = world.state.account(account).unwrap();
    assert_eq!((world.state.visits().count(), row.taken().bytes), (0, 6));
    assert_eq!((world.state.wants_scan(row), world.state.scan_rank(row)), (true, (1, 400)));
}

#[test]
fn a_restored_cluster_keeps_the_folder_and_counts_its_grants_as_used() {
    let (mut world, account, ann) = shared();
    enter(&mut world, ann, account).unwrap();
    assert_eq!(grant(&mut world, ann, account, 6), Ok(true));
    let state = world.state.restored("new", &Default::default(), put_node(1), WallTime(world.wall)).unwrap();
    invariant::check_all(&state).unwrap();
    assert_eq!((state.visits().count(), state.account(account).unwrap().used.bytes), (0, 6));
}

#[test]
fn an_upload_is_kept_in_a_folder_while_its_user_has_the_mount() {
    let (mut world, account, ann) = shared();
    let note =
        |file: &str, step| visit(ann, account, VisitStep::Upload(UploadCommand::Note { file: file.into(), step }));
    assert_eq!(send(&mut world, ann, note("a", NoteStep::Forget)), Err(Refusal::Account(AccountRefusal::NoSession)));
    enter(&mut world, ann, account).unwrap();
    for file in ["a", "b"] {
        let target = UploadTarget { folder: CreditedInode { inode: 1, birth_ns: 1 }, name: file.into() };
        send(&mut world, ann, note(file, NoteStep::Begin(target))).unwrap();
        send(&mut world, ann, note(file, NoteStep::Synced { length: 2, keep_ms: 1_000, is_over: true })).unwrap();
    }
    world.run(Command::RemoveUpload(RemoveUpload { username: name("ann"), file: "a".into(), role: None })).unwrap();
    assert!(world.state.resumable_uploads(account).map(|noted| &noted.file).eq(["b"]));
    mount(&mut world, "ann", &[]).unwrap();
    assert_eq!(world.state.resumable_uploads(account).count(), 0);
}
