//! Tests which entry of the permissions decides about a folder.

use flotilla_model::Permission;
use flotilla_model::rights::*;

#[test]
fn patterns_are_read_as_in_sftpgo() {
    let table = [
        ("in*", "inbox", true),
        ("in*", "in", true),
        ("in*", "x-in", false),
        ("*", "", true),
        ("*box", "inbox box", true),
        ("a*b*c", "a-b-b-c", true),
        ("a*b*c", "a-c-b", false),
        ("?", "ü", true),
        ("?", "xy", false),
        ("[a-c]x", "bx", true),
        ("[^a-c]x", "bx", false),
        ("[^a-c]x", "dx", true),
        ("[]]", "]", false),
        ("[\\]]", "]", true),
        ("[a", "a", false),
        ("[b-a]", "a", false),
        ("x\\*", "x*", true),
        ("x\\*", "xy", false),
        ("x\\", "x\\", false),
    ];
    for (pattern, name, wanted) in table {
        assert_eq!(fits(pattern, name.as_bytes()), wanted, "{pattern} {name}");
    }
    assert!(["*.[a-c]?", "x\\*"].into_iter().all(is_well_formed));
    assert!(!["*[a", "[]", "x\\"].into_iter().any(is_well_formed));
    assert!(fits("a?*", b"a\xff\xfe") && !fits("a?", b"a\xff\xfe"), "names need not be text");
}

fn entries(paths: &[&str]) -> Permissions {
    // Each entry gets a different permission, which identifies it.
    paths.iter().zip(Permission::NAMES).map(|(path, (right, _))| ((*path).to_owned(), vec![right])).collect()
}

fn deciding(paths: &[&str], folder: &str) -> String {
    let entries = entries(paths);
    let rights = rights_in(&entries, folder.as_bytes());
    entries.iter().find(|(_, held)| *held == rights).map_or(String::new(), |(path, _)| path.clone())
}

#[test]
fn the_deepest_entry_decides_then_the_path_itself_then_what_says_most() {
    let all = ["/", "/*", "/in*", "/in*/done", "/inbox", "/in?ox", "/inbox/*/x", "/we*rd", "/a[b"];
    for (folder, wanted) in [
        ("/", "/"),
        ("/other", "/*"),
        ("/other/deep", "/*"),
        ("/inbox", "/inbox"),
        ("/inbox/done", "/in*/done"),
        ("/inbox/done/deep/er", "/in*/done"),
        ("/inbox/b/x", "/inbox/*/x"),
        ("/index", "/in*"),
        ("/infox", "/in?ox"),
        ("/we*rd", "/we*rd"),
        ("/weird", "/we*rd"),
        ("/a[b", "/a[b"),
    ] {
        assert_eq!(deciding(&all, folder), wanted, "{folder}");
    }
    assert_eq!(rights_in(&Permissions::new(), b"/x"), []);
}

#[test]
fn an_entry_is_found_at_a_path_and_below_it_and_not_above() {
    let entries = entries(&["/", "/a/b", "/in*", "/x*/y"]);
    for (path, wanted) in [
        ("/a", Some(PathMatch::Exact)),
        ("/a/b", Some(PathMatch::Exact)),
        ("/a/b/c", None),
        ("/ab", None),
        ("/inbox", Some(PathMatch::Pattern)),
        ("/inbox/x", None),
        ("/in*", Some(PathMatch::Exact)),
        ("/xx", Some(PathMatch::Pattern)),
        ("/xx/z", None),
    ] {
        assert_eq!(entry_from(&entries, path.as_bytes()), wanted, "{path}");
    }
}

#[test]
fn a_pattern_made_to_be_slow_is_bounded() {
    let (pattern, name) = ("*a".repeat(500), "a".repeat(254) + "b");
    assert!(!fits(&pattern, name.as_bytes()));
}
