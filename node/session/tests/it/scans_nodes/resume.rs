//! Tests that an interrupted upload is kept for its user, counted once, and resumed through any node (protocol section
//! 11).

use flotilla_model::{UserPatch, command::DeleteUser};

use super::*;
use crate::house::{get, list, put};

impl Town {
    /// Begins an upload of `content`, and waits until the Raft log records it as resumable. It writes one extra byte,
    /// because an interrupted upload loses its last byte.
    async fn noted(&self, node: usize, path: &str, content: &[u8]) -> (AdmittedSession, Arc<dyn OpenFile>) {
        let admitted = self.session(node).await;
        let file = begin(admitted.session(), path, &[content, b"?"].concat()).await;
        let is_noted = || {
            admitted.session().connection().note_received();
            let (state, writer) = (self.fleet.state(), Some(admitted.session().id()));
            state.noted_uploads(self.account().id).iter().any(|noted| noted.writer == writer && noted.length > 0)
        };
        eventually("its length is noted", is_noted).await;
        (admitted, file)
    }

    async fn interrupt(&self, path: &str, content: &[u8]) {
        cut(self.noted(0, path, content).await.0).await;
    }
}

async fn cut(admitted: AdmittedSession) {
    admitted.session().finish("the line broke");
    admitted.session().closed().await;
}

async fn append(session: &Session, content: &[u8]) -> Result<Arc<dyn OpenFile>, FileError> {
    let file = session.open(b"/f", OpenFlags { append: true, truncate: false, ..WRITE }, SetStat::default()).await?;
    file.write(0, content.to_vec().into()).await.map(|()| file)
}

async fn size(admitted: &AdmittedSession, path: &str) -> Option<u64> {
    admitted.session().stat(path.as_bytes()).await.ok().map(|found| found.size)
}

#[tokio::test]
async fn kept_resumed_cut_and_resumed_again_it_is_whole_and_counted_once() {
    let town = Town::of_today().await;
    let (first, file) = town.noted(0, "/f", b"one ").await;
    file.write(100, b"behind a gap"[..].into()).await.unwrap();
    cut(first).await;
    town.assert_counts(4, 1).await;
    let second = town.session(1).await;
    assert_eq!((size(&second, "/f").await, list(second.session(), "/").await.unwrap()), (Some(4), vec!["f".into()]));
    for refused in [get(second.session(), "/f").await.map(drop), second.session().rename(b"/f", b"/g").await] {
        assert!(refused.unwrap_err().to_string().contains("interrupted upload, 4 bytes"));
    }
    append(second.session(), b"two ?").await.unwrap();
    cut(second).await;
    town.assert_counts(8, 1).await;
    assert_eq!(town.on_disk("f"), None);
    append(town.session(0).await.session(), b"three").await.unwrap().close().await.unwrap();
    assert_eq!(town.on_disk("f").unwrap(), b"one two three");
    town.assert_counts(13, 1).await;
    assert_eq!(town.fleet.state().all_uploads().count(), 0);
}

#[tokio::test]
async fn of_two_clients_that_resume_one_is_refused_also_when_the_other_has_finished() {
    let town = Town::of_today().await;
    town.interrupt("/f", b"one ").await;
    let all = [town.session(0).await, town.session(1).await, town.session(1).await];
    for client in &all {
        assert_eq!(size(client, "/f").await, Some(4));
    }
    let file = append(all[0].session(), b"two").await.unwrap();
    assert!(matches!(append(all[1].session(), b"two").await, Err(FileError::UploadTaken)));
    file.close().await.unwrap();
    assert!(matches!(append(all[2].session(), b"two").await, Err(FileError::UploadTaken)));
    assert_eq!(town.on_disk("f").unwrap(), b"one two");
}

#[tokio::test]
async fn what_takes_the_name_or_removes_the_folder_ends_a_kept_upload() {
    let town = Town::of_today().await;
    town.session(0).await.session().make_dir(b"/d", SetStat::default()).await.unwrap();
    for path in ["/removed", "/anew", "/renamed-to", "/d/f"] {
        town.interrupt(path, b"old").await;
    }
    let admitted = town.session(1).await;
    let session = admitted.session();
    session.remove(b"/removed").await.unwrap();
    session.remove_dir(b"/d").await.unwrap();
    put(session, "/anew", b"new").await.unwrap();
    session.rename(b"/anew", b"/renamed-to").await.unwrap();
    session.remove(b"/renamed-to").await.unwrap();
    assert!(list(session, "/").await.unwrap().is_empty());
    town.assert_counts(0, 0).await;
}

