//! Checks that only `raft/model` knows the feature levels up to the floor. A node never serves below it, so a branch on
//! such a level is dead code anywhere else.

use flotilla_model::level::FLOOR;

use super::{all_sources, root};

const TABLE: &str = "raft/model/src/level.rs";
/// These files raise the level, or decide whether a node serves at all.
const KEEPERS: [&str; 5] = [
    "api/src/service/nodes/floor.rs",
    "node/src/authority.rs",
    "raft/cluster/src/floor.rs",
    "raft/src/machine.rs",
    "raft/src/roster/outdated.rs",
];

/// Returns the name and the level of each rule in the table.
fn rules() -> Vec<(String, u32)> {
    let mut rules = Vec::new();
    for line in std::fs::read_to_string(root().join(TABLE)).unwrap().lines() {
        let Some((name, level)) = line.strip_prefix("pub const ").and_then(|rest| rest.split_once(": u32 = ")) else {
            continue;
        };
        if !["FEATURE_LEVEL", "FLOOR"].contains(&name) {
            rules.push((name.to_owned(), level.trim_end_matches(';').parse().unwrap()));
        }
    }
    rules
}

/// Returns the path and the text of each Rust file.
fn sources() -> impl Iterator<Item = (String, String)> {
    all_sources().into_iter().map(|file| {
        let path = file.strip_prefix(root()).unwrap().to_string_lossy().into_owned();
        (path, std::fs::read_to_string(file).unwrap())
    })
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
}

/// Returns what a file knows of the levels up to the floor: their names, and comparisons with anything but a later one.
fn old_levels_in(text: &str, rules: &[(String, u32)]) -> Vec<String> {
    let level_of = |word: &str| rules.iter().find(|(name, _)| name == word).map(|(_, level)| *level);
    let mut found = Vec::new();

    for statement in text.split(';').filter(|statement| statement.contains("level::")) {
        let old = words(statement).filter(|word| level_of(word).is_some_and(|level| level <= FLOOR));
        found.extend(old.map(String::from));
    }

    for line in text.lines() {
        let compares = [" < ", " <= ", " > ", " >= ", " == ", " != "].iter().any(|sign| {
            line.contains(&format!("feature_level(){sign}")) || line.contains(&format!("known_level(){sign}"))
        });
        if compares && !words(line).any(|word| level_of(word).is_some_and(|level| level > FLOOR)) {
            found.push(line.trim().to_owned());
        }
    }
    found
}

#[test]
fn only_the_model_knows_the_levels_up_to_the_floor() {
    let rules = rules();

    for (path, text) in sources() {
        let is_test = path.contains("/tests") || path.contains("/benches/");
        if !is_test && !path.starts_with("raft/model/") && !KEEPERS.contains(&path.as_str()) {
            assert_eq!(old_levels_in(&text, &rules), [""; 0], "{path}: the cluster has these whenever a node serves");
        }
    }
}

#[test]
fn each_level_up_to_the_floor_is_needed_by_the_model() {
    let model = Vec::from_iter(sources().filter(|(path, _)| path.starts_with("raft/model/src/") && path != TABLE));

    for (name, level) in rules() {
        let is_used = model.iter().any(|(_, text)| words(text).any(|word| word == name));
        assert!(is_used || level > FLOOR, "remove {name} from {TABLE}");
    }
}

#[test]
fn an_old_level_is_found_by_its_name_and_by_its_number() {
    let rules = [("OLD".to_owned(), FLOOR), ("NEW".to_owned(), FLOOR + 1)];

    assert_eq!(old_levels_in("use flotilla_model::level::{\n    NEW, OLD,\n};", &rules), ["OLD"]);
    assert_eq!(old_levels_in("if state.feature_level() < 9 {", &rules).len(), 1);
    assert!(old_levels_in("if state.feature_level() < level::NEW {", &rules).is_empty());
}
