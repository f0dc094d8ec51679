//! Tests what guards every route: the login, the permission, the origin and the headers.

use flotilla_api::access::PERMISSIONS;
use flotilla_cluster::Cluster;
use flotilla_console::route_table;

use crate::fixture::{Answer, Browser, Form, HOSTILE, Site, between};

/// Calls a route of any kind. An upload route reads the form from a header.
async fn call(browser: &Browser, method: &str, path: &str, form: &Form, origin: (&str, &str)) -> Answer {
    browser
        .follow(browser.request(method, path, &[origin, ("flotilla-form", &form.encode())], form.encode()).await)
        .await
}

const OWN: (&str, &str) = ("sec-fetch-site", "same-origin");

#[test]
fn the_routes_need_the_permissions_that_are_written_down() {
    let lines =
        route_table().map(|(method, path, verb)| format!("{method} {path} {}\n", verb.permission().unwrap_or("-")));
    let (now, path) = (String::from_iter(lines), concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/access.txt"));
    if std::env::var_os("FLOTILLA_WRITE_GOLDEN").is_some() {
        std::fs::write(path, &now).expect("written");
    }
    assert_eq!(std::fs::read_to_string(path).expect("the table"), now, "FLOTILLA_WRITE_GOLDEN=1 writes the table");
}

#[tokio::test]
async fn every_route_refuses_admins_without_its_permission() {
    let site = Site::start();
    for (held, role) in PERMISSIONS[1..].iter().flat_map(|held| [(*held, None), (*held, Some("red"))]) {
        let browser = site.admin(&format!("{held}{}", role.unwrap_or_default()), &[held], role);
        let form = browser.form("", &[]).await;
        for (method, path, verb) in route_table() {
            let may = verb.is_allowed_by(held, role.is_some()) && !(role.is_some() && verb.concerns_all_users());
            if !may {
                assert_eq!(call(&browser, method, path, &form, OWN).await.status, 403, "{path} with {held}, {role:?}");
            }
        }
    }
}

#[tokio::test]
async fn no_link_leads_an_admin_to_a_page_that_refuses() {
    let site = Site::start();
    site.add_user("partner", |user| user.role = Some(site.role("red")));
    site.open_session("partner");
    let admins = PERMISSIONS.map(|held| (held, site.admin(&held.replace('*', "all"), &[held], None)));
    for (held, browser) in admins.into_iter().chain([("a role", site.tenant("red"))]) {
        let (mut open, mut seen) = (vec![(String::new(), String::new())], Vec::new());
        while let Some((from, link)) = open.pop() {
            let page = browser.get(&link).await;
            assert_eq!(page.status, 200, "with {held}, {from:?} links to {link}: {}", page.text());
            for href in page.html.split(" href=\"/web/admin").skip(1).map(|rest| between(rest, "", "\"")) {
                let path = String::from_iter(href.split(['?', '#']).take(1));
                if !seen.contains(&path) {
                    seen.push(path);
                    open.push((link.clone(), href.replace("&amp;", "&")));
                }
            }
        }
        assert!(held != "*" || seen.len() > 15, "{seen:?}");
    }
}

#[tokio::test]
async fn no_page_shows_a_tenant_the_users_of_others() {
    let site = Site::start();
    site.add_user("blue-secret", |user| (user.role, user.description) = (Some(site.role("blue")), "a secret".into()));
    site.open_session("blue-secret");
    site.root().get("/users").await.shows("blue-secret");
    let tenant = site.tenant("red");
    for (_, path, _) in route_table().filter(|(method, ..)| *method == "GET") {
        let found = tenant.get(&format!("{path}?q=blue")).await;
        assert!(found.lacks("blue-secret").text().contains("Sessions 0") || path == "/users/export", "{path}");
        tenant.get(path).await.lacks("blue-secret");
        let named = tenant.get(&format!("{path}?name=blue-secret&user=blue-secret&copy=blue-secret")).await;
        named.lacks("a secret").lacks("192.0.2.7:").lacks("/srv/files/blue");
    }
}

#[tokio::test]
async fn nothing_changes_by_a_get_or_without_login_origin_and_token() {
    let site = Site::start();
    site.add_user("partner", |_| {});
    let (root, other) = (site.root(), site.admin("other", &["*"], None));
    let fields = [("name", "partner"), ("confirmed", "yes"), ("typed_name", "partner")];
    let (form, foreign) = (root.form("", &fields).await, other.form("", &fields).await);
    let before = site.cluster.state().last_event_number();
    for (method, path, _) in route_table() {
        root.get(&format!("{path}?{}", form.encode())).await;
        if method == "GET" {
            assert!(site.with_cookie("guess").get(path).await.location.starts_with("/login?next="), "{path}");
            continue;
        }
        assert_eq!(call(&site.stranger(), method, path, &form, OWN).await.status, 401, "{path}");
        assert_eq!(call(&root, method, path, &foreign, OWN).await.status, 401, "{path}");
        assert_eq!(call(&root, method, path, &form.clone().remove("request_id"), OWN).await.status, 400, "{path}");
    }
    let posts = route_table().filter(|(method, ..)| *method == "POST").map(|(_, path, _)| path);
    for path in posts.chain(["/login", "/logout", "/theme"]) {
        for origin in
            [("sec-fetch-site", "same-site"), ("origin", "http://localhost:8081"), ("origin", "null"), ("a", "b")]
        {
            let refused = call(&root, "POST", path, &form, origin).await;
            assert_eq!(refused.shows("another site").lacks("<form").status, 403, "{path} from {origin:?}");
        }
    }
    assert_eq!(site.cluster.state().last_event_number(), before);

    call(&root, "POST", "/user/delete", &form, ("origin", "http://localhost:8080")).await;
    assert!(site.user("partner").is_none(), "the same form works from the console's own origin");
}

#[tokio::test]
async fn every_page_has_the_policy_and_keeps_its_query_as_text() {
    let site = Site::start();
    let root = site.root();
    for name in ["q", "name", "user", "address", "path", "next"] {
        let query = form_urlencoded::Serializer::new(String::new()).append_pair(name, HOSTILE).finish();
        for path in route_table().map(|(_, path, _)| path).chain(["/login", "/nothing"]) {
            let page = root.get(&format!("{path}?{query}")).await;
            assert!(!page.text().contains(['\u{7}', '\u{202e}']), "{path}?{name}: {}", page.text());
            page.lacks(" style=").lacks("$argon2");
            assert_eq!(page.headers["cache-control"], "no-store");
            assert_eq!(page.headers["x-content-type-options"], "nosniff");
            assert!(page.headers["content-security-policy"].as_bytes().starts_with(b"default-src 'none'"));
        }
    }
}

#[tokio::test]
async fn an_asset_is_cached_only_under_its_own_version() {
    let browser = Site::start().stranger();
    let login = browser.get("/login").await;
    let script = between(&login.html, " src=\"", "\"");
    assert_eq!(browser.get(script).await.headers["cache-control"], "max-age=31536000, immutable");
    let other = browser.get(&format!("{script}0")).await;
    assert_eq!((other.status, other.headers["cache-control"].as_bytes()), (200, b"no-store".as_slice()));
}

#[tokio::test]
async fn a_form_past_the_limits_is_refused() {
    let browser = Site::start().stranger();
    for body in ["a".repeat((1 << 20) + 1), "a&".repeat(20_000)] {
        assert_eq!(browser.request("POST", "/login", &[OWN], body).await.status(), 413);
    }
}
