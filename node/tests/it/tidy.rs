//! Checks that crates depend only on lower layers, that modules start with a doc comment, and that the code has no
//! markers of unfinished work.

mod api_layers;
mod layers;
mod levels;
mod session_layers;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The crates from lowest to highest. A crate may depend only on earlier ones.
const ORDER: [&str; 29] = [
    "flotilla-macros",
    "flotilla-russh",
    "flotilla-model",
    "flotilla-quota",
    "flotilla-drafts",
    "flotilla-proto",
    "flotilla-cluster",
    "flotilla-raft",
    "flotilla-auth",
    "flotilla-probe",
    "flotilla-archive",
    "flotilla-vfs",
    "flotilla-session",
    "flotilla-net",
    "flotilla-sftp",
    "flotilla-ssh",
    "flotilla-ftp",
    "flotilla-html",
    "flotilla-sign-on",
    "flotilla-portal",
    "flotilla-sftpgo",
    "flotilla-api",
    "flotilla-console",
    "flotilla-sql-import",
    "flotilla-stores",
    "flotilla-cli",
    "flotilla",
    "flotilla-check",
    "flotilla-jepsen",
];

/// The forbidden dependencies of each crate.
const ABSENT: [(&str, &[&str]); 17] = [
    ("flotilla-portal", &["flotilla-api", "flotilla-console", "flotilla-proto", "tonic", "flotilla-raft"]),
    ("flotilla-stores", &["flotilla-model", "flotilla-cluster", "flotilla-session"]),
    ("flotilla-quota", &["tokio", "rand", "tracing", "rustix"]),
    ("flotilla-model", &["tokio", "openraft", "sled", "prost", "rand", "tracing", "rustix"]),
    ("flotilla-cluster", &["openraft", "sled", "tonic"]),
    ("flotilla-raft", &["russh", "axum", "flotilla-vfs"]),
    ("flotilla-auth", &["russh", "flotilla-vfs"]),
    ("flotilla-vfs", &["flotilla-model", "flotilla-cluster"]),
    ("flotilla-session", &["russh", "russh-sftp", "openraft"]),
    ("flotilla-net", &["russh", "flotilla-raft"]),
    ("flotilla-sftp", &["russh"]),
    ("flotilla-ssh", &["openraft", "flotilla-raft"]),
    ("flotilla-ftp", &["russh", "flotilla-ssh", "openraft", "flotilla-raft"]),
    ("flotilla-api", &["openraft", "flotilla-raft", "flotilla-vfs", "russh"]),
    ("flotilla-sql-import", &["flotilla-cluster", "flotilla-vfs", "tonic"]),
    ("flotilla-cli", &["flotilla-raft", "flotilla-ssh"]),
    ("flotilla", &["openraft", "sled", "sqlx"]),
];

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// The `Cargo.toml` tables that list non-dev dependencies, both at the top level and under each `[target]` section.
const BUILT_IN: [&str; 2] = ["dependencies", "build-dependencies"];

/// Returns the package name and specification of each dependency under `tables`, for all targets.
fn dependencies(manifest: &toml::Table, tables: &[&str]) -> Vec<(String, toml::Value)> {
    let targets = manifest.get("target").and_then(toml::Value::as_table).into_iter().flatten();
    let places = targets.filter_map(|(_, target)| target.as_table()).chain([manifest]);
    let named = places.flat_map(|place| tables.iter().filter_map(|table| place.get(*table)?.as_table())).flatten();
    named
        .map(|(name, what)| {
            let package = what.get("package").and_then(toml::Value::as_str).unwrap_or(name);
            (package.to_owned(), what.clone())
        })
        .collect()
}

pub(crate) fn manifest(folder: &str) -> toml::Table {
    std::fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap().parse().unwrap()
}

/// The manifests of the workspace's crates.
fn manifests() -> Vec<toml::Table> {
    let workspace = manifest("");
    let members = workspace["workspace"]["members"].as_array().unwrap();
    members.iter().map(|member| manifest(member.as_str().unwrap())).collect()
}

