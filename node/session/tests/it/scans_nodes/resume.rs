//! Tests that an interrupted upload is kept for its user, counted once, and resumed through any node (protocol section
//! 11).

mod overtaken;

use flotilla_model::{Permission, UserPatch, command::DeleteUser};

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

/// Returns the size that SFTP's STAT gives, if it gives one.
async fn size(admitted: &AdmittedSession, path: &str) -> Option<u64> {
    size_as(admitted, path, StatView::SftpStat).await
}

async fn size_as(admitted: &AdmittedSession, path: &str, view: StatView) -> Option<u64> {
    let shown = admitted.session().stat_as(path.as_bytes(), view).await.ok()?;
    shown.size_withheld.is_none().then_some(shown.stat.size)
}

/// Returns the size of the only entry in the listing of `/`.
async fn listed(admitted: &AdmittedSession, view: StatView) -> u64 {
    let mut folder = admitted.session().open_dir_as(b"/", view).await.unwrap();
    let entries = folder.next(10).await.unwrap();
    assert_eq!((entries.len(), folder.next(10).await.unwrap().len()), (1, 0));
    entries[0].stat.size
}

/// Opens `/f` as curl and PuTTY do to resume.
async fn open_without_create(admitted: &AdmittedSession) -> Result<Arc<dyn OpenFile>, FileError> {
    admitted.session().open(b"/f", OpenFlags { write: true, ..OpenFlags::default() }, SetStat::default()).await
}

#[tokio::test]
async fn kept_resumed_cut_and_resumed_again_it_is_whole_and_counted_once() {
    let town = Town::of_today().await;
    let (first, file) = town.noted(0, "/f", b"one ").await;
    file.write(100, b"behind a gap"[..].into()).await.unwrap();
    cut(first).await;
    town.assert_counts(4, 1).await;
    let second = town.session(1).await;
    assert_eq!((size(&second, "/f").await, list(second.session(), "/").await.unwrap()), (Some(4), vec![]));
    for refused in [get(second.session(), "/f").await.map(drop), second.session().rename(b"/f", b"/g").await] {
        assert!(refused.unwrap_err().to_string().contains("interrupted upload, 4 bytes"));
    }
    append(second.session(), b"two ?").await.unwrap();
    cut(second).await;
    town.assert_counts(8, 1).await;
    assert_eq!(town.on_disk("f"), None);
    let third = town.session(0).await;
    assert!(matches!(append(third.session(), b"three").await, Err(FileError::CannotResume)));
    assert_eq!(size(&third, "/f").await, Some(8));
    append(third.session(), b"three").await.unwrap().close().await.unwrap();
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
    let second = town.session(1).await;
    assert_eq!(size(&second, "/f").await, Some(1_000));
    assert!(matches!(append(second.session(), b"more").await, Err(FileError::QuotaExceeded(_))));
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
    let upload_only = [("/".to_owned(), [Permission::Upload, Permission::List].into())].into();
    town.update(UserPatch { permissions: Some(upload_only), ..UserPatch::default() });
    town.interrupt("/f", b"one ").await;
    let second = town.session(1).await;
    assert_eq!(size(&second, "/f").await, Some(4));
    let to_read = second.session().open(b"/f", OpenFlags { read: true, truncate: false, ..WRITE }, SetStat::default());
    let file = to_read.await.unwrap();

    assert!(matches!(file.read(0, 4).await, Err(FileError::Invalid(why)) if why.contains("not open for reading")));
    file.write(4, b"two".to_vec().into()).await.unwrap();
    assert!(file.read(0, 4).await.is_err());
    file.close().await.unwrap();
    assert_eq!(town.on_disk("f").unwrap(), b"one two");
}

/// Builds a two-node fixture in which `/f` has the content `old`.
async fn town_with(old: &[u8]) -> Town {
    let town = Town::of_today().await;
    put(town.session(0).await.session(), "/f", old).await.unwrap();

    // A replacement that finds no free room borrows the old file's, and then keeps no part.
    let stored = Amount::of(old.len() as u64, 1);
    eventually("the unused room is returned", || town.account().taken() == stored).await;
    town
}

