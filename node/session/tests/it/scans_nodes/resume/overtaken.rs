//! Tests that no resume goes on once another file has had its upload's name (protocol rule 11.7).

use super::*;
use crate::house::put;

impl Town {
    /// Returns a session of another user on the same files.
    async fn housemate(&self) -> AdmittedSession {
        let create = CreateUser { username: name("housemate"), spec: spec("demo") };
        self.fleet.admin(Command::CreateUser(create)).unwrap();
        eventually("the node knows", || self.fleet.nodes[1].state().user(&name("housemate")).is_some()).await;
        self.session_of("housemate", 1).await
    }

    fn path_of(&self, file: &str) -> std::path::PathBuf {
        self.folder.path().join("demo").join(file)
    }

    /// Asserts that `/f` holds `other`, and that only a whole upload changes that.
    async fn assert_blocked(&self, case: &str) {
        let retry = self.session(1).await;
        assert_eq!(size(&retry, "/f").await, Some(5), "{case}");
        assert!(matches!(append(retry.session(), b"tail").await, Err(FileError::CannotResume)), "{case}");
        assert_eq!(self.on_disk("f").unwrap(), b"other", "{case}");

        put(retry.session(), "/f", b"whole").await.unwrap();
        append(retry.session(), b" tail").await.unwrap().close().await.unwrap();
        assert_eq!(self.on_disk("f").unwrap(), b"whole tail", "{case}");
    }
}

#[tokio::test]
async fn a_new_file_that_ends_unfinished_blocks_a_file_that_has_appeared() {
    for end in ["cut", "over the quota", "shortened and cut"] {
        let town = Town::of_today().await;
        let (first, file) = town.noted(0, "/f", b"one ").await;
        std::fs::write(town.path_of("f"), "other").unwrap();

        match end {
            "over the quota" => _ = file.write(2 * QUOTA, b"x"[..].into()).await.unwrap_err(),
            "shortened and cut" => file.set_stat(SetStat { size: Some(1), ..SetStat::default() }).await.unwrap(),
            _ => {}
        }
        cut(first).await;

        town.assert_blocked(end).await;
    }
}

#[tokio::test]
async fn a_resume_that_fails_at_its_close_blocks_the_name() {
    let town = Town::of_today().await;
    town.interrupt("/f", b"one ").await;
    let second = town.session(0).await;
    size(&second, "/f").await;
    let file = append(second.session(), b"two").await.unwrap();

    std::fs::write(town.path_of("f"), "other").unwrap();
    file.close().await.unwrap_err();

    town.assert_blocked("close").await;
}

#[tokio::test]
async fn a_resumed_replacement_spares_bytes_that_arrive_meanwhile() {
    for (is_new_file, writes_again) in [(true, true), (true, false), (false, true), (false, false)] {
        let town = town_with(b"old").await;
        town.interrupt("/f", b"one ").await;
        let second = town.session(0).await;
        size(&second, "/f").await;
        let file = append(second.session(), b"two").await.unwrap();

        if is_new_file {
            std::fs::remove_file(town.path_of("f")).unwrap();
        }
        std::fs::write(town.path_of("f"), "other").unwrap();

        if writes_again {
            file.write(0, b"three"[..].into()).await.unwrap_err();
        }
        file.close().await.unwrap_err();
        assert_eq!(town.on_disk("f").unwrap(), b"other");
    }
}

#[tokio::test]
async fn a_resumed_replacement_outlasts_the_collection_of_the_old_file() {
    let town = town_with(b"old").await;
    town.interrupt("/f", b"one ").await;
    let second = town.session(0).await;
    size(&second, "/f").await;
    let file = append(second.session(), b"two").await.unwrap();

    std::fs::remove_file(town.path_of("f")).unwrap();
    file.close().await.unwrap();

    assert_eq!(town.on_disk("f").unwrap(), b"one two");
}

#[tokio::test]
async fn a_cut_upload_blocks_a_later_file_where_no_part_is_kept() {
    let upload_mode = flotilla_model::UploadMode::Resumable;
    let config = CoreConfig { keep_after: Duration::ZERO, keep: Duration::ZERO, upload_mode, ..CoreConfig::default() };
    let town = Town::with(1, 2, config, |plain| plain).await;

    let first = town.session(0).await;
    let _file = begin(first.session(), "/f", b"one ").await;
    let is_confirmed = || {
        first.session().connection().note_received();
        let state = town.fleet.state();
        state.noted_uploads(town.account().id).iter().any(|noted| noted.expires > state.time())
    };
    eventually("its note counts", is_confirmed).await;
    cut(first).await;
    std::fs::write(town.path_of("f"), "other").unwrap();

    town.assert_blocked("no part").await;
}

#[tokio::test]
async fn a_part_stays_away_after_a_later_file_has_come_and_gone() {
    let ways = [
        ("upload", "program"),
        ("rename", "program"),
        ("program", "remove"),
        ("program", "rename"),
        ("program", "posix-rename"),
    ];
    for (comes_by, goes_by) in ways {
        let town = Town::of_today().await;
        town.interrupt("/f", b"one ").await;
        let housemate = town.housemate().await;
        let other = housemate.session();

        match comes_by {
            "upload" => put(other, "/f", b"other").await.unwrap(),
            "rename" => {
                put(other, "/f.tmp", b"other").await.unwrap();
                other.rename(b"/f.tmp", b"/f").await.unwrap();
            }
            _ => std::fs::write(town.path_of("f"), "other").unwrap(),
        }
        match goes_by {
            "remove" => other.remove(b"/f").await.unwrap(),
            "rename" => other.rename(b"/f", b"/done").await.unwrap(),
            "posix-rename" => other.posix_rename(b"/f", b"/done").await.unwrap(),
            _ => std::fs::remove_file(town.path_of("f")).unwrap(),
        }

        assert_eq!(size(&town.session(0).await, "/f").await, None, "{comes_by}, {goes_by}");
    }
}

#[tokio::test]
async fn another_users_upload_frees_the_parts_room_and_blocks_the_name() {
    let town = Town::of_today().await;
    town.interrupt("/f", b"one ").await;

    put(town.housemate().await.session(), "/f", b"other").await.unwrap();

    town.assert_counts(5, 1).await;
    town.assert_blocked("upload").await;
}

#[tokio::test]
async fn a_new_file_unblocks_the_name_although_its_node_has_not_seen_the_part_fail() {
    let town = Town::of_today().await;
    let housemate = town.housemate().await;
    let retry = town.session(0).await;
    put(retry.session(), "/temporary", b"the whole").await.unwrap();
    town.interrupt("/f", b"one ").await;

    town.fleet.nodes[0].lag();
    put(housemate.session(), "/f", b"other").await.unwrap();
    retry.session().posix_rename(b"/temporary", b"/f").await.unwrap();

    assert_eq!(size_as(&retry, "/f", StatView::FtpSize).await, Some(9));
    town.assert_counts(9, 1).await;
}

#[tokio::test]
async fn a_part_outlasts_the_collection_of_the_file_that_it_replaces() {
    let town = town_with(b"old").await;
    town.interrupt("/f", b"new ").await;
    let collector = town.housemate().await;

    collector.session().remove(b"/f").await.unwrap();
    collector.session().remove(b"/f").await.unwrap_err();

    assert_eq!(size(&town.session(0).await, "/f").await, Some(4));
}
