//! Tests the pages that create, duplicate and edit a user, and check its access.

use flotilla_cluster::Cluster;
use flotilla_model::Permission::{Any, Download, List, Upload};
use flotilla_model::{Protocol, Status, UserSpec};

use crate::fixture::{Browser, Form, HOSTILE, HOSTILE_SHOWN, PASSWORD, Site};

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl";

async fn edit(browser: &Browser) -> Form {
    browser.get("/user/edit?name=acme").await.form("/user/edit")
}

fn spec(site: &Site, name: &str) -> UserSpec {
    site.user(name).expect("the user").spec()
}

#[tokio::test]
async fn a_new_user_retains_its_input_until_it_is_created_once() {
    let site = Site::start();
    let root = site.root();
    let form = root.get("/user/new").await.form("/user/new").set("username", "acme").set("password", PASSWORD);
    let form = form.set("preset", "drop-box").set("folder_0", "/a").set("allow_0", "list").set("description", HOSTILE);
    let form = root.submit(&form.add("add_row", "yes")).await.form("/user/new");
    let refused = root.submit(&form.set("folder_1", "/b").set("max_sessions", "two")).await;
    let form = refused.shows("Write a whole number").form("/user/new");
    assert_eq!((refused.status, form.get("max_sessions"), site.user("acme")), (400, "two", None));

    let form = form.set("max_sessions", "2");
    for _ in 0..2 {
        root.submit(&form).await.shows("acme is created, but lacks folders").shows("this node serves no files");
    }
    let user = spec(&site, "acme");
    assert_eq!(Vec::from_iter(user.permissions.keys()), ["/", "/a", "/b", "/in"]);
    assert_eq!((user.max_sessions, user.description.as_str(), user.password_hash.is_some()), (2, HOSTILE, true));
}

#[tokio::test]
async fn an_edit_and_a_duplicate_lose_and_round_nothing() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |user| {
        (user.quota_size, user.expiration_date, user.filters.max_upload_file_size) = (1_234_567_891, 1_234, 1_048_577);
        (user.description, user.email) = (format!("\n{HOSTILE}\r\n "), " a\nb".into());
        user.filters.denied_protocols = vec!["FTP".into()];
        user.permissions.insert(format!("/{HOSTILE}\n "), vec![List, Upload]);
    });
    let mut expected = spec(&site, "acme");
    root.submit(&edit(&root).await).await.shows("Nothing was changed");
    let form = edit(&root).await.set("denied_ip", "192.0.2.9").set("folder_2", "/new");
    for _ in 0..2 {
        root.submit(&form).await.shows("acme is saved").shows("not all were made");
    }
    expected.filters.denied_ip = vec!["192.0.2.9".into()];
    expected.permissions.insert("/new".into(), Vec::new());
    assert_eq!(spec(&site, "acme"), expected);

    let form = root.get("/user/new?copy=acme").await.form("/user/new");
    root.confirm(&form.set("username", "twin").set("public_keys", KEY), "applies only inside folders such as")
        .await
        .shows("twin is created");
    let (twin, (email, description)) = (spec(&site, "twin"), Default::default());
    assert_eq!(twin.home.path(), "twin");
    assert_eq!(
        twin,
        UserSpec { home: twin.home.clone(), public_keys: vec![KEY.into()], email, description, ..expected }
    );
}

#[tokio::test]
async fn saving_again_after_a_mismatch_retains_the_changes_of_both_admins() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |user| user.public_keys = vec![format!("{KEY} old")]);
    let own = edit(&root).await.set("quota_files", "5").set("allowed_ip", "192.0.2.0/24").set("folder_1", "/in");
    let own = own.set("allow_1", "upload").set("public_keys", &format!("{KEY} old\n{KEY} new"));
    let other = edit(&root).await.set("quota_files", "7").set("denied_ip", "192.0.2.9").set("folder_1", "/out");
    let other = other.set("allow_1", "download").set("public_keys", "").set("description", HOSTILE);
    root.confirm(&other, "No login will work").await;

    let page = root.submit(&own).await;
    page.shows("Stored now: 7").shows("/out allows download").shows(HOSTILE_SHOWN);
    let mut expected = spec(&site, "acme");
    assert_eq!((page.status, expected.quota_files), (412, 7));
    root.submit(&page.form("/user/edit")).await.shows("acme is saved");
    (expected.quota_files, expected.public_keys) = (5, vec![format!("{KEY} new")]);
    expected.filters.allowed_ip = vec!["192.0.2.0/24".into()];
    expected.permissions =
        [("/", Any), ("/in", Upload), ("/out", Download)].map(|(path, one)| (path.into(), vec![one])).into();
    assert_eq!(spec(&site, "acme"), expected);
}

