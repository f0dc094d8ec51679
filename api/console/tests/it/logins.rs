//! Tests of the Logins page.

use flotilla_cluster::Cluster;
use flotilla_cluster::login_monitor::{BannedAddress, LoginQuery, LoginReport, RefusedLogin};
use flotilla_model::NodeId;

use crate::fixture::{HOSTILE, HOSTILE_SHOWN, Site};

/// Makes the node report two attempts for each name and cause, and one held address.
pub fn refuse(site: &Site, refusals: &[(&str, &str)]) {
    let at = flotilla_api::clock::wall_ms() + 60_000;
    let rows = Vec::from_iter(refusals.iter().map(|&(name, cause)| RefusedLogin {
        at,
        times: 2,
        username: name.into(),
        address: [192, 0, 2, 9].into(),
        method: "publickey".into(),
        client: HOSTILE.into(),
        cause: cause.into(),
        reason: "the node's reason".into(),
    }));
    let held = BannedAddress { source: "192.0.2.66".into(), door: "sftp".into(), until: at, reason: String::new() };
    let answer = move |query| match query {
        LoginQuery::Refused => Some(LoginReport::Refused(rows.clone())),
        LoginQuery::Held => Some(LoginReport::Held(vec![held.clone()])),
        LoginQuery::Release { .. } => Some(LoginReport::Released),
    };
    site.cluster.doors.lock().expect("no panic while held").insert(NodeId(1), Box::new(answer));
}

#[tokio::test]
async fn refusals_are_grouped_with_their_remedy_and_an_address_is_released_once() {
    let site = Site::start();
    let (root, tenant) = (site.root(), site.tenant("north"));
    site.add_user("acme", |_| {});
    site.add_user("polar", |user| user.role = Some(site.role("north")));
    root.get("/logins").await.shows("No answer from node1").lacks("No address is held").lacks("No refusal");

    refuse(&site, &[("acme", "expired"), ("acme", "expired"), ("polar", "address"), (HOSTILE, "unknown_user")]);
    let page = root.get("/logins").await;
    page.shows("acme: Expired, 4 times").shows("Change the expiry").shows("Strangers: 2 attempts").shows(HOSTILE_SHOWN);
    page.shows("by key over SFTP");
    tenant.get("/logins").await.shows("polar: Address not").lacks("acme").lacks("Strangers").lacks("192.0.2.66");
    let invalid = root.get("/logins?address=nowhere").await;
    assert!(invalid.status == 400 && invalid.html.contains(r#"value="nowhere""#));

    for _click in 0..2 {
        root.submit(&page.form("/logins/release")).await.shows("Released 192.0.2.66.");
    }
    assert_eq!(root.get("/history").await.text().matches("root released 192.0.2.66").count(), 1);
}

#[tokio::test]
async fn a_range_is_blocked_found_by_an_address_and_removed() {
    let site = Site::start();
    let (root, client) = (site.root(), "203.0.113.7".parse().unwrap());
    let blocked = || ["SSH", "FTP"].map(|protocol| site.cluster.state().blocking_range(client, protocol).is_some());
    let form = root.get("/logins/ban").await.form("/logins/ban").set("protocols", "FTP").set("description", HOSTILE);
    let form = root.submit(&form.set("address", "here")).await.shows("Invalid address range").form("/logins/ban");
    let form = form.set("address", "203.0.113.9/24");
    root.confirm(&form, "means 203.0.113.0/24").await.shows("203.0.113.0/24 is on the block list");
    assert_eq!(blocked(), [false, true]);

    root.get("/logins?address=192.0.2.1").await.shows("No entry covers this address");
    site.tenant("red").get("/logins").await.lacks("203.0.113");
    let remove = root.get("/logins?address=203.0.113.7").await.shows(HOSTILE_SHOWN).form("/logins/unban");
    for _ in 0..2 {
        root.submit(&remove).await.shows("is removed").shows("No address is listed");
    }
    assert_eq!(blocked(), [false, false]);
}
