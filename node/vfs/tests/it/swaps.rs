//! Tests in which another session changes the target of an upload or remove between any two system calls. It puts a
//! folder or another file at that path, or deletes the entry.

use std::os::unix::fs::{MetadataExt, symlink};
use std::path::PathBuf;

use flotilla_vfs::{Durability, VfsError};
use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::fixtures::*;
use crate::guards::*;

const CLOSE: Durability = Durability::Close;

fn exchange(left: PathBuf, right: PathBuf) -> impl FnOnce() + Send + 'static {
    // The exchange fails if one of the two is in staging at that moment, which is fine.
    move || {
        let _ = renameat_with(CWD, &left, CWD, &right, RenameFlags::EXCHANGE);
    }
}

async fn with_full_folder(fixture: &Fixture) {
    put(&*fixture.root, "f", b"old").await.unwrap();
    fixture.root.make_dir(b"folder", 0o755, CLOSE, &free()).await.unwrap();
    put(&*fixture.root, "folder/thesis", b"years").await.unwrap();
}

/// Returns whether the test's folder, which holds the file `thesis`, is still in the root as `f` or `folder`.
fn is_in_root(fixture: &Fixture) -> bool {
    ["f", "folder"].iter().any(|name| fixture.inside(name).join("thesis").exists())
}

fn is_kept_aside(fixture: &Fixture) -> bool {
    let kept = fixture.folder.path().join(".flotilla/kept");
    let places = names_in(&kept).into_iter().map(|one| kept.join(one));
    places
        .flat_map(|one| names_in(&one).into_iter().map(move |held| one.join(held)))
        .any(|held| held.join("thesis").exists())
}

#[tokio::test]
async fn a_folder_swapped_to_the_name_of_an_upload_is_never_lost() {
    let mut caught_by_exchange = 0;
    for call in 0.. {
        let fixture = Fixture::new().await;
        with_full_folder(&fixture).await;
        let staged = stage(&*fixture.root, "f", b"new").await.unwrap();
        let guard = Interrupt::meanwhile(call, exchange(fixture.inside("f"), fixture.inside("folder")));
        let result = staged.publish(CLOSE, &as_guard(&guard)).await;
        if !guard.has_acted() {
            assert!(call > 5);
            break;
        }
        match result {
            Err(VfsError::IsDirectory) => {
                assert!(!staged.is_published());
                caught_by_exchange += 1;
                staged.discard().await.unwrap();
                assert_eq!(get(&*fixture.root, "f/thesis").await.unwrap(), b"years", "call {call}");
                assert_eq!(get(&*fixture.root, "folder").await.unwrap(), b"old", "call {call}");
            }
            // Swapped after the exchange: the new file was moved with the name, as by any rename.
            Ok(caught) => {
                settle(caught).await.unwrap();
                assert_eq!(get(&*fixture.root, "f/thesis").await.unwrap(), b"years", "call {call}");
                assert_eq!(get(&*fixture.root, "folder").await.unwrap(), b"new", "call {call}");
            }
            Err(error) => panic!("call {call}: {error:?}"),
        }
        assert_eq!(fixture.staged_names(EPOCH), Vec::<String>::new(), "call {call}");
    }
    assert!(caught_by_exchange >= 2);
}

/// An upload accidentally displaces a folder, and a second session overwrites the uploaded file before the folder is
/// moved back. Both the folder and the second session's file must survive.
#[tokio::test]
async fn another_sessions_file_is_not_lost_when_a_caught_folder_goes_back() {
    // The calls up to the exchange, counted once without interruption.
    let calls = {
        let fixture = Fixture::new().await;
        with_full_folder(&fixture).await;
        let staged = stage(&*fixture.root, "f", b"new").await.unwrap();
        let guard = StopAfter::new(usize::MAX);
        staged.publish(CLOSE, &as_guard(&guard)).await.unwrap();
        guard.asked()
    };
    let mut passed = 0;
    for (first, second) in (0..calls).flat_map(|first| (first..calls + 4).map(move |second| (first, second))) {
        let fixture = Fixture::new().await;
        with_full_folder(&fixture).await;
        let staged = stage(&*fixture.root, "f", b"new").await.unwrap();
        let (f, folder, other) = (fixture.inside("f"), fixture.inside("folder"), fixture.inside("other"));
        std::fs::write(&other, "acknowledged").unwrap();
        // Imitate another node's publish: exchange with the file at the name, then remove the replaced file.
        let replace = move || {
            if f.is_file() {
                renameat_with(CWD, &other, CWD, &f, RenameFlags::EXCHANGE).unwrap();
                std::fs::remove_file(&other).unwrap();
            }
        };
        let inner = Interrupt::meanwhile(second, replace);
        let guard = Both(inner.clone(), Interrupt::meanwhile(first, exchange(fixture.inside("f"), folder)));
        let result = staged.publish(CLOSE, &guard.shared()).await;
        let has_replaced = inner.has_acted() && !fixture.inside("other").exists();
        let context =
            format!("swap before {first}, replaced before {second} ({has_replaced}): {:?}", result.as_ref().err());
        assert!(is_in_root(&fixture) || is_kept_aside(&fixture), "{context}: the folder is lost");
        if has_replaced {
            let names = ["f", "folder"].map(|name| std::fs::read_to_string(fixture.inside(name)).unwrap_or_default());
            assert!(names.iter().any(|text| text == "acknowledged"), "{context}: {names:?}");
            passed += usize::from(staged.is_published());
        }
        if let Ok(caught) = result {
            settle(caught).await.unwrap();
        }
        staged.discard().await.unwrap();
        assert_eq!(fixture.staged_names(EPOCH), Vec::<String>::new(), "{context}");
    }
    assert!(passed > 0, "the second exchange was reached");
}

