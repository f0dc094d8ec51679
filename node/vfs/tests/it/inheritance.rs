//! Tests that new files get the group and the default ACL of their folder. The judge is a file that is simply created
//! there.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use flotilla_vfs::{Durability, LocalOptions, Owner, SetStat, Verdict};
use rustix::fs::{Mode, XattrFlags};

use crate::fixtures::*;
use crate::guards::Interrupt;

const FOLDER: &str = "FLOTILLA_TEST_INHERITING_FOLDER";
const SERVICE: u32 = 822;
const OFFICE: u32 = 1500;

fn give_group(folder: &Path) {
    chown(folder, None, Some(OFFICE)).unwrap();
    std::fs::set_permissions(folder, Permissions::from_mode(0o2770)).unwrap();
}

/// Returns the ACL `u::rwx,u:OFFICE:rwx,g::GROUP,m::rwx,o::-`.
fn acl_with(group: u16) -> Vec<u8> {
    let entries: [(u16, u16, u32); 5] = [(1, 7, !0), (2, 7, OFFICE), (4, group, !0), (0x10, 7, !0), (0x20, 0, !0)];
    let mut acl = 2u32.to_le_bytes().to_vec();
    for (tag, rights, id) in entries {
        acl.extend([&tag.to_le_bytes()[..], &rights.to_le_bytes(), &id.to_le_bytes()].concat());
    }
    acl
}

fn give_acl(folder: &Path) {
    rustix::fs::setxattr(folder, "system.posix_acl_default", &acl_with(0), XattrFlags::empty()).unwrap();
}

/// Returns the group, the mode and the ACL.
fn access(path: &Path) -> (u32, u32, Vec<u8>) {
    let found = path.metadata().unwrap();
    let mut acl = [0; 256];
    let length = rustix::fs::getxattr(path, "system.posix_acl_access", &mut acl).unwrap_or(0);
    (found.gid(), found.mode(), acl[..length].to_vec())
}

/// Runs itself again as a user who is no member of the folder's group, and so cannot `chown` to it.
#[tokio::test]
async fn a_service_without_rights_gives_new_files_what_their_folder_gives() {
    if let Ok(top) = std::env::var(FOLDER) {
        return compare_new_files(top.as_ref()).await;
    }
    if !rustix::process::geteuid().is_root() {
        return lacks("a folder of another group needs root");
    }

    for top_gives in [false, true] {
        let top = tempfile::tempdir().unwrap();
        for name in ["", "plain", "group", "acl"] {
            std::fs::create_dir_all(top.path().join(name)).unwrap();
            chown(top.path().join(name), Some(SERVICE), Some(SERVICE)).unwrap();
        }
        for name in ["group/private", "group/private-with-acl", "acl/private"] {
            let private = top.path().join(name);
            std::fs::write(&private, "old").unwrap();
            chown(&private, None, Some(OFFICE + 1)).unwrap();
            std::fs::set_permissions(&private, Permissions::from_mode(0o640)).unwrap();
        }
        let with_acl = top.path().join("group/private-with-acl");
        rustix::fs::setxattr(with_acl, "system.posix_acl_access", &acl_with(6), XattrFlags::empty()).unwrap();
        give_group(&top.path().join("group"));
        give_acl(&top.path().join("acl"));
        std::fs::set_permissions(top.path().join("acl"), Permissions::from_mode(0o775)).unwrap();
        if top_gives {
            give_group(top.path());
            give_acl(top.path());
        }

        let mut service = Command::new("/proc/self/exe");
        service.arg("a_service_without_rights").env(FOLDER, top.path()).uid(SERVICE).gid(SERVICE);
        assert!(service.status().unwrap().success());
        assert_eq!(access(&top.path().join("group/upload")).0, OFFICE);
    }
}

