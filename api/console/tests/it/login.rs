//! Tests the first run, logins and their end.

use flotilla_model::Command;
use flotilla_model::command::PutToken;
use futures::StreamExt;
use sha2::{Digest, Sha256};

use crate::fixture::{Answer, Browser, PASSWORD, Site};

pub async fn log_in(browser: &Browser, path: &str, password: &str) -> Answer {
    browser.submit(&browser.get(path).await.form("/login").set("username", "root").set("password", password)).await
}

#[tokio::test]
async fn only_a_token_with_full_access_takes_the_first_run() {
    let site = Site::start();
    for (name, permission) in [("full", "*"), ("weak", "view_users")] {
        let (hash, permissions) = (Sha256::digest(name).into(), vec![permission.to_owned()]);
        site.apply(Command::PutToken(PutToken { name: name.into(), hash, permissions, expires_at: 0, replace: false }));
    }
    site.with_cookie("full").get("/users").await.shows("Create the first admin");
    let browser = site.stranger();
    let form = browser.get("/").await.form("/login").set("username", "first");
    let form = form.set("password", PASSWORD).set("password_again", PASSWORD);
    for (token, status) in [("", 401), ("guess", 401), ("weak", 403)] {
        let refused = browser.submit(&form.clone().set("token", token)).await;
        assert_eq!((refused.status, refused.form("/login").get("username")), (status, "first"), "{token}");
    }
    let form = form.set("token", " full\n");
    browser.submit(&form.clone().set("password_again", "other")).await.shows("The two passwords differ");
    assert!(!site.service.has_admins());

    for _double_click in 0..2 {
        browser.submit(&form).await.shows("Log out");
    }
    assert_eq!(site.stranger().submit(&form.set("username", "second")).await.lacks("first admin").status, 401);
}

#[tokio::test]
async fn a_login_returns_to_the_page_that_was_asked_for_and_to_no_other_site() {
    let site = Site::start();
    site.root();
    assert_eq!(log_in(&site.stranger(), "/users", "mistyped").await.lacks("mistyped").status, 401);
    assert_eq!(log_in(&site.stranger(), "/users?q=a", PASSWORD).await.location, "/users?q=a");
    for next in ["//example.com", "/web/admin/../..//example.com", "/web/admin?%0d%0aa:b"] {
        let body = format!("username=root&password={PASSWORD}&next={next}");
        let response = site.stranger().request("POST", "/login", &[("sec-fetch-site", "same-origin")], body).await;
        assert_eq!(response.headers()["location"], "/web/admin");
        assert!(
            response.headers()["set-cookie"].as_bytes().ends_with(b"; Path=/; Max-Age=7200; HttpOnly; SameSite=Lax")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_sends_only_changes_and_ends_with_the_login() {
    let site = Site::start();
    let root = site.root();
    let stream = root.request("GET", "/sessions", &[("accept", "text/event-stream")], ()).await;
    let mut events = stream.into_body().into_data_stream();
    let mut next =
        async || events.next().await.map(|event| String::from_utf8_lossy(&event.expect("read")).into_owned());
    next().await;
    assert!(next().await.expect("a heartbeat").contains(r#""parts":{}"#));
    site.add_user("partner", |_| {});
    site.open_session("partner");
    assert!(next().await.expect("an update").contains("partner"));

    assert_eq!(root.post("/logout", &[]).await.location, "/login");
    assert!(next().await.expect("the last event").starts_with("event: ended"));
    assert_eq!(next().await, None);
}

#[tokio::test]
async fn a_form_outlives_its_login() {
    let site = Site::start();
    let root = site.root();
    let form = root.get("/user/new").await.form("/user/new").set("username", "partner").set("password", PASSWORD);
    root.post("/logout", &[]).await;
    let held = root.submit(&form).await.shows("Log in, in a new tab").form("/user/new");
    log_in(&root, "/", PASSWORD).await;
    let held = root.submit(&held).await.shows("Send again").form("/user/new");
    assert!(site.user("partner").is_none());
    root.submit(&held).await;
    assert!(site.user("partner").is_some());
}

#[tokio::test]
async fn a_notice_shows_once_and_only_to_the_login_that_caused_it() {
    let site = Site::start();
    site.add_user("partner", |_| {});
    let (root, other) = (site.root(), site.admin("other", &["*"], None));
    let form = root.form("", &[("name", "partner"), ("confirmed", "yes"), ("typed_name", "partner")]).await;
    root.request("POST", "/user/delete", &[("sec-fetch-site", "same-origin")], form.encode()).await;
    other.cookies.lock().extend(root.cookies.lock().clone().into_iter().filter(|(name, _)| name.ends_with("notice")));
    other.get("/account").await.lacks("partner");
    root.get("/account").await.shows("partner");
    root.get("/account").await.lacks("partner");
}
