//! Tests the pages of virtual folders.

use flotilla_model::{FolderSpec, Mount};

use crate::fixture::{HOSTILE, HOSTILE_SHOWN, Site};
use crate::groups::{name, put, stored};

/// Creates a folder at `/srv/files/shared/NAME`, and returns a mount of it at `/NAME`.
pub fn add_folder(site: &Site, folder: &str) -> Mount {
    let path = format!("shared/{folder}");
    let root = flotilla_model::Root::new(site.service.storage_folders()[0].0.clone(), &path).ok();
    put(site, folder, FolderSpec { mapped_path: format!("/srv/files/{path}"), root, ..FolderSpec::default() });
    Mount::new(name(folder), &format!("/{folder}"))
}

#[tokio::test]
async fn a_folder_is_created_edited_scanned_and_deleted_only_once_it_is_unmounted() {
    let site = Site::start();
    let root = site.root();
    let form = root.get("/folder/new").await.form("/folder/new").set("name", "inbox").set("description", HOSTILE);
    root.submit(&form.clone().set("name", "docs")).await.shows("/srv/files/shared/docs");
    root.post("/folder/delete", &[("name", "docs"), ("typed_name", "docs"), ("confirmed", "yes")]).await;
    let form = root.get("/folder/new").await.form("/folder/new").set("name", "inbox").set("description", HOSTILE);
    let form = form.set("mapped_path", "/srv/files/inbox").set("quota_size", "10 MiB");
    for _ in 0..2 {
        root.submit(&form).await.shows("inbox is created").shows("of 10 MiB").shows(HOSTILE_SHOWN);
    }
    let (before, edit) = (stored::<FolderSpec>(&site, "inbox"), root.get("/folder/edit?name=inbox").await);
    root.submit(&edit.form("/folder/edit").set("mapped_path", "/srv/files/b")).await.shows("stay in the old place");
    root.submit(&edit.form("/folder/edit").set("quota_files", "7")).await.shows("inbox is saved");
    assert_eq!(stored::<FolderSpec>(&site, "inbox"), FolderSpec { quota_files: 7, ..before });

    site.add_user("acme", |user| {
        user.rules.mounts = vec![Mount { read_only: true, ..Mount::new(name("inbox"), "/in") }]
    });
    let page = root.get("/folder?name=inbox").await;
    root.submit(&page.shows("acme/inAll of itRead only").form("/folder/scan")).await.shows("A scan is due");
    root.get("/background").await.shows("Folder inbox");
    let confirmed = |name| [("name", name), ("typed_name", name), ("confirmed", "yes")];
    root.post("/folder/delete", &confirmed("inbox")).await.shows("referenced by user acme");
    root.post("/user/delete", &confirmed("acme")).await;
    root.post("/folder/delete", &confirmed("inbox")).await.shows("is deleted").shows("No folders yet");
}

#[tokio::test]
async fn the_list_has_pages_and_a_filter() {
    let site = Site::start();
    let root = site.root();
    (0..=50).for_each(|number| _ = add_folder(&site, &format!("box{number:02}")));
    assert!(root.get("/folders").await.lacks("box50").html.contains("/folders?after=box49"));
    root.get("/folders?after=box49").await.shows("box50").lacks("Next page");
    root.get("/folders?q=X07").await.shows("box07").lacks("box08");
}
