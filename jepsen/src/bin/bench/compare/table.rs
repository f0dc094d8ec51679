//! Collects the comparison's medians and ratios in a Markdown table, and writes that into a page.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::rows::Row;
use super::{Outcome, REFERENCE};
use crate::{figure, median};

const BEGIN: &str = "<!-- begin: make bench writes this table -->\n";
const END: &str = "<!-- end: make bench -->";

/// The result of one server in one round.
#[derive(Default)]
pub struct Sample {
    pub value: f64,
    /// The number of logins, files or MiB.
    pub units: f64,
    /// The server's CPU time for each unit of work.
    pub cpu_ms: Option<f64>,
    /// The part of that time that one node has used. It bounds the rate of nodes on separate machines.
    pub busiest_cpu_ms: Option<f64>,
    /// The log entries, or the requests to a share, for each unit of work.
    pub count: Option<f64>,
    /// Details that are printed, but stay out of the table.
    pub note: String,
}

#[derive(Default)]
pub struct Table {
    servers: Vec<String>,
    /// The first two cells of each line, and its further cells by server.
    lines: Vec<(String, BTreeMap<String, String>)>,
    pub failed: Vec<String>,
}

impl Table {
    /// Adds each server's outcome in a row, and prints its rounds.
    pub fn add(&mut self, row: &Row, outcomes: Vec<(String, Outcome)>) {
        let [unit, cpu_unit] = row.work.units();
        for (server, outcome) in &outcomes {
            if !self.servers.contains(server) {
                self.servers.push(server.clone());
            }
            match outcome {
                Ok(samples) => {
                    let rounds = Vec::from_iter(samples.iter().map(|sample| figure(sample.value))).join(", ");
                    println!("  {server:<16} {rounds} {unit}{}", samples.last().map_or("", |last| &last.note));
                }
                Err(error) => {
                    println!("  {server:<16} FAILED: {error:#}");
                    self.failed.push(format!("{server} in {}", row.name));
                }
            }
        }
        self.lines.push((format!("{} | {unit}", row.title), cells(&outcomes, |sample| Some(sample.value))));
        if outcomes.iter().flat_map(|(_, outcome)| outcome).flatten().any(|sample| sample.cpu_ms.is_some()) {
            self.lines.push((format!("| {cpu_unit}"), cells(&outcomes, |sample| sample.cpu_ms)));
        }
        if row.name == "logins-8" {
            let head = format!("| {cpu_unit} on the busiest node");
            self.lines.push((head, cells(&outcomes, |sample| sample.busiest_cpu_ms)));
        }
        if let Some(unit) = row.count_unit() {
            self.lines.push((format!("| {unit}"), cells(&outcomes, |sample| sample.count)));
        }
    }

    /// Returns the title of a peer's column, which may include its version.
    pub fn title_of(&self, peer: &str) -> String {
        self.servers.iter().find(|title| title.starts_with(peer)).map_or(peer, String::as_str).to_owned()
    }

    pub fn markdown(&self) -> String {
        let rule = "---|".repeat(self.servers.len() + 2);
        let mut text = format!("| work | unit | {} |\n|{rule}\n", self.servers.join(" | "));
        for (head, cells) in &self.lines {
            let cells = self.servers.iter().map(|server| cells.get(server).map_or("–", String::as_str));
            text += &format!("| {head} | {} |\n", Vec::from_iter(cells).join(" | "));
        }
        text
    }

    pub fn write_into(&self, page: &Path) -> Result<()> {
        let name = page.display();
        ensure!(self.servers.iter().any(|server| server.starts_with(REFERENCE)), "{name} needs ratios to {REFERENCE}");
        let old = std::fs::read_to_string(page).with_context(|| format!("reading {name}"))?;
        let new =
            replace_table(&old, &self.markdown()).with_context(|| format!("{name} lacks {BEGIN:?} or {END:?}"))?;
        std::fs::write(page, new).with_context(|| format!("writing {name}"))
    }
}

/// Returns each server's median of `pick`, with its ratio to that of the reference.
fn cells(outcomes: &[(String, Outcome)], pick: fn(&Sample) -> Option<f64>) -> BTreeMap<String, String> {
    let middle = |outcome: &Outcome| Some(median(outcome.as_ref().ok()?.iter().filter_map(pick).collect()));
    let reference = outcomes.iter().find(|(server, _)| server.starts_with(REFERENCE)).and_then(|(_, own)| middle(own));
    let cell = |server: &str, outcome: &Outcome| match (middle(outcome), reference) {
        (None, _) => "failed".to_owned(),
        (Some(own), _) if own.is_nan() => "–".to_owned(),
        (Some(own), Some(base)) if !base.is_nan() && !server.starts_with(REFERENCE) => {
            format!("{} ({:.2})", figure(own), own / base)
        }
        (Some(own), _) => figure(own),
    };
    outcomes.iter().map(|(server, outcome)| (server.clone(), cell(server, outcome))).collect()
}

fn replace_table(page: &str, table: &str) -> Option<String> {
    let (before, rest) = page.split_once(BEGIN)?;
    let (_, after) = rest.split_once(END)?;
    Some(format!("{before}{BEGIN}\n{table}\n{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_between_both_markers_is_replaced() {
        let page = |table: &str| format!("| before |\n{BEGIN}\n{table}\n{END}\n| after |\n");
        assert_eq!(replace_table(&page("| old |\n"), "| new |\n"), Some(page("| new |\n")));
        for broken in [BEGIN, END, &format!("{END}\n{BEGIN}")] {
            assert_eq!(replace_table(broken, "| new |\n"), None);
        }
    }

    #[test]
    fn the_page_of_figures_has_the_markers() {
        let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/benchmarks.md")).unwrap();
        assert!(replace_table(&page, "").is_some());
    }

    #[test]
    fn cells_hold_medians_and_ratios_but_no_figure_after_a_failure() {
        let rounds = |values: [f64; 3]| Ok(values.map(|value| Sample { value, ..Sample::default() }).into());
        let outcomes: [(String, Outcome); 3] = [
            ("Flotilla".into(), rounds([900.0, 100.0, 300.0])),
            ("OpenSSH 9.2".into(), rounds([20.0, 10.0, 70.0])),
            ("rclone".into(), Err(anyhow::anyhow!("refused"))),
        ];
        let cells = Vec::from_iter(cells(&outcomes, |sample| Some(sample.value)).into_values());
        assert_eq!(cells, ["300 (15.00)", "20.0", "failed"]);
    }
}
