//! Tests of the page of one user.

use flotilla_model::{FileStatus, Status, UserPatch};

use crate::fixture::{HOSTILE, HOSTILE_SHOWN, Site};
use crate::history::{update, upload};
use crate::logins::refuse;

const PAGE: &str = "/user?name=acme";

#[tokio::test]
async fn the_last_problem_is_shown_with_its_remedy_to_those_who_may_see_it() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |user| user.max_sessions = 1);
    upload(&site, site.open_session("acme"), FileStatus::QuotaExceeded, &[&format!("/{HOSTILE}")]);
    let page = root.get(PAGE).await;
    page.shows(&format!("The upload of /{HOSTILE_SHOWN} failed")).shows("Raise the quota").shows("All in use");
    page.shows("/srv/files/acme").shows("acme@").shows("No answer from node1, so refused logins");

    refuse(&site, &[("acme", "session_limit")]);
    root.get(PAGE).await.shows("192.0.2.9 was refused").shows("end an idle session").shows("Login refused 2 times");
    root.get("/user?name=acme&kind=files").await.shows("Could not upload").lacks("Login refused");
    let viewer = site.admin("viewer", &["view_users"], None);
    viewer.get(PAGE).await.shows("/srv/files/acme").lacks("192.0.2.").lacks(HOSTILE_SHOWN).lacks("Disable");
    assert_eq!(site.tenant("north").get(PAGE).await.status, 404);
}

#[tokio::test]
async fn only_the_same_file_makes_up_for_a_failed_upload_and_sessions_leave_room_for_it() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |_| {});
    let session = site.open_session("acme");
    upload(&site, session, FileStatus::Failed, &["/a.csv"]);
    upload(&site, session, FileStatus::Ok, &["/b.csv"]);
    for _ in 0..12 {
        site.open_session("acme");
    }

    let page = root.get(PAGE).await;
    page.shows("Could not upload /a.csv").lacks("This file has arrived");
    assert_eq!(page.html.matches("Logged in on").count(), 1);
    assert_eq!(root.get("/user?name=acme&kind=logins").await.html.matches("Logged in on").count(), 12);

    upload(&site, session, FileStatus::Ok, &["/a.csv"]);
    root.get(PAGE).await.shows("This file has arrived since");
}

#[tokio::test]
async fn disabling_and_deleting_ask_first_and_act_once_on_the_user_that_was_shown() {
    let site = Site::start();
    let root = site.root();
    site.add_user("acme", |_| {});
    site.open_session("acme");
    let click = async |path| root.submit(&root.get(PAGE).await.form(path)).await;
    let status = || site.user("acme").map(|user| user.status);

    let outdated = click("/user/disable").await.shows("This ends 1 session").form("/user/disable");
    update(&site, "acme", UserPatch { description: Some("changed".into()), ..UserPatch::default() });
    root.submit(&outdated).await.shows("Someone else changed this meanwhile");
    assert_eq!(status(), Some(Status::Enabled));
    let disable = click("/user/disable").await.form("/user/disable");
    for _click in 0..2 {
        root.submit(&disable).await.shows("Disabled. It has no session left").shows("root disabled acme");
    }
    click("/user/enable").await.shows("Enabled on all nodes");

    let delete = click("/user/delete").await.form("/user/delete");
    root.submit(&delete.clone().set("typed_name", "acne")).await.shows("Type acme exactly");
    assert_eq!(status(), Some(Status::Enabled));
    for _click in 0..2 {
        root.submit(&delete.clone().set("typed_name", "acme")).await.shows("Deleted acme.");
    }
    assert_eq!(status(), None);
}