async fn compare_new_files(top: &Path) {
    rustix::process::umask(Mode::from_raw_mode(0o022));
    let storage = storage_at(top, LocalOptions::default()).await;

    for name in ["plain", "group", "acl"] {
        let folder = top.join(name);
        let root = storage.open_root(name, ACCOUNT).await.unwrap();
        let upload = root.stage(b"upload", 0o666, EPOCH, &free()).await.unwrap();
        assert!(names_in(&folder).iter().all(|name| name.starts_with("private")));

        upload.publish(Durability::Close, &free()).await.unwrap();
        open(&*root, "exclusive", EXCLUSIVE).await.unwrap();
        root.make_dir(b"made", 0o777, Durability::None, &free()).await.unwrap();
        std::fs::write(folder.join("file"), "").unwrap();
        std::fs::create_dir(folder.join("folder")).unwrap();

        for (ours, judge) in [("upload", "file"), ("exclusive", "file"), ("made", "folder")] {
            assert_eq!(access(&folder.join(ours)), access(&folder.join(judge)), "{name}/{ours}");
        }
    }

    for (name, gid, mode) in [("group", OFFICE, 0o100_600), ("acl", SERVICE, 0o100_600)] {
        put(&*storage.open_root(name, ACCOUNT).await.unwrap(), "private", b"new").await.unwrap();
        assert_eq!(access(&top.join(name).join("private")), (gid, mode, vec![]), "a replacement opens no file");
    }
    put(&*storage.open_root("group", ACCOUNT).await.unwrap(), "private-with-acl", b"new").await.unwrap();
    assert_eq!(access(&top.join("group/private-with-acl")).2, acl_with(0), "named entries keep their rights");

    let wider = storage_at(top, LocalOptions { umask: Some(0o002), ..LocalOptions::default() }).await;
    let root = wider.open_root("group", ACCOUNT).await.unwrap();
    root.make_dir(b"below", 0o777, Durability::None, &free()).await.unwrap();
    put(&*root, "below/upload", b"x").await.unwrap();
    assert_eq!(access(&top.join("group/below/upload")).0, OFFICE, "a new folder passes the group on");

    let same_mode = SetStat { mode: Some(0o770), ..SetStat::default() };
    root.set_stat(b"", same_mode, &free()).await.unwrap();
    assert_eq!(access(&top.join("group")).1, 0o042_770, "a chmod that changes nothing keeps the setgid bit");

    for path in ["group/ann/in", "acl/ann/in", "plain/ann", "new/ann"] {
        storage.open_root(path, ACCOUNT).await.unwrap();
        let (_, mode, acl) = access(&top.join(path));
        assert_eq!((mode & 0o777, acl), (0o700, vec![]), "a new root is private: {path}");
    }
}

#[tokio::test]
async fn a_folder_keeps_its_setgid_bit_when_a_client_sets_its_mode() {
    let fixture = Fixture::new().await;
    std::fs::create_dir(fixture.inside("in")).unwrap();
    std::fs::set_permissions(fixture.inside("in"), Permissions::from_mode(0o2770)).unwrap();

    fixture.root.set_stat(b"in", SetStat { mode: Some(0o750), ..SetStat::default() }, &free()).await.unwrap();
    assert_eq!(access(&fixture.inside("in")).1, 0o042_750);
}

#[tokio::test]
async fn a_configured_gid_and_umask_win_over_the_folder() {
    if !rustix::process::geteuid().is_root() {
        return lacks("files are given away by root only");
    }
    let fixture = Fixture::with(LocalOptions { umask: Some(0o027), ..LocalOptions::default() }).await;
    give_group(&fixture.inside(""));
    give_acl(&fixture.inside(""));
    let root = fixture.storage.open_root_as("home", ACCOUNT, Owner { uid: None, gid: Some(4343) }).await.unwrap();

    let upload = root.stage(b"f", 0o666, EPOCH, &free()).await.unwrap();
    upload.publish(Durability::Close, &free()).await.unwrap();

    let (gid, mode, acl) = access(&fixture.inside("f"));
    assert_eq!((gid, mode, acl.is_empty()), (4343, 0o100_640, false));
}

#[tokio::test]
async fn a_replacement_is_private_while_it_is_in_its_folder() {
    let fixture = Fixture::new().await;
    give_acl(&fixture.inside(""));

    for call in 0..40 {
        std::fs::write(fixture.inside("f"), "old").unwrap();
        let inherited = access(&fixture.inside("f"));
        let folder = fixture.inside("");
        let (sender, opened) = std::sync::mpsc::channel();
        let guard = Interrupt::meanwhile(call, move || {
            for name in names_in(&folder).into_iter().filter(|name| access(&folder.join(name)).1 & 0o077 != 0) {
                sender.send(std::fs::File::open(folder.join(name)).unwrap()).unwrap();
            }
        });

        let upload = fixture.root.stage(b"f", 0o666, EPOCH, &(guard as _)).await.unwrap();
        assert!(opened.try_iter().all(|file| file.metadata().unwrap().ino() != upload.inode().inode), "call {call}");

        // Once the old file is gone, the upload is a new file of its folder.
        std::fs::remove_file(fixture.inside("f")).unwrap();
        upload.publish(Durability::None, &free()).await.unwrap();
        assert_eq!(access(&fixture.inside("f")), inherited);
    }
}

#[tokio::test]
async fn a_replacement_that_a_hook_rewrites_keeps_the_old_files_mode() {
    let fixture = Fixture::new().await;
    put(&*fixture.root, "f", b"old").await.unwrap();
    std::fs::set_permissions(fixture.inside("f"), Permissions::from_mode(0o600)).unwrap();
    let upload = stage(&*fixture.root, "f", b"new").await.unwrap();

    let reviewed = String::from_utf8(upload.begin_review(&free()).await.unwrap()).unwrap();
    let reviewed = fixture.folder.path().join(reviewed);
    std::fs::remove_file(&reviewed).unwrap();
    std::fs::write(&reviewed, "rewritten").unwrap();
    upload.end_review(Verdict::Accepted, &free()).await.unwrap();

    assert_eq!(get(&*fixture.root, "f").await.unwrap(), b"rewritten");
    assert_eq!(access(&fixture.inside("f")).1, 0o100_600);
}
