//! Checks that `docs/metrics.md` lists every metric, and that the alert rules and the dashboard use no others.

#[path = "../../src/telemetry/descriptions.rs"]
mod descriptions;

use std::collections::{BTreeMap, BTreeSet};

use self::descriptions::DESCRIPTIONS;
use crate::generated::{arguments, check_last_table};
use crate::tidy::{all_sources, root};

const HEAD: &str = "| metric | kind | labels | meaning |\n|---|---|---|---|\n";

/// Returns the metric names in `text`, which are the words that start with `flotilla_`.
fn names(text: &str) -> BTreeSet<String> {
    let word = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    text.split(|c| !word(c)).filter(|name| name.starts_with("flotilla_")).map(str::to_owned).collect()
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// A metric, as the calls that record it show it.
struct Metric {
    kind: &'static str,
    labels: BTreeSet<String>,
}

/// Returns the metrics that the source code passes to `counter!`, `gauge!` and `histogram!`, by name.
fn of_the_code() -> BTreeMap<String, Metric> {
    let mut found = BTreeMap::new();
    for file in all_sources() {
        let text = std::fs::read_to_string(&file).unwrap();

        for (called, kind) in [("counter", "counter"), ("gauge", "gauge"), ("histogram", "summary")] {
            let opening = format!("{called}!(");
            for (at, _) in text.match_indices(&opening) {
                let arguments = arguments(&text[at + opening.len()..]);
                let Some(name) = arguments[0].strip_prefix('"') else { continue };

                let name = name.trim_end_matches('"').to_owned();
                let metric = found.entry(name).or_insert(Metric { kind, labels: BTreeSet::new() });
                for (label, _) in arguments.iter().filter_map(|argument| argument.split_once(" =>")) {
                    metric.labels.insert(label.replace('"', "`"));
                }
            }
        }
    }
    found
}

#[test]
fn page_lists_every_metric_and_no_other() {
    let mut code = of_the_code();
    let mut rows = String::new();

    for &(name, meaning) in DESCRIPTIONS {
        let Some(Metric { kind, labels }) = code.remove(name) else {
            panic!("{name} has a description, but the code does not record it");
        };
        rows += &format!("| `{name}` | {kind} | {} | {meaning} |\n", Vec::from_iter(labels).join(", "));
    }

    assert!(code.is_empty(), "node/src/telemetry/descriptions.rs lacks {:?}", code.keys());
    check_last_table("docs/metrics.md", HEAD, &rows);
}

#[test]
fn counters_without_labels_begin_at_zero() {
    let from_the_start = names(&read("node/src/telemetry/recorder.rs"));
    for file in all_sources() {
        let text = std::fs::read_to_string(&file).unwrap();
        for call in text.split("counter!(\"").skip(1) {
            let (name, rest) = call.split_once('"').unwrap();
            let begins = from_the_start.contains(name) || rest.starts_with(',');
            assert!(begins, "{}: {name} is not in FROM_THE_START", file.display());
        }
    }
}

#[test]
fn rules_and_board_use_only_metrics_that_exist() {
    let known = BTreeSet::from_iter(of_the_code().into_keys());
    for file in ["deploy/prometheus/flotilla.rules.yml", "deploy/grafana/flotilla.json"] {
        let used: BTreeSet<_> = names(&read(file));
        assert!(used.len() > 8, "{file}: {used:?}");
        let unknown: Vec<_> = used.difference(&known).collect();
        assert!(unknown.is_empty(), "{file} uses {unknown:?}");
    }
}

#[test]
fn board_is_json_whose_every_panel_asks_something() {
    let board: serde_json::Value = serde_json::from_str(&read("deploy/grafana/flotilla.json")).unwrap();
    let panels = board["panels"].as_array().unwrap();
    assert!(panels.len() > 10);
    for panel in panels {
        assert!(panel["targets"][0]["expr"].as_str().is_some_and(|expr| expr.contains("flotilla_")), "{panel}");
    }
}
