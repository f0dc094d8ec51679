//! Tests of the simulated disk, both directly and through a real mount.

use rand::SeedableRng;

use super::*;

fn file(disk: &Disk, name: &str, bytes: &[u8]) -> Ino {
    let ino = disk.make(ROOT, OsStr::new(name), empty_file(), 0o100_600, (0, 0)).unwrap();
    disk.write(ino, 0, bytes).unwrap();
    ino
}

fn folder(disk: &Disk, name: &str) -> Ino {
    disk.make(ROOT, OsStr::new(name), Body::Folder(Entries::new()), 0o040_700, (0, 0)).unwrap()
}

fn cut(disk: &Disk, seed: u64) -> DataLoss {
    disk.cut_power(&mut StdRng::seed_from_u64(seed))
}

fn found(disk: &Disk, name: &str) -> Option<Vec<u8>> {
    let ino = disk.lookup(ROOT, OsStr::new(name)).ok()?;
    Some(disk.read(ino, 0, 1 << 20).unwrap())
}

#[test]
fn what_was_synced_with_its_name_survives_every_cut() {
    for seed in 0..200 {
        let disk = Disk::new();
        let ino = file(&disk, "a", &[1; 10_000]);
        disk.sync(ino).unwrap();
        disk.sync_folder(ROOT).unwrap();
        disk.write(ino, 4096, &[2; 100]).unwrap();
        cut(&disk, seed);
        let left = found(&disk, "a").unwrap();
        assert_eq!(left.len(), 10_000);
        assert_eq!(left[..4096], [1; 4096]);
        assert!(left[4096] == 1 || left[4096] == 2);
    }
}

#[test]
fn a_full_disk_takes_nothing_new_and_nothing_longer() {
    let disk = Disk::new();
    let ino = file(&disk, "a", &[1; 100]);
    disk.be_full(true);
    assert_eq!(disk.write(ino, 50, &[2; 51]), Err(Error::Full));
    assert_eq!(disk.make(ROOT, OsStr::new("b"), empty_file(), 0o100_600, (0, 0)), Err(Error::Full));
    disk.write(ino, 50, &[2; 50]).unwrap();
    disk.be_full(false);
    disk.write(ino, 50, &[2; 51]).unwrap();
    file(&disk, "b", &[3]);
    assert_eq!(found(&disk, "a").unwrap().len(), 101);
}

#[test]
fn what_was_not_synced_is_lost_in_some_cuts_and_kept_in_others() {
    let outcomes = |prepare: &dyn Fn(&Disk)| -> BTreeSet<Option<Vec<u8>>> {
        let one = |seed| {
            let disk = Disk::new();
            prepare(&disk);
            cut(&disk, seed);
            found(&disk, "a")
        };
        (0..64).map(one).collect()
    };
    let name_not_synced = outcomes(&|disk| {
        let ino = file(disk, "a", b"x");
        disk.sync(ino).unwrap();
    });
    assert_eq!(name_not_synced, BTreeSet::from([None, Some(b"x".to_vec())]));
    let bytes_not_synced = outcomes(&|disk| {
        file(disk, "a", b"x");
        disk.sync_folder(ROOT).unwrap();
    });
    assert_eq!(bytes_not_synced, BTreeSet::from([Some(Vec::new()), Some(vec![0]), Some(b"x".to_vec())]));
}

#[test]
fn a_failed_sync_takes_for_written_what_it_has_lost() {
    let disk = Disk::new();
    let ino = file(&disk, "a", b"old");
    disk.sync(ino).unwrap();
    disk.sync_folder(ROOT).unwrap();
    disk.write(ino, 0, b"new").unwrap();
    disk.fail_syncs(1);
    assert_eq!(disk.sync(ino), Err(Error::Failed));
    assert_eq!(disk.sync(ino), Ok(()));
    assert_eq!(found(&disk, "a"), Some(b"new".to_vec()));
    cut(&disk, 1);
    assert_eq!(found(&disk, "a"), Some(b"old".to_vec()));
}

