//! Tests the groups, mounts and rules in a user's form and on its page.

use flotilla_cluster::Cluster;
use flotilla_model::command::ReplaceUser;
use flotilla_model::{
    AccessTime, Command, FilePatterns, GroupSpec, Mount, Permission, Retention, Rule, Rules, Status, TransferQuota,
    UserSpec,
};

use crate::fixture::{Browser, Form, HOSTILE, Site};
use crate::folders::add_folder;
use crate::groups::{primary, put, three_sessions};

pub fn every_rule(site: &Site) -> Rules {
    let period = |day_of_week| AccessTime { day_of_week, from_minute: 485, to_minute: 1_439 };
    let (allowed, denied) = (vec!["a,b*".into(), "*.csv".into()], vec!["<img *".into()]);
    let rules = Rules::from_iter([
        Rule::Mounts(vec![Mount { subpath: "a b".into(), read_only: true, ..add_folder(site, "inbox") }]),
        Rule::FilePatterns(vec![FilePatterns { path: "/in".into(), allowed, denied, hides: true }]),
        Rule::AccessTimes([0, 1, 4].map(period).into()),
        Rule::StartDirectory("/in".into()),
        Rule::TransferQuota(TransferQuota {
            upload_bytes: 1_025 << 20,
            download_bytes: 1 << 20,
            total_bytes: 0,
            monthly: true,
        }),
        Rule::TotalUploadBandwidth(11),
        Rule::TotalDownloadBandwidth(12),
        Rule::Retention(
            [("/in", 36), ("/in/old", 0)]
                .map(|(path, hours)| Retention { path: path.into(), hours, delete_empty_dirs: hours > 0 })
                .into(),
        ),
        Rule::TwoFactorProtocols(vec!["FTP".into(), "HTTP".into()]),
        Rule::AllowCertificates(true),
        Rule::RequireFtpTls(true),
        Rule::CheckedBy("ldap".into()),
        Rule::ExternalAuthCacheSeconds(60),
        Rule::FtpUploadEnd("any".into()),
        Rule::FtpAscii("on-request".into()),
        Rule::FtpDataAddresses(vec!["192.0.2.0/28".into(), "2001:db8::1".into()]),
        Rule::Portal(vec!["files".into(), "keys".into()]),
        Rule::WebClient(vec!["mfa-disabled".into()]),
        Rule::UploadMode("whole".into()),
        Rule::FtpTlsReuse("optional".into()),
    ]);
    assert!(rules.all().iter().all(Rule::is_set), "a new rule needs a value here");
    rules
}

async fn edit(browser: &Browser) -> Form {
    browser.get("/user/edit?name=acme").await.form("/user/edit")
}

fn spec(site: &Site, name: &str) -> UserSpec {
    site.user(name).expect("the user").spec()
}

#[tokio::test]
async fn change_back_restores_groups_and_every_rule_through_the_form() {
    let site = Site::start();
    let root = site.root();
    put(&site, "edi", three_sessions());
    site.add_user("acme", |user| (user.groups, user.rules) = (primary("edi"), every_rule(&site)));
    root.submit(&edit(&root).await).await.shows("Nothing was changed");
    let user = site.user("acme").unwrap();
    let (username, plain) = (user.username.clone(), UserSpec::new(user.home.clone()));
    site.apply(Command::ReplaceUser(ReplaceUser {
        username,
        expected_revision: None,
        spec: plain,
        keep_password: false,
    }));

    let page = root.get(&format!("/user/edit?name=acme&undo={}", site.cluster.state().last_event_number())).await;
    let question = root.submit(&page.form("/user/edit")).await;
    root.submit(&question.shows("Retention deletes files for good").form("/user/edit")).await.shows("acme is saved");
    assert_eq!(spec(&site, "acme"), user.spec());
}

#[tokio::test]
async fn a_member_shows_its_groups_values_and_never_stores_them() {
    let site = Site::start();
    let root = site.root();
    let mut group = GroupSpec { virtual_folders: vec![add_folder(&site, "rates")], ..three_sessions() };
    group.settings.filters.denied_ip = vec!["192.0.2.9".into()];
    group.settings.permissions.insert("/rates".into(), vec![Permission::List]);
    put(&site, "edi", group);
    site.add_user("acme", |user| (user.groups, user.rules) = (primary("edi"), every_rule(&site)));
    let mut expected = spec(&site, "acme");

    let form = edit(&root).await.set("allowed_ip", "192.0.2.0/24").set("folder_1", "/new");
    let page = root.submit(&form).await;
    page.shows("Up to 3 from edi").shows("192.0.2.9 from edi").shows("/rates from edi").lacks("/inbox from edi");
    let ticked = format!("{}:acme", site.user("acme").unwrap().revision);
    root.post("/users/disable", &[("user", &ticked), ("confirmed", "yes")]).await;
    (expected.filters.allowed_ip, expected.status) = (vec!["192.0.2.0/24".into()], Status::Disabled);
    expected.permissions.insert("/new".into(), Vec::new());
    assert_eq!(spec(&site, "acme"), expected);

    let form = root.get("/user/new?copy=acme").await.form("/user/new");
    root.confirm(&form.set("username", "twin"), "cannot be fetched").await.shows("twin is created");
    assert_eq!(UserSpec { home: expected.home.clone(), ..spec(&site, "twin") }, expected);
}

#[tokio::test]
async fn rows_are_added_and_removed_and_a_half_filled_one_is_refused() {
    let site = Site::start();
    let root = site.root();
    let rule = |path: &str| FilePatterns { path: path.into(), denied: vec!["*.exe".into()], ..FilePatterns::default() };
    let odd = rule(&format!("/{HOSTILE}\t\n "));
    site.add_user("acme", |user| user.rules.file_patterns = vec![rule("/old"), odd.clone()]);
    let fill_added = |mut form: Form, name: &str, text: &str| {
        form.fields.iter_mut().filter(|(known, _)| known == name).nth(3).expect("a row").1 = text.into();
        form
    };
    let form = edit(&root).await.add("file_patterns.remove", "0").add("add_row", "file_patterns");
    let form = fill_added(root.submit(&form).await.form("/user/edit"), "file_patterns.denied", "*.EXE");
    let form = root.submit(&form).await.shows("is not an absolute path").form("/user/edit");
    root.confirm(&fill_added(form, "file_patterns.path", "/new"), "no longer holds").await.shows("acme is saved");
    assert_eq!(spec(&site, "acme").rules.file_patterns, [odd, rule("/new")]);
}

#[tokio::test]
async fn joining_a_group_with_a_home_asks_first() {
    let site = Site::start();
    let root = site.root();
    root.post("/group/new", &[("name", "edi"), ("home_dir", "/srv/files/edi/%username%")]).await;
    site.add_user("acme", |_| {});
    root.submit(&edit(&root).await.set("groups.name", "edi")).await.shows("The files stay in the old home");
    assert_eq!(spec(&site, "acme").groups, []);
}
