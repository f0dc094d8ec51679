//! Renders the nodes' log lines around a violation.

use std::io::{BufRead, BufReader};
use std::path::Path;

use super::html::escape;
use super::zoom::AROUND;

/// The maximum number of lines per node.
const MAX_LINES: usize = 200;
/// The maximum number of characters per line.
const MAX_LINE_CHARS: usize = 500;
const DAY_MS: i64 = 86_400_000;

/// Renders each node's log lines within [`AROUND`] of `at_ns`. It goes by wall time, so a clock fault shifts the
/// window.
pub fn around(folder: &Path, began_ms: u64, at_ns: u64) -> String {
    let mut text = String::new();
    for node in 1.. {
        let Ok(log) = std::fs::File::open(folder.join(format!("cluster/node{node}/node.log"))) else { return text };
        let near = |line: &String| {
            let since =
                time_of_day(line).map(|at| (at - began_ms as i64 - at_ns as i64 / 1_000_000).rem_euclid(DAY_MS));
            since.is_some_and(|since| since.min(DAY_MS - since) as u64 <= AROUND / 1_000_000)
        };
        let lines = BufReader::new(log).split(b'\n').map_while(Result::ok);
        let lines = lines.map(|line| String::from_utf8_lossy(&line).chars().take(MAX_LINE_CHARS).collect::<String>());
        let mut lines: Vec<String> = lines.filter(near).take(MAX_LINES + 1).collect();
        if lines.len() > MAX_LINES {
            lines[MAX_LINES] = "further lines are left out".to_owned();
        }
        text += &format!("<h3>Log of node {node}</h3><pre>{}</pre>", escape(&lines.join("\n")));
    }
    text
}

/// Returns the milliseconds since midnight of a line that begins with `{"time":"2026-11-27T12:34:56.789…`.
fn time_of_day(line: &str) -> Option<i64> {
    let (_, time) = line.split_once("\"time\":\"")?.1.split_once('T')?;
    let number = |from: usize, to: usize| time.get(from..to)?.parse::<i64>().ok();
    Some(((number(0, 2)? * 60 + number(3, 5)?) * 60 + number(6, 8)?) * 1_000 + number(9, 12)?)
}