#[tokio::test]
async fn an_interrupted_replacement_is_resumed_from_its_own_length_at_a_tight_quota() {
    let half = QUOTA as usize / 2;
    let town = town_with(&vec![1; half]).await;
    town.interrupt("/f", b"new ").await;
    let second = town.session(1).await;
    assert_eq!((listed(&second, StatView::Listing).await, size(&second, "/f").await), (half as u64, Some(4)));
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
        assert_eq!((size(&third, "/f").await, town.on_disk("f").unwrap()), (None, b"old".into()), "{how}");
        append(third.session(), b"the new").await.unwrap().close().await.unwrap();
        assert_eq!(town.on_disk("f").unwrap(), b"the new", "{how}");
    }
}

#[tokio::test]
async fn a_client_that_was_shown_the_old_file_can_only_start_again() {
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
        // A patch is right only if the size is still that of the file which the OPEN meets.
        let patched = if has_failed { "nld" } else { "old" };
        for (offset, data, stored) in [(3, " one", "old"), (0, "", "old"), (0, "n", patched), (0, "new one", "new one")]
        {
            let file =
                second.session().open(b"/f", OpenFlags { truncate: false, ..WRITE }, SetStat::default()).await.unwrap();
            assert_eq!(file.write(offset, data.into()).await.is_ok(), offset == 0);
            assert_eq!((file.close().await.is_ok(), town.on_disk("f").unwrap()), (stored != "old", stored.into()));
            assert_eq!(append(second.session(), b"").await.is_err(), data != stored);
        }
    }
}

/// The ways in which an upload over the 9 bytes of `/f` can be unfinished.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Unfinished {
    Running,
    Failed,
    NothingKept,
    FourBytesKept,
}

/// Returns the fixture, and what keeps a running upload alive.
async fn town_after(how: Unfinished) -> (Town, impl Sized) {
    let town = town_with(b"old bytes").await;
    let (first, file) = town.noted(0, "/f", b"new ").await;
    match how {
        Unfinished::Running => return (town, Some((first.session().connection().job(), first, file))),
        Unfinished::Failed => _ = file.write(2 * QUOTA, b"x"[..].into()).await.unwrap_err(),
        Unfinished::NothingKept => file.set_stat(SetStat { size: Some(0), ..SetStat::default() }).await.unwrap(),
        Unfinished::FourBytesKept => {}
    }
    cut(first).await;
    (town, None)
}

#[tokio::test]
async fn listings_show_the_old_file_and_only_requests_for_the_size_show_progress() {
    for (how, stat, ftp_size, resume_listing) in [
        (Unfinished::Running, Some(9), None, 0),
        (Unfinished::Failed, Some(9), None, 0),
        (Unfinished::NothingKept, None, None, 0),
        (Unfinished::FourBytesKept, Some(4), Some(4), 4),
    ] {
        let (town, _writer) = town_after(how).await;
        let client = town.session(1).await;
        let (lstat, plain) = (client.session().lstat(b"/f").await, client.session().stat(b"/f").await);
        assert_eq!([listed(&client, StatView::Listing).await, lstat.unwrap().size, plain.unwrap().size], [9; 3]);
        let sizes = (size(&client, "/f").await, size_as(&client, "/f", StatView::FtpSize).await);
        assert_eq!(
            (sizes, listed(&client, StatView::ResumeListing).await),
            ((stat, ftp_size), resume_listing),
            "{how:?}"
        );
    }
}

#[tokio::test]
async fn a_download_is_refused_only_where_its_client_may_hold_a_wrong_size() {
    for (how, without_stat, after_stat) in [
        (Unfinished::Running, true, true),
        (Unfinished::Failed, true, true),
        (Unfinished::NothingKept, true, false),
        (Unfinished::FourBytesKept, false, false),
    ] {
        let (town, _writer) = town_after(how).await;
        let client = town.session(1).await;
        let expected = |is_allowed: bool| is_allowed.then(|| b"old bytes".to_vec());
        listed(&client, StatView::Listing).await;
        size_as(&client, "/f", StatView::FtpSize).await;
        assert_eq!(get(town.session(0).await.session(), "/f").await.ok(), expected(without_stat), "{how:?}");
        assert_eq!(get(client.session(), "/f").await.ok(), expected(without_stat), "{how:?}");
        size(&client, "/f").await;
        assert_eq!(get(client.session(), "/f").await.ok(), expected(after_stat), "{how:?}");
    }
}

