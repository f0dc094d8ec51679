//! Checks that the last table of `docs/logs.md` has a row for each log call in the code.

use std::collections::BTreeSet;
use std::path::Path;

use crate::generated::{arguments, check_last_table};
use crate::tidy::{all_sources, manifest};

const HEAD: &str = "| level | `sender` | `event` | message |\n|---|---|---|---|\n";

/// What the lines without a fixed message mean, by their event or else their sender.
const MEANINGS: [(&str, &str); 17] = [
    ("drain_asked", "The node `by` has asked this node to drain."),
    ("httpd", "An admin request has ended, in the format of SFTPGo 0.9."),
    ("leader_known", "This node has learned who the leader is."),
    ("lease_expiring", "The leader ends the lease of `node`, which has not renewed it."),
    ("lease_gained", "This node has a lease, so it may serve sessions."),
    ("lease_lost", "This node has lost its lease, and ends its sessions."),
    ("log_moved", "The Raft log has moved into a new store file."),
    ("membership_step", "The leader changes the cluster's members."),
    ("membership_step_failed", "A change of the cluster's members has failed."),
    ("panic", "The program has met a bug. The message names the place."),
    ("peer_away", "This node cannot reach `peer`."),
    ("peer_back", "This node reaches `peer` again."),
    ("quorum_lost", "This node is out of touch with the cluster's majority."),
    ("request", "An admin request has ended. `log.requests` turns these lines on."),
    ("snapshot_installed", "This node has replaced its state by a snapshot."),
    ("snapshot_received", "This node has received a snapshot from the leader."),
    ("{sender}", "A user's transfer or command has ended. The first table lists the senders."),
];

fn literal(code: &str) -> Option<String> {
    let text = code.strip_prefix('"')?.strip_suffix('"')?;
    let words = Vec::from_iter(text.split_whitespace().filter(|word| *word != "\\"));
    Some(words.join(" "))
}

/// Returns the value of a field, or its name in braces if the code computes the value.
fn field(arguments: &[&str], name: &str) -> Option<String> {
    for argument in arguments {
        let (key, value) = argument.split_once(" = ").unwrap_or((argument, ""));
        if key == name {
            return Some(literal(value).unwrap_or(format!("{{{name}}}")));
        }
    }
    None
}

/// Returns the sender that `node/src/telemetry/line.rs` gives to the lines of `file` that name none.
fn default_sender(file: &Path) -> String {
    let folder = file.ancestors().find(|folder| folder.join("Cargo.toml").exists()).unwrap();
    let manifest = manifest(folder.to_str().unwrap());
    let name = manifest["package"]["name"].as_str().unwrap();
    name.strip_prefix("flotilla-").unwrap_or("node").replace('-', "_")
}

fn row(file: &Path, level: &str, call: &str) -> String {
    let arguments = arguments(call);
    let sender = field(&arguments, "sender").unwrap_or_else(|| default_sender(file));
    let event = field(&arguments, "event");

    let message = arguments.iter().copied().find_map(literal).unwrap_or_else(|| {
        let name = event.as_ref().unwrap_or(&sender);
        let Some((_, meaning)) = MEANINGS.iter().find(|(known, _)| known == name) else {
            panic!("{}: the line `{name}` needs a message, or an entry in MEANINGS", file.display());
        };
        format!("*{meaning}*")
    });

    let event = event.map(|event| format!("`{event}`")).unwrap_or_default();
    format!("| {level} | `{sender}` | {event} | {message} |\n")
}

#[test]
fn the_page_lists_the_log_lines_of_the_code() {
    let mut table = String::new();
    for level in ["error", "warn", "info"] {
        let mut rows = BTreeSet::new();
        for file in all_sources() {
            let text = std::fs::read_to_string(&file).unwrap().replace("\\\"", "'");
            let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();

            for (at, name) in product.match_indices(&format!("{level}!(")) {
                // `compile_error!` writes no log line.
                if !product[..at].ends_with('_') {
                    rows.insert(row(&file, level, &product[at + name.len()..]));
                }
            }
        }

        assert!(rows.len() > 10, "the search found too little: {rows:?}");
        table.extend(rows);
    }

    check_last_table("docs/logs.md", HEAD, &table);
}