struct Both(std::sync::Arc<Interrupt>, std::sync::Arc<Interrupt>);

impl Both {
    fn shared(self) -> flotilla_vfs::GuardRef {
        std::sync::Arc::new(self)
    }
}

impl flotilla_vfs::Guard for Both {
    fn check(&self) -> Result<(), flotilla_vfs::Stopped> {
        self.1.check()?;
        self.0.check()
    }
}

#[tokio::test]
async fn a_name_that_comes_or_goes_during_an_upload_does_not_stop_it() {
    for (is_there, call) in [false, true].into_iter().flat_map(|is_there| (0..8).map(move |call| (is_there, call))) {
        let fixture = Fixture::new().await;
        if is_there {
            put(&*fixture.root, "f", b"old").await.unwrap();
        }
        let staged = stage(&*fixture.root, "f", b"new").await.unwrap();
        let f = fixture.inside("f");
        let guard = Interrupt::meanwhile(call, move || match f.exists() {
            true => std::fs::remove_file(&f).unwrap(),
            false => std::fs::write(&f, "came").unwrap(),
        });
        let caught = staged.publish(CLOSE, &as_guard(&guard)).await.unwrap();
        settle(caught).await.unwrap();
        if guard.has_acted() && fixture.inside("f").exists() {
            assert_eq!(get(&*fixture.root, "f").await.unwrap(), b"new");
        }
        assert_eq!(fixture.staged_names(EPOCH), Vec::<String>::new());
    }
}

#[tokio::test]
async fn a_folder_swapped_to_a_name_that_is_removed_goes_back() {
    let mut refused = 0;
    for call in 0..8 {
        let fixture = Fixture::new().await;
        with_full_folder(&fixture).await;
        let guard = Interrupt::meanwhile(call, exchange(fixture.inside("f"), fixture.inside("folder")));
        let result = fixture.root.remove(b"f", EPOCH, CLOSE, &as_guard(&guard)).await;
        match result {
            Err(VfsError::IsDirectory) => refused += 1,
            Err(VfsError::NotFound) => {}
            Err(error) => panic!("call {call}: {error:?}"),
            Ok(caught) => drop(settle(Some(caught)).await.unwrap()),
        }
        assert!(is_in_root(&fixture), "call {call}");
        assert_eq!(fixture.staged_names(EPOCH), Vec::<String>::new(), "call {call}");
    }
    assert!(refused > 0);
}

/// An upload or remove accidentally moves a folder into staging, and its session is then terminated. The operation must
/// still move the folder back, because nothing else would find it before the node's lease ends.
#[tokio::test]
async fn a_caught_folder_goes_back_although_the_session_is_cut() {
    let mut went_back = 0;
    for (swap, cut) in (0..10).flat_map(|swap| (swap + 1..14).map(move |cut| (swap, cut))) {
        for (removes, keeps_lease) in [(false, true), (false, false), (true, true), (true, false)] {
            let fixture = Fixture::new().await;
            with_full_folder(&fixture).await;
            let swapped = Interrupt::meanwhile(swap, exchange(fixture.inside("f"), fixture.inside("folder")));
            let guard = Cut::new(cut, keeps_lease, swapped);
            let result = if removes {
                fixture.root.remove(b"f", EPOCH, CLOSE, &as_guard(&guard)).await.map(Some)
            } else {
                let staged = stage(&*fixture.root, "f", b"new").await.unwrap();
                let published = staged.publish(CLOSE, &as_guard(&guard)).await;
                staged.discard().await.unwrap();
                published
            };
            let context = format!("swapped before {swap}, cut before {cut}, {removes} {keeps_lease}: {result:?}");
            went_back += usize::from(guard.has_cut() && matches!(result, Err(VfsError::IsDirectory)));
            match result {
                Ok(caught) => drop(settle(caught).await.unwrap()),
                // Nothing is credited for a folder.
                Err(VfsError::Taken { caught, .. }) => drop(settle(Some(caught)).await),
                Err(_) => {}
            }
            if keeps_lease {
                assert!(is_in_root(&fixture), "{context}");
                assert_eq!(fixture.staged_names(EPOCH), Vec::<String>::new(), "{context}");
            } else {
                fixture.storage.fence("", ACCOUNT, EPOCH, &free()).await.unwrap();
                assert!(is_in_root(&fixture) || is_kept_aside(&fixture), "{context}");
            }
        }
    }
    assert!(went_back > 0);
}

#[tokio::test]
async fn an_upload_does_not_inherit_the_mode_of_a_symlink_that_took_its_name() {
    let fixture = Fixture::new().await;
    let staged = fixture.root.stage(b"f", 0o600, 1, &free()).await.unwrap();
    symlink("elsewhere", fixture.inside("f")).unwrap();
    settle(staged.publish(CLOSE, &free()).await.unwrap()).await.unwrap();
    assert_eq!(fixture.inside("f").symlink_metadata().unwrap().mode(), 0o100_600);
}
