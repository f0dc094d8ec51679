//! Tests renames without `renameat2`'s flags, as on NFS. Another node acts, or this one stops, before each system call
//! in turn. Every file must end with exactly one name (protocol rule 8.9).

use std::sync::{Arc, OnceLock};

use flotilla_vfs::local::DisabledFeatures;
use flotilla_vfs::{Durability, GuardRef, LocalOptions, RenameTarget, Root, Storage, VfsError, VfsResult};

use crate::fixtures::*;
use crate::guards::*;

const CLOSE: Durability = Durability::Close;
/// The epoch of the rename under test.
const OWN: u64 = 100;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verb {
    Plain,
    Posix,
    BetweenMounts,
}

const VERBS: [Verb; 3] = [Verb::Plain, Verb::Posix, Verb::BetweenMounts];

/// A home with the file `in`, and a second node.
struct Race {
    own: Fixture,
    other_storage: Arc<dyn Storage>,
    other: Arc<dyn Root>,
}

impl Race {
    async fn new() -> Arc<Race> {
        let without = DisabledFeatures { exchange: true, no_replace: true, hard_links: false };
        let options = LocalOptions { without, ..LocalOptions::default() };
        let own = Fixture::with(options).await;
        let other_storage = other_node(own.folder.path(), options).await;
        let other = other_storage.open_root("home", ACCOUNT).await.unwrap();

        std::fs::write(own.inside("in"), "old").unwrap();
        Arc::new(Race { own, other_storage, other })
    }

    /// Renames `in` to `done`.
    async fn rename(&self, verb: Verb, guard: GuardRef) -> VfsResult<()> {
        let root = &self.own.root;
        match verb {
            Verb::Plain => root.rename(b"in", b"done", OWN, CLOSE, &guard).await,
            Verb::Posix => root.rename_over(b"in", b"done", OWN, CLOSE, &guard).await.map(drop),
            Verb::BetweenMounts => {
                let file = root.stat(b"in", false, &free()).await?.inode;
                let local = root.as_local().unwrap();
                let to = RenameTarget { path: b"done".into(), replaces: false, epoch: OWN, guard: guard.clone() };
                local.rename_into((b"in", file), local, to, &guard).await.map(drop)
            }
        }
    }

    /// Returns `work` as an action that can run between two system calls.
    fn action<W: AsyncFnOnce(&Race) + Send + 'static>(self: &Arc<Self>, work: W) -> impl FnOnce() + Send + use<W> {
        let race = Arc::clone(self);
        move || tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(work(&race))
    }

    async fn fence(&self) {
        self.other_storage.fence("", ACCOUNT, OWN, &free()).await.unwrap();
    }

    async fn names_of(&self, content: &str) -> Vec<String> {
        let mut names = list(&*self.other, "").await.unwrap();
        names.retain(|name| std::fs::read_to_string(self.own.inside(name)).unwrap() == content);
        names
    }
}

/// Runs `round` for each verb and each number of a system call, until it says that the rename had no such call.
async fn at_each_call(verbs: &[Verb], round: impl AsyncFn(Arc<Race>, Verb, usize) -> bool) {
    for verb in verbs {
        let mut call = 0;
        while round(Race::new().await, *verb, call).await {
            call += 1;
        }
        assert!(call > 3, "{verb:?} makes guarded calls");
    }
}

#[tokio::test]
async fn a_new_upload_to_the_sources_name_survives() {
    at_each_call(&VERBS, async |race, verb, call| {
        let upload = race.action(async |race| _ = put(&*race.other, "in", b"new").await.unwrap());
        let guard = Interrupt::meanwhile(call, upload);

        let renamed = race.rename(verb, as_guard(&guard)).await;

        let names = race.names_of("new").await;
        assert_eq!(names.len(), usize::from(guard.has_acted()), "{verb:?} at {call}: {renamed:?}");
        guard.has_acted()
    })
    .await;
}

#[tokio::test]
async fn of_two_workers_exactly_one_gets_the_file() {
    for target in ["done", "elsewhere"] {
        at_each_call(&VERBS, async |race, verb, call| {
            let has_other_won = Arc::new(OnceLock::new());
            let outcome = Arc::clone(&has_other_won);
            let take = race.action(async move |race| {
                let taken = race.other.rename_over(b"in", target.as_bytes(), EPOCH, CLOSE, &free()).await;
                outcome.set(taken.is_ok()).unwrap();
            });

            let renamed = race.rename(verb, Interrupt::meanwhile(call, take)).await;

            let Some(&has_other_won) = has_other_won.get() else { return false };
            assert_ne!(renamed.is_ok(), has_other_won, "{verb:?} at {call}: {renamed:?}");
            assert_eq!(race.names_of("old").await, [if has_other_won { target } else { "done" }]);
            true
        })
        .await;
    }
}