/// A power cut follows an unsynced rename and removal. The rename must survive either fully or not at all, so that it
/// neither loses nor duplicates a file.
#[test]
fn names_change_in_order() {
    for seed in 0..100 {
        let disk = Disk::new();
        for (name, bytes) in [("a", b"1"), ("b", b"2")] {
            let ino = file(&disk, name, bytes);
            disk.sync(ino).unwrap();
        }
        disk.sync_folder(ROOT).unwrap();
        disk.rename((ROOT, OsStr::new("a")), (ROOT, OsStr::new("b")), false, false).unwrap();
        disk.remove(ROOT, OsStr::new("b"), false).unwrap();
        cut(&disk, seed);
        let left = (found(&disk, "a"), found(&disk, "b"));
        let possible = [(Some(b"1".to_vec()), Some(b"2".to_vec())), (None, Some(b"1".to_vec())), (None, None)];
        assert!(possible.contains(&left), "{left:?}");
    }
    let disk = Disk::new();
    file(&disk, "a", b"1");
    file(&disk, "b", b"2");
    disk.rename((ROOT, OsStr::new("a")), (ROOT, OsStr::new("b")), false, true).unwrap();
    assert_eq!((found(&disk, "a"), found(&disk, "b")), (Some(b"2".to_vec()), Some(b"1".to_vec())));
    assert_eq!(disk.rename((ROOT, OsStr::new("a")), (ROOT, OsStr::new("b")), true, false), Err(Error::Exists));
}

/// Syncing either folder makes a move between them durable. Syncing a third folder does not.
#[test]
fn a_sync_of_a_folder_is_for_its_own_names() {
    let left_after_sync_of = |which: usize| -> BTreeSet<Option<Vec<u8>>> {
        let one = |seed| {
            let disk = Disk::new();
            let (staging, other) = (folder(&disk, "staging"), folder(&disk, "other"));
            let ino = file(&disk, "a", b"1");
            disk.sync(ino).unwrap();
            disk.sync_folder(ROOT).unwrap();
            disk.rename((ROOT, OsStr::new("a")), (staging, OsStr::new("caught")), false, false).unwrap();
            disk.make(other, OsStr::new("b"), empty_file(), 0o100_600, (0, 0)).unwrap();
            disk.sync_folder([ROOT, staging, other][which]).unwrap();
            cut(&disk, seed);
            assert_eq!(found(&disk, "a").is_none(), disk.lookup(staging, OsStr::new("caught")).is_ok());
            found(&disk, "a")
        };
        (0..64).map(one).collect()
    };
    assert_eq!(left_after_sync_of(0), BTreeSet::from([None]));
    assert_eq!(left_after_sync_of(1), BTreeSet::from([None]));
    assert_eq!(left_after_sync_of(2), BTreeSet::from([None, Some(b"1".to_vec())]));
}

/// Syncing a folder also persists its own name, and the earlier renames that its entries depend on.
#[test]
fn a_sync_takes_along_what_its_names_rest_on() {
    for seed in 0..32 {
        let disk = Disk::new();
        let new = folder(&disk, "new");
        let ino = file(&disk, "first", b"1");
        disk.sync(ino).unwrap();
        disk.rename((ROOT, OsStr::new("first")), (ROOT, OsStr::new("second")), false, false).unwrap();
        disk.rename((ROOT, OsStr::new("second")), (new, OsStr::new("third")), false, false).unwrap();
        disk.sync_folder(new).unwrap();
        cut(&disk, seed);
        let left = disk.lookup(ROOT, OsStr::new("new")).and_then(|folder| disk.lookup(folder, OsStr::new("third")));
        assert_eq!(left, Ok(ino));
        assert_eq!((found(&disk, "first"), found(&disk, "second")), (None, None));
    }
}

#[test]
fn a_file_that_nobody_names_or_holds_is_forgotten() {
    let disk = Disk::new();
    let ino = file(&disk, "a", b"1");
    disk.looked_up(ino);
    disk.remove(ROOT, OsStr::new("a"), false).unwrap();
    assert!(disk.read(ino, 0, 1).is_ok(), "held");
    disk.sync_folder(ROOT).unwrap();
    disk.forget(ino, 1);
    assert_eq!(disk.read(ino, 0, 1), Err(Error::Missing));
}

