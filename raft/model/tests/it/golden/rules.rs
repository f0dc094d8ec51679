//! Pins the encoding of the records that gained fields at feature level `ACCOUNTS`, and the results of a merge.

use flotilla_model::command::*;
use flotilla_model::*;

use super::full_history::hex;
use super::{entry, hold_against_golden};
use crate::world::*;

fn rules() -> Rules {
    Rules::from_iter([
        Rule::FilePatterns(vec![FilePatterns {
            path: "/".into(),
            allowed: vec!["a".into()],
            denied: vec!["d".into()],
            hides: true,
        }]),
        Rule::AccessTimes(vec![AccessTime { day_of_week: 1, from_minute: 2, to_minute: 3 }]),
        Rule::StartDirectory("/%username%".into()),
        Rule::TransferQuota(TransferQuota { upload_bytes: 1, download_bytes: 2, total_bytes: 3, monthly: true }),
        Rule::Retention(vec![Retention { path: "/".into(), hours: 4, delete_empty_dirs: true }]),
    ])
}

#[test]
fn the_extended_records_of_level_10_stay_the_same() {
    let folder = FolderSpec {
        root: Some(root("f")),
        subpath: "s".into(),
        quota_size: 1,
        quota_files: 2,
        ..folder_spec("/srv/f/s")
    };
    let mut group = GroupSpec {
        is_active: true,
        home: Some(root("g/%username%")),
        rules: rules(),
        new_secret: Some(vec![7]),
        ..group_spec(&["f"])
    };
    group.virtual_folders[0].read_only = true;
    let groups = vec![MemberOf { group: kept("g"), membership: Membership::Primary }];
    let later =
        ["ftp_upload_end", "ftp_ascii", "ftp_data_addresses", "portal", "web_client", "upload_mode", "ftp_tls_reuse"];
    let cleared = Rules::default().all().into_iter().filter(|rule| !later.contains(&rule.name()));
    let patch = UserPatch { rules: cleared.collect(), ..UserPatch::default() };
    let (mut world, mut now) = (World::new(1), String::new());
    for command in [
        Command::RaiseFeatureLevel(level::ACCOUNTS),
        Command::PutFolder(Put { name: kept("f"), expected: WriteCondition::Absent, spec: folder }),
        Command::PutGroup(Put { name: kept("g"), expected: WriteCondition::Absent, spec: group }),
        Command::CreateUser(CreateUser { username: name("u"), spec: UserSpec { groups, rules: rules(), ..spec("u") } }),
        Command::UpdateUser(UpdateUser { username: name("u"), expected_revision: None, patch }),
    ] {
        world.run(command.clone()).unwrap();
        let entry = entry(command);
        assert_eq!(Entry::decode(&entry.encode()).unwrap(), entry);
        now += &format!("{} {}\n", hex(&world.state.hash()[..8]), hex(&entry.encode()));
    }
    hold_against_golden("level_10.txt", &now, "the stored bytes or the behaviour of level 10 have changed");
}