#[tokio::test]
async fn an_edit_asks_first_if_it_ends_sessions_or_leaves_the_home() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |_| {});
    root.submit(&edit(&root).await.set("home_dir", "/srv/files/other")).await.shows("The files stay in the old home");
    let session = site.open_session("acme");
    root.submit(&edit(&root).await.set("max_sessions", "1")).await.shows("acme is saved");

    let question = root.submit(&edit(&root).await.set("status", "disabled")).await;
    let answer = question.shows("This ends 1 session").shows("flotilla user update acme --disable").form("/user/edit");
    let back = root.submit(&answer.clone().add("back", "yes")).await.form("/user/edit");
    assert_eq!(
        (back.get("status"), back.get("confirmed"), spec(&site, "acme").status),
        ("disabled", "", Status::Enabled)
    );
    for _ in 0..2 {
        root.submit(&answer).await.shows("sessions have ended");
    }
    let state = site.cluster.state();
    assert!(state.session_cut(state.session(session).unwrap()).is_some());
}

#[tokio::test]
async fn a_tenant_reaches_only_its_own_users() {
    let site = Site::start();
    let (root, tenant) = (site.root(), site.tenant("sales"));
    site.add_user("acme", |user| user.description = "private".into());
    for path in ["/user/edit?name=acme", "/user/new?copy=acme", "/user/access?name=acme"] {
        assert_eq!(tenant.get(path).await.lacks("private").status, 404, "{path}");
    }
    assert_eq!(tenant.post("/user/folders", &[("name", "acme")]).await.status, 404);
    let new = tenant.get("/user/new").await.form("/user/new");
    assert_eq!(tenant.submit(&edit(&root).await.set("csrf", new.get("csrf")).set("uid", "5")).await.status, 404);

    tenant.submit(&new.set("username", "shop").set("public_keys", KEY)).await.shows("shop is created");
    let form = tenant.get("/user/edit?name=shop").await.form("/user/edit");
    tenant.submit(&form.set("quota_files", "3")).await.shows("shop is saved");
    assert_eq!(spec(&site, "shop").role, Some(site.role("sales")));
}

#[tokio::test]
async fn the_access_check_shows_the_deciding_rule_as_text() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |user| {
        user.public_keys = vec![KEY.into()];
        user.permissions.insert(format!("/{HOSTILE}"), vec![List]);
    });
    let page = "/user/access?name=acme&permission=upload";
    root.get(page).await.shows("Answer Allowed");
    let folder = String::from_iter(form_urlencoded::byte_serialize(HOSTILE.as_bytes()));
    let refused = root.get(&format!("{page}&folder={folder}")).await;
    refused.shows("Answer Refused").shows(&format!("The entry for /{HOSTILE_SHOWN} does not allow upload"));
    assert_eq!(root.get(&format!("{page}&address=here")).await.shows("not an address").status, 400);
}

#[tokio::test]
async fn exactly_the_unchecked_protocols_are_denied() {
    const BOXES: &str = "denied_protocols.checked";
    let site = Site::start();
    let root = site.root();

    for checked in 0..1_usize << Protocol::COUNT {
        let name = format!("user{checked}");
        let page = format!("/user/edit?name={name}");
        site.add_user(&name, |_| {});

        let mut form = root.get(&page).await.form("/user/edit").remove(BOXES);
        let mut denied = Vec::new();
        for (bit, protocol) in Protocol::FILTER_NAMES.into_iter().enumerate() {
            if checked & (1 << bit) == 0 {
                denied.push(protocol);
            } else {
                form = form.add(BOXES, protocol);
            }
        }

        // The boxes must also survive a form that is shown again.
        let form = root.submit(&form.add("add_row", "yes")).await.form("/user/edit");
        let answer = root.submit(&form).await;
        if answer.text().contains(&format!("Change {name}?")) {
            root.submit(&answer.form("/user/edit")).await.shows("is saved");
        }

        assert_eq!(spec(&site, &name).filters.denied_protocols, denied);
        root.submit(&root.get(&page).await.form("/user/edit")).await.shows("Nothing was changed");
    }
}

#[tokio::test]
async fn the_form_sets_the_protocols_and_the_partner_is_told_only_those_that_work() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |user| (user.password_hash, user.public_keys) = (None, vec![KEY.into()]));
    root.get("/user?name=acme").await.shows("acme@").lacks("FTPS with");
    let form = edit(&root).await.set("password", PASSWORD).set("denied_protocols", "SSH");
    root.submit(&form).await.shows("FTPS with explicit TLS").shows("2121").lacks("acme@");
    let form = edit(&root).await.set("denied_protocols", "HTTP,FTP");
    root.confirm(&form, "SSH is no longer denied").await.shows("acme@").lacks("FTPS with");
    root.get("/user/edit?name=acme").await.shows("Protocols: denies FTP and the portal, but not SFTP");
    root.submit(&edit(&root).await).await.shows("Nothing was changed");
    root.get("/user/access?name=acme&protocol=FTP").await.shows("User may not use FTP");
}
