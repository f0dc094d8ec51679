//! Tests that a path with its own permission entry cannot be renamed, replaced or turned into a symlink. Entries may be
//! patterns.

use flotilla_model::Permission;
use flotilla_session::*;
use flotilla_vfs::Capability;

use crate::house::*;
use crate::rights::{denied, rules, with_rights};

use Permission::*;

const READ_ONLY: &[Permission] = &[List, Download];

/// Asserts that both RENAME and posix-rename are denied.
async fn is_kept(session: &Session, from: &str, to: &str, right: &str) {
    assert!(denied(session.rename(from.as_bytes(), to.as_bytes()).await, right), "{from} {to}");
    assert!(denied(session.posix_rename(from.as_bytes(), to.as_bytes()).await, right), "{from} {to}");
}

#[tokio::test]
async fn a_folder_is_not_renamed_away_from_its_own_entry() {
    let (house, admitted) = with_rights(&[("/", &[Any]), ("/shut", READ_ONLY), ("/way", READ_ONLY)]).await;
    std::os::unix::fs::symlink(".", house.path("demo/here")).unwrap();
    std::os::unix::fs::symlink("open", house.path("demo/way")).unwrap();
    let session = admitted.session();
    is_kept(session, "/shut", "/x", "rename_dirs").await;
    is_kept(session, "/here/shut", "/x", "rename_dirs").await;
    is_kept(session, "/here/here/shut", "/open/x", "rename_dirs").await;
    is_kept(session, "/way", "/x", "rename_files").await;
    session.symlink(b"shut", b"/link").await.unwrap();
    session.rename(b"/link", b"/moved").await.unwrap();
    assert!(denied(put(session, "/moved/file", b"x").await, "upload"), "only the link was moved");
    session.rename(b"/open", b"/x").await.unwrap();
}

#[tokio::test]
async fn nothing_is_renamed_to_a_name_whose_entry_allows_more() {
    let (house, admitted) = with_rights(&[("/", &[List, Rename]), ("/mine", &[Any])]).await;
    std::os::unix::fs::symlink(".", house.path("demo/here")).unwrap();
    let session = admitted.session();
    is_kept(session, "/shut", "/mine", "rename_dirs").await;
    is_kept(session, "/shut", "/here/mine", "rename_dirs").await;
    session.rename(b"/shut", b"/x").await.unwrap();
    assert!(denied(get(session, "/x/file").await, "download"));
}

/// A folder with its own permissions is removed. A symlink must not take its name, and a new folder of that name gets
/// the same permissions.
#[tokio::test]
async fn no_symlink_stands_in_for_a_folder_with_an_entry() {
    let (house, admitted) = with_rights(&[("/", &[Any]), ("/reports", READ_ONLY), ("/a/b", READ_ONLY)]).await;
    std::fs::create_dir(house.path("demo/reports")).unwrap();
    std::os::unix::fs::symlink(".", house.path("demo/here")).unwrap();
    let session = admitted.session();
    session.remove_dir(b"/reports").await.unwrap();
    for link in ["/reports", "/here/reports", "/a"] {
        assert!(denied(session.symlink(b"open", link.as_bytes()).await, "create_symlinks"), "{link}");
    }
    session.symlink(b"open", b"/link").await.unwrap();
    is_kept(session, "/link", "/reports", "rename_files").await;
    session.make_dir(b"/reports", SetStat::default()).await.unwrap();
    assert!(denied(put(session, "/reports/forged", b"x").await, "upload"));
}

#[tokio::test]
async fn a_pattern_is_for_all_folders_that_it_fits() {
    let entries: &[(&str, &[Permission])] =
        &[("/", &[Any]), ("/in*", READ_ONLY), ("/in*/done", &[Any]), ("/inner", &[Any]), ("/[ab]?", READ_ONLY)];
    let (house, admitted) = with_rights(entries).await;
    for folder in ["inbox/done", "inner", "ab", "abc", "xin"] {
        std::fs::create_dir_all(house.path("demo").join(folder)).unwrap();
    }
    std::os::unix::fs::symlink("inbox", house.path("demo/way")).unwrap();
    let session = admitted.session();
    for shut in ["/inbox", "/ab", "/way", "/open/../inbox"] {
        assert!(denied(put(session, &format!("{shut}/f"), b"x").await, "upload"), "{shut}");
    }
    for open in ["/inbox/done", "/inner", "/abc", "/xin", "/open"] {
        put(session, &format!("{open}/f"), b"x").await.unwrap();
    }
    is_kept(session, "/inbox", "/x", "rename_dirs").await;
    is_kept(session, "/open", "/index", "rename_dirs").await;
    is_kept(session, "/way", "/into", "rename_files").await;
    assert!(denied(session.symlink(b"open", b"/info").await, "create_symlinks"));
    put(session, "/info.txt", b"files in / are not in a folder that it fits").await.unwrap();
    session.rename(b"/info.txt", b"/inventory.txt").await.unwrap();
    session.posix_rename(b"/inventory.txt", b"/other.txt").await.unwrap();
}

#[tokio::test]
async fn names_that_look_like_patterns_are_names_first() {
    let entries: &[(&str, &[Permission])] =
        &[("/", &[Any]), ("/a*c", READ_ONLY), ("/[2024] q?", READ_ONLY), ("/x\\*", READ_ONLY), ("/open[", READ_ONLY)];
    let (house, admitted) = with_rights(entries).await;
    for folder in ["a*c", "abc", "[2024] q?", "x*", "xy", "x\\*", "open["] {
        std::fs::create_dir(house.path("demo").join(folder)).unwrap();
    }
    let session = admitted.session();
    for shut in ["/a*c", "/abc", "/[2024] q?", "/x*", "/x\\*", "/open["] {
        assert!(denied(put(session, &format!("{shut}/f"), b"x").await, "upload"), "{shut}");
        is_kept(session, shut, "/moved", "rename_dirs").await;
    }
    for open in ["/xy", "/open"] {
        put(session, &format!("{open}/f"), b"x").await.unwrap();
    }
}

/// On a storage that reports itself as case-insensitive, the permissions for `/Reports` must also apply to `/REPORTS`.
/// The test's file system has them as two folders.
#[tokio::test]
async fn where_case_does_not_tell_names_apart_it_does_not_tell_entries_apart() {
    let (house, troubles) = House::troubled().await;
    let folding = Capability {
        exchange: true,
        no_replace: true,
        hard_links: true,
        birth_time: true,
        case_folding: true,
        symlinks: true,
    };
    troubles.capability.set(folding).unwrap();
    let entries: &[(&str, &[Permission])] =
        &[("/", &[Any]), ("/Reports", READ_ONLY), ("/In*", READ_ONLY), ("/ÄÖ", READ_ONLY)];
    house.create("demo", |user| user.permissions = rules(entries));
    for folder in ["Reports", "REPORTS", "inbox", "äö", "open"] {
        std::fs::create_dir_all(house.path("demo").join(folder)).unwrap();
    }
    let admitted = house.session("demo").await;
    let session = admitted.session();
    for shut in ["/Reports", "/REPORTS", "/inbox", "/äö"] {
        assert!(denied(put(session, &format!("{shut}/f"), b"x").await, "upload"), "{shut}");
        is_kept(session, shut, "/moved", "rename_dirs").await;
    }
    is_kept(session, "/open", "/rEPORTS", "rename_dirs").await;
    put(session, "/open/F", b"x").await.unwrap();
}
