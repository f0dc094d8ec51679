//! Tests downloading backups and dumps, and loading a dump.

use flotilla_api::backup::file::Reader;
use flotilla_api::backup::seal::BackupKey;
use flotilla_cluster::Cluster;
use serde_json::json;

use crate::fixture::{Answer, Browser, Form, HOSTILE, Site, between};

async fn load_form(browser: &Browser) -> Form {
    browser.get("/maintenance").await.form("/maintenance/load")
}

async fn upload(browser: &Browser, form: &Form, file: impl ToString) -> Answer {
    let headers = [("sec-fetch-site", "same-origin"), ("flotilla-form", &form.encode())];
    browser.follow(browser.request("POST", &form.action, &headers, file.to_string()).await).await
}

/// Returns the numbers of created, replaced and skipped users.
fn user_counts(answer: &Answer) -> Vec<&str> {
    between(&answer.html, "<td>users</td>", "</tr>").split("<td").skip(1).map(|cell| between(cell, ">", "<")).collect()
}

#[tokio::test]
async fn a_backup_is_sealed_with_the_typed_key_and_a_mistyped_key_gives_no_file() {
    let site = Site::start();
    let root = site.root();
    site.add_user("ann", |_| {});
    let form = root.get("/maintenance").await.form("/maintenance/backup");
    let sealed = form.clone().set("key", &"07".repeat(32)).set("with_history", "yes");
    for (form, key) in [(&form, None), (&sealed, Some(BackupKey::new([7; 32])))] {
        let file = root.submit(form).await.bytes;
        let mut reader = Reader::new(&file[..], key.as_ref()).expect("a backup");
        assert_eq!((reader.manifest.users, reader.manifest.with_history), (1, key.is_some()));
        while reader.chunk().expect("an intact state").is_some() {}
    }
    for key in ["0707", " "] {
        let refused = root.submit(&sealed.clone().set("key", key)).await;
        let retained = refused.shows("Expected 64 hexadecimal digits").form("/maintenance/backup");
        assert_eq!((refused.status, retained.get("key"), retained.get("with_history")), (400, key, "yes"));
    }
}

#[tokio::test]
async fn a_dump_loads_once_into_another_cluster_and_replaces_only_with_consent() {
    let (source, site) = (Site::start(), Site::start());
    for name in ["ann", "bob", "cy"] {
        source.add_user(name, |spec| spec.description = "dumped".into());
    }
    let dump = source.admin("other", &["*"], None).post("/maintenance/dump", &[]).await.html;
    site.add_user("ann", |_| {});
    let (root, description) = (site.root(), || site.user("ann").expect("ann").description.to_string());

    let form = load_form(&root).await;
    assert_eq!(user_counts(&upload(&root, &form, &dump).await), ["2", "0", "1"]);
    let last_event = site.cluster.state().last_event_number();
    upload(&root, &form, &dump).await.shows("The dump is loaded. This form was sent before");
    assert_eq!(upload(&root, &form, "{}").await.status, 409, "another file under the same request id");

    let refused = upload(&root, &load_form(&root).await.set("mode", "replace"), &dump).await;
    assert_eq!((site.cluster.state().last_event_number(), description().as_str()), (last_event, ""));
    let form = refused.shows("Nothing was loaded. Tick").form("/maintenance/load").set("may_replace", "yes");
    assert_eq!(user_counts(&upload(&root, &form, &dump).await), ["0", "3", "0"]);
    assert_eq!(description(), "dumped");
}

#[tokio::test]
async fn a_failed_load_says_whether_a_part_may_be_written() {
    let site = Site::start();
    let root = site.root();
    let ann = json!({"username": "ann", "permissions": {"/": ["*"]}});
    let invalid = json!({"users": [ann, {"username": "bob", HOSTILE: 1}]});
    upload(&root, &load_form(&root).await, invalid).await.shows("Nothing was loaded. users[1]").lacks("\u{202e}");
    assert!(site.user("ann").is_none());

    let form = load_form(&root).await;
    *site.cluster.changes_left.lock().expect("no panic") = Some(1);
    upload(&root, &form, json!({"users": [ann]})).await.shows("Some or all of the dump may be loaded.");
    assert!(site.user("ann").is_some());
}
