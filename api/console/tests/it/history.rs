//! Tests of the History pages.

use std::sync::atomic::Ordering;

use flotilla_cluster::Cluster;
use flotilla_model::command::{FileReport, FilesCommand, UpdateUser};
use flotilla_model::{BatchId, Command, FileEvent, FileStatus, FileVerb, Filters, Permission, SessionId, UserPatch};

use crate::fixture::{Answer, HOSTILE, HOSTILE_SHOWN, Site, between};

/// Records an upload of 1 KiB for each path.
pub fn upload(site: &Site, session: SessionId, status: FileStatus, paths: &[&str]) {
    let state = site.cluster.state();
    let user = state.user(&state.session(session).expect("a session").username).expect("a user");
    let event = |path: &&str| FileEvent {
        verb: FileVerb::Upload,
        status,
        session,
        username: user.username.clone(),
        role: user.role.clone(),
        address: "192.0.2.7".into(),
        protocol: "SFTP".into(),
        home: user.home.clone(),
        path: path.as_bytes().to_vec(),
        target: Vec::new(),
        command: String::new(),
        size: 1_024,
        elapsed_ms: 0,
        at_ms: 1,
        mounts: Vec::new(),
    };
    let reports = paths.iter().map(event).map(|event| FileReport { event, details: Vec::new(), owes_action: false });
    let batch = BatchId { node: session.node, epoch: session.epoch, sequence: state.applied_index() };
    site.apply(Command::Files(FilesCommand::Record { batch, reports: reports.collect() }));
}

pub fn update(site: &Site, name: &str, patch: UserPatch) {
    let username = site.user(name).expect("a user").username.clone();
    site.apply(Command::UpdateUser(UpdateUser { username, expected_revision: None, patch }));
}

/// Returns the address of the first link with this text.
fn link(page: &Answer, text: &str) -> String {
    let (before, _) = page.html.split_once(&format!(">{text}</a>")).expect(text);
    between(before.rsplit("<a ").next().expect("a tag"), "href=\"", "\"").replace("&amp;", "&")
}

#[tokio::test]
async fn files_fold_unfold_and_add_up_for_those_who_may_see_them() {
    let site = Site::start();
    let (root, tenant) = (site.root(), site.tenant("north"));
    site.add_user("acme", |_| {});
    upload(&site, site.open_session("acme"), FileStatus::Ok, &["/in/a.csv", "/in/b.csv", &format!("/in/{HOSTILE}")]);
    let all = root.get("/history").await;
    all.shows("acme uploaded 3 files to /in").shows("acme logged in on node1").shows("first event").lacks("a.csv");
    let files = root.get(&link(&all, "Show the files")).await;
    files.shows("uploaded /in/a.csv").shows(HOSTILE_SHOWN);
    root.get(&link(&files, "Follow the file")).await.shows(&format!("uploaded /in/{HOSTILE_SHOWN}")).lacks("a.csv");
    root.get("/history?name=b.*&status=ok").await.shows("/in/b.csv").lacks("a.csv");
    root.get("/history/totals").await.shows("3 KiB");
    for path in ["/history", "/history/totals", "/history?name=a.csv"] {
        tenant.get(path).await.lacks("acme");
    }
    tenant.get("/history/file?user=acme&path=/in/a.csv").await.shows("No event matches");

    root.get("/history?from=today&until=yesterday").await.shows("range is empty").lacks("No event matches");
    let invalid = root.get("/history?user=acme&from=soon").await;
    invalid.shows("is not a date").lacks("No event matches");
    assert!(invalid.html.contains(r#"value="soon""#) && invalid.html.contains(r#"value="acme""#));
}

#[tokio::test]
async fn a_search_for_an_upload_finds_a_file_that_came_under_a_temporary_name() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |_| {});
    upload(&site, site.open_session("acme"), FileStatus::Ok, &["/a.part"]);
    let state = site.cluster.state();
    let uploaded = state.events_in(1..=u64::MAX).find_map(|event| event.file()).expect("an upload").clone();
    let events = vec![FileEvent { verb: FileVerb::Rename, target: "/a.csv".into(), ..uploaded }];
    site.apply(Command::Files(FilesCommand::Tell { events, lost: 0 }));
    root.get("/history?name=a.csv&kind=upload").await.shows("renamed /a.part to /a.csv");
}

#[tokio::test]
async fn a_file_is_called_absent_only_with_proof() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |_| {});
    let search = async || root.get("/history?name=absent.csv").await;
    search().await.shows("No event matches");
    site.cluster.no_quorum.store(true, Ordering::Release);
    search().await.shows("the newest events may be missing").lacks("No event matches");
    site.cluster.no_quorum.store(false, Ordering::Release);

    site.open_session("acme");
    site.cluster.local.register();
    search().await.shows("a node failed during a session").lacks("No event matches");

    // Without an archive, only the last 10,000 events remain.
    let session = site.open_session("acme");
    (0..201).for_each(|_| upload(&site, session, FileStatus::Ok, &["/a"; 50]));
    search().await.shows("Older events have expired").lacks("No event matches");
    let newest = root.get("/history").await;
    newest.shows("at least 100 files").shows("More may match");
    assert_ne!(link(&root.get(&link(&newest, "Older")).await, "Older"), link(&newest, "Older"));
}

#[tokio::test]
async fn a_change_is_shown_and_changed_back_without_undoing_a_later_one() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |user| user.max_sessions = 4);
    let mut expected = site.user("acme").expect("a user").spec();
    let patch = UserPatch {
        max_sessions: Some(2),
        permissions: Some([("/".to_owned(), vec![Permission::List])].into()),
        filters: Some(Filters { allowed_ip: vec!["192.0.2.0/24".into()], ..Filters::default() }),
        ..UserPatch::default()
    };
    update(&site, "acme", patch);
    let changes = root.get("/history?user=acme&kind=changes").await;
    changes.shows("Sessions 4 → 2").shows("Permissions / * → list").shows("Allowed addresses none → 192.0.2.0/24");
    root.get("/history/user?user=acme&time=2999-01-01").await.shows("192.0.2.0/24");
    root.get("/history/user?user=acme&time=2001-01-01").await.shows("did not exist");

    update(&site, "acme", UserPatch { quota_files: Some(9), ..UserPatch::default() });
    expected.quota_files = 9;
    let form = root.get(&link(&changes, "Change back")).await.form("/user/edit");
    root.confirm(&form.remove("make_folders"), "Change acme?").await;
    assert_eq!(site.user("acme").expect("a user").spec(), expected);
    assert_eq!(root.get("/user/edit?name=acme&undo=1").await.status, 404);
}
