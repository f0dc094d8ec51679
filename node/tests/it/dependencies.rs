//! Checks the dependencies against `deny.toml`: licences, sources and banned crates. `cargo deny` also checks
//! advisories, but needs the network.

use std::process::Command;

use serde_json::Value;
use spdx::{Expression, Licensee, ParseMode};

use crate::tidy::root;

const REGISTRY: &str = "registry+https://github.com/rust-lang/crates.io-index";

/// The licence rules and bans of `deny.toml`.
struct Rules {
    licences: Vec<String>,
    /// Crate names, each with the extra licences allowed for that crate only.
    exceptions: Vec<(String, Vec<String>)>,
    /// Banned crates, each with the crates that may still depend on it.
    banned: Vec<(String, Vec<String>)>,
}

fn words(value: &toml::Value) -> Vec<String> {
    let all = value.as_array().into_iter().flatten();
    all.map(|word| word.as_str().unwrap().to_owned()).collect()
}

impl Rules {
    fn read() -> Self {
        let rules: toml::Table = std::fs::read_to_string(root().join("deny.toml")).unwrap().parse().unwrap();
        assert_eq!(rules["sources"]["unknown-registry"].as_str(), Some("deny"));
        let named = |list: &toml::Value, of: &str| -> Vec<(String, Vec<String>)> {
            let crates = list.as_array().unwrap().iter();
            let others = |one: &toml::Value| one.get(of).map(words).unwrap_or_default();
            crates.map(|one| (one["crate"].as_str().unwrap().to_owned(), others(one))).collect()
        };
        Self {
            licences: words(&rules["licenses"]["allow"]),
            exceptions: named(&rules["licenses"]["exceptions"], "allow"),
            banned: named(&rules["bans"]["deny"], "wrappers"),
        }
    }

    /// Returns the rule violations of a package from `cargo metadata`.
    fn judge(&self, package: &Value) -> Vec<String> {
        let name = package["name"].as_str().unwrap();
        let mut wrong = Vec::new();
        if !package["source"].is_null() {
            if package["source"] != REGISTRY {
                wrong.push(format!("{name} comes from {}", package["source"]));
            }
            if !self.allows(name, package["license"].as_str().unwrap_or_default()) {
                wrong.push(format!("{name} has the licence {}", package["license"]));
            }
        }
        for needed in package["dependencies"].as_array().unwrap() {
            let other = needed["name"].as_str().unwrap();
            if needed["req"] == "*" && needed["path"].is_null() {
                wrong.push(format!("{name} takes any version of {other}"));
            }
        }
        wrong
    }

    fn allows(&self, name: &str, licence: &str) -> bool {
        let own = self.exceptions.iter().filter(|(of, _)| of == name).flat_map(|(_, licences)| licences);
        let allowed: Vec<Licensee> = self.licences.iter().chain(own).map(|one| Licensee::parse(one).unwrap()).collect();
        let Ok(licence) = Expression::parse_mode(licence, ParseMode::LAX) else { return false };
        licence.evaluate(|required| allowed.iter().any(|one| one.satisfies(required)))
    }

    /// Returns the banned crates in use, with their dependents.
    fn intruders(&self, metadata: &Value) -> Vec<String> {
        let name = |id: &Value| {
            let mut packages = metadata["packages"].as_array().unwrap().iter();
            packages.find(|package| package["id"] == *id).unwrap()["name"].as_str().unwrap().to_owned()
        };
        let mut found = Vec::new();
        for node in metadata["resolve"]["nodes"].as_array().unwrap() {
            for needed in node["deps"].as_array().unwrap() {
                let (user, used) = (name(&node["id"]), name(&needed["pkg"]));
                if self.banned.iter().any(|(banned, wrappers)| *banned == used && !wrappers.contains(&user)) {
                    found.push(format!("{user} brings in {used}"));
                }
            }
        }
        found
    }
}

/// Returns the output of `cargo metadata`, limited to Linux dependencies. It runs offline, and the crates for other
/// platforms have not been downloaded.
fn metadata() -> Value {
    let arguments = "metadata --format-version 1 --locked --offline --filter-platform x86_64-unknown-linux-gnu";
    let said = Command::new(env!("CARGO")).args(arguments.split(' ')).current_dir(root()).output().unwrap();
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));
    serde_json::from_slice(&said.stdout).unwrap()
}

#[test]
fn dependencies_keep_to_the_rules_of_licences_and_sources() {
    let (rules, metadata) = (Rules::read(), metadata());
    let packages = metadata["packages"].as_array().unwrap();
    assert!(packages.len() > 200, "cargo names only {} packages", packages.len());
    let mut wrong: Vec<String> = packages.iter().flat_map(|package| rules.judge(package)).collect();
    wrong.extend(rules.intruders(&metadata));
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn what_breaks_the_rules_is_named() {
    let rules = Rules::read();
    let package = |name: &str, source: &str, licence: &str, wanted: &str| {
        serde_json::json!({
            "name": name, "source": source, "license": licence, "dependencies": [{ "name": "other", "req": wanted, "path": null }],
        })
    };
    let judge = |package: &Value| rules.judge(package).join("; ");
    assert_eq!(judge(&package("fine", REGISTRY, "GPL-3.0-only OR MIT", "^1")), "");
    assert_eq!(judge(&package("imbl", REGISTRY, "MPL-2.0+", "^1")), "");
    assert_eq!(judge(&package("a", REGISTRY, "MPL-2.0", "^1")), "a has the licence \"MPL-2.0\"");
    assert_eq!(
        judge(&package("a", REGISTRY, "MIT AND GPL-3.0-only", "^1")),
        "a has the licence \"MIT AND GPL-3.0-only\""
    );
    assert_eq!(judge(&package("a", REGISTRY, "", "^1")), "a has the licence \"\"");
    assert_eq!(
        judge(&package("a", "git+https://example.org/a", "MIT", "^1")),
        "a comes from \"git+https://example.org/a\""
    );
    assert_eq!(judge(&package("a", REGISTRY, "MIT", "*")), "a takes any version of other");

    let packages =
        ["flotilla-russh", "rsa", "mine", "openssl-sys"].map(|name| serde_json::json!({ "id": name, "name": name }));
    let uses = |user: &str, used: &str| serde_json::json!({ "id": user, "deps": [{ "pkg": used }] });
    let nodes = [uses("flotilla-russh", "rsa"), uses("mine", "rsa"), uses("mine", "openssl-sys")];
    let found = rules.intruders(&serde_json::json!({ "packages": packages, "resolve": { "nodes": nodes } }));
    assert_eq!(found, ["mine brings in rsa", "mine brings in openssl-sys"]);
}
