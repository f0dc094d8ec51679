//! Tests the Overview and the Sessions page.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_api::clock::wall_ms;
use flotilla_cluster::login_monitor::RefusedLogin;
use flotilla_cluster::report::{
    Certificate, Interval, MeteredTransfer, MountFlaw, NodeHealth, NodeReport, Rates, Refusals, Space,
};
use flotilla_cluster::{ActiveTransfer, Cluster, LastRequest, NodeCallbacks, ProbeAnswer, StateChange};
use flotilla_model::{SessionId, State};

use crate::fixture::{HOSTILE, HOSTILE_SHOWN, Site};

const DAY_MS: u64 = 86_400_000;

struct Reporter(NodeReport);

#[async_trait::async_trait]
impl NodeCallbacks for Reporter {
    fn reconcile(&self, _: &Arc<State>, _: &StateChange) {}

    async fn probe(&self, _: Vec<SessionId>) -> Vec<ProbeAnswer> {
        Vec::new()
    }

    fn report(&self, _: u64) -> Option<NodeReport> {
        Some(self.0.clone())
    }
}

fn upload(session: SessionId, path: &str, rate: u64) -> MeteredTransfer {
    let transfer = ActiveTransfer { session, upload: true, started_at: 1, size: 7 << 30, path: path.into() };
    MeteredTransfer { transfer, rate, recent_rates: vec![0, rate] }
}

fn refusal(username: &str, at: u64) -> RefusedLogin {
    let (address, cause) = ([192, 0, 2, 9].into(), "wrong_credential".into());
    let [method, client, reason] = ["password", HOSTILE, HOSTILE].map(String::from);
    RefusedLogin { at, times: 7, username: username.into(), address, method, client, cause, reason }
}

/// Starts a site with an upload by `acme-in` of the role `acme`, and one by `other-in`. Returns both sessions.
fn busy_site() -> (Site, [SessionId; 2]) {
    let (site, now) = (Site::start(), wall_ms());
    site.add_user("acme-in", |spec| spec.role = Some(site.role("acme")));
    site.add_user("other-in", |spec| spec.expiration_date = now + DAY_MS * 7 / 2);
    site.add_user("other-locked", |_| {});
    let sessions = ["acme-in", "other-in"].map(|name| site.open_session(name));
    let past = Interval { rates: Rates { upload: 80 << 20, download: 0 }, ..Interval::default() };
    site.cluster.set_callbacks(Arc::new(Reporter(NodeReport {
        at: now,
        health: NodeHealth {
            caught_up: true,
            data_disk: Some(Space { free_bytes: 5, total_bytes: 100 }),
            certificates: vec![Certificate { name: "admin".into(), valid_from: 0, expires_at: now - 1 }],
            ..NodeHealth::default()
        },
        rates: Rates { upload: 44 << 20, download: 0 },
        refused_last_hour: Refusals { all: 31, of_known_users: 21 },
        refused_users: vec![
            refusal("other-locked", now),
            refusal("other-locked", now),
            refusal("acme-in", now - 9_000),
        ],
        transfers: vec![upload(sessions[1], "/other-file", 41 << 20), upload(sessions[0], HOSTILE, 3 << 20)],
        last_requests: vec![LastRequest { session: sessions[0], at: now - 300_000 }],
        traffic: [vec![past; 4], Vec::new(), Vec::new()],
        ftp_ports: None,
        ..NodeReport::default()
    })));
    (site, sessions)
}

fn is_open(site: &Site, id: SessionId) -> bool {
    let state = site.cluster.state();
    state.session(id).is_some_and(|session| state.session_cut(session).is_none())
}

#[tokio::test]
async fn the_overview_shows_each_admin_only_its_own_figures() {
    let (site, _) = busy_site();
    let page = site.root().get("/?period=24h").await;
    page.shows("Uploads44 MiB/s2 running").shows("31 in 1 h").shows("90 MiB/s").shows(HOSTILE_SHOWN);
    page.shows("other-locked cannot log in").shows("14 attempts").lacks("acme-in cannot log in");
    page.shows("other-in expires in 3 days").shows("node1 is 95 % full").shows("certificate of node1 has expired");

    let page = site.tenant("acme").get("/").await;
    page.shows("Sessions1 of 1 user").shows("Uploads3 MiB/s1 running").shows("Refused users1 in 1 h");
    page.lacks("other-").lacks("44 MiB").lacks("80 MiB").lacks("31 in");

    site.admin("watcher", &["view_status"], None).get("/").await.shows("44 MiB/s").lacks("other-").lacks("acme-in");
    site.admin("adder", &["add_users"], None).get("/").await.shows("New user").lacks("MiB").lacks("Needs attention");
}

#[tokio::test]
async fn a_node_without_a_report_is_unknown_and_not_idle() {
    let site = Site::start();
    site.add_user("demo", |_| {});
    site.open_session("demo");
    let root = site.root();
    root.get("/").await.shows("Uploadsunknown").shows("Refused loginsunknown").lacks("0 B/s").lacks("No transfer");
    root.get("/").await.shows("node1 sends no report").lacks("Nothing needs attention");
    root.get("/sessions").await.shows("unknown").lacks("No transfer");
    site.cluster.no_quorum.store(true, Ordering::Release);
    root.get("/").await.shows("Not serving").shows("Sessionsunknown").lacks("Nothing needs attention");
}

#[tokio::test]
async fn a_tenant_sees_and_ends_only_its_own_sessions() {
    let (site, [own, other]) = busy_site();
    let tenant = site.tenant("acme");
    let page = tenant.get("/sessions").await;
    page.shows("1 session of 1 user").shows(HOSTILE_SHOWN).shows("7 GiB3 MiB/s5 min").lacks("other-");
    tenant.get("/sessions?user=other-in").await.shows("No match");
    let question = tenant.submit(&page.form("/sessions/end")).await;
    let answer = question.shows("This interrupts 1 transfer.").form("/sessions/end");
    tenant.submit(&answer.clone().set("ids", &other.to_string())).await.shows("No such session");
    assert!(is_open(&site, own) && is_open(&site, other));
    tenant.submit(&answer).await.shows("Ended 1 session.");
    assert!(!is_open(&site, own));
}

#[tokio::test]
async fn ending_all_sessions_twice_spares_one_that_began_after_the_question() {
    let (site, [first, other]) = busy_site();
    let (root, second) = (site.root(), site.open_session("acme-in"));
    let button = root.get("/sessions?user=acme-in").await.form("/sessions/end");
    let answer = root.submit(&button).await.shows("End 2 sessions of acme-in?").form("/sessions/end");
    let later = site.open_session("acme-in");
    for _ in 0..2 {
        assert_eq!(root.submit(&answer).await.shows("Ended 2 sessions.").location, "/sessions?user=acme-in");
    }
    assert_eq!([first, second, later, other].map(|id| is_open(&site, id)), [false, false, true, true]);
}

#[tokio::test]
async fn a_missing_mount_option_is_shown_with_its_harm() {
    let site = Site::start();
    let flaw = MountFlaw { storage: "files".into(), option: "hard".into(), harm: "some transfers fail".into() };
    site.cluster.set_callbacks(Arc::new(Reporter(NodeReport { mount_flaws: vec![flaw], ..NodeReport::default() })));

    let root = site.root();
    root.get("/").await.shows("mounts files without hard").shows("Some transfers fail");
    root.get("/cluster").await.shows("storage files is mounted without hard: some transfers fail");
}
