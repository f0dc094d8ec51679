//! Tests the list of users, its ticked rows, and the top bar's search.

use std::sync::atomic::Ordering;

use flotilla_cluster::Cluster;
use flotilla_model::command::{AccountCommand, FileReport, FilesCommand, RootInspection};
use flotilla_model::{Amount, BatchId, Command, FileEvent, FileStatus, FileVerb, Status};

use crate::fixture::{Answer, HOSTILE, HOSTILE_SHOWN, Site, between};

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK2OYVpIxoLECvCAHJNwTJ2qluH/68RivyRZIcCfbdIa";

fn query(path: &str, text: &str) -> String {
    format!("{path}?q={}", String::from_iter(form_urlencoded::byte_serialize(text.as_bytes())))
}

/// Returns the target of the first link whose text begins with `label`.
fn link(page: &Answer, label: &str) -> String {
    let anchor = page.html.split("<a ").find(|anchor| between(anchor, ">", "<").starts_with(label));
    between(anchor.expect("the link"), "href=\"", "\"").replace("&amp;", "&")
}

/// Returns the values of the rows' checkboxes.
fn ticks(page: &Answer) -> Vec<&str> {
    page.html.split("name=\"user\" value=\"").skip(1).map(|rest| between(rest, "", "\"")).collect()
}

/// Opens a session and records an upload to `/in/order.csv`.
fn upload(site: &Site, name: &str) {
    let (session, user) = (site.open_session(name), site.user(name).expect("the user"));
    let event = FileEvent {
        verb: FileVerb::Upload,
        status: FileStatus::Ok,
        session,
        username: user.username.clone(),
        role: user.role.clone(),
        address: "192.0.2.7".into(),
        protocol: "SFTP".into(),
        home: user.home.clone(),
        path: b"/in/order.csv".into(),
        target: Vec::new(),
        command: String::new(),
        size: 1,
        elapsed_ms: 1,
        at_ms: 5,
        mounts: Vec::new(),
    };
    let batch = BatchId { node: session.node, epoch: session.epoch, sequence: site.service.applied_index() };
    let reports = vec![FileReport { event, details: Vec::new(), owes_action: false }];
    site.apply(Command::Files(FilesCommand::Record { batch, reports }));
}

#[tokio::test]
async fn the_list_pages_sorts_and_filters_through_its_own_links() {
    let site = Site::start();
    let root = site.root();
    root.get("/users").await.shows("No users yet");
    (0..52).for_each(|n| site.add_user(&format!("user{n:02}"), |user| user.quota_files = 20));
    let found =
        RootInspection { account: site.user("user51").unwrap().account, found: Amount::new(1, 19), uncounted: false };
    let id = site.cluster.lease().unwrap().number();
    site.cluster.local.apply_as(id, "node 1", Command::Account(AccountCommand::Inspected(found))).reply.unwrap();

    let first = root.get("/users").await;
    first.shows("1 to 50 of 52").shows("Not counted").lacks("user50");
    root.get(&link(&first, "Next")).await.shows("51 to 52 of 52").shows("user50").lacks("user49");
    assert!(ticks(&root.get(&link(&first, "Quota")).await)[0].ends_with(":user51"));
    let unlimited = root.get(&link(&root.get("/users?q=user5").await, "No quota")).await;
    let near = link(unlimited.shows("No match"), "Near the quota");
    assert!(near.ends_with(&query("/users", "user5 quota>90")), "{near}");
    root.get(&near).await.shows("1 of 52 users").shows("95 % of 20 files");

    let invalid = root.get("/users?q=user+quota:full").await;
    assert_eq!(invalid.shows("write a percentage").status, 400);
    assert!(invalid.html.contains("value=\"user quota:full\""));
}

#[tokio::test]
async fn ticked_rows_get_a_result_each_and_change_once() {
    let site = Site::start();
    let root = site.root();
    ["<img src=x>", "changed", "plain"].into_iter().for_each(|name| site.add_user(name, |_| {}));
    site.open_session("plain");
    let list = root.get("/users").await;
    root.submit(&list.form("/users/enable")).await.shows("Select at least one user");
    let values = Vec::from_iter(ticks(&list).iter().map(|value| value.replace("&lt;", "<").replace("&gt;", ">")));
    let fields = Vec::from_iter(values.iter().map(|value| ("user", value.as_str())));
    let question = root.post("/users/disable", &fields).await;
    let answer = question.shows("Disable 3 users?").shows("ends 1 session now").form("/users/disable");
    root.post("/users/disable", &[fields[1], ("confirmed", "yes")]).await.shows("Done for 1 of 1 user.");

    *site.cluster.changes_left.lock().unwrap() = Some(1);
    let again = root.submit(&answer).await.shows("Done for 1 of 3 users.").shows("Ask again").form("/users/disable");
    *site.cluster.changes_left.lock().unwrap() = None;
    site.cluster.no_quorum.store(false, Ordering::Release);
    let scan = root.form("/users/scan", &fields).await;
    for form in [&again, &answer] {
        let results = root.submit(form).await;
        results.shows("Done for 2 of 3 users.").shows("<img src=x> Disabled.").shows("changed Someone else changed");
        root.submit(&scan).await.shows("Done for 3 of 3 users.");
    }
    assert_eq!(site.user("plain").unwrap().status, Status::Disabled);

    let list = root.get("/users?q=plain").await;
    let tick = ticks(&list)[0];
    site.tenant("east").post("/users/enable", &[("user", tick)]).await.shows("Done for 0 of 1 user.");
    root.submit(&list.form("/users/enable").add("user", tick)).await.shows("plain Enabled.");
    assert_eq!(site.user("plain").unwrap().status, Status::Enabled);
}

#[tokio::test]
async fn each_kind_of_search_shows_only_what_the_admin_may_see() {
    let site = Site::start();
    let (root, tenant, viewer) = (site.root(), site.tenant("east"), site.admin("viewer", &["view_users"], None));
    for (name, role) in [("acme-own", Some(site.role("east"))), ("acme-foreign", None)] {
        site.add_user(name, |user| (user.role, user.public_keys) = (role, vec![KEY.to_owned()]));
        upload(&site, name);
    }
    let searches = ["ACME", KEY, "SHA256:AGAw", "192.0.2.7", "order.csv", "/in"].map(|text| query("/search", text));
    for path in searches.iter().map(String::as_str).chain(["/users"]) {
        root.get(path).await.shows("acme-own").shows("acme-foreign");
        tenant.get(path).await.shows("acme-own").lacks("acme-foreign").lacks("2 users");
    }
    viewer.get("/search?q=192.0.2.7").await.shows("Your permissions").lacks("acme");
    viewer.get("/users").await.shows("acme-own").lacks("Sessions").lacks("/users/disable");
    root.get(&query("/search", HOSTILE)).await.shows(HOSTILE_SHOWN);
    root.get(&query("/users", HOSTILE)).await.shows("quote is not closed");
}