/// Returns each workspace crate with the names of its non-dev dependencies.
fn crates() -> BTreeMap<String, BTreeSet<String>> {
    let one = |manifest: &toml::Table| {
        let name = manifest["package"]["name"].as_str().unwrap().to_owned();
        (name, dependencies(manifest, &BUILT_IN).into_iter().map(|(name, _)| name).collect())
    };
    manifests().iter().map(one).collect()
}

/// The Cargo features meant only for tests. Enabling one in a build without debug assertions is a compile error.
const FOR_TESTS: [&str; 2] = ["planted-bugs", "simulation"];

fn asks_for_them(text: &str) -> bool {
    FOR_TESTS.iter().any(|feature| text.contains(feature))
}

/// Describes each entry of a `Cargo.toml` that could let a test-only feature into an ordinary build.
fn plants(manifest: &toml::Table) -> Vec<String> {
    let mut found = Vec::new();
    let all = [BUILT_IN.as_slice(), &["dev-dependencies"]].concat();
    let shared = manifest.get("workspace").and_then(toml::Value::as_table);
    let shared = shared.map(|workspace| dependencies(workspace, &["dependencies"])).unwrap_or_default();
    for (name, what) in dependencies(manifest, &all).into_iter().chain(shared) {
        if asks_for_them(&what.to_string()) {
            found.push(format!("{name} is asked for with a feature for tests"));
        }
    }
    for (name, implied) in manifest.get("features").and_then(toml::Value::as_table).into_iter().flatten() {
        if name == "default" || (!FOR_TESTS.contains(&name.as_str()) && asks_for_them(&implied.to_string())) {
            found.push(format!("the feature {name}"));
        }
    }
    let profiles = manifest.get("profile").and_then(toml::Value::as_table).into_iter().flatten();
    let asserting = profiles.filter(|(_, profile)| profile.get("debug-assertions").is_some());
    found.extend(asserting.map(|(name, _)| format!("profile {name} sets debug-assertions")));
    found
}

/// Lists the files under `folder` recursively, skipping hidden folders, build output and generated files.
pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy();
        if !path.is_dir() {
            found.push(path);
        } else if !name.starts_with('.') && !["target", "gen", "dev-data", "node_modules"].contains(&&*name) {
            found.extend(files(&path));
        }
    }
    found
}

pub(crate) fn all_sources() -> Vec<PathBuf> {
    let mut found = files(&root());
    found.retain(|file| file.extension().is_some_and(|kind| kind == "rs"));
    assert!(found.len() > 50, "the walk found too little: {}", found.len());
    found
}

#[test]
fn lower_crates_never_use_higher_ones() {
    let crates = crates();
    assert_eq!(crates.keys().map(String::as_str).collect::<BTreeSet<_>>(), ORDER.into_iter().collect());
    let place = |name: &str| ORDER.iter().position(|other| *other == name);
    for (name, dependencies) in &crates {
        for dependency in dependencies {
            if let Some(other) = place(dependency) {
                assert!(other < place(name).unwrap(), "{name} uses {dependency}, which is above it");
            }
        }
    }
}

#[test]
fn crates_do_not_use_what_they_must_not_know() {
    let crates = crates();
    for (name, absent) in ABSENT {
        for dependency in absent {
            assert!(!crates[name].contains(*dependency), "{name} must not use {dependency}");
        }
    }
}

#[test]
fn sled_is_built_without_the_memory_of_its_histograms() {
    let sled = &manifest("")["workspace"]["dependencies"]["sled"];
    assert!(sled["features"].as_array().unwrap().contains(&"miri_optimizations".into()), "each node needs 20 MiB more");
    assert_eq!(sled["version"].as_str(), Some("=0.34.7"), "check that the feature still changes nothing else");
}