#[tokio::test]
async fn a_plain_rename_replaces_nothing_at_its_target_or_on_its_way_back() {
    at_each_call(&[Verb::Plain, Verb::BetweenMounts], async |race, verb, call| {
        for name in ["to-done", "to-in"] {
            std::fs::write(race.own.inside(name), name).unwrap();
        }
        let take_both_names = race.action(async |race| {
            let _ = race.other.rename(b"to-done", b"done", EPOCH, CLOSE, &free()).await;
            let _ = race.other.rename(b"to-in", b"in", EPOCH, CLOSE, &free()).await;
        });
        let guard = Interrupt::meanwhile(call, take_both_names);

        let renamed = race.rename(verb, as_guard(&guard)).await;

        assert!(matches!(renamed, Ok(()) | Err(VfsError::Exists)), "{renamed:?}");
        for content in ["old", "to-done", "to-in"] {
            assert_eq!(race.names_of(content).await.len(), 1, "{verb:?} at {call}: {content}");
        }
        guard.has_acted()
    })
    .await;
}

#[tokio::test]
async fn a_cut_session_leaves_one_name_and_so_does_the_fence_of_a_dead_node() {
    for keeps_lease in [true, false] {
        at_each_call(&VERBS, async |race, verb, call| {
            let guard = Cut::new(call, keeps_lease, Interrupt::meanwhile(usize::MAX, || {}));

            let _ = race.rename(verb, as_guard(&guard)).await;
            if !keeps_lease {
                race.fence().await;
            }

            let names = race.names_of("old").await;
            assert!(names == ["in"] || names == ["done"], "{verb:?} at {call}: {names:?}");
            guard.has_cut()
        })
        .await;
    }
}

#[tokio::test]
async fn the_late_call_of_a_frozen_node_neither_hides_nor_doubles_the_file() {
    at_each_call(&VERBS, async |race, verb, call| {
        let guard = Interrupt::frozen(call, race.action(async |race| race.fence().await));

        let _ = race.rename(verb, as_guard(&guard)).await;

        let names = race.names_of("old").await;
        assert!(names == ["in"] || names == ["done"], "{verb:?} at {call}: {names:?}");
        guard.has_acted()
    })
    .await;
}

/// Returns a home whose node has died with the file under its private name.
async fn interrupted() -> Arc<Race> {
    for call in 0..200 {
        let race = Race::new().await;
        let _ = race.rename(Verb::Plain, StopAfter::new(call)).await;
        if race.names_of("old").await.is_empty() {
            return race;
        }
    }
    panic!("the file is never set aside");
}

#[tokio::test]
async fn a_file_comes_back_after_the_fence_of_an_older_release() {
    let race = interrupted().await;
    std::fs::remove_dir_all(race.own.staging_folder(OWN)).unwrap();

    assert_eq!(race.other_storage.sweep("", ACCOUNT, Box::new(|_| true), &free()).await.unwrap(), [OWN]);

    // Each of these fences dies one call later.
    let mut calls = 0;
    while race.other_storage.fence("", ACCOUNT, OWN, &as_guard(&StopAfter::new(calls))).await.is_err() {
        calls += 1;
        assert!(calls < 200);
    }
    assert_eq!(race.names_of("old").await, ["in"]);
}

#[tokio::test]
async fn a_file_whose_folder_is_removed_during_its_rename_comes_back_with_it() {
    let mut removals = 0;
    for call in 0..60 {
        let race = Race::new().await;
        std::fs::create_dir(race.own.inside("sub")).unwrap();
        std::fs::rename(race.own.inside("in"), race.own.inside("sub/in")).unwrap();

        let folder = race.own.inside("sub");
        let (sender, removed) = std::sync::mpsc::channel();
        let guard: GuardRef =
            Interrupt::meanwhile(call, move || sender.send(std::fs::remove_dir(folder).is_ok()).unwrap());
        let renamed = race.own.root.rename(b"sub/in", b"sub/done", OWN, CLOSE, &guard).await;

        let name = if renamed.is_ok() { "done" } else { "in" };
        assert_eq!(names_in(&race.own.inside("sub")), [name], "broken promise P5: call {call}");
        removals += removed.try_iter().filter(|is_removed| *is_removed).count();
    }
    assert!(removals > 0, "the folder was never empty");
}

#[tokio::test]
async fn the_fence_makes_a_removed_folder_again() {
    let race = interrupted().await;
    std::fs::remove_dir(race.own.inside("")).unwrap();

    race.fence().await;

    assert_eq!(std::fs::read(race.own.inside("in")).unwrap(), b"old");
}

#[tokio::test]
async fn a_file_whose_folder_has_become_a_symlink_is_kept_for_the_operator() {
    let race = interrupted().await;
    let top = race.own.folder.path();
    std::fs::rename(top.join("home"), top.join("others")).unwrap();
    std::os::unix::fs::symlink("others", top.join("home")).unwrap();

    race.fence().await;

    assert!(names_in(&top.join("others")).is_empty());
    let kept = top.join(".flotilla/kept");
    let kept = kept.join(&names_in(&kept)[0]);
    assert_eq!(std::fs::read(kept.join(&names_in(&kept)[0])).unwrap(), b"old");
}