#[tokio::test]
async fn an_offset_from_the_old_file_is_refused_before_close() {
    for how in [Unfinished::Running, Unfinished::Failed] {
        let (town, _writer) = town_after(how).await;
        let client = town.session(1).await;
        assert_eq!(size(&client, "/f").await, Some(9));
        // curl repeats a refused OPEN after it has made the folders.
        for _ in 0..2 {
            assert!(matches!(open_without_create(&client).await, Err(FileError::CannotResume)), "{how:?}");
        }
    }
    for how in [Unfinished::NothingKept, Unfinished::FourBytesKept] {
        let (town, _) = town_after(how).await;
        let client = town.session(1).await;
        assert_eq!(listed(&client, StatView::Listing).await, 9);
        assert!(matches!(append(client.session(), b"tail").await, Err(FileError::CannotResume)), "{how:?}");
        let to_edit = OpenFlags { read: true, write: true, ..OpenFlags::default() };
        let opened = client.session().open(b"/f", to_edit, SetStat::default()).await;
        assert!(matches!(opened, Err(FileError::CannotResume)), "{how:?}");
        let file = open_without_create(&client).await.unwrap();
        assert!(matches!(file.write(9, b"tail"[..].into()).await, Err(FileError::CannotResume)), "{how:?}");
        file.close().await.unwrap_err();
        assert_eq!(town.on_disk("f").unwrap(), b"old bytes");
    }
}

#[tokio::test]
async fn a_client_that_asks_the_open_file_for_its_size_finishes_the_upload() {
    for how in [Unfinished::NothingKept, Unfinished::FourBytesKept] {
        let (town, _) = town_after(how).await;
        let client = town.session(1).await;
        listed(&client, StatView::Listing).await;
        let file = open_without_create(&client).await.unwrap();
        let from = file.stat().await.unwrap().size;
        assert_eq!(from, if how == Unfinished::FourBytesKept { 4 } else { 0 });
        file.write(from, b"new one"[from as usize..].into()).await.unwrap();
        file.close().await.unwrap();
        assert_eq!(town.on_disk("f").unwrap(), b"new one");
    }
}

#[tokio::test]
async fn a_resume_beyond_the_kept_length_stores_no_hole() {
    let town = Town::of_today().await;
    town.interrupt("/f", b"one ").await;
    let client = town.session(1).await;
    let file = open_without_create(&client).await.unwrap();
    assert!(matches!(file.write(8, b"three"[..].into()).await, Err(FileError::CannotResume)));

    // A client that knows the length may write out of order, so only its CLOSE can tell.
    assert_eq!(size(&client, "/f").await, Some(4));
    let file = open_without_create(&client).await.unwrap();
    file.write(8, b"three"[..].into()).await.unwrap();
    assert!(matches!(file.close().await, Err(FileError::CannotResume)));
    assert_eq!(town.on_disk("f"), None);
}

#[tokio::test]
async fn an_earlier_upload_that_fails_to_publish_leaves_the_note_of_a_later_one() {
    let town = town_with(b"old").await;
    let earlier = town.session(0).await;
    let (file, _alive) = (begin(earlier.session(), "/f", b"earlier").await, earlier.session().connection().job());
    town.interrupt("/f", b"new ").await;
    let (name, aside) = (town.folder.path().join("demo/f"), town.folder.path().join("demo/aside"));
    // A folder at the name makes the publishing fail.
    std::fs::rename(&name, &aside).unwrap();
    std::fs::create_dir(&name).unwrap();
    file.close().await.unwrap_err();
    std::fs::remove_dir(&name).unwrap();
    std::fs::rename(&aside, &name).unwrap();
    assert_eq!(size(&town.session(1).await, "/f").await, Some(4));
}
