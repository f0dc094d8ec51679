//! Tests the Admins and Account pages.

use std::sync::atomic::Ordering;

use flotilla_cluster::Cluster;
use flotilla_model::{AdminSpec, Name, Status};
use sha2::{Digest, Sha256};

use crate::fixture::{Answer, Browser, Form, HOSTILE, HOSTILE_SHOWN, PASSWORD, Site, between};

fn stored(site: &Site, name: &str) -> Option<AdminSpec> {
    site.cluster.state().record::<AdminSpec>(&Name::parse(name).expect("a name")).map(|row| row.spec.clone())
}

/// Opens a page, and returns the form that posts to it.
async fn open(browser: &Browser, page: &str) -> Form {
    browser.get(page).await.form(between(page, "", "?"))
}

/// Sends a form twice. Both answers must show `text`, and the second must change nothing.
async fn double_click(site: &Site, browser: &Browser, form: &Form, text: &str) -> Answer {
    browser.submit(form).await.shows(text);
    let events = site.cluster.state().last_event_number();
    let second = browser.submit(form).await;
    second.shows(text);
    assert_eq!(site.cluster.state().last_event_number(), events);
    second
}

/// Presses a button on a page, and returns the form of the question that follows.
async fn question(browser: &Browser, page: &str, action: &str) -> Form {
    browser.submit(&browser.get(page).await.form(action)).await.form(action)
}

#[tokio::test]
async fn an_admin_is_created_from_a_preset_despite_a_typo_and_a_lost_answer_and_is_deleted_by_name() {
    let site = Site::start();
    let root = site.root();
    let form = open(&root, "/admins/new").await.set("username", "ann").set("preset", "help-desk");
    let refused = root.submit(&form.set("description", HOSTILE).set("allow_list", "nowhere")).await;
    assert_eq!(refused.status, 400);
    assert!(between(&refused.html, "id=\"field-allow_list\"", ">").contains("autofocus"));

    site.cluster.lose_answers.store(true, Ordering::Release);
    let unknown = root.submit(&refused.form("/admins/new").set("allow_list", "192.0.2.0/24")).await;
    site.cluster.lose_answers.store(false, Ordering::Release);
    let again = unknown.shows("Ask again").form("/admins/new");
    double_click(&site, &root, &again, "Admin ann is created").await.shows("Help desk").lacks("argon2");
    let ann = stored(&site, "ann").expect("created");
    assert_eq!((ann.status, ann.description.as_str(), ann.permissions.len()), (Status::Enabled, HOSTILE, 11));

    let delete = question(&root, "/admins/edit?name=ann", "/admins/delete").await;
    assert_eq!(root.submit(&delete).await.status, 400);
    double_click(&site, &root, &delete.set("typed_name", "ann"), "Admin ann is deleted").await;
    assert!(stored(&site, "ann").is_none());
}

#[tokio::test]
async fn an_edit_shows_and_retains_a_concurrent_change_and_asks_before_it_ends_logins() {
    let site = Site::start();
    let (root, ann) = (site.root(), site.admin("ann", &["*"], None));
    let (page, action) = ("/admins/edit?name=ann", "/admins/edit");
    let mine = open(&root, page).await.set("description", "mine");
    root.submit(&open(&root, page).await.set("description", HOSTILE).set("preset", "viewer")).await.shows("is saved");
    let conflict = root.submit(&mine).await;
    conflict.shows(&format!("Changed meanwhile to: {HOSTILE_SHOWN}")).shows("Changed meanwhile to: Viewer");

    let asked = root.submit(&conflict.form(action).set("status", "disabled")).await;
    let answer = asked.shows("This ends 1 open login.").form(action);
    assert_eq!(root.submit(&answer.clone().add("back", "yes")).await.form(action).get("description"), "mine");
    ann.get("/account").await.shows("Logged in as ann");
    double_click(&site, &root, &answer, "Its logins have ended").await;
    assert!(ann.get("/account").await.location.starts_with("/login"));
    let ann = stored(&site, "ann").expect("there");
    assert_eq!((ann.description.as_str(), ann.permissions.len(), ann.password_hash.is_some()), ("mine", 5, true));
}

#[tokio::test]
async fn secrets_survive_a_double_click_and_tokens_keys_and_logins_are_revoked() {
    let site = Site::start();
    let (root, ann) = (site.root(), site.admin("ann", &["view_users"], None));
    for kind in ["token", "key"] {
        let new = format!("/admins/{kind}/new");
        let form = open(&root, &new).await.set("name", "nightly");
        assert_eq!(root.submit(&form.clone().remove("secret")).await.status, 400);
        let form = root.submit(&form.set("expires_at", "2001-01-01")).await.shows("in the past").form(&new);
        let form = form.remove("expires_at");
        let secret = form.get("secret");
        let is_valid = || site.cluster.state().token_by_hash(&Sha256::digest(secret).into()).is_some();
        double_click(&site, &root, &form, secret).await;
        root.get("/admins").await.shows("nightly").lacks(secret);
        let revoke = question(&root, "/admins", &format!("/admins/{kind}/delete")).await;
        assert!(is_valid());
        double_click(&site, &root, &revoke, "nightly is revoked").await;
        assert!(!is_valid());
    }
    let end = question(&root, "/admins", "/admins/login/end").await;
    double_click(&site, &root, &end, "The login of ann has ended").await.shows("This browser");
    assert!(ann.get("/account").await.location.starts_with("/login"));
}

#[tokio::test]
async fn roles_are_created_changed_deleted_and_listed_in_pages() {
    let site = Site::start();
    let (root, page) = (site.root(), "/admins/role/edit?name=east");
    double_click(&site, &root, &open(&root, "/admins/role/new").await.set("name", "east"), "is created").await;
    let (mine, delete) = (open(&root, page).await, question(&root, page, "/admins/role/delete").await);
    root.submit(&open(&root, page).await.set("description", HOSTILE)).await.shows(HOSTILE_SHOWN);
    root.submit(&delete).await.shows("Someone else changed this");
    let again = root.submit(&mine.set("description", "partners")).await.shows(HOSTILE_SHOWN).form("/admins/role/edit");
    root.submit(&again).await.shows("partners");
    root.submit(&question(&root, page, "/admins/role/delete").await).await.shows("No roles yet");

    (10..36).for_each(|number| drop(site.role(&format!("tenant{number}"))));
    root.get("/admins").await.shows("tenant34").shows("More roles").lacks("tenant35");
    root.get("/admins?roles=25").await.shows("tenant35").lacks("More roles");
}

#[tokio::test]
async fn a_tenant_sees_only_the_own_account_and_changes_its_password() {
    let site = Site::start();
    let ann = site.admin("ann", &["view_users"], Some("east"));
    assert_eq!(ann.get("/admins").await.status, 403);
    let form = ann.get("/account").await.shows("role east").shows("See users").lacks("Delete users").form("/account");
    let form = form.set("current_password", "a guess").set("new_password", "other words");
    let form = ann.submit(&form).await.shows("passwords differ").form("/account").set("password_again", "other words");
    let form = ann.submit(&form).await.shows("It is wrong").form("/account").set("current_password", PASSWORD);
    let login = ann.submit(&form).await.shows("Your password is changed").form("/login");
    assert!(ann.get("/account").await.location.starts_with("/login"));
    ann.submit(&login.set("username", "ann").set("password", "other words")).await;
    ann.get("/account").await.shows("Logged in as ann");
}
