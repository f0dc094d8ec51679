//! Tests the Background page: moves, hook calls, interrupted uploads and scans.

use flotilla_cluster::Cluster;
use flotilla_model::command::{AccountCommand, FileReport, FilesCommand, NoteStep, UploadCommand};
use flotilla_model::{BatchId, Command, CreditedInode, FileEvent, FileStatus, FileVerb, SessionId, UploadTarget};

use crate::fixture::{Answer, Browser, Form, HOSTILE, HOSTILE_SHOWN, Site, between};

/// Sends a form twice, and asserts that both answers show `result` and that only the first changes anything.
pub async fn double_click(site: &Site, browser: &Browser, form: Form, result: &str) -> Answer {
    browser.submit(&form).await.shows(result);
    let last_event = site.cluster.state().last_event_number();
    let answer = browser.submit(&form).await;
    assert_eq!((answer.shows(result).status, site.cluster.state().last_event_number()), (200, last_event));
    answer
}

/// Records an upload whose hook call is given up, and returns the call's id.
fn give_up_call(site: &Site, session: SessionId) -> u64 {
    let user = site.user("ann").expect("ann");
    let event = FileEvent {
        verb: FileVerb::Upload,
        status: FileStatus::Ok,
        session,
        username: user.username.clone(),
        role: None,
        address: "192.0.2.7".into(),
        protocol: "SFTP".into(),
        home: user.home.clone(),
        path: format!("/{HOSTILE}").into(),
        target: Vec::new(),
        command: String::new(),
        size: 1,
        elapsed_ms: 1,
        at_ms: 5,
        mounts: Vec::new(),
    };
    let batch = BatchId { node: session.node, epoch: session.epoch, sequence: site.cluster.state().applied_index() };
    let reports = vec![FileReport { event, details: Vec::new(), owes_action: true }];
    site.apply(Command::Files(FilesCommand::Record { batch, reports }));
    let id = site.cluster.state().last_event_number();
    site.apply(Command::Files(FilesCommand::GiveUp { actions: vec![id], reason: HOSTILE.into() }));
    id
}

fn interrupt_upload(site: &Site, user: &str) {
    let session = site.open_session(user).number;
    let target = UploadTarget { folder: CreditedInode { inode: 1, birth_ns: 1 }, name: HOSTILE.into() };
    for step in [NoteStep::Begin(target), NoteStep::Synced { length: 7, keep_ms: 3_600_000, is_over: true }] {
        let command = AccountCommand::Upload { session, command: UploadCommand::Note { file: "part".into(), step } };
        let id = site.cluster.lease().expect("a lease").number();
        site.cluster.local.apply_as(id, "node 1", Command::Account(command)).reply.expect("noted");
    }
}

#[tokio::test]
async fn a_move_is_reviewed_started_paused_resumed_and_cancelled() {
    const START: &str = "/background/move";
    let site = Site::start();
    let root = site.root();
    site.add_user("ann", |_| {});
    let form = root.get("/background/move?name=ann").await.form(START).set("home_dir", "/srv/files/new");
    let refused = root.submit(&form.set("bandwidth", "fast")).await;
    assert_eq!((refused.status, refused.form(START).get("bandwidth")), (400, "fast"));
    let question = root.submit(&refused.form(START).set("bandwidth", "2 MiB/s")).await;
    question.shows("flotilla move start ann --home-dir /srv/files/new --bandwidth 2048");
    assert_eq!(site.cluster.state().moves().count(), 0);

    let page = double_click(&site, &root, question.form(START), "The move of ann has started.").await;
    page.shows("/srv/files/ann to /srv/files/new");
    let page = double_click(&site, &root, page.form("/background/move/pause"), "ann Paused").await;
    let page = double_click(&site, &root, page.form("/background/move/resume"), "ann Checking").await;
    let question = root.submit(&page.form("/background/move/cancel")).await;
    question.shows("The user stays in /srv/files/ann.").lacks("--keep-files");
    double_click(&site, &root, question.form("/background/move/cancel"), "ann Removing copies").await;
}

#[tokio::test]
async fn given_up_calls_are_paged_with_their_error_and_resent_or_dismissed() {
    let site = Site::start();
    let root = site.root();
    site.add_user("ann", |_| {});
    let session = site.open_session("ann");
    let ids = Vec::from_iter((0..21).map(|_| give_up_call(&site, session).to_string()));
    let (page, last) = (root.get("/background").await, format!("Resend call {}", ids[20]));
    page.shows("21 calls given up").shows(&format!("UTC: {HOSTILE_SHOWN}")).lacks("\u{202e}").lacks(&last);
    root.get(&format!("/background?hooks_after={}", between(&page.html, "hooks_after=", "\""))).await.shows(&last);
    site.tenant("east").get("/background").await.lacks("given up");

    let resend = root.form("/background/hook/resend", &[("id", &ids[0])]).await;
    let page = double_click(&site, &root, resend, "1 call waiting").await;
    root.post("/background/hook/resend", &[("id", &ids[0])]).await.shows("is not among the given-up ones");
    let question = root.submit(&page.form("/background/hook/dismiss")).await;
    let dismiss = question.shows("Dismiss 20 hook calls?").form("/background/hook/dismiss");
    double_click(&site, &root, dismiss, "are dismissed.").await.shows("1 call waiting").lacks("given up");
}

#[tokio::test]
async fn a_tenant_sees_and_changes_only_its_own_uploads_and_scans() {
    const REMOVE: &str = "/background/upload/remove";
    let site = Site::start();
    let (root, tenant) = (site.root(), site.tenant("east"));
    site.add_user("ann", |spec| spec.role = Some(site.role("east")));
    site.add_user("foreign", |_| {});
    for name in ["ann", "foreign"] {
        interrupt_upload(&site, name);
        let page = root.post("/background/scan", &[("name", name)]).await;
        assert!(between(&page.text(), "Quota scans", "Imports").contains(name), "{}", page.text());
    }
    let page = tenant.get("/background").await;
    page.shows("<img src=x>").lacks("\u{202e}").lacks("foreign").lacks("Moves").lacks("Imports");
    assert_eq!(tenant.post("/background/scan", &[("name", "foreign")]).await.status, 404);
    assert_eq!(tenant.post(REMOVE, &[("name", "foreign"), ("id", "part"), ("confirmed", "yes")]).await.status, 404);

    let remove = tenant.submit(&page.form(REMOVE)).await.shows("deletes the 7 B").form(REMOVE);
    double_click(&site, &tenant, remove, "No upload to resume").await;
    assert_eq!(root.get("/background").await.form(REMOVE).get("name"), "foreign");
}
