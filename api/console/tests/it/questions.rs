//! Tests that the console asks before a risky change, and the forms that add members and share folders.

use flotilla_cluster::Cluster;
use flotilla_model::Permission::{Any, Download, List};
use flotilla_model::{GroupSpec, Mount};

use crate::fixture::{PASSWORD, Site};
use crate::folders::add_folder;
use crate::groups::{primary, put, stored, three_sessions};

fn open_group() -> GroupSpec {
    let mut group = three_sessions();
    group.settings.permissions.insert("/".into(), vec![Any]);
    group
}

#[tokio::test]
async fn a_preset_that_a_group_overrules_is_created_only_after_a_question() {
    let site = Site::start();
    let root = site.root();
    put(&site, "edi", open_group());
    let form = root.get("/user/new").await.form("/user/new").set("username", "acme").set("password", PASSWORD);
    let question = root.submit(&form.set("preset", "pick-up").set("groups.name", "edi")).await;
    question.shows("the primary group edi allows * in /").shows("/=* from edi");
    assert_eq!(site.user("acme"), None);
    root.submit(&question.form("/user/new")).await.shows("Sheet for acme").shows("sftp acme@files.example.com");
    root.get("/user?name=acme").await.shows("replaces the user's narrower entry");
    root.get("/user/edit?name=acme").await.shows("In force: 3 from edi").shows("Sessions: 3 from edi");
}

#[tokio::test]
async fn two_admins_keep_both_denied_addresses_and_see_what_the_other_changed() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |_| {});
    let edit = async |address, files| {
        root.get("/user/edit?name=acme").await.form("/user/edit").set("denied_ip", address).set("quota_files", files)
    };
    let (first, second) = (edit("198.51.100.1", "1").await, edit("198.51.100.2", "2").await);
    root.submit(&first).await;
    let page = root.submit(&second).await;
    page.shows("198.51.100.1198.51.100.2Both").shows("FilesNone12Yours replaces theirs");
    root.submit(&page.form("/user/edit")).await.shows("acme is saved");
    assert_eq!(site.user("acme").unwrap().filters.denied_ip, ["198.51.100.2", "198.51.100.1"]);
}

#[tokio::test]
async fn typed_values_get_their_unit_and_lists_are_split() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |user| {
        user.filters.denied_login_methods = vec!["password".into(), "keyboard-interactive".into()]
    });
    let page = root.get("/user/edit?name=acme").await;
    let form = page.shows("Login methods: Key only").form("/user/edit");
    root.submit(&form.clone().set("quota_size", "1.500 MB")).await.shows("ambiguous");
    let form = form.set("quota_size", "20").set("upload_bandwidth", "8").set("upload_bandwidth.unit", "Mbit/s");
    let form = form.set("file_patterns.path", "/").set("file_patterns.denied", "*.exe; *.bat");
    root.submit(&form.set("folder_1", "/out").set("level_1", "read")).await.shows("Space: 20 GiB");
    let user = site.user("acme").unwrap();
    assert_eq!((user.quota_size, user.upload_bandwidth), (20 << 30, 1_000));
    assert_eq!(user.rules.file_patterns[0].denied, ["*.exe", "*.bat"]);
    assert_eq!(user.permissions["/out"], [List, Download]);
}

#[tokio::test]
async fn a_block_of_everybody_asks_first_and_then_needs_attention() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |_| {});
    site.open_session("acme");
    let question = root.post("/logins/ban", &[("address", "0.0.0.0/0")]).await;
    assert_eq!(site.cluster.state().list_entry_count(), 0);
    root.submit(&question.shows("blocks all addresses").form("/logins/ban")).await;
    root.get("/").await.shows("0.0.0.0/0 is blocked");
    root.get("/user?name=acme").await.shows("192.0.2.7 is on the block list");
    root.get("/user/access?name=acme&address=192.0.2.7").await.shows("Answer Refused").shows("within 0.0.0.0/0");
}

#[tokio::test]
async fn members_are_added_and_removed_on_the_page_of_the_group() {
    let site = Site::start();
    let root = site.root();
    put(&site, "edi", open_group());
    site.add_user("ann", |_| {});
    site.add_user("bob", |user| user.permissions = [("/".into(), vec![List])].into());
    let form = root.get("/group?name=edi").await.form("/group/members");
    root.submit(&form.clone().set("users", "ann, nobody")).await.shows("nobody does not exist");
    let question = root.submit(&form.set("users", "ann, bob")).await;
    assert_eq!(site.user("ann").unwrap().groups, []);
    root.submit(&question.shows("/ now allows everything").form("/group/members")).await.shows("Added 2 users to edi");
    root.get("/users?q=group:edi").await.shows("2 users");
    root.get("/search?q=ED").await.shows("Open in Groups");
    root.post("/group/members", &[("name", "edi"), ("member", "ann"), ("remove", "yes")]).await.shows("Took 1 user");
    assert_eq!(
        [site.user("ann").unwrap().groups.clone(), site.user("bob").unwrap().groups.clone()],
        [vec![], primary("edi")]
    );
    assert!(root.get("/users/export?q=bob").await.html.contains("\"bob\",\"enabled\",\"\",\"edi\""));
}

#[tokio::test]
async fn a_shared_folder_comes_with_the_permission_to_read_it() {
    let site = Site::start();
    let root = site.root();
    let mounts = [Mount { read_only: true, ..add_folder(&site, "docs") }];
    put(&site, "edi", GroupSpec::default());
    site.add_user("acme", |user| user.permissions = [("/".into(), vec![List])].into());
    for with in ["acme", "group:edi"] {
        let form = root.get("/folder?name=docs").await.form("/folder/share");
        root.submit(&form.set("with", with)).await.shows("docs appears at /docs");
    }
    let (user, group) = (site.user("acme").unwrap(), stored::<GroupSpec>(&site, "edi"));
    assert_eq!([&user.rules.mounts, &group.virtual_folders], [&mounts; 2]);
    assert_eq!([&user.permissions["/docs"], &group.settings.permissions["/docs"]], [&[List, Download]; 2]);
    assert!(group.is_active);
}