#[test]
fn names_of_a_file_are_counted_also_after_a_cut() {
    let disk = Disk::new();
    let name = OsStr::new;
    let (one, two) = (file(&disk, "one", b"1"), file(&disk, "two", b"2"));
    disk.link(one, ROOT, name("again")).unwrap();
    disk.looked_up(two);
    let links = |ino| disk.stat(ino).unwrap().links;
    assert_eq!((links(one), links(two)), (2, 1));
    disk.rename((ROOT, name("one")), (ROOT, name("again")), false, false).unwrap();
    assert_eq!(links(one), 2, "two names of one file: nothing is moved");
    disk.rename((ROOT, name("again")), (ROOT, name("two")), false, false).unwrap();
    assert_eq!((links(one), links(two)), (2, 0), "held, but nameless");
    disk.sync_folder(ROOT).unwrap();
    disk.remove(ROOT, name("one"), false).unwrap();
    assert_eq!(links(one), 1);
    let left: BTreeSet<u32> = (0..20)
        .map(|seed| {
            let disk = Disk::new();
            let ino = file(&disk, "one", b"1");
            disk.link(ino, ROOT, name("again")).unwrap();
            disk.sync_folder(ROOT).unwrap();
            disk.remove(ROOT, name("one"), false).unwrap();
            cut(&disk, seed);
            disk.stat(ino).unwrap().links
        })
        .collect();
    assert_eq!(left, BTreeSet::from([1, 2]));
}

/// Ordinary file operations work on a FUSE mount of the simulated disk. Skipped if the machine cannot mount FUSE.
#[test]
fn programs_see_an_ordinary_folder() {
    let folder = tempfile::tempdir().unwrap();
    let disk = std::sync::Arc::new(Disk::new());
    let Ok(session) = mount::mount(std::sync::Arc::clone(&disk), folder.path()) else {
        eprintln!("skipped: this machine cannot mount FUSE file systems");
        return;
    };
    let at = |name: &str| folder.path().join(name);
    std::fs::create_dir(at("d")).unwrap();
    std::fs::write(at("d/one"), vec![7; 100_000]).unwrap();
    std::fs::rename(at("d/one"), at("two")).unwrap();
    std::fs::File::open(at("two")).unwrap().sync_all().unwrap();
    std::fs::File::open(folder.path()).unwrap().sync_all().unwrap();
    std::fs::write(at("three"), b"lost or empty").unwrap();
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 3);
    assert!(std::fs::remove_dir(folder.path().join("d")).is_ok());
    disk.cut_power(&mut StdRng::seed_from_u64(3));
    assert_eq!(std::fs::read(at("two")).unwrap(), vec![7; 100_000]);
    session.umount_and_join().unwrap();
}

/// One writer creates a file without a sync, and another writes to it and syncs it. The file must survive a power cut.
///
/// This requires a sync of the folder too, because the simulated disk, unlike ext4, may otherwise lose the file's name.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_was_synced_in_place_keeps_its_name_whoever_made_it() {
    use flotilla_vfs::{LocalOptions, LocalStorage, Marker, NoGuard, OpenHow};
    let made = OpenHow { read: true, write: true, append: false, exclusive: true, mode: 0o644 };
    let there = OpenHow { exclusive: false, ..made };
    // A cut keeps some of the names that were not synced.
    for seed in 0..8 {
        let folder = tempfile::tempdir().unwrap();
        let disk = std::sync::Arc::new(Disk::new());
        let Ok(_mounted) = mount::mount(std::sync::Arc::clone(&disk), folder.path()) else {
            eprintln!("skipped: this machine cannot mount FUSE file systems");
            return;
        };
        let storage = LocalStorage::open("files", folder.path(), LocalOptions::default()).await.unwrap();
        storage.write_marker(&Marker { storage_id: "one".into(), cluster_id: "one".into() }).await.unwrap();
        let root = storage.open_root("home", 7).await.unwrap();
        // The node that made it goes away without a sync.
        drop(root.open(b"resumed", made, &NoGuard::shared()).await.unwrap());
        let resumed = root.open(b"resumed", there, &NoGuard::shared()).await.unwrap();
        resumed.write(0, bytes::Bytes::from_static(b"stored"), &NoGuard::shared()).await.unwrap();
        resumed.sync(&NoGuard::shared()).await.unwrap();
        drop((resumed, root, storage));
        disk.cut_power(&mut StdRng::seed_from_u64(seed));
        let left = std::fs::read(folder.path().join("home/resumed")).unwrap_or_default();
        assert_eq!(left, b"stored", "seed {seed}");
    }
}
