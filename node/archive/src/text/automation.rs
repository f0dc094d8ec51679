//! Renders the outcomes of automations.

use flotilla_model::{Outcome, OutcomeReport};

use super::path;

/// Returns the event's kind and its details.
pub(super) fn describe(report: &OutcomeReport) -> (&'static str, Vec<(&'static str, String)>) {
    let kind = match report.outcome {
        Outcome::Called | Outcome::Mailed => "automation_notified",
        Outcome::Stuck => "automation_stuck",
        Outcome::Resent => "automation_resent",
        Outcome::Dismissed => "automation_dismissed",
        outcome if outcome.is_failure() && report.job > 0 => "automation_given_up",
        _ => "automation_fired",
    };
    let number = |value: u64| if value == 0 { String::new() } else { value.to_string() };
    let mut details = vec![
        ("outcome", report.outcome.word().to_owned()),
        ("username", report.username.as_ref().map(ToString::to_string).unwrap_or_default()),
        ("job", number(report.job)),
        ("count", number(report.count)),
        ("due_at", number(report.due)),
        ("path", path(&report.path)),
        ("copied_to", path(&report.copied_to)),
        ("moved_to", path(&report.moved_to)),
        ("reason", report.reason.clone()),
    ];
    details.retain(|(_, value)| !value.is_empty());
    (kind, details)
}
