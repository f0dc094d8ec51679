//! Words the notices of one mail. File names appear only in its body.

use std::collections::BTreeMap;

use flotilla_model::{Automation, Trigger, is_hidden};

use crate::events::notices::Notice;

/// The most events that one mail lists. The mail only counts the rest.
const MAX_LINES: usize = 100;

/// Returns the subject and the body. Failures come first in both. A mail `for_user` names nothing outside the user's
/// view.
pub fn compose(automation: &Automation, notices: &[&Notice], for_user: bool) -> (String, String) {
    let mut notices = notices.to_vec();
    notices.sort_by_key(|notice| !notice.needs_attention());

    let mut counts = BTreeMap::<_, usize>::new();
    for notice in &notices {
        *counts.entry((!notice.needs_attention(), notice.outcome.replace('_', " "))).or_default() += 1;
    }
    let summary = Vec::from_iter(counts.iter().map(|((_, outcome), count)| format!("{count} {outcome}"))).join(", ");

    let hides_targets = for_user && automation.spec.destinations().any(|to| to.folder.is_some());
    let mut body = format!("The automation {} reports: {summary}.\n\n", automation.name);
    for notice in notices.iter().take(MAX_LINES) {
        body += &line(automation, notice, hides_targets);
    }
    if let more @ 1.. = notices.len().saturating_sub(MAX_LINES) {
        body += &format!("\nAnd {more} more.\n");
    }
    (format!("[Flotilla] {}: {summary}", automation.name), body)
}

fn line(automation: &Automation, Notice { id, at_ms, outcome, report, .. }: &Notice, hides_targets: bool) -> String {
    let mut parts = vec![time(automation, *at_ms)];
    parts.extend(report.username.as_ref().map(|name| escaped(name.as_str())));
    parts.push(outcome.replace('_', " "));
    let mut paths = vec![("", &report.path), ("copied to ", &report.copied_to), ("to ", &report.moved_to)];
    paths.retain(|(label, path)| !path.is_empty() && (label.is_empty() || !hides_targets));
    parts.extend(
        paths.iter().map(|(label, path)| format!("{label}\"{}\"", escaped(&flotilla_archive::text::path(path)))),
    );
    if let Trigger::Missing(_) = automation.spec.trigger {
        parts.extend((report.due > 0).then(|| format!("due {}", time(automation, report.due))));
    }
    parts.extend((!report.reason.is_empty() && !hides_targets).then(|| escaped(&report.reason)));
    let number = if report.job > 0 { report.job } else { id.event_number };
    parts.extend((number > 0).then(|| format!("(event {number})")));
    parts.join("  ") + "\n"
}

/// Formats a time in the zone of the automation's deadline, or else in UTC.
pub(super) fn time(automation: &Automation, ms: u64) -> String {
    let zone = match &automation.spec.trigger {
        Trigger::Missing(deadline) => super::deadline::zone(&deadline.zone),
        _ => None,
    };
    super::deadline::moment(ms)
        .to_zoned_datetime(zone.unwrap_or(jiff::tz::TimeZone::UTC))
        .strftime("%F %T %Z")
        .to_string()
}

/// Escapes quotes, line breaks and invisible characters, so that a name cannot pass for a line of its own.
fn escaped(text: &str) -> String {
    let mut shown = String::new();
    for letter in text.chars() {
        if letter == '"' || is_hidden(letter) {
            shown.extend(letter.escape_default());
        } else {
            shown.push(letter);
        }
    }
    shown
}