#[test]
fn no_build_has_planted_bugs_by_default() {
    let mut sites = 0;
    for file in all_sources() {
        let text = std::fs::read_to_string(&file).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        for (at, line) in lines.iter().enumerate().filter(|(_, line)| line.contains("planted::is(")) {
            let guarded = at > 0 && lines[at - 1].trim() == "#[cfg(feature = \"planted-bugs\")]";
            assert!(guarded || line.contains("\"planted::is("), "{}: {line}", file.display());
            sites += usize::from(guarded);
        }
    }
    assert!(sites >= 7, "the walk found {sites} planted bugs");
    for manifest in manifests().into_iter().chain([manifest("")]) {
        let found = plants(&manifest);
        let whose = manifest.get("package").and_then(|package| package["name"].as_str()).unwrap_or("the workspace");
        assert!(found.is_empty(), "{whose}: {found:?}");
    }
}

#[test]
fn a_dependency_is_seen_wherever_a_manifest_may_name_it() {
    let named = r#"
        [dependencies]
        a = "1"
        [build-dependencies]
        b.workspace = true
        [target.'cfg(unix)'.dependencies]
        other = { package = "c", version = "1" }
        [target.'cfg(unix)'.build-dependencies]
        d = "1"
        [dev-dependencies]
        e = "1"
    "#;
    let named = dependencies(&named.parse().unwrap(), &BUILT_IN);
    assert_eq!(
        named.into_iter().map(|(name, _)| name).collect::<BTreeSet<_>>(),
        ["a", "b", "c", "d"].map(Into::into).into()
    );
    for planted in [
        "[dependencies]\nm = { path = 'm', features = ['planted-bugs'] }",
        "[build-dependencies]\nm = { path = 'm', features = ['planted-bugs'] }",
        "[dev-dependencies]\nm = { path = 'm', features = ['planted-bugs'] }",
        "[target.'cfg(unix)'.dependencies]\nm = { path = 'm', features = ['planted-bugs'] }",
        "[workspace.dependencies]\nm = { path = 'm', features = ['planted-bugs'] }",
        "[features]\ndefault = []",
        "[features]\nfast = ['m/planted-bugs']",
        "[profile.release]\ndebug-assertions = true",
    ] {
        assert_eq!(plants(&planted.parse().unwrap()).len(), 1, "{planted}");
    }
}

#[test]
fn every_source_file_says_what_it_is_for() {
    for file in all_sources() {
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(text.starts_with("//! ") || text.starts_with("//!\n"), "{} has no //! head", file.display());
    }
}

#[test]
fn no_test_is_switched_off_and_no_module_is_called_mod() {
    let mark = ["#[", "ignore"].concat();
    for file in all_sources() {
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(!text.contains(&mark), "{} switches a test off", file.display());
        assert_ne!(file.file_name().unwrap(), "mod.rs", "{}", file.display());
    }
}

/// Cargo runs no unit test of a library with `test = false`, and does not say so.
#[test]
fn a_library_that_builds_no_unit_tests_has_none() {
    let workspace = manifest("");
    let mut checked = 0;

    for member in workspace["workspace"]["members"].as_array().unwrap() {
        let folder = member.as_str().unwrap();
        let builds_tests = manifest(folder).get("lib").and_then(|lib| lib.get("test")?.as_bool());
        if builds_tests != Some(false) {
            continue;
        }

        for file in files(&root().join(folder).join("src")) {
            let content = std::fs::read(&file).unwrap();
            let text = String::from_utf8_lossy(&content);
            let has_tests = ["#[test]", "#[tokio::test", "#[cfg(test)]"].iter().any(|mark| text.contains(mark));
            assert!(!has_tests, "{} has tests that never run", file.display());
            checked += 1;
        }
    }

    assert!(checked > 0, "no library sets `test = false`");
}

/// `make test` does not start rustdoc, so it would not run an example in a comment.
#[test]
fn no_comment_holds_a_doc_test() {
    for file in all_sources() {
        let text = std::fs::read_to_string(&file).unwrap();
        let comments = text.lines().filter_map(|line| line.trim_start().strip_prefix("//"));
        let fences = comments.filter_map(|comment| comment.split_once("```"));

        for (_, language) in fences.step_by(2) {
            assert_eq!(language, "text", "{} has an example that never runs: make it a test", file.display());
        }
    }
}

