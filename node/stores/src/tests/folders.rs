//! Tests that a store's flat keys appear as a tree of folders, even when a listing spans several pages.

use super::*;

#[tokio::test]
async fn a_listing_shows_each_name_once_and_hides_unsafe_and_internal_names() {
    let home = Fixture::new().await;
    for key in ["a", "b/1", "b/2", "c/", "d", "e", "..", "nul\0", ".flotilla/marker"] {
        home.store.put(&format!("home/{key}"), b"");
    }
    let (mut folder, mut names) = (home.root.open_dir(b"", &home.guard).await.unwrap(), Vec::new());
    while let Some(entry) = folder.next(1, &home.guard).await.unwrap().pop() {
        names.push(
            String::from_utf8(entry.name).unwrap() + if entry.stat.kind == FileKind::Directory { "/" } else { "" },
        );
    }
    assert_eq!(names, ["a", "b/", "c/", "d", "e"]);
}

#[tokio::test]
async fn a_scan_counts_only_the_published_files_of_its_home() {
    let home = Fixture::new().await;
    for key in ["home/a", "home/b/1", "home/b/c/2", "home/d", "home2/other"] {
        home.store.put(key, b"12345");
    }
    let _open = home.stage("f", &[1; 2 * PART_SIZE]).await;
    assert_eq!(home.storage.scan("home", ACCOUNT, &home.guard).await.unwrap(), Usage { bytes: 20, files: 4 });
}

#[tokio::test]
async fn only_an_empty_folder_is_removed() {
    let home = Fixture::new().await;
    home.root.make_dir(b"d", 0o755, Durability::Close, &home.guard).await.unwrap();
    home.store.put("home/d/f", b"data");
    assert!(matches!(home.root.remove_dir(b"d", Durability::Close, &home.guard).await, Err(VfsError::NotEmpty)));
    home.remove("d/f").await.unwrap();
    home.root.remove_dir(b"d", Durability::Close, &home.guard).await.unwrap();
    home.store.assert_only(&[]);
}

#[tokio::test]
async fn folders_that_only_a_key_implies_outlive_their_last_entry() {
    let home = Fixture::new().await;
    home.store.put("home/a/b/f", b"data");
    home.store.put("home/in/f", b"data");
    home.remove("a/b/f").await.unwrap();
    home.root.remove_dir(b"a/b", Durability::Close, &home.guard).await.unwrap();
    let copy = home.stage_rename("in/f", "f").await;
    home.publish(&copy).await.unwrap();
    copy.remove_source(&home.guard).await.unwrap();
    home.store.assert_only(&["home/a/", "home/f", "home/in/"]);
}

#[tokio::test]
async fn an_upload_to_an_impossible_name_is_refused() {
    let home = Fixture::new().await;
    home.store.put("home/file", b"data");
    let stage = async |path: &[u8]| home.root.stage(path, 0o644, EPOCH, &home.guard).await;
    assert!(matches!(stage(b"file/below").await, Err(VfsError::NotDirectory)));
    assert!(matches!(stage(b".Flotilla/marker").await, Err(VfsError::Denied)));
    assert!(matches!(stage(b"\xff").await, Err(VfsError::Invalid(_))));
    assert!(matches!(stage(&[b'a'; 1_024]).await, Err(VfsError::NameTooLong)));
}
