//! Tests of each row of the merge table in `docs/groups.md`.

use flotilla_model::Permission::{Any, Download, List, Upload};

use super::*;

/// Returns a group that sets every single value to `value`.
fn with_limits(value: u32) -> GroupSpec {
    let wide = u64::from(value);
    group(|group| {
        group.settings = GroupSettings {
            max_sessions: value,
            quota_size: wide,
            quota_files: wide,
            upload_bandwidth: wide,
            download_bandwidth: wide,
            expires_in: value,
            ..GroupSettings::default()
        };
        group.settings.filters.max_upload_file_size = wide;
        group.settings.permissions.insert("/".into(), vec![List]);
        group.home = Some(root(&format!("{value}/%username%")));
        group.rules.extend([
            Rule::TotalUploadBandwidth(wide),
            Rule::TotalDownloadBandwidth(wide),
            Rule::ExternalAuthCacheSeconds(value),
            Rule::RequireFtpTls(true),
            Rule::StartDirectory(format!("/{value}")),
            Rule::TransferQuota(TransferQuota { total_bytes: wide, ..TransferQuota::default() }),
        ]);
    })
}

#[test]
fn only_the_primary_group_sets_the_home_and_the_limits_that_the_user_lacks() {
    let mut world = furnished();
    save(&mut world, "main", with_limits(5));
    save(&mut world, "second", with_limits(7));
    let own = UserSpec { quota_files: 9, ..member("ann", &["second", "main"]) };
    world.create("ann", own.clone());
    let ann = user(&world, "ann");
    let expected = UserSpec {
        home: root("5/ann"),
        max_sessions: 5,
        quota_size: 5,
        upload_bandwidth: 5,
        download_bandwidth: 5,
        expiration_date: ann.created_at + 5 * 86_400_000,
        permissions: [("/".into(), vec![List])].into(),
        filters: with_limits(5).settings.filters,
        rules: with_limits(5).rules,
        ..own.clone()
    };
    assert_eq!((ann.effective(), ann.spec()), (expected, own));

    world.create("bob", member("bob", &["second"]));
    assert_eq!(user(&world, "bob").effective(), member("bob", &["second"]));
}

#[test]
fn the_first_to_name_a_path_has_it_and_lists_are_joined() {
    let mut world = furnished();
    for (record, folder, permission) in [("main", "a", List), ("second", "b", Download), ("plain", "b", Any)] {
        let spec = group(|group| {
            for path in ["/all".to_owned(), format!("/{record}")] {
                group.settings.permissions.insert(path.clone(), vec![permission]);
                group.virtual_folders.push(Mount::new(kept(folder), &path));
                group.rules.file_patterns.push(FilePatterns {
                    path,
                    denied: vec![folder.into()],
                    ..FilePatterns::default()
                });
            }
            group.settings.filters.denied_ip = vec!["all".into(), record.into()];
        });
        save(&mut world, record, spec);
    }
    let mut own = member("ann", &["plain", "second", "main"]);
    own.permissions.insert("/main".into(), vec![Upload]);
    world.create("ann", own);

    let ann = user(&world, "ann");
    assert_eq!(
        Vec::from_iter(ann.permissions.iter().map(|(path, list)| (path.as_str(), list[0]))),
        [("/", Any), ("/all", List), ("/main", Upload), ("/second", Download)]
    );
    let winners = [("/all", "a"), ("/main", "a"), ("/second", "b")];
    assert_eq!(ann.rules.mounts, winners.map(|(path, folder)| Mount::new(kept(folder), path)));
    assert_eq!(Vec::from_iter(ann.rules.file_patterns.iter().map(|rule| (&*rule.path, &*rule.denied[0]))), winners);
    let inherited = world.state.inherited(&ann);
    let origins = inherited.iter().filter(|one| one.field == "denied_ip").map(|one| (&*one.value, one.group.as_str()));
    assert_eq!(Vec::from_iter(origins), [("\"all\"", "main"), ("\"main\"", "main"), ("\"second\"", "second")]);
    assert_eq!(
        user(&world, "ann"),
        **State::from_snapshot(world.state.to_snapshot()).unwrap().user(&name("ann")).unwrap()
    );
}

#[test]
fn a_name_in_a_placeholder_stays_text() {
    let mut world = furnished();
    save(
        &mut world,
        "main",
        group(|group| {
            group.home = Some(root("%role%/%username%"));
            group.settings.permissions = [("/".into(), vec![List]), ("/%username%".into(), vec![Any])].into();
        }),
    );
    for username in ["%role%", "*"] {
        world.create(username, UserSpec { role: Some(kept("acme")), ..member("x", &["main"]) });
        let User { home, permissions, .. } = user(&world, username);
        assert_eq!(home, root(&format!("acme/{username}")));
        assert_eq!(rights::rights_in(&permissions, format!("/{username}").as_bytes()), [Any]);
        assert_eq!(rights::rights_in(&permissions, b"/acme"), [List]);
    }
    assert_refused(world.update("*", UserPatch { role: Some(None), ..UserPatch::default() }), "needs a role");
}

#[test]
fn a_users_own_store_wins_and_a_groups_keys_last_as_long_as_its_store() {
    let on_store =
        |digit: &str, path| Root::new(StorageName::parse(&format!("s3-{}", digit.repeat(24))).unwrap(), path).unwrap();
    let mut world = furnished();
    save(
        &mut world,
        "main",
        group(|group| (group.home, group.new_secret) = (Some(on_store("1", "%username%")), Some(vec![1]))),
    );
    world.create("ann", member("ann", &["main"]));
    let change = UserChange::Create(CreateUser {
        username: name("bob"),
        spec: UserSpec { home: on_store("2", ""), ..member("bob", &["main"]) },
    });
    world.run(Command::WithFilesystem(WithFilesystem { change, sealed: vec![2] })).unwrap();
    let keys =
        |world: &World| ["ann", "bob"].map(|who| world.state.home_secret(&user(world, who)).map(|row| row.sealed[0]));
    assert_eq!(keys(&world), [Some(1), Some(2)]);

    save(&mut world, "main", group(|group| group.home = Some(root("%username%"))));
    assert_eq!((keys(&world), world.state.filesystems().count()), ([None, Some(2)], 1));
    assert_eq!(user(&world, "bob").home, on_store("2", ""));
}

#[test]
fn mounts_that_nest_or_ask_for_the_users_quota_are_refused() {
    let mut world = furnished();
    save(&mut world, "second", group(|group| group.virtual_folders = vec![Mount::new(kept("a"), "/in")]));
    world.create("ann", UserSpec { quota_size: 1, ..member("ann", &["second"]) });
    let mount = |path| Mount::new(kept("b"), path);
    for (mount, why) in [
        (mount("/in/deep"), "inside another"),
        (mount("/"), "place of the home"),
        (Mount { subpath: "../a".into(), ..mount("/b") }, "subpath"),
        (Mount { quota_size: -1, quota_files: -1, ..mount("/b") }, "quota of -1"),
        (Mount::new(kept("c"), "/c"), "does not exist"),
    ] {
        assert_refused(
            world.update("ann", UserPatch { rules: vec![Rule::Mounts(vec![mount])], ..UserPatch::default() }),
            why,
        );
    }
}
