//! Tests the console without a quorum, and with a lost answer.

use std::sync::atomic::Ordering::Release;
use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_console::route_table;
use tokio::time::Instant;

use crate::fixture::{PASSWORD, Site};
use crate::login::log_in;

#[tokio::test(start_paused = true)]
async fn every_page_draws_without_a_quorum_after_one_wait() {
    let site = Site::start();
    site.add_user("partner", |_| {});
    let root = site.root();
    for (_, path, _) in route_table().filter(|(method, path, _)| *method == "GET" && *path != "/users/export") {
        let path = format!("{path}?name=partner");
        site.cluster.silent.store(false, Release);
        let status = root.get(&path).await.lacks("No quorum").status;
        site.cluster.silent.store(true, Release);
        // The clock is simulated, so it counts only waits.
        let start = Instant::now();
        assert_eq!(root.get(&path).await.shows("No quorum").status, status, "{path}");
        assert!(start.elapsed() < Duration::from_secs(2), "{path}");
    }
    root.get("/users/export").await.shows("an export could be out of date");
}

#[tokio::test]
async fn a_login_without_a_quorum_only_reads_and_ends_when_the_quorum_returns() {
    let site = Site::start();
    site.add_user("partner", |_| {});
    site.root();
    site.cluster.no_quorum.store(true, Release);
    let browser = site.stranger();
    assert_eq!(log_in(&browser, "/users", "wrong").await.status, 401);
    log_in(&browser, "/users", PASSWORD).await.shows("partner").shows("No quorum");
    let fields = [("name", "partner"), ("confirmed", "yes"), ("typed_name", "partner")];
    let delete = browser.form("/user/delete", &fields).await;
    assert_eq!(browser.submit(&delete).await.status, 503);

    site.cluster.no_quorum.store(false, Release);
    assert_eq!(browser.submit(&delete).await.status, 401);
    assert!(site.user("partner").is_some());
    site.cluster.no_quorum.store(true, Release);
    browser.get("/users").await.lacks("partner");
}

#[tokio::test]
async fn a_login_without_a_quorum_expires_and_is_throttled() {
    let site = Site::start();
    site.root();
    site.cluster.no_quorum.store(true, Release);
    let browser = site.stranger();
    log_in(&browser, "/", PASSWORD).await.shows("Log out");
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(15 * 60)).await;
    tokio::time::resume();
    browser.get("/").await.lacks("Log out");

    let guesses = futures::future::join_all((0..12).map(|_| log_in(&browser, "/", "wrong"))).await;
    assert!(guesses.iter().any(|answer| answer.text().contains("Too many failed logins")));
}

#[tokio::test]
async fn after_an_hour_without_a_quorum_only_the_status_shows() {
    let site = Site::start();
    site.add_user("partner", |_| {});
    site.open_session("partner");
    let root = site.root();
    site.cluster.no_quorum.store(true, Release);
    root.get("/users").await.shows("partner");
    let lease = site.cluster.lease().expect("a lease");
    site.cluster.clock.0.store(lease.remaining_ns() + 3_601_000_000_000, Release);
    for (_, path, _) in route_table().filter(|(method, ..)| *method == "GET") {
        root.get(path).await.shows("too old").lacks("partner");
    }
    assert_eq!(root.get("/cluster").await.status, 200);
}

#[tokio::test]
async fn asking_again_after_a_lost_answer_changes_once() {
    let site = Site::start();
    let root = site.root();
    let form = root.get("/user/new").await.form("/user/new").set("username", "partner").set("password", PASSWORD);
    site.cluster.lose_answers.store(true, Release);
    let again = root.submit(&form).await.shows("Ask again").form("/user/new");
    let revision = site.user("partner").expect("created").revision;
    site.cluster.lose_answers.store(false, Release);
    assert_eq!(root.submit(&again).await.location, "/user/sheet?name=partner");
    assert_eq!(site.user("partner").expect("still there").revision, revision);
}