/// Every test that `TESTING.md` names must exist. An identifier in backticks counts as a test name if it has at least
/// three underscores.
#[test]
fn every_test_that_the_proofs_name_exists() {
    let proofs = std::fs::read_to_string(root().join("TESTING.md")).unwrap();
    let sources: String = all_sources().iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    let names = proofs.split('`').skip(1).step_by(2).filter(|name| name.matches('_').count() >= 3);
    let names = names.filter(|name| name.chars().all(|c| c == '_' || c.is_ascii_lowercase() || c.is_ascii_digit()));
    let missing: Vec<&str> = names.filter(|name| !sources.contains(&format!("fn {name}("))).collect();
    assert!(missing.is_empty(), "TESTING.md names tests that do not exist: {missing:#?}");
}

/// Pairs of a crate's short name in `TESTING.md` and the crate's folder.
const EVADED: [(&str, &str); 5] = [
    ("session", "node/session"),
    ("vfs", "node/vfs"),
    ("sftp", "node/sftp"),
    ("model", "raft/model"),
    ("jepsen", "jepsen"),
];

/// Every test that `TESTING.md` cites as `CRATE FILE::TEST`, in its table of attempts to evade a quota, must exist. In
/// a citation, `*` means all tests of the file, and `…` shortens a test name.
#[test]
fn every_test_that_stands_beside_a_way_around_a_quota_exists() {
    let ways = std::fs::read_to_string(root().join("TESTING.md")).unwrap();
    let mut found = 0;
    for name in ways.split('`').skip(1).step_by(2) {
        let Some((folder, (file, test))) = EVADED.iter().find_map(|(short, folder)| {
            let named = name.strip_prefix(short)?.strip_prefix(' ')?;
            Some((folder, named.rsplit_once("::")?))
        }) else {
            continue;
        };
        let path = root().join(folder).join("tests/it").join(file.replace("::", "/")).with_extension("rs");
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let begins = format!("fn {}", test.trim_end_matches(['*', '…']));
        assert!(text.contains(&begins), "{} has no test {name}", path.display());
        found += 1;
    }
    assert!(found > 30, "the table was not read: {found}");
}

/// The console never turns a string into markup, so users' text stays text.
#[test]
fn the_console_escapes_all_text() {
    let mut files = all_sources();
    files.retain(|file| file.starts_with(root().join("api/console/src")));
    assert!(files.len() > 20, "the sources were not found");
    files.retain(|file| std::fs::read_to_string(file).unwrap().contains("PreEscaped"));
    assert!(files.is_empty(), "these files bypass escaping: {files:?}");
}

/// The modules of `node/session` from lowest to highest.
const SESSION_LAYERS: &str =
    "text files login_monitor connection credentials storages ledger rules events session core login jobs";

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

#[test]
fn the_modules_of_the_session_core_form_no_circle() {
    let (source, layers) = (root().join("node/session/src"), Vec::from_iter(words(SESSION_LAYERS)));
    let layer_of = |module: &str| layers.iter().position(|layer| *layer == module);
    let lib = std::fs::read_to_string(source.join("lib.rs")).unwrap();
    let exports = lib.lines().filter_map(|line| line.strip_prefix("pub use "));
    let exports = exports.flat_map(|line| words(line).map(move |name| (name, layer_of(words(line).next().unwrap()))));
    let exports = BTreeMap::from_iter(exports);
    for file in files(&source).into_iter().filter(|file| !file.ends_with("lib.rs")) {
        let own = layer_of(words(file.strip_prefix(&source).unwrap().to_str().unwrap()).next().unwrap()).unwrap();
        let text = std::fs::read_to_string(&file).unwrap();
        let code = String::from_iter(text.lines().filter(|line| !line.trim_start().starts_with("//")));
        for path in code.split("crate::").skip(1) {
            let names = path.strip_prefix('{').map_or(words(path).next(), |list| list.split('}').next()).unwrap();
            for name in words(names) {
                let used = layer_of(name).or_else(|| *exports.get(name)?);
                assert!(used <= Some(own), "{} uses {name} of a higher layer", file.display());
            }
        }
    }
}
