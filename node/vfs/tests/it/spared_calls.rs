//! Tests the system calls that an upload or a rename leaves out, and that nothing is lost by it.

use std::os::unix::fs::symlink;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_vfs::local::DisabledFeatures;
use flotilla_vfs::{
    Durability, Guard, GuardRef, LocalOptions, NameUse, RealPath, SetStat, Stopped, VfsError, VfsResult,
};

use crate::fixtures::{EPOCH, Fixture, READ, free, get, list, open, put, settle, stage};
use crate::guards::StopAfter;

/// Returns the number of system calls that `work` makes.
async fn calls(work: impl AsyncFnOnce(&GuardRef)) -> usize {
    let counter = StopAfter::new(usize::MAX);
    work(&(counter.clone() as GuardRef)).await;
    counter.asked()
}

#[tokio::test]
async fn publishing_syncs_only_a_file_that_has_changed_since_its_last_sync() {
    let (fixture, mut counts) = (Fixture::new().await, Vec::new());
    put(&*fixture.root, "file", b"old").await.unwrap();
    for change in ["none", "write", "size"] {
        let staged = stage(&*fixture.root, "file", b"new").await.unwrap();
        staged.sync(&free()).await.unwrap();
        match change {
            "write" => staged.write(0, Bytes::from_static(b"N"), &free()).await.unwrap(),
            "size" => staged.set_stat(SetStat { size: Some(1), ..SetStat::default() }, &free()).await.unwrap(),
            _ => {}
        }
        counts.push(calls(async |guard| drop(staged.publish(Durability::Close, guard).await.unwrap())).await);
    }
    assert_eq!(counts[1..], [counts[0] + 1; 2]);
}

#[tokio::test]
async fn what_takes_a_free_name_during_an_upload_is_judged_at_publishing() {
    for (no_replace, hard_links) in [(false, false), (true, false), (true, true)] {
        let without = DisabledFeatures { exchange: no_replace, no_replace, hard_links };
        let fixture = Fixture::with(LocalOptions { without, ..LocalOptions::default() }).await;
        let publish = async |name: &str, take: &dyn Fn(&std::path::Path)| {
            let lookup = fixture.root.look_up(name.as_bytes(), &free()).await?;
            take(&fixture.inside(name));
            let staged = fixture.root.stage_after(lookup, name.as_bytes(), 0o644, EPOCH, &free()).await?;
            staged.write(0, Bytes::from_static(b"new"), &free()).await?;
            settle(staged.publish(Durability::Close, &free()).await?).await
        };
        let credit = publish("file", &|path| std::fs::write(path, "older").unwrap()).await.unwrap();
        assert_eq!(credit.is_some(), !hard_links, "the replaced file is credited where it can be captured");
        let refused = publish("folder", &|path| std::fs::create_dir(path).unwrap()).await;
        assert!(matches!(refused, Err(VfsError::IsDirectory)), "{refused:?}");
        std::fs::write(fixture.inside("other"), "other").unwrap();
        publish("link", &|path| symlink("other", path).unwrap()).await.unwrap();
        for (name, content) in [("file", "new"), ("link", "new"), ("other", "other")] {
            assert_eq!(get(&*fixture.root, name).await.unwrap(), content.as_bytes());
        }
    }
}

#[tokio::test]
async fn an_upload_reuses_its_lookup_but_is_authorized_by_itself() {
    struct Refusing;
    impl Guard for Refusing {
        fn check(&self) -> Result<(), Stopped> {
            Ok(())
        }

        fn may_use(&self, _: &[u8], _: NameUse, _: RealPath<'_>) -> VfsResult<()> {
            Err(VfsError::NotAllowed("upload"))
        }
    }

    let fixture = Fixture::new().await;
    let refusing: GuardRef = Arc::new(Refusing);

    let lookup = fixture.root.look_up(b"f", &free()).await.unwrap();
    let staged = fixture.root.stage_after(lookup, b"f", 0o644, EPOCH, &refusing).await;

    crate::assert_fails!(staged, VfsError::NotAllowed("upload"));
}

#[tokio::test]
async fn an_upload_goes_to_a_folder_that_was_made_anew_since_its_lookup() {
    for is_moved_out in [false, true] {
        let fixture = Fixture::new().await;
        let folder = fixture.inside("in");
        std::fs::create_dir(&folder).unwrap();
        let lookup = fixture.root.look_up(b"in/f", &free()).await.unwrap();

        if is_moved_out {
            std::fs::rename(&folder, fixture.folder.path().join("outside")).unwrap();
        } else {
            std::fs::remove_dir(&folder).unwrap();
        }
        std::fs::create_dir(&folder).unwrap();

        let staged = fixture.root.stage_after(lookup, b"in/f", 0o644, EPOCH, &free()).await.unwrap();
        staged.publish(Durability::Close, &free()).await.unwrap();

        assert_eq!(list(&*fixture.root, "").await.unwrap(), ["in"]);
        assert_eq!(list(&*fixture.root, "in").await.unwrap(), ["f"]);
    }
}

#[tokio::test]
async fn an_open_file_knows_where_its_symlinks_led() {
    let fixture = Fixture::new().await;
    std::fs::create_dir(fixture.inside("out")).unwrap();
    std::fs::write(fixture.inside("out/f"), "data").unwrap();
    symlink("out", fixture.inside("folder")).unwrap();
    symlink("../folder/f", fixture.inside("out/latest")).unwrap();

    for path in ["out/f", "folder/f", "folder/latest"] {
        let file = open(&*fixture.root, path, READ).await.unwrap();
        assert_eq!(file.real_path(), Some(&b"out/f"[..]), "{path}");
    }
}