#[tokio::test]
async fn kept_uploads_make_way_oldest_first_and_only_where_that_helps() {
    let town = Town::of_today().await;
    town.interrupt("/older", &[1; 150_000]).await;
    town.interrupt("/younger", &[1; 150_000]).await;
    let next = town.session(1).await;
    put(next.session(), "/too-large", &[2; QUOTA as usize + 1]).await.unwrap_err();
    put(next.session(), "/new", &[2; 200_000]).await.unwrap();
    assert_eq!((size(&next, "/older").await, size(&next, "/younger").await), (None, Some(150_000)));
    town.assert_counts(350_000, 2).await;
    town.assert_scanned_to_the_byte().await;
}

#[tokio::test]
async fn a_resumed_upload_beyond_a_lowered_quota_is_refused_and_gives_all_back() {
    let town = Town::of_today().await;
    town.interrupt("/f", &[1; 1_000]).await;
    town.update(UserPatch { quota_size: Some(500), ..UserPatch::default() });
    assert!(matches!(append(town.session(1).await.session(), b"more").await, Err(FileError::QuotaExceeded(_))));
    town.assert_counts(0, 0).await;
}

#[tokio::test]
async fn a_dead_nodes_upload_goes_on_from_its_synced_length_whether_or_not_the_node_is_back() {
    use std::os::unix::fs::FileExt;
    for is_back in [false, true] {
        let town = Town::of_today().await;
        // A dead node's unspent grant stays taken until a scan.
        town.update(UserPatch { quota_size: Some(1 << 40), ..UserPatch::default() });
        let (first, _file) = town.noted(0, "/f", b"one ").await;
        let _frozen = first.session().connection().job();
        let (account, epoch) = (town.account().id, first.session().id().epoch);
        let name = town.fleet.state().noted_uploads(account)[0].file.clone();
        let staged = town.folder.path().join(format!(".flotilla/{account}/{epoch}/{name}"));
        let staged = std::fs::File::options().write(true).open(staged).unwrap();
        staged.write_at(b"never synced", 4).unwrap();
        town.fleet.expire(&town.fleet.nodes[0]);
        if is_back {
            town.fleet.register(&town.fleet.nodes[0], 2);
        }
        let second = town.session(1).await;
        assert_eq!(size(&second, "/f").await, Some(4));
        append(second.session(), b"two").await.unwrap().close().await.unwrap();
        if !is_back {
            staged.write_at(b"thawed", 0).unwrap();
            town.fleet.register(&town.fleet.nodes[0], 2);
        }
        assert_eq!(town.on_disk("f").unwrap(), b"one two");
        town.assert_scanned_to_the_byte().await;
        assert_eq!(town.stored(), Amount::new(7, 1));
    }
}

#[tokio::test]
async fn what_a_dead_node_wrote_behind_the_note_leaves_room_to_finish() {
    let town = Town::of_today().await;
    let (first, file) = town.noted(0, "/f", b"one ").await;
    let _frozen = first.session().connection().job();
    // Write after a gap, so that no later note includes these bytes.
    file.write(100, vec![1; 300_000].into()).await.unwrap();
    town.fleet.expire(&town.fleet.nodes[0]);
    town.fleet.register(&town.fleet.nodes[0], 2);
    town.assert_scanned_to_the_byte().await;
    assert_eq!(town.account().used, Amount::new(300_100, 1));
    let second = town.session(1).await;
    let rest = vec![2; (QUOTA - size(&second, "/f").await.unwrap()) as usize];
    append(second.session(), &rest).await.unwrap().close().await.unwrap();
    assert_eq!(town.stored(), Amount::of(QUOTA, 1));
    put(second.session(), "/more", b"x").await.unwrap_err();
    town.assert_scanned_to_the_byte().await;
}

#[tokio::test]
async fn a_user_made_anew_sees_nothing_of_it_and_it_expires() {
    let town = Town::of_today().await;
    let create = |user| Command::CreateUser(CreateUser { username: name(user), spec: spec("demo") });
    town.fleet.admin(create("housemate")).unwrap();
    town.interrupt("/f", b"secret").await;
    let expire = Command::Account(AccountCommand::ExpireUploads(town.account().id));
    town.fleet.admin(expire.clone()).unwrap();
    town.assert_counts(6, 1).await;
    town.fleet.admin(Command::DeleteUser(DeleteUser { username: name("demo"), expected_revision: None })).unwrap();
    town.fleet.admin(create("demo")).unwrap();
    let made = town.fleet.state().applied_index();
    eventually("the node knows", || town.fleet.nodes[1].state().applied_index() >= made).await;
    assert_eq!(size(&town.session(1).await, "/f").await, None);
    town.fleet.admin(expire).unwrap();
    eventually("it is removed", || town.stored().is_zero() && town.account().used.is_zero()).await;
}

