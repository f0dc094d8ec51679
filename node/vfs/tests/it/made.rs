//! Tests that the error of an interrupted operation reports whether a file was already created or removed. Quota
//! accounting depends on that.

use flotilla_vfs::{Durability, VfsError, VfsResult};

use crate::fixtures::*;
use crate::guards::StopAfter;

/// An upper bound on the system calls of any tested operation. The tests interrupt each operation at every call up to
/// this number.
const CHECKS: usize = 40;

fn require_told(fixture: &Fixture, name: &str, outcome: VfsResult<()>) -> &'static str {
    told(fixture.inside(name).symlink_metadata().is_ok(), outcome)
}

fn told(is_made: bool, outcome: VfsResult<()>) -> &'static str {
    match (is_made, outcome) {
        (false, Err(VfsError::Stopped(_))) => "not made",
        (true, Err(VfsError::Made(after) | VfsError::Taken { after, .. }))
            if matches!(*after, VfsError::Stopped(_)) =>
        {
            "made"
        }
        (true, Ok(())) => "done",
        (is_made, outcome) => panic!("made {is_made}, told {outcome:?}"),
    }
}

#[tokio::test]
async fn whatever_ends_an_exclusive_open_or_a_symlink_after_the_name_was_made_says_so() {
    let fixture = Fixture::new().await;
    let (mut opened, mut linked) = (Vec::new(), Vec::new());
    for allowed in 0..CHECKS {
        let (file, link) = (format!("file-{allowed}"), format!("link-{allowed}"));
        let made = fixture.root.open(file.as_bytes(), EXCLUSIVE, &(StopAfter::new(allowed) as _)).await.map(drop);
        opened.push(require_told(&fixture, &file, made));
        let guard = StopAfter::new(allowed) as _;
        let made = fixture.root.symlink(link.as_bytes(), b"anywhere", Durability::Close, &guard).await;
        linked.push(require_told(&fixture, &link, made));
    }
    require_all([opened, linked]);
}

#[tokio::test]
async fn whatever_ends_a_remove_or_a_posix_rename_after_the_file_was_taken_from_its_name_says_so() {
    let fixture = Fixture::new().await;
    let root = &*fixture.root;
    let (mut removed, mut replaced) = (Vec::new(), Vec::new());
    for allowed in 0..CHECKS {
        for (seen, replaces) in [(&mut removed, false), (&mut replaced, true)] {
            put(root, "old", b"old").await.unwrap();
            put(root, "new", b"new").await.unwrap();
            let guard = StopAfter::new(allowed) as _;
            let outcome = match replaces {
                false => root.remove(b"old", EPOCH, Durability::Close, &guard).await.map(drop),
                true => root.rename_over(b"new", b"old", EPOCH, Durability::Close, &guard).await.map(drop),
            };
            let is_gone = get(root, "old").await.ok().as_deref() != Some(b"old");
            seen.push(told(is_gone, outcome));
        }
    }
    require_all([removed, replaced]);
}

#[tokio::test]
async fn whatever_ends_a_rename_to_a_free_name_after_the_move_says_so() {
    let fixture = Fixture::new().await;
    let mut seen = [Vec::new(), Vec::new()];

    for allowed in 0..CHECKS {
        for is_posix in [false, true] {
            put(&*fixture.root, "f", b"x").await.unwrap();
            let to = format!("{is_posix}-{allowed}");
            let guard = StopAfter::new(allowed) as _;

            let outcome = match is_posix {
                false => fixture.root.rename(b"f", to.as_bytes(), EPOCH, Durability::Close, &guard).await,
                true => fixture.root.rename_over(b"f", to.as_bytes(), EPOCH, Durability::Close, &guard).await.map(drop),
            };
            seen[usize::from(is_posix)].push(require_told(&fixture, &to, outcome));
        }
    }
    require_all(seen);
}

fn require_all(operations: [Vec<&'static str>; 2]) {
    for seen in operations {
        for what in ["not made", "made", "done"] {
            assert!(seen.contains(&what), "{what}: {seen:?}");
        }
    }
}
