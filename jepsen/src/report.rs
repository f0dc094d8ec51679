//! Renders a run's report as one HTML page without scripts or external resources.

mod html;
mod logs;
mod zoom;

use std::path::Path;

use anyhow::Result;

use crate::check::Findings;
use crate::history::{Record, pair};
use crate::run::{RunMetadata, Verdict};
use html::escape;

/// Renders the report. The nodes' logs are read from `folder`.
pub fn page(records: &[Record], about: &RunMetadata, findings: &[Findings], folder: &Path) -> Result<String> {
    let operations = pair(records)?;
    let mut body = head(about, findings);
    let first = findings.iter().flat_map(|one| &one.violations).filter(|one| one.at_ns > 0).min_by_key(|one| one.at_ns);
    if let Some(first) = first {
        let title = format!("First violation: {} at {:.3} s", first.rule, first.at_ns as f64 / 1e9);
        // Runs from earlier versions lack a start time.
        let logs = if about.began_ms == 0 { String::new() } else { logs::around(folder, about.began_ms, first.at_ns) };
        let near = zoom::around(&operations, first.at_ns);
        body += &section(&title, &format!("<p>{}</p>{near}{logs}", escape(&first.text)));
    }
    Ok(format!(
        "<!doctype html><html lang=en><meta charset=utf-8><title>flotilla-jepsen, seed {}</title><style>{STYLE}</style><body>{body}</body></html>\n",
        about.seed
    ))
}

const STYLE: &str = "body{font:14px/1.5 system-ui,sans-serif;margin:2em auto;max-width:1240px;color:#222}\
    h2{font-size:1.05em;margin:1.6em 0 .3em}table{border-collapse:collapse}td,th{padding:.15em .8em .15em 0;text-align:left;vertical-align:top}\
    .valid{color:#1b7f3b}.violated{color:#b3261e}.unknown{color:#a15c00}\
    h3{font-size:1em;margin:.8em 0 0}pre{font-size:11px;white-space:pre-wrap;overflow-wrap:anywhere;margin:0}";

fn section(title: &str, content: &str) -> String {
    format!("<section><h2>{}</h2>{content}</section>\n", escape(title))
}

fn head(about: &RunMetadata, findings: &[Findings]) -> String {
    let verdict = Verdict::of(findings);
    let class = format!("{verdict:?}").to_lowercase();
    let mut text = format!("<h1 class={class}>{verdict:?}</h1><table>");
    let rows = [
        ("seed", about.seed.to_string()),
        ("time", format!("{} s", about.seconds)),
        ("nodes", format!("{}, {}", about.nodes, about.network)),
        ("workloads", about.workloads.join(", ")),
        ("faults", about.faults.join(", ")),
        ("binary", format!("{} {} sha256 {}", about.version, about.binary, about.binary_sha256)),
    ];
    for (name, value) in rows {
        text += &format!("<tr><th>{name}<td>{}", escape(&value));
    }
    for (fault, why) in &about.skipped {
        text += &format!("<tr><th>skipped<td>{}: {}", escape(fault), escape(why));
    }
    text += "</table><table><tr><th>checker<th>checked<th>verdict<th>counts";
    for one in findings {
        let class = format!("{:?}", Verdict::of(std::slice::from_ref(one))).to_lowercase();
        let counts: Vec<String> = one.counts.iter().map(|(what, count)| format!("{what} {count}")).collect();
        let checker = escape(&one.checker);
        text +=
            &format!("<tr><td>{checker}<td>{}<td class={class}>{class}<td>{}", one.checked, escape(&counts.join(", ")));
        for violation in &one.violations {
            let at = violation.at_ns as f64 / 1e9;
            text +=
                &format!("<tr><td><td>{at:.3} s<td class=violated>{}<td>{}", violation.rule, escape(&violation.text));
        }
        for unknown in &one.unknown {
            text += &format!("<tr><td><td><td class=unknown>unknown<td>{}", escape(unknown));
        }
    }
    text + "</table>"
}
