//! Tests the pages of groups.

use flotilla_cluster::Cluster;
use flotilla_model::command::{Put, WriteCondition};
use flotilla_model::{Command, GroupSettings, GroupSpec, MemberOf, Membership, Name, Spec};

use crate::fixture::{HOSTILE, HOSTILE_SHOWN, Site};
use crate::folders::add_folder;
use crate::user_rules::every_rule;

pub fn name(text: &str) -> Name {
    Name::parse(text).expect("a name")
}

/// Creates or replaces a record, without the service's checks.
pub fn put<S: Spec>(site: &Site, record: &str, spec: S) {
    let known = site.cluster.state().record::<S>(&name(record)).map(|_| WriteCondition::Present);
    site.apply(S::put(Put { name: name(record), expected: known.unwrap_or(WriteCondition::Absent), spec }));
}

pub fn stored<S: Spec>(site: &Site, record: &str) -> S {
    site.cluster.state().record::<S>(&name(record)).expect("the record").spec.clone()
}

pub fn primary(group: &str) -> Vec<MemberOf> {
    vec![MemberOf { group: name(group), membership: Membership::Primary }]
}

pub fn three_sessions() -> GroupSpec {
    GroupSpec {
        is_active: true,
        settings: GroupSettings { max_sessions: 3, ..Default::default() },
        ..Default::default()
    }
}

#[tokio::test]
async fn a_change_asks_first_and_then_reaches_the_members() {
    let site = Site::start();
    let root = site.root();
    let form = root.get("/group/new").await.form("/group/new").set("name", "edi").set("description", HOSTILE);
    let form = form.set("home_dir", "/srv/files/edi/%username%").set("folder_0", "/in").set("allow_0", "upload");
    root.submit(&form).await.shows("edi is created").shows("No members").shows(HOSTILE_SHOWN);
    site.add_user("acme", |user| user.groups = primary("edi"));
    let home = || site.user("acme").unwrap().home.path().to_owned();

    let form = root.get("/group/edit?name=edi").await.form("/group/edit").set("home_dir", "/srv/files/new/%username%");
    let answer = root.submit(&form).await.shows("reaches 1 member").shows("The files stay").form("/group/edit");
    assert_eq!(home(), "edi/acme");
    for _ in 0..2 {
        root.submit(&answer).await.shows("edi is saved").shows("acmePrimaryEnabled");
    }
    assert_eq!(home(), "new/acme");
}

#[tokio::test]
async fn two_edits_of_one_revision_lose_no_setting() {
    let site = Site::start();
    let root = site.root();
    let mut group = GroupSpec { rules: every_rule(&site), ..three_sessions() };
    (group.virtual_folders, group.rules.checked_by) = (std::mem::take(&mut group.rules.mounts), String::new());
    put(&site, "edi", group.clone());
    let (own, other) = (root.get("/group/edit?name=edi").await, root.get("/group/edit?name=edi").await);
    root.submit(&other.form("/group/edit").set("quota_files", "7")).await.shows("edi is saved");
    let page = root.submit(&own.form("/group/edit").set("expires_in", "30")).await;
    root.submit(&page.shows("Stored now: 7").form("/group/edit")).await.shows("edi is saved");
    (group.settings.quota_files, group.settings.expires_in) = (7, 30);
    assert_eq!(stored::<GroupSpec>(&site, "edi"), group);
}

#[tokio::test]
async fn a_dormant_group_comes_into_force_only_after_a_question() {
    let site = Site::start();
    let root = site.root();
    put(&site, "edi", GroupSpec::default());
    site.add_user("acme", |user| user.groups = primary("edi"));
    put(&site, "edi", GroupSpec { is_active: false, ..three_sessions() });
    root.get("/groups").await.shows("ediDormant1 user");
    let edit = root.get("/group/edit?name=edi").await.form("/group/edit").set("description", "new");
    root.submit(&edit).await.shows("puts all its settings in force");
    let question = root.submit(&root.get("/group?name=edi").await.shows("not in force").form("/group/activate")).await;
    assert_eq!(site.user("acme").unwrap().max_sessions, 0);
    root.submit(&question.form("/group/activate")).await.shows("edi is active").lacks("Dormant");
    assert_eq!(site.user("acme").unwrap().max_sessions, 3);
}

#[tokio::test]
async fn a_running_update_and_a_lockout_are_shown() {
    let site = Site::start();
    let (root, mut group) = (site.root(), three_sessions());
    put(&site, "edi", group.clone());
    site.add_user("acme", |user| user.groups = primary("edi"));
    group.rules.start_directory = "/%role%".into();
    put(&site, "edi", group);
    root.get("/group?name=edi").await.shows("has not reached all members");
    site.apply(Command::UpdateMembers(name("edi")));
    root.get("/group?name=edi").await.shows("Locked out").lacks("Updating");
    root.get("/user?name=acme").await.shows("Locked out").shows("needs a role");

    let form = root.get("/user/edit?name=acme").await.form("/user/edit").set("role", site.role("red").as_str());
    root.confirm(&form, "No login will work").await.shows("acmeEnabled").lacks("Locked out");
}

#[tokio::test]
async fn a_tenant_sees_only_what_applies_to_its_own_users() {
    let site = Site::start();
    let (common, secret) = (add_folder(&site, "common"), add_folder(&site, "secret"));
    put(&site, "common", GroupSpec { virtual_folders: vec![common.clone()], ..three_sessions() });
    put(&site, "secret", GroupSpec { virtual_folders: vec![common.clone(), secret], ..three_sessions() });
    site.add_user("own", |user| (user.role, user.groups) = (Some(site.role("red")), primary("common")));
    site.add_user("secret", |user| (user.groups, user.rules.mounts) = (primary("common"), vec![common]));
    let (root, tenant) = (site.root(), site.tenant("red"));
    for path in ["/groups", "/folders", "/group?name=common", "/folder?name=common", "/user/edit?name=own"] {
        assert!(root.get(path).await.html.contains("secret"), "{path}");
        assert!(tenant.get(path).await.lacks("secret").html.contains("common"), "{path}");
    }
    for path in ["/group?name=secret", "/folder?name=secret"] {
        assert_eq!(tenant.get(path).await.status, 404, "{path}");
    }
}