#[tokio::test]
async fn an_upload_whose_client_gave_no_sign_behind_the_note_is_not_kept() {
    let town = Town::of_today().await;
    let silent = town.session(0).await;
    begin(silent.session(), "/f", b"old").await;
    eventually("it is noted", || town.fleet.state().all_uploads().count() == 1).await;
    cut(silent).await;
    assert_eq!((town.stored(), town.fleet.state().all_uploads().count()), (Amount::ZERO, 0));
}

#[tokio::test]
async fn who_may_not_download_resumes_but_cannot_read_what_is_kept() {
    let town = Town::of_today().await;
    let upload_only = [("/".to_owned(), [flotilla_model::Permission::Upload].into())].into();
    town.update(UserPatch { permissions: Some(upload_only), ..UserPatch::default() });
    town.interrupt("/f", b"one ").await;
    let second = town.session(1).await;
    let to_read = second.session().open(b"/f", OpenFlags { read: true, truncate: false, ..WRITE }, SetStat::default());
    assert!(matches!(to_read.await, Err(FileError::NotAllowed("download"))));
    append(second.session(), b"two").await.unwrap().close().await.unwrap();
    assert_eq!(town.on_disk("f").unwrap(), b"one two");
}

/// Builds a two-node fixture in which `/f` has the content `old`.
async fn town_with(old: &[u8]) -> Town {
    let town = Town::of_today().await;
    put(town.session(0).await.session(), "/f", old).await.unwrap();
    town
}

#[tokio::test]
async fn an_interrupted_replacement_is_resumed_from_its_own_length_at_a_tight_quota() {
    let half = QUOTA as usize / 2;
    let town = town_with(&vec![1; half]).await;
    town.interrupt("/f", b"new ").await;
    let second = town.session(1).await;
    assert_eq!(get(second.session(), "/f").await.unwrap(), vec![1; half]);
    assert_eq!((size(&second, "/f").await, list(second.session(), "/").await.unwrap()), (Some(4), vec!["f".into()]));
    assert!(get(second.session(), "/f").await.unwrap_err().to_string().contains("interrupted upload"));
    let rest = vec![2; QUOTA as usize - 4];
    append(second.session(), &rest).await.unwrap().close().await.unwrap();
    assert_eq!(town.on_disk("f").unwrap(), [b"new ", &rest[..]].concat());
    town.assert_counts(2 * half, 1).await;
    assert_eq!(town.fleet.state().all_uploads().count(), 0);
}

#[tokio::test]
async fn a_replacement_without_a_part_starts_again() {
    for how in ["cut", "dead node", "evicted", "through a link"] {
        let town = town_with(b"old").await;
        let (first, second) = (town.session(0).await, town.session(1).await);
        if how == "through a link" {
            first.session().rename(b"/f", b"/real").await.unwrap();
            first.session().symlink(b"real", b"/f").await.unwrap();
        }
        let _file = begin(first.session(), "/f", b"n").await;
        if how == "dead node" {
            town.update(UserPatch { quota_size: Some(1 << 40), ..UserPatch::default() });
            town.fleet.expire(&town.fleet.nodes[0]);
        } else {
            cut(first).await;
        }
        if how == "evicted" {
            town.interrupt("/f", &[1; 300_000]).await;
            put(second.session(), "/other", &[2; 300_000]).await.unwrap();
        }
        let third = town.session(1).await;
        assert_eq!((size(&third, "/f").await, town.on_disk("f").unwrap()), (Some(0), b"old".into()), "{how}");
        append(third.session(), b"the new").await.unwrap().close().await.unwrap();
        assert_eq!(town.on_disk("f").unwrap(), b"the new", "{how}");
    }
}

#[tokio::test]
async fn a_client_that_was_shown_the_old_file_can_only_upload_all_of_it() {
    for has_failed in [false, true] {
        let town = town_with(b"old").await;
        let (first, file) = town.noted(0, "/f", b"ne").await;
        if has_failed {
            file.write(2 * QUOTA, b"x"[..].into()).await.unwrap_err();
        }
        let second = town.session(1).await;
        let alive = first.session().connection().job();
        assert_eq!(size(&second, "/f").await, Some(3));
        drop(alive);
        cut(first).await;
        for (offset, data, stored) in [(3, " one", "old"), (0, "", "old"), (0, "n", "old"), (0, "new one", "new one")] {
            let file =
                second.session().open(b"/f", OpenFlags { truncate: false, ..WRITE }, SetStat::default()).await.unwrap();
            file.write(offset, data.into()).await.unwrap();
            assert_eq!((file.close().await.is_ok(), town.on_disk("f").unwrap()), (data == stored, stored.into()));
            assert_eq!(matches!(append(second.session(), b"").await, Err(FileError::CannotResume)), data != stored);
        }
    }
}
